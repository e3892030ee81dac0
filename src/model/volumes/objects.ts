/** The replicated records of backups, standby copies and moves (ADR 101). Times are the leader's wall-clock milliseconds. */
import type { NodeId, ServiceId } from '../ids.ts';
import type { Labels, Meta } from '../meta.ts';
import type { StackWork } from '../stack/backups.ts';
import type { BackupCheck } from './checks.ts';
import type { BackupPolicy, CapturePolicy, DefaultBackup, Retention } from './policy.ts';
import type { Directory } from './home.ts';

export interface Failure {
  readonly at: number;
  readonly message: string;
  /** Failures in a row. Absent: 1. */
  readonly count?: number;
  /** The operation failed before it stopped any task. */
  readonly isEarly?: true;
  /** The `max_pause` within which the capture did not end. */
  readonly exceededPauseMs?: number;
}

/** A place for restic repositories. Only `backupTarget.key` returns `key`, and no method returns `credentials`. */
export interface BackupTarget {
  /** Its name. */
  readonly id: string;
  readonly meta: Meta;
  /** `s3:ENDPOINT/BUCKET[/PATH]`, `sftp:USER@HOST:/PATH`, `sftp://USER@HOST:PORT//PATH` or an absolute directory. */
  readonly url: string;
  /** The password of the cluster's repository, from which those of the volumes' are derived. */
  readonly key: string;
  /** By the names that target.ts allows, such as `AWS_ACCESS_KEY_ID`. */
  readonly credentials: Labels;
  /** When the address or the credentials were last replaced. */
  readonly rotatedAt?: number;
  /** At most one target has it. */
  readonly default?: DefaultBackup;
  /** Absent: it takes volumes only. */
  readonly cluster?: { readonly schedule: string; readonly keep: Retention };
  /** `index` is the log index of the saved state. */
  readonly clusterBackup?: {
    readonly at: number;
    readonly index: number;
    readonly snapshot: string;
    readonly missingImages?: readonly string[];
  };
  /** Since the last success. */
  readonly clusterFailure?: Failure;
  /** When all data of the cluster's repository was last read. `error` is '' if it was intact. */
  readonly clusterVerified?: { readonly at: number; readonly error: string };
  /** When a save last repaired that repository. */
  readonly clusterRepairedAt?: number;
  /** When the cluster came back from a backup. Earlier backups are the former cluster's, which may still run. */
  readonly recoveredAt?: number;
  /** On the target that it came back from: what `init --from-backup` reported. */
  readonly recovery?: {
    readonly savedAt: number;
    readonly objects: readonly string[];
    readonly volumeCount: number;
    /** With the times of their backups, oldest first; not all of them if there are many. */
    readonly volumes: readonly { readonly name: string; readonly at: number; readonly target: string }[];
    readonly notes: readonly string[];
  };
  /** The types of its conditions that have had their alert. */
  readonly alerted?: readonly string[];
}

/** A volume's content at one moment, as a restic snapshot. */
export interface Capture {
  /** restic's full id. */
  readonly snapshot: string;
  readonly at: number;
  readonly sizeBytes: number;
  /** The operation that took it. Volumes that were captured together have the same one. */
  readonly operationId: string;
}

export interface StandbyCopy extends Capture {
  readonly nodeId: NodeId;
  /** The volume's epoch when it was captured. */
  readonly epoch: number;
}

/** The range of the birth times of a volume's files, by its node's clock. */
export interface Ages {
  readonly count: number;
  readonly oldestAt: number;
  readonly newestAt: number;
}

export interface FileAges extends Ages {
  /** Of the files that git does not track, at any depth, if it tracks others there. Since feature level 10. */
  readonly untracked?: Ages;
  /** Of the names and contents of the files that git lacks, if those are small. Since feature level 10. */
  readonly digest?: string;
}

/** The digest of a directory in a checkout, if each of its files is as at `origin`. */
export const ALL_IN_GIT = '';

/** A volume whose files are all replaced again within this time has a program that does so. */
export const REFILL_ROUTINE_DAYS = 30;

export function hasBackupsAfterLoss({ content }: ManagedVolume): boolean {
  return content?.loss === 'Refilled' || content?.hasLaterBackups === true;
}

export interface FormerMachine {
  readonly hostname: string;
  readonly engineId: string;
  /** It can join again only after this. */
  readonly lostAt: number;
  readonly lostIndex?: number;
}

export interface SlotRef {
  readonly serviceId: ServiceId;
  /** 0 for a global service. */
  readonly slot: number;
}

