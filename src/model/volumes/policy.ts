/** What a service asks swarmd to do for the data of its volumes. */

/** How many backups stay: the last few, and the newest of each of the last periods (in UTC) that have one. */
export interface Retention {
  readonly last?: number;
  readonly hourly?: number;
  readonly daily?: number;
  readonly weekly?: number;
  readonly monthly?: number;
  readonly yearly?: number;
}

export interface BackupPolicy {
  /** The name of a backup target. Absent: the default target, whose schedule and `keep` fill in the rest. */
  readonly to?: string;
  /** A cron expression. Absent: on demand only. */
  readonly schedule?: string;
  /** Of the schedule. Absent: UTC. */
  readonly timeZone?: string;
  /** Absent: {@link DEFAULT_RETENTION}. */
  readonly keep?: Retention;
  /** Paths below the volume's top that backups omit. `*` and `**` are wildcards. Moves and copies take all. */
  readonly exclude?: readonly string[];
}

/** What the default target does for data without a policy of its own (ADR 146). */
export interface DefaultBackup {
  /** A cron expression, in UTC. */
  readonly schedule: string;
  readonly keep: Retention;
  /** When the target became the default. */
  readonly since: number;
}

export interface DefaultTarget {
  readonly id: string;
  readonly default: DefaultBackup;
}

export function defaultAmong<T extends Partial<DefaultTarget>>(
  targets: Iterable<T>,
): (T & DefaultTarget) | undefined {
  return [...targets].find((one): one is T & DefaultTarget => one.default !== undefined);
}

export interface CopiesPolicy {
  readonly count: number;
  readonly everyMs: number;
  /** Absent: only a person fails over. A copy qualifies if it was at most `maxLossMs` old when the node was lost. */
  readonly failover?: { readonly afterMs: number; readonly maxLossMs: number };
}

export const captureModes = ['pause', 'stop', 'live'] as const;

/** What happens to a volume's writers while it is captured. `live` leaves them running, so files may disagree. */
export interface CapturePolicy {
  readonly mode: (typeof captureModes)[number];
  readonly maxPauseMs: number;
}

export interface VolumePolicy {
  /** The source of one of the service's mounts, with its templates not yet expanded, or a `mountSource`. */
  readonly source: string;
  readonly backup?: BackupPolicy;
  /** The default target skips it, and nothing reports it as unprotected. */
  readonly noBackup?: true;
  readonly copies?: CopiesPolicy;
  /** Absent: {@link DEFAULT_CAPTURE}. */
  readonly capture?: CapturePolicy;
  /** At most one task writes it at a time. Unlike the other members, it also applies to shared storage. */
  readonly singleWriter?: true;
}

export interface EffectiveBackup extends BackupPolicy {
  readonly to: string;
  /** No service names the target. */
  readonly isDefault?: true;
}

/** A volume's own policy, completed by the default target. */
export interface EffectivePolicy extends VolumePolicy {
  readonly backup?: EffectiveBackup;
}

export const DEFAULT_BACKUP_SCHEDULE = '0 3 * * *';
export const DEFAULT_CAPTURE: CapturePolicy = { mode: 'pause', maxPauseMs: 10_000 };
export const DEFAULT_RETENTION: Retention = { last: 10, daily: 7, weekly: 4, monthly: 6 };

export const DEFAULT_COPIES: CopiesPolicy = { count: 1, everyMs: 5 * 60_000 };

/** The most standby copies of a volume. */
export const COPIES_MAX = 5;
/** The shortest interval between standby copies. */
export const COPY_INTERVAL_MS_MIN = 1_000;
/** The longest interval between standby copies, wait before a failover, and loss that one may accept. */
export const COPY_TIME_MS_MAX = 14 * 86_400_000;
/** The highest `max_pause`. */
export const PAUSE_MS_MAX = 10 * 60_000;
/** The most volumes with a policy in one service. */
export const VOLUME_POLICIES_MAX = 32;
/** The most backups that one policy keeps. Each is a replicated record. */
export const KEPT_BACKUPS_MAX = 500;
/** How long retention spares a backup that a person asked for. */
export const MANUAL_BACKUP_DAYS = 30;
/** The most such backups that it spares for one volume. */
export const MANUAL_BACKUPS_MAX = 100;
/** The most paths that one policy excludes. */
export const EXCLUDED_PATHS_MAX = 32;
/** The most backups of removed volumes that a cluster lists. */
export const LEFTOVER_BACKUPS_MAX = 5_000;

/** Whether a stated policy keeps the data somewhere else too, whatever the default target is. */
export function protectsData({ backup, copies }: VolumePolicy): boolean {
  return (backup?.to ?? copies) !== undefined;
}
