/** What a deployment is asked to do, and the state that it is planned on. */
import type { Random } from '../../../base/random.ts';
import type { Caller } from '../../../model/access/caller.ts';
import type { Service } from '../../../model/objects.ts';
import type { StackTarget } from '../../../model/stack/api.ts';
import type { Stack, StoredRevision } from '../../../model/stack/objects.ts';
import type { ExistingObjects } from '../../../stacks/plan/diff.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { DraftStore } from '../../planning/forecast/forecast.ts';
import type { Action } from '../../state/actions.ts';
import type { TakeSnapshot } from '../../records/stacks/snapshot.ts';

export interface DeploymentContext {
  readonly view: DraftStore;
  readonly random: Random;
  nowMs(): number;
}

/** A validated target, and how to apply it. */
export interface DeploymentRequest extends StackTarget {
  readonly note?: string;
  readonly baseRevision?: number;
  readonly atomicTimeoutMs?: number;
  /** @see AtomicDeployment.isLenient */
  readonly isLenient?: true;
  /** The services that a rollback leaves at the current revision. */
  readonly spared?: readonly string[];
  readonly registryAuth?: Readonly<Record<string, string>>;
  /** Set if it deploys a commit of the repository that the stack follows. */
  readonly isFromSource?: true;
  /** The definition is that of an earlier commit with new values, so the stack remains rolled back. */
  readonly isRollback?: boolean;
  /** Set if this is the rollback of an atomic deployment: why it failed. */
  readonly failure?: string;
  /** The warnings of that rollback, with which `failure` ends. */
  readonly failureWarnings?: readonly string[];
  /** Set by a restore: the revision that comes back with its data. That of a backup is in no history. */
  readonly restored?: StoredRevision;
  /** The non-admin for whom it is made. */
  readonly by?: Caller;
  /** What changes together with the definition. `written` are the services that the deployment writes, by name. */
  readonly with?: {
    readonly stack: Pick<Stack, 'formerKeys' | 'isReachGiven'>;
    readonly rescaled: ReadonlySet<string>;
    readonly amend?: (spec: ServiceSpec) => ServiceSpec;
    /** Set if the definition is about a part of the stack: all that it can meet, and how to record it. */
    readonly part?: {
      readonly existing: ExistingObjects;
      snapshots(current: StoredRevision | undefined, actions: readonly Action[]): TakeSnapshot;
    };
    objectActions(written: ReadonlyMap<string, Service>): Action[];
  };
}
