/**
 * Why a task does not start or does not stop, as a value. The planner acts on a wait, and the API shows the
 * same wait in the words of wait-texts.ts. A wait is derived from the state, and never stored.
 */
import type { ClusterNode, Service, Task } from '../../../model/objects.ts';
import { type PlanBuilder, wakeBy } from '../orchestrator/plan-builder.ts';

/** Every reason for a wait, with the type of what is in the way. */
export interface Blockers {
  /** The task's service is being removed. */
  readonly removal: Service;
  /** The task's service was deployed with `--no-start`. */
  readonly 'no-start': null;
  /** The slot's two generations take turns, and the other generation goes first. */
  readonly generation: Task;
  /** The strategy `recreate` stops every outdated task of the service first. */
  readonly recreation: Task;
  /** Under ordered identity, the slot with this number has no ready task yet. */
  readonly turn: number;
  /** The task's restart delay has not passed. */
  readonly 'back-off': null;

  /** An earlier task was asked to stop, and has not stopped yet. */
  readonly 'old-task': Task;
  /** An earlier task was not asked to stop yet, as during a handover whose new task is not prepared. */
  readonly 'kept-task': Task;
  /** An earlier task stays because the update is paused. The new task is prepared, or lacks its place. */
  readonly 'paused-update': Task;

  /** The holder of a claim is stopping on a node that is up. */
  readonly claim: Task;
  /** The holder's node is lost, and its fence has not certainly ended the holder yet. */
  readonly fence: Task;
  /** The holder's node is lost, and no fence ends the holder. */
  readonly 'lost-holder': Task;
  /** The holder's node cannot stop the holder, because its engine does not respond. */
  readonly 'hung-engine': Task;
  /** The holder belongs to another service, and is meant to keep running. */
  readonly 'other-writer': Task;
  /** The task's service takes over the data of this one, which no deployment has removed. */
  readonly 'predecessor-service': Service;
  /** The task is a canary, and the holder is the task that it should run beside. */
  readonly 'exclusive-original': Task;

  /** The node is stopping a rival that the recovered cluster has no record of. */
  readonly 'forgotten-task': ClusterNode;
  /** Leases from before the recovery of the cluster may still be valid. */
  readonly 'recovery-leases': null;
  /** The node is back after a recovery, and gets time to stop the tasks that the cluster does not know. */
  readonly 'recovery-stops': ClusterNode;
  /** The node has been absent since a recovery, and may run a rival that no fence ends. */
  readonly 'recovery-absent': ClusterNode;

  /** The node pulls the task's image before the task is placed. */
  readonly 'image-pull': ClusterNode;
  /** The task shares with the service of this name, whose own task needs a person. */
  readonly provider: string;

  /** The task keeps its slot on a node that is down, for this long at most. */
  readonly 'node-down': { readonly graceMs: number };
  /** The task keeps running on a drained node, because a disruption budget has no room. */
  readonly budget: {
    readonly owner: string;
    readonly total: number;
    readonly ready: number;
    readonly required: number;
  };
  /** The task keeps running on this drained node until its volumes have moved. */
  readonly 'volume-move': ClusterNode;
}

export type WaitReason = keyof Blockers;

/** What a person can do to end a wait. */
export type Remedy =
  | { readonly kind: 'remove-node'; readonly node: string }
  | { readonly kind: 'remove-service'; readonly service: string }
  | { readonly kind: 'abandon-volume'; readonly volume: string }
  | { readonly kind: 'restart-engine' | 'separate-volumes' | 'drop-canaries' | 'satisfy-budget' };

export type Wait<Reason extends WaitReason = WaitReason> = {
  readonly [R in Reason]: {
    readonly reason: R;
    readonly blocker: Blockers[R];
    /** The earliest time at which the wait may end without a change of the state. */
    readonly until?: number;
    readonly remedy?: Remedy;
  };
}[Reason];

/** Has the task's service planned again as soon as the wait may be over. */
export function replanAfter(
  builder: PlanBuilder,
  task: Task,
  { reason, blocker, until = Infinity }: Wait,
): void {
  if (until < Infinity) wakeBy(builder, until);
  // A change of a task has only its own service planned again.
  const isTask = typeof blocker === 'object' && blocker !== null && 'serviceId' in blocker;
  if (reason === 'predecessor-service' || (isTask && blocker.serviceId !== task.serviceId))
    builder.blocked.add(task.serviceId);
}
