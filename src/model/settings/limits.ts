/** The ranges of the settings that scale a service. */

/** The most replicas of one service, so that a typo cannot fill the cluster. */
export const REPLICAS_MAX = 100_000;

/** The range of a target for requests a second or open requests. */
export const TRAFFIC_TARGET_MIN = 0.1;
export const TRAFFIC_TARGET_MAX = 1_000_000;
/** The range of the idle time before a service is scaled to zero. */
export const IDLE_AFTER_MS_MIN = 5_000;
export const IDLE_AFTER_MS_MAX = 86_400_000;
/** The highest autoscaling target, as a percentage of the reservation. */
export const TARGET_PERCENT_MAX = 1_000;
/** The shortest scale-down stabilization window: a few samples. */
export const SHRINK_AFTER_MS_MIN = 30_000;
/** The longest scale-down stabilization window, whose samples are kept in memory. */
export const SHRINK_AFTER_MS_MAX = 3_600_000;
