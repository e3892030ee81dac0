/** The limits and times of frameworks. docs/reference/limits.md lists them. */

export const FRAMEWORKS_MAX = 100;
export const FRAMEWORK_ROLES_MAX = 16;
/** Roles with a weight other than 1. */
export const ROLE_WEIGHTS_MAX = 100;
export const ROLE_WEIGHT_MIN = 0.001;
export const ROLE_WEIGHT_MAX = 1_000;
/** It leaves room for the names of tasks in the names of their services. */
export const FRAMEWORK_NAME_LENGTH_MAX = 30;
export const FAILOVER_TIMEOUT_MS_MAX = 365 * 86_400_000;
/** The least time to subscribe again after a stream that swarmd ended, as at a change of leader. */
export const RESUBSCRIBE_GRACE_MS = 30_000;

/** A framework's tasks whose end it has not acknowledged. */
export const FRAMEWORK_TASKS_MAX = 10_000;
/** A framework's acknowledged tasks that are kept for their logs. */
export const ENDED_TASKS_KEPT = 20;
export const LAUNCHES_PER_ACCEPT_MAX = 100;
/** A service that preempts a framework's task waits this long for each of its containers. */
export const LAUNCH_STOP_GRACE_MS_MAX = 300_000;
/** The offer ids, uuids or task names of one call. */
export const CALL_ITEMS_MAX = 10_000;

export const FRAMEWORK_HEARTBEAT_MS = 15_000;
/** A status that is not acknowledged is repeated after this time, which doubles up to the maximum. */
export const STATUS_RETRY_MS = 10_000;
export const STATUS_RETRY_MS_MAX = 600_000;
/** A stream is closed when more events than this wait for its reader, or none was read for this long. */
export const EVENTS_QUEUED_MAX = 50_000;
export const STREAM_STALL_MS = 60_000;
export const STATUS_MESSAGE_LENGTH_MAX = 1_000;
