/**
 * How a service's tasks are updated. This is the only place that chooses between `spec.update` and
 * `spec.rollback`, and that knows what `spec.rollout` and `spec.identity` mean for an update. Planners read
 * the resulting facts, so a new default or a new dialect changes {@link resolvePolicy} and nothing else.
 */
import { isRollback, type Task, type UpdateStatus } from '../objects.ts';
import type { ServiceSpec, UpdateConfig } from '../spec.ts';
import { overlapObstacle } from './exclusivity.ts';
import { isZero, resolveCount } from './rollout-limits.ts';
import type { TaskCount } from './rollout.ts';
import { updatesSafely, PAUSE_LABEL } from './safe-update.ts';

/** How many slots change at a time, and in which order. */
interface Pace {
  /**
   * The two strategies promise different things. `parallelism` limits the slots that the update itself is
   * changing, as in Swarm. `availability` limits the extra and the missing tasks, whatever made them so, as
   * in Kubernetes.
   */
  readonly pacing: 'parallelism' | 'availability';
  /** Slots at a time; 0 for all at once. It also paces the successors that no update watches. */
  readonly parallelism: number;
  /** Under pacing by parallelism, whether a slot's old task stops before or after the new task starts. */
  readonly order: UpdateConfig['order'];
  /** Under pacing by availability, the most extra tasks. {@link updateLimits} gives the number. */
  readonly maxSurge: TaskCount;
  /** Under pacing by availability, the most slots without a ready task. */
  readonly maxUnavailable: TaskCount;
  /** Whether new tasks may outnumber the free places, so that a task without a node only awaits its turn. */
  readonly queuesForRoom: boolean;
  /** Whether the settings ask to start a new task beside the old task. */
  readonly asksToOverlap: boolean;
  /** Whether the settings ask for that, and the service can have two tasks in a slot. */
  readonly overlaps: boolean;
}

/** How long each step lasts. */
interface Timing {
  /** How long a new task must be up before it counts as ready. Until then it replaces no old task. */
  readonly settlingMs: number;
  /** How long a new task that came up, or failed, still keeps the next slot from beginning. */
  readonly restMs: number;
  /** How long after it came up a task's exit still counts as a failure of the update. */
  readonly monitorMs: number;
  /** How long after its last task came up, or failed, the update completes. */
  readonly completionMs: number;
  /** After this long without progress, the update is reported as stalled. */
  readonly progressDeadlineMs: number | undefined;
}

/** What a failing task does to the update. */
interface Failures {
  readonly failureAction: UpdateConfig['failureAction'];
  readonly maxFailureRatio: number;
  /** Whether the update lasts until every slot has a ready task, which may be forever. */
  readonly awaitsAvailability: boolean;
  /** Whether a container that restarts inside its pod counts as a failed task. */
  readonly countsRestarts: boolean;
  /**
   * Whether new tasks must prove themselves. One that routers cannot reach fails and replaces no old task,
   * and a pause stops those that have an old task serving beside them.
   */
  readonly provesNewTasks: boolean;
  /** Whether the update rolls back in place of a pause, if that brings back a version that works. */
  readonly undoesFailure: boolean;
}

/** Which slots the update reaches, and what becomes of the old tasks meanwhile. */
interface Scope {
  readonly slotOrder: 'lowest-first' | 'highest-first';
  /** Whether the update leaves alone the slots above the replica count, which are about to be removed. */
  readonly skipsSurplusSlots: boolean;
  /** Whether a task whose node is unreachable holds the update, instead of being replaced out of turn. */
  readonly awaitsUnreachable: boolean;
  /** No task is updated, and replacements run what their slot ran. */
  readonly isPaused: boolean;
  /** The update leaves this many of the lowest slots as they are. */
  readonly partition: number | undefined;
  /** A task is updated only when someone removes it. */
  readonly updatesOnDelete: boolean;
  /** No new task starts until all the old tasks of the service have ended. */
  readonly stopsAllFirst: boolean;
  /** While new tasks are not ready, the old tasks are kept, and recreated with their old spec if lost. */
  readonly keepsOldTasks: boolean;
  /** A slot's earliest version is kept apart from all later ones, even once the update pauses or ends. */
  readonly guardsOldVersion: boolean;
  /** A slot may have an old and a new generation of tasks, but only one of them runs at a time. */
  readonly generationsTakeTurns: boolean;
}