/** The data of one local volume, once it has a policy or had an operation. It outlives its service and its node. */
export interface ManagedVolume {
  readonly id: string;
  readonly meta: Meta;
  readonly name: string;
  /** The stack that owns the data; '' for none. */
  readonly stack: string;
  /** The one node on which tasks may write it. */
  readonly nodeId: NodeId;
  readonly hostname: string;
  readonly runtime: 'docker' | 'process';
  /** The path that has the data while the owner is that path's machine. */
  readonly directory?: Directory;
  /** That path is no directory of a project, so its tasks would not follow it to another node. */
  readonly isHostPath?: true;
  /** Of the engine's volume, which another node creates with them. */
  readonly labels: Labels;
  /** Raised by each move, restore and failover, to at least the time in seconds, so a recovered cluster reuses none. */
  readonly epoch: number;
  /** The epoch that names its repository at a target. It changes if a former owner may still write there, or on damage. */
  readonly backupEpoch: number;
  /** The password of the repositories on nodes. No method returns it. */
  readonly key: string;
  readonly copies: readonly StandbyCopy[];
  /** Nodes that may have outdated data under the volume's name. No task mounts it there until that is set aside. */
  readonly formerNodes: readonly NodeId[];
  /** The types of its conditions that have had their alert. */
  readonly alerted?: readonly string[];
  /** By id, what identifies the machines of `formerNodes`, and of a removed owner, if they join again. */
  readonly formerMachines?: Readonly<Record<string, FormerMachine>>;
  /** Nodes that may have a staging directory or a repository that nothing needs. */
  readonly scratchNodes?: readonly NodeId[];
  /** Snapshots that retention has given up, and that are still at their targets. */
  readonly expired?: readonly Pick<VolumeBackup, 'target' | 'path' | 'snapshot'>[];
  /** The displaced tasks of its location records when the data came onto the node. A later one means other data. */
  readonly displacedTasks?: readonly string[];
  /** Its data was deleted or given up. Later data of that name is another volume, which cannot displace its backups. */
  readonly removed?: true;
  /** The targets at which it has backups whose records were dropped for lack of room. */
  readonly forgottenTargets?: readonly string[];
  /** What its last capture found. `createdAt` is its directory's, or '' if that is unknown. */
  readonly content?: {
    readonly createdAt: string;
    readonly hasData: boolean;
    /** What a later capture found instead. Until a person decides, a policy backs up only a `Refilled` one. */
    readonly loss?: 'Emptied' | 'Recreated' | 'Refilled';
    /** Backups went on after that loss, so `keptBackup` is the last with the earlier files. Implied by `Refilled`. */
    readonly hasLaterBackups?: true;
    /** `haveLasted`: whether the capture before had any of them. */
    readonly files?: Omit<FileAges, 'oldestAt'> & { readonly haveLasted?: boolean };
  };
  readonly check?: BackupCheck;
  /** The id of the last backup before all its files were replaced. Retention keeps it. */
  readonly keptBackup?: string;
  /** Its last restore chose this backup over its others, of which the newest had `index`. */
  readonly restoredFrom?: { readonly backupId: string; readonly index: number };
  /** When its last restore gave it another volume's data, and the `index` of its own newest backup then. */
  readonly imported?: { readonly at: number; readonly index: number };
  /** When all its files were last replaced, and when that last raised an alert. `keptAs` has its copy from before the alert. */
  readonly refill?: {
    readonly at: number;
    readonly alertedAt: number;
    readonly keptAs?: string;
    /** The refill that raised the alert left less than half of the files. Since feature level 10. */
    readonly hasShrunk?: true;
  };
  /** A person has accepted that all its files get replaced. */
  readonly isRewritten?: true;
  /** It left a node on which a `post_backup` hook had not passed, and has had no backup since. */
  readonly isHookGivenUp?: true;
  /** An anonymous volume that was restored before its service exists. That service gets the id in its name. */
  readonly awaitsService?: string;
  /** Only the default target's scheduled backups have made it managed, so this record binds no task. */
  readonly isIncidental?: true;
  /** The backup that it gets once nothing mounts it, with the policy that its services last stated. */
  readonly finalBackup?: {
    readonly policy: BackupPolicy;
    /** The time and the log index at which its last task had stopped. */
    readonly unmounted?: { readonly at: number; readonly index: number };
  };
  /** When its node was asked to delete it. */
  readonly removingSince?: number;
  /** The cluster was recovered, and does not know yet whether the data is still on this node. */
  readonly isUnconfirmed?: true;
  /** The cluster came back from a backup, and this data has yet to. */
  readonly awaitsRecovery?: true;
  /** Set while a recovery from a backup decides where the data is. */
  readonly recovered?: {
    /** Its node in the former cluster. */
    readonly from: NodeId;
    /** The node that got the services which were pinned there, and follow no data. */
    readonly anchor?: NodeId;
    /** If it is named after that machine: its name with HOSTNAME or NODE_ID in place of the machine's. */
    readonly pattern?: string;
    /** With `pattern`: the slots for which it takes its new node's name. A replica's goes once it has run there. */
    readonly users?: readonly SlotRef[];
    /** It went to a node with another host name. One that joins with this name still gets this backup. */
    readonly owed?: { readonly hostname: string; readonly backupId: string };
    /** It is such a second copy. */
    readonly isTwin?: true;
    /** When it came onto its present node. */
    readonly at?: number;
  };
  /** Its earlier owners, and when the last task before the last change of its data was created. */
  readonly left?: { readonly nodeIds: readonly NodeId[]; readonly lastTaskAt: number };
  /** For each kind, the last failure since a success. */
  readonly failures: Partial<Readonly<Record<FailureKind, Failure>>>;
}

