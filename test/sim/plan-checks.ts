/**
 * Holds every plan of a leader against the naive model:
 * - Each assignment keeps to every placement rule, and a gang is assigned as a whole.
 * - A task stays on a drained node only while something holds it there.
 * - A drained task of a start-first service serves until its successor is up.
 * - A task waits for its lost node as long as its grace lasts, and no longer.
 * - No running container is stopped only because its node was down.
 *
 * A plan is committed some entries after the state that it was made for, when a node may have been drained
 * meanwhile. So it is judged by that state, and each committed assignment must be one that was judged.
 */
import { planners } from '../../src/manager/planning/planners.ts';
import type { Action, Change } from '../../src/manager/state/actions.ts';
import type { PlanContext } from '../../src/manager/state/planner.ts';
import type { StateView } from '../../src/manager/state/view.ts';
import type { ClusterNode, Task } from '../../src/model/objects.ts';
import type { Exemptions } from './exemptions.ts';
import { judgeAssignment } from './model/placement.ts';
import {
  isGang,
  isPlaced,
  isReady,
  isWanted,
  nameOf,
  nodeOf,
  placedOn,
  readState,
  serviceOf,
  slotMates,
  type State,
  tasksOf,
  withTasks,
} from './model/state.ts';
import {
  awaitsRemoval,
  decidingServices,
  drainBlocker,
  followsDependant,
  graceCuts,
  graceEnd,
  graceLimit,
  handoverCuts,
  isOnDrainedNode,
  servesThroughDrain,
} from './model/stops.ts';
import { together, wrapPlanners } from './patches.ts';
import { isInOutage, isKept, needsToStop } from './model/outages.ts';

export class PlanChecks {
  readonly seen = {
    'check.assignment': 0,
    'check.drainHeld': 0,
    'check.handedOver': 0,
    'check.graceKept': 0,
    'check.graceOver': 0,
    'check.recalled': 0,
  };
  /** The newest committed state of every task that has existed, by id. */
  readonly history = new Map<string, Task>();
  /** When the clock of the leader that planned last was set. */
  steadySinceMs = -Infinity;
  readonly #violation: (what: string) => void;
  readonly #exemptions: Exemptions;
  /** As `TASK NODE`. */
  readonly #judged = new Set<string>();
  /** The state before the plan in progress, if it has an outage or a drain. */
  #before: State | null = null;

  constructor(violation: (what: string) => void, exemptions: Exemptions) {
    this.#violation = violation;
    this.#exemptions = exemptions;
  }

  /** Watches the planners until the returned function is called. A mutant must be patched in before. */
  watch(): () => void {
    // A forecast runs the same planners, but not on a committed state.
    const isReal = (context: PlanContext): boolean => context.committedIndex !== undefined;
    return together(
      wrapPlanners([planners[0]?.name ?? ''], (plan) => (view, context) => {
        const isClosed = ({ status, spec }: ClusterNode): boolean =>
          status.state === 'down' || spec.availability === 'drain';
        const isAtStake =
          isReal(context) &&
          ([...view.all('node')].some(isClosed) ||
            [...view.all('task')].some((task) => isKept(task) && !isWanted(task)));
        this.#before = isAtStake ? readState(view, context.nowMs) : null;
        return plan(view, context);
      }),
      // The scheduler is the last planner, so its view has the results of all others.
      wrapPlanners(['scheduler'], (plan) => (view, context) => {
        const result = plan(view, context);
        if (isReal(context)) this.#planned(view, context, result.actions);
        return result;
      }),
    );
  }

