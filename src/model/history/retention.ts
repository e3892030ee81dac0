/** How much history each manager keeps. */

export const HISTORY_AGE_MS = 7 * 24 * 3_600_000;
export const HISTORY_AGE_MS_MIN = 60_000;
export const HISTORY_BYTES = 1024 ** 3;
export const HISTORY_BYTES_MIN = 1024 ** 2;