export interface UpdatePolicy extends Pace, Timing, Failures, Scope {}

function resolvePace(spec: ServiceSpec, config: UpdateConfig): Pace {
  const { identity, rollout } = spec;
  // Recreation is Swarm's update with all slots at once, and with no overlap.
  const isRecreated = rollout?.strategy === 'recreate';
  const order = isRecreated ? 'stop-first' : config.order;
  // Members with an identity often form a quorum, so a member that is down for any reason must count.
  const hasLimits = (identity ?? rollout ?? config.maxSurge ?? config.maxUnavailable) !== undefined;
  const pacing = hasLimits && !isRecreated ? 'availability' : 'parallelism';
  // With neither a surge nor an unavailable task, nothing could be replaced.
  const { maxSurge = 0, maxUnavailable = isZero(maxSurge) ? 1 : 0 } = config;
  const asksToOverlap = pacing === 'availability' ? !isZero(maxSurge) : order === 'start-first';
  return {
    pacing,
    parallelism: isRecreated ? 0 : config.parallelism,
    order,
    maxSurge,
    maxUnavailable,
    queuesForRoom: config.maxSurge !== undefined,
    asksToOverlap,
    overlaps: asksToOverlap && overlapObstacle(spec) === null,
  };
}

function resolveTiming({ identity, rollout }: ServiceSpec, { delayMs, monitorMs }: UpdateConfig): Timing {
  // A member that crashes soon after its start must stop the update before it costs a second member.
  const waitMs = identity === undefined ? delayMs : Math.max(delayMs, monitorMs);
  // Swarm's delay is a pause between slots. A rollout's is part of becoming ready, as `minReadySeconds` is.
  return rollout === undefined
    ? {
        settlingMs: 0,
        restMs: waitMs,
        monitorMs,
        completionMs: delayMs + monitorMs,
        progressDeadlineMs: undefined,
      }
    : {
        settlingMs: waitMs,
        restMs: 0,
        monitorMs,
        completionMs: monitorMs,
        progressDeadlineMs: rollout.progressDeadlineMs,
      };
}

function resolveFailures({ rollout }: ServiceSpec, config: UpdateConfig): Failures {
  const { failureAction, maxFailureRatio } = config;
  // A failing task holds a rollout within its limits, and the rollout goes on if the task recovers.
  const isRollout = rollout !== undefined;
  return {
    failureAction: isRollout && failureAction === 'pause' ? 'continue' : failureAction,
    maxFailureRatio,
    awaitsAvailability: isRollout,
    countsRestarts: !isRollout,
    provesNewTasks: false,
    undoesFailure: false,
  };
}

function resolveScope({ identity, rollout, mode }: ServiceSpec, { overlaps }: Pace): Scope {
  const hasIdentity = identity !== undefined;
  const isRolling = rollout?.strategy === 'rolling';
  return {
    // The lowest member is usually the primary, and a partition spares the lowest slots.
    slotOrder: hasIdentity ? 'highest-first' : 'lowest-first',
    // Ordered removal keeps such slots for a while.
    skipsSurplusSlots: hasIdentity,
    // The member may still run, so its successor could not start anyway.
    awaitsUnreachable: hasIdentity,
    isPaused: rollout?.paused === true,
    partition: identity?.partition,
    updatesOnDelete: rollout?.strategy === 'on-delete',
    stopsAllFirst: rollout?.strategy === 'recreate',
    // A rollout may be held for days, and the old tasks are all that is known to work.
    keepsOldTasks: isRolling,
    guardsOldVersion: false,
    // A global service's lost task comes back with the new spec, so its slots have only one generation.
    generationsTakeTurns: isRolling && mode.kind === 'replicated' && !overlaps,
  };
}

/**
 * The old task stays for the monitor period, so that it still serves when its successor crashes. The next
 * slot waits as long, or else every slot would have two tasks at once.
 */
