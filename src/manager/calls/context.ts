/** What the manager provides to API methods. */
import type { Random } from '../../base/random.ts';
import type { Caller } from '../../model/access/caller.ts';
import type { AutoscaleView } from '../../model/api.ts';
import type { AttemptLog } from '../../model/follow/attempt.ts';
import type { StackChanges } from '../../model/stack/api.ts';
import type { NodeId, ServiceId } from '../../model/ids.ts';
import type { StepProgress } from '../../model/volumes/steps.ts';
import type { RaftStatus } from '../../raft/types.ts';
import type { RpcConnection } from '../../rpc/types.ts';
import type { Repositories } from './repositories.ts';
import type { DraftStore } from '../planning/forecast/forecast.ts';
import type { Claims } from './keyed-lock.ts';
import type { PendingRemovals } from './pending-removals.ts';
import type { Proposer } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';
import type { IdempotencyKey } from './idempotency.ts';
import type { ProblemList } from '../../model/problems/problem.ts';

/** The dependencies of API methods. */
export interface ApiContext {
  readonly caller: Caller;
  readonly view: StateView;
  readonly proposer: Proposer;
  readonly random: Random;
  /** Wall-clock milliseconds. */
  nowMs(): number;
  /** @see Clock.steadyMs */
  steadyMs?(): number | undefined;
  /** The call's idempotency key, if it has one. */
  readonly call?: IdempotencyKey;
}

/** The dependencies of changes that span many objects. */
export interface StackContext extends ApiContext {
  /** The state, with support for tentative changes. */
  readonly view: DraftStore;
  /** Runs a change while holding the locks in `claims`, so that what it validates still holds when it is applied. */
  withLocks<T>(claims: Claims, run: () => Promise<T>): Promise<T>;
  /** Runs a change while the control loop proposes nothing. */
  withoutPlanning<T>(run: () => Promise<T>): Promise<T>;
}

export type CallAs = (
  caller: Caller,
  method: string,
  params: unknown,
  signal: AbortSignal,
) => Promise<unknown>;

/** What only the leader knows of followed repositories. */
export interface FollowedSources {
  /** Polls the stack's repository at once, or after the poll that is running. */
  pollNow(stack: string): void;
  /** The log of an attempt that is running, which is ahead of its record. */
  logOf(attemptId: string): AttemptLog | undefined;
  /** Waits until the attempt's commit is applied, or will not be. Resolves to what it changed. */
  changesOf(attemptId: string, signal: AbortSignal): Promise<StackChanges | null>;
}

/** The dependencies of following repositories and image tags. */
export interface FollowContext extends StackContext {
  /** The connection of a node's worker to this leader; null if there is none. */
  connectionOf(nodeId: NodeId): RpcConnection | null;
  /** Absent in the simulator. */
  readonly repositories?: Repositories | undefined;
  /** Absent unless this manager leads. */
  readonly following?: FollowedSources | undefined;
  /** Runs an API method on this manager, with the caller's rights. Absent in tests of one method. */
  readonly callAs?: CallAs | undefined;
}

/** The dependencies of methods that need more than the replicated state. */
export interface NodeApiContext extends FollowContext {
  raftStatus(): RaftStatus;
  /** Set if `view` and `nowMs` are those of a past time, for which `raftStatus` does not hold. */
  readonly isPast?: true;
  /** Removes a manager from the Raft cluster; resolves once that is committed. */
  removeMember(raftId: number, signal: AbortSignal): Promise<void>;
  /** Transfers leadership to another manager. */
  transferLeadership(signal: AbortSignal): Promise<void>;
  /** Members that are being removed and must not be added again meanwhile. */
  readonly leaving: PendingRemovals;
  /** What a node last reported of an operation on volumes. Absent in tests of one method. */
  readonly volumeProgress?: (operationId: string) => StepProgress | null;
  /** Absent unless this manager leads. */
  readonly problems?: { list(caller: Caller, signal: AbortSignal): Promise<ProblemList> } | undefined;
  /** This leader's last measurement of each autoscaled service. */
  autoscaling(): ReadonlyMap<ServiceId, AutoscaleView>;
  /** The same from any manager, by service id; null if the leader does not answer. Absent in tests of one method. */
  leaderMeasurements?(): Promise<Readonly<Record<string, AutoscaleView>> | null>;
}