  applied(changes: readonly Change[] | null): void {
    for (const { table, before, after } of changes ?? []) {
      if (table !== 'task' || after === null) continue;
      // Every replica reports the entry, and some much later.
      if (after.meta.version > (this.history.get(after.id)?.meta.version ?? 0))
        this.history.set(after.id, after);
      if (after.status.state !== 'assigned' || (before !== null && isPlaced(before))) continue;
      if (!this.#judged.has(`${after.id} ${after.nodeId}`))
        this.#violation(`placement: ${nameOf(after)} got its node from no plan of the scheduler`);
    }
  }

  #planned(view: StateView, context: PlanContext, actions: readonly Action[]): void {
    this.steadySinceMs = context.steadySinceMs ?? -Infinity;
    if (actions.length === 0 && this.#before === null) return;
    const state = readState(view, context.nowMs);
    // A leader that works in turns gets to the other services in its next plans.
    const isDeferred = (task: Task): boolean =>
      decidingServices(state, task).some((id) => context.scope?.deferred.has(id));
    this.#checkAssignments(state, actions);
    if (this.#before === null) return;
    this.#checkDrains(this.#before, state, isDeferred);
    this.#checkHandovers(this.#before, state);
    this.#checkGrace(this.#before, state, isDeferred);
    this.#checkOutages(this.#before, state);
  }

  #checkOutages(before: State, after: State): void {
    for (const task of before.tasks.filter((one) => isInOutage(before, one))) {
      const next = after.tasks.find(({ id }) => id === task.id);
      if (next !== undefined && isKept(next))
        this.seen['check.recalled'] += Number(isWanted(next) && !isWanted(task));
      else if (!this.#isExcused('outage', needsToStop(before, after, task)))
        this.#violation(`outage: ${nameOf(task)} is stopped without need`);
    }
  }

  #isExcused(topic: string, excuses: Record<string, boolean>): boolean {
    const named = Object.entries(excuses).map(([name, holds]) => [`${topic}.${name}`, holds] as const);
    return this.#exemptions.apply(Object.fromEntries(named));
  }

  #checkAssignments(planned: State, actions: readonly Action[]): void {
    let state = planned;
    const assigned: Task[] = [];
    for (const action of actions) {
      if (action.kind !== 'patch-task' || action.patch.status?.state !== 'assigned') continue;
      const task = state.tasks.find(({ id }) => id === action.id) as Task;
      const node = nodeOf(state, { nodeId: action.patch.nodeId ?? task.nodeId });
      const broken = node === undefined ? ['availability'] : judgeAssignment(state, task, node);
      if (broken.length > 0)
        this.#violation(
          `placement: ${nameOf(task)} goes to ${node?.description.hostname} against: ${broken.join(', ')}`,
        );
      if (node === undefined) continue;
      this.seen['check.assignment']++;
      this.#judged.add(`${task.id} ${node.id}`);
      assigned.push(task);
      state = withTasks(state, [placedOn(task, node)]);
    }
    for (const task of assigned.filter((one) => isGang(serviceOf(state, one))))
      if (tasksOf(state, task.serviceId).some((one) => isWanted(one) && !isPlaced(one)))
        this.#violation(`placement: ${nameOf(task)} is assigned without the rest of its gang`);
  }

  #checkDrains(before: State, after: State, isDeferred: (task: Task) => boolean): void {
    for (const task of after.tasks.filter((one) => isOnDrainedNode(after, one))) {
      // A later planner of this plan may have ended what held the task when its turn came.
      const earlier = before.tasks.find(({ id }) => id === task.id);
      const blocker = drainBlocker(after, task) ?? (earlier && drainBlocker(before, earlier));
      const excuses = {
        'drain.planInTurns': isDeferred(task),
        'drain.removedWithDependant': followsDependant(after, task),
      };
      if (blocker) this.seen['check.drainHeld']++;
      else if (!this.#exemptions.apply(excuses))
        this.#violation(`drain: nothing holds ${nameOf(task)} on its drained node`);
    }
  }

  #checkHandovers(before: State, after: State): void {
    for (const task of before.tasks.filter((one) => servesThroughDrain(before, one))) {
      if (after.tasks.some((one) => one.id === task.id && isWanted(one))) continue;
      if (slotMates(after, task).some((next) => isReady(after, next))) this.seen['check.handedOver']++;
      else if (!this.#isExcused('handover', handoverCuts(before, after, task)))
        this.#violation(`drain: ${nameOf(task)} is stopped before its successor is up`);
    }
  }

  #checkGrace(before: State, after: State, isDeferred: (task: Task) => boolean): void {
    for (const task of before.tasks) {
      const endMs = graceEnd(before, task);
      if (endMs === null) continue;
      const stays = after.tasks.some((one) => one.id === task.id && isWanted(one));
      const isDue = before.nowMs >= endMs;
      if (stays !== isDue) {
        this.seen[stays ? 'check.graceKept' : 'check.graceOver']++;
        continue;
      }
      const excuses = stays
        ? {
            clockWasSet: before.nowMs < graceLimit({ ...before, steadySinceMs: this.steadySinceMs }, task),
            planInTurns: isDeferred(task),
            removalOrder: awaitsRemoval(after, task),
          }
        : graceCuts(before, after, task);
      if (!this.#isExcused('grace', excuses))
        this.#violation(
          `grace: ${nameOf(task)} is ${stays ? 'kept after' : 'stopped before'} the end of its grace`,
        );
    }
  }
}