/** Whether its claim was deleted, and its own node has yet to set the data aside. */
export function awaitsSettingAside({ removed, formerNodes, nodeId }: ManagedVolume): boolean {
  return removed === true && formerNodes.includes(nodeId);
}

/** `skipped`: a container that has the hook was not running. */
export type HookOutcome = 'passed' | 'skipped';

export interface VolumeBackup extends Capture {
  readonly id: string;
  readonly meta: Meta;
  readonly volumeId: string;
  readonly target: string;
  /** The repository's path below the target. */
  readonly path: string;
  /** The log index at which it was recorded, which orders backups whatever the clocks did. */
  readonly index?: number;
  /** It was found at a target that was added again, in a repository that another cluster may still use. */
  readonly isInherited?: true;
  /** A person asked for it. */
  readonly isManual?: true;
  /** It was made because nothing mounted the volume any longer, which damage may have led to. */
  readonly isFinal?: true;
  /** It was made because a restore gave the volume another's data, which may have been a mistake. */
  readonly followsImport?: true;
  /** It was made under the default target's `keep`, which expires no other backups. */
  readonly hasDefaultKeep?: true;
  /** The paths that it omits. */
  readonly excluded?: readonly string[];
  /** Absent: the volume had no such hook. */
  readonly preBackup?: HookOutcome;
  /** `error` is '' if it was intact. */
  readonly verified?: { readonly at: number; readonly error: string };
}

export type OperationKind = 'backup' | 'copy' | 'verify' | 'move' | 'restore' | 'failover';

/** `cleanup`: setting outdated data aside, or deleting what an operation has left on a node. */
export type FailureKind = OperationKind | 'cleanup';

/**
 * - `queued`: it waits for its turn.
 * - `working`: the volumes' tasks run.
 * - `holding`: the tasks that mount the volumes are stopped, and none starts. A failure lets them start where they were.
 * - `switching`: as `holding`, but the owner's own data is being replaced, so only that node's answer ends it.
 */
export type OperationPhase = 'queued' | 'working' | 'holding' | 'switching' | 'done' | 'failed';

/** Work on volumes that belong together. A volume is in at most one that has not ended; a new leader continues it. */
export interface VolumeOperation {
  readonly id: string;
  readonly meta: Meta;
  readonly kind: OperationKind;
  readonly cause: 'user' | 'policy' | 'drain' | 'recovery';
  readonly stack: string;
  /** `backupId` is what a restore reads. With `--as`, it is a backup of another volume. */
  readonly volumes: readonly { readonly id: string; readonly name: string; readonly backupId?: string }[];
  /** The volumes' owner when it began. */
  readonly fromNode: NodeId;
  /** The owner afterwards. */
  readonly toNode: NodeId;
  /** The volumes' epoch afterwards, if it replaces or moves them. */
  readonly epoch?: number;
  /** Set on the backup or restore of a whole stack, which has no volumes or nodes of its own. */
  readonly whole?: StackWork;
  /** The id of the stack's operation that this is a part of. */
  readonly partOf?: string;
  /** For a part of `up --backup`, by volume id: the paths that the next deployment excludes. */
  readonly excluded?: Readonly<Record<string, readonly string[]>>;
  /** For a part of a backup: its last attempt needed a second pause, as after a clone that failed. */
  readonly skipsClones?: true;
  /** For a restore: it creates its volume, under a new name. */
  readonly isNew?: true;
  /** For a failover: the destination has the data already, as a person has confirmed after a recovery. */
  readonly isInPlace?: true;
  /** The cluster was recovered from a state in which it had not ended. This outlasts the recovery's own record. */
  readonly isStale?: true;
  /** For a backup: overrides the policies' targets. */
  readonly target?: string;
  /** For a backup, by volume id. A new leader cannot run the hooks again while the tasks are held. */
  readonly preBackup?: Readonly<Record<string, HookOutcome>>;
  readonly capture: CapturePolicy;
  readonly phase: OperationPhase;
  readonly phaseSince: number;
  /** The `phaseSince` of the hold that the control loop has put into force. */
  readonly heldSince?: number;
  /** '' unless it failed. */
  readonly error: string;
  /** What the user must know, such as the age of a copy or where replaced data is kept. */
  readonly notes: readonly string[];
}

export function hasEnded({ phase }: Pick<VolumeOperation, 'phase'>): boolean {
  return phase === 'done' || phase === 'failed';
}

/** Whether it brings back data of a cluster that was lost. */
export function isRecoveryRestore({ kind, cause }: VolumeOperation): boolean {
  return kind === 'restore' && cause === 'recovery';
}

export function holdsTasks({ phase }: VolumeOperation): boolean {
  return phase === 'holding' || phase === 'switching';
}
