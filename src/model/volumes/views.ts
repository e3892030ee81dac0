/** What the API shows of volumes' data. No view has a key. */
import type { VolumeCondition } from '../status/conditions.ts';
import type {
  Failure,
  ManagedVolume,
  FailureKind,
  StandbyCopy,
  VolumeBackup,
  VolumeOperation,
} from './objects.ts';
import type { EffectivePolicy } from './policy.ts';
import type { StepProgress } from './steps.ts';

export interface VolumeOperationView
  extends Pick<VolumeOperation, 'id' | 'kind' | 'cause' | 'phase' | 'phaseSince' | 'error' | 'notes'> {
  readonly volumes: readonly string[];
  /** Set on the backup or restore of a whole stack, whose `from` and `to` are ''. */
  readonly stack?: string;
  /** The host names of the owner before and after. */
  readonly from: string;
  readonly to: string;
  /** Only from `volume.operation`, while a node reports any. */
  readonly progress?: StepProgress;
}

export type VolumeBackupView = Omit<VolumeBackup, 'meta' | 'volumeId' | 'operationId' | 'index'>;

/** One node's volume, once it has a policy or had an operation. */
export interface ManagedVolumeView
  extends Pick<ManagedVolume, 'id' | 'stack' | 'nodeId' | 'hostname' | 'check'> {
  /** Its data was deleted from the node. */
  readonly isRemoved: boolean;
  /** Nodes whose data of this name is not the current one, and has yet to be set aside. */
  readonly formerNodes: readonly string[];
  readonly policy?: EffectivePolicy;
  readonly conditions: readonly VolumeCondition[];
  /** For each kind, the last failure since a success. */
  readonly failures: readonly (Failure & { readonly kind: FailureKind })[];
  /** Newest first, as are the next two. */
  readonly copies: readonly (Pick<StandbyCopy, 'nodeId' | 'at' | 'sizeBytes'> & {
    readonly hostname: string;
  })[];
  /** All if the volume was asked for by name, otherwise the newest that was not found damaged. */
  readonly backups: readonly VolumeBackupView[];
  /** Of removed or abandoned data: the host names of its copies, and the repositories of its backups as `PATH at TARGET`. */
  readonly leftovers?: Readonly<Record<'copies' | 'backups', readonly string[]>>;
  /** The recent ones if the volume was asked for by name, otherwise the one that has not ended. */
  readonly operations: readonly VolumeOperationView[];
}

export interface VolumeSize {
  readonly name: string;
  readonly nodeId: string;
  readonly sizeBytes: number;
}

/** Why no policy backs up or copies one node's data. */
export interface Unprotected {
  readonly nodeId: string;
  /** `OnRequest`: the default policy takes no path of the host. `OptedOut` is a choice, and has no remedy. */
  readonly reason:
    | 'NoDefault'
    | 'NoSchedule'
    | 'OnRequest'
    | 'Unsupported'
    | 'Unmounted'
    | 'Hidden'
    | 'OptedOut';
  readonly remedy: string;
  /** Of data that no service mounts. */
  readonly stack?: string;
}
