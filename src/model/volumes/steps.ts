/**
 * The steps of volume operations, which the leader has nodes perform (ADR 101).
 * Invariants: each step may be repeated; it is aborted when its stream ends; a node runs one at a time for each volume, and
 * refuses an epoch below that of data which it has activated or mirrored; no step deletes what a task wrote.
 */
import type { Labels } from '../meta.ts';
import type { FileAges, ManagedVolume } from './objects.ts';
import type { CapturePolicy } from './policy.ts';

/** A stream from the leader to a node, opened with a {@link StepRequest}. It carries {@link StepMessage}s back. */
export const STEP_METHOD = 'volumes.step';
/** A stream between nodes. With `{ volumeId }` it lists the files of a repository; with `path` too, it carries one. */
export const MIRROR_METHOD = 'volumes.read';
/** A node to the leader, with `{ volumeId, reader }`. It fails unless an operation has that node pull from the caller. */
export const ADMIT_READER_METHOD = 'volumes.admit';

export type VolumeRef = Pick<ManagedVolume, 'id' | 'name' | 'runtime' | 'labels' | 'epoch'> & {
  /** On this node the data is this host path, and no volume of the runtime. */
  readonly path?: string;
  readonly isFile?: true;
  /** The directories of backup targets, which the path must not overlap. */
  readonly targets?: readonly string[];
};

/** A repository at a target. */
export interface RemoteRepository {
  /** The target's. A directory must exist. */
  readonly url: string;
  readonly path: string;
  readonly password: string;
  readonly credentials: Labels;
}

export interface CaptureItem {
  readonly volume: VolumeRef;
  readonly key: string;
  /** Where the snapshot goes. Absent: it stays in the node's repository, for other nodes to pull. */
  readonly remote?: RemoteRepository & { readonly mayCreate: boolean };
  /** Snapshots of the node's repository that recorded copies name. Other earlier ones may go. */
  readonly keep: readonly string[];
  /** Paths that the snapshot omits. Only a backup has any. */
  readonly exclude?: readonly string[];
}

export type RemoteItem = CaptureItem & Required<Pick<CaptureItem, 'remote'>>;

export interface Captured {
  readonly snapshot: string;
  readonly sizeBytes: number;
  readonly addedBytes: number;
  /** The birth time of the volume's directory, as text to compare; '' if the file system keeps none. */
  readonly createdAt: string;
  /** A person or a build, and no task, has put the first files into the bound directory. */
  readonly isPrefilled?: true;
  /** Absent without files or birth times. */
  readonly files?: FileAges;
  /** Those that the volume has now. */
  readonly labels: Labels;
}

/** A volume whose data was put in place, so that its next capture can tell whether it is still that data. */
export interface Placed extends Pick<Captured, 'createdAt'> {
  readonly id: string;
  /** By the node's clock. Its files were born earlier. */
  readonly at: number;
}

/**
 * Where the parts of a stack's operation wait for each other.
 * - `prepared`: the long work is done, and the tasks still run.
 * - `ready`: the tasks that must stop have stopped, and the other writers can be paused at once.
 * - `quiet`: nothing writes.
 */
export const stages = ['prepared', 'ready', 'quiet'] as const;
export type Stage = (typeof stages)[number];

/** Makes the pauses of several captures overlap. From feature level 9. */
export interface Moment {
  readonly mayClone: boolean;
  /** Resolves once all have come this far. On the stream, the node sends `{ reached }` and the leader answers. */
  readonly reach?: (stage: Stage) => Promise<void>;
}

/** How much of the data a check reads, beside the structure. Parts count from 1. */
export type Reading = 'none' | 'all' | { readonly part: number; readonly parts: number };

type Step<Params, Result = null> = { readonly params: Readonly<Params>; readonly result: Result };

export interface Steps {
  /** Captures all at one moment. In the mode `stop` it fails if anything that may write them runs, before or after. */
  capture: Step<
    { items: readonly CaptureItem[]; capture: CapturePolicy; runsHooks: boolean; moment?: Moment },
    {
      captured: readonly Captured[];
      pausedMs: number;
      warnings: readonly string[];
      /** Of `post_backup`. */
      hookFailures?: readonly string[];
      /** The tasks in which every `pre_backup` ran. */
      preparedTasks?: readonly string[];
    }
  >;
  /** Copies a snapshot of the node's repository to a target, where it gets the returned id. */
  upload: Step<{ item: RemoteItem; snapshot: string }, { snapshot: string; warnings?: readonly string[] }>;
  /** Mirrors another node's repository, durably. The snapshots in `keep` stay whole, whatever that node has. */
  pull: Step<{
    volume: VolumeRef;
    from: { nodeId: string; hostname: string; address: string };
    snapshot: string;
    keep: readonly string[];
    /** Tasks are stopped meanwhile, so what the node holds already is not read again. */
    isUrgent?: boolean;
  }>;
  /** Makes a staging directory equal to a snapshot of the node's repository (`key`) or of a target's, verified and synced. */
  stage: Step<{
    volume: VolumeRef;
    source: { key: string } | RemoteRepository;
    snapshot: string;
    sizeBytes: number;
  }>;
  /**
   * Puts the staged snapshots in place, all or none, once for each epoch. What was there is kept under the returned
   * names. Only the result `refusal` proves that nothing has changed.
   */
  activate: Step<
    { items: readonly { volume: VolumeRef; snapshot: string }[] },
    { keptAs: readonly string[]; placed?: readonly Placed[] } | { refusal: string }
  >;
  /** On a node that does not own the volume: keeps its data under another name. It fails while something runs on it. */
  setAside: Step<{ volume: VolumeRef }, { keptAs: readonly string[] }>;
  /** Restores a snapshot as kept data, beside the volume. */
  keep: Step<Steps['stage']['params'], { keptAs: string }>;
  /** Deletes the staging directory, and the node's repository unless it is kept. */
  discard: Step<{ volume: VolumeRef; keepsRepository: boolean }>;
  /** Removes snapshots and their data. Only the repository's one writer may clear the locks of others. */
  forget: Step<{
    volume: VolumeRef;
    remote: RemoteRepository;
    snapshots: readonly string[];
    isWriter: boolean;
  }>;
  /**
   * Reads all data, by default. It fails if the target cannot be read. It returns the damage or '', the snapshots
   * that the damage has spared, and whether it has rebuilt the index.
   */
  verify: Step<
    {
      volume: VolumeRef;
      remote: RemoteRepository;
      snapshots: readonly string[];
      isWriter: boolean;
      reading?: Reading;
    },
    { damage: string; intact?: readonly string[]; isRepaired?: boolean }
  >;
  /** Sizes on disk, as far as they can be found within the time. Volumes that the node lacks are omitted. */
  measure: Step<
    { names: readonly string[]; withinMs: number; paths?: Labels },
    {
      volumes: readonly { name: string; sizeBytes: number | null; unmovable?: string }[];
      freeBytes: number | null;
    }
  >;
}

export type StepName = keyof Steps;
export type StepRequest = {
  [N in StepName]: { readonly step: N; readonly params: Steps[N]['params'] };
}[StepName];

export interface StepProgress {
  readonly activity: string;
  readonly doneBytes: number;
  readonly totalBytes: number | null;
}

/** The result comes last. */
export type StepMessage =
  { readonly progress: StepProgress } | { readonly result: Steps[StepName]['result'] };

/** A node's side of the steps. */
export type StepHandlers = {
  readonly [N in StepName]: (
    params: Steps[N]['params'],
    signal: AbortSignal,
    onProgress: (progress: StepProgress) => void,
  ) => Promise<Steps[N]['result']>;
};
