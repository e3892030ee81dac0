/** How other processes recognize and address a daemon. */

/** Environment variable that marks a background daemon. */
export const BACKGROUND = 'SWARMD_BACKGROUND';

/** Stops a daemon that is about to be restarted. */
export const RESTART_SIGNAL = 'SIGUSR2';