function resolveSafeUpdate(
  { mode, labels, canary }: ServiceSpec,
  { delayMs, monitorMs, failureAction }: UpdateConfig,
): Partial<UpdatePolicy> {
  return {
    settlingMs: monitorMs,
    restMs: Math.max(delayMs, monitorMs),
    provesNewTasks: true,
    undoesFailure: failureAction === 'pause' && canary === undefined && labels[PAUSE_LABEL] !== 'true',
    ...(mode.kind === 'replicated' && { keepsOldTasks: true, guardsOldVersion: true }),
  };
}

function resolvePolicy(spec: ServiceSpec, kind: 'update' | 'rollback'): UpdatePolicy {
  const config = spec[kind];
  const pace = resolvePace(spec, config);
  const isSafe = pace.overlaps && pace.pacing === 'parallelism' && updatesSafely(spec);
  return {
    ...pace,
    ...resolveTiming(spec, config),
    ...resolveFailures(spec, config),
    ...resolveScope(spec, pace),
    ...(isSafe && resolveSafeUpdate(spec, config)),
    ...(kind === 'rollback' && { undoesFailure: false }),
  };
}

/** Specs are immutable, and planners ask once for each task. */
const resolved = {
  update: new WeakMap<ServiceSpec, UpdatePolicy>(),
  rollback: new WeakMap<ServiceSpec, UpdatePolicy>(),
};

/** The policy of the spec's updates, or of its rollbacks, whatever the service is doing now. */
export function policyFor(spec: ServiceSpec, kind: 'update' | 'rollback'): UpdatePolicy {
  let policy = resolved[kind].get(spec);
  if (policy === undefined) resolved[kind].set(spec, (policy = resolvePolicy(spec, kind)));
  return policy;
}

/** Whether a failure rolls the update back, because the spec says so or by default. */
export function rollsBack({ failureAction, undoesFailure }: UpdatePolicy): boolean {
  return failureAction === 'rollback' || undoesFailure;
}

interface Updatable {
  readonly spec: ServiceSpec;
  readonly updateStatus?: UpdateStatus;
}

/** The policy of the service's current or latest update, which may be a rollback. */
export function updatePolicy({ spec, updateStatus }: Updatable): UpdatePolicy {
  return policyFor(spec, isRollback(updateStatus) ? 'rollback' : 'update');
}

/** Whether the service's updates start a new task beside the old task. Drains and other moves do likewise. */
export function startsFirst(spec: ServiceSpec): boolean {
  return policyFor(spec, 'update').overlaps;
}

/** Whether the slot's next task runs the same spec again, whatever it is replaced for. */
export function keepsTemplate(spec: ServiceSpec, { slot }: Pick<Task, 'slot'>): boolean {
  const { isPaused, partition } = policyFor(spec, 'update');
  return isPaused || (partition !== undefined && slot <= partition);
}

/**
 * Whether updates leave the task as it is: below a partition, while the rollout is paused, or until it is
 * removed. A task whose spec lacks something would never start, so it is not spared.
 */
export function isSpared(spec: ServiceSpec, task: Pick<Task, 'slot' | 'spec'>): boolean {
  const isLeft = keepsTemplate(spec, task) || policyFor(spec, 'update').updatesOnDelete;
  return isLeft && task.spec.waitsFor === undefined;
}

/** The most tasks above the replica count, and the most slots without a ready task. Never both 0. */
export interface UpdateLimits {
  readonly surge: number;
  readonly unavailable: number;
}

/**
 * The limits for `total` slots. They round as those of Kubernetes' Deployments and DaemonSets.
 * @param maySurge false if some old task cannot run beside its successor.
 */
export function updateLimits(service: Updatable, total: number, maySurge = true): UpdateLimits {
  const { overlaps, maxSurge, maxUnavailable } = updatePolicy(service);
  const surge = overlaps && maySurge ? resolveCount(maxSurge, total, Math.ceil) : 0;
  const round = service.spec.mode.kind === 'global' ? Math.ceil : Math.floor;
  const unavailable = resolveCount(maxUnavailable, total, round);
  return { surge, unavailable: surge === 0 ? Math.max(1, unavailable) : unavailable };
}
