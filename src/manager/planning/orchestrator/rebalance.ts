/**
 * Rebalancing: moves the tasks of services that opt in to nodes that have returned or joined.
 * Invariants:
 * 1. Moves are start-first: the old task stops only once the new one is up, so the number of running tasks never drops.
 *    Where the two may not overlap they are stop-first instead, one at a time and within the disruption budget.
 * 2. At the outermost level where source and target differ (a preference's branch, or else the node), the source's task
 *    count exceeds the target's by at least `margin`, which is 2 or more. Each move therefore lowers the sum of the
 *    squared counts, so rebalancing terminates and never reverses a move.
 * 3. A service has at most `maxMoves` moves in progress. None starts during an update or while a slot is not up.
 * 4. A node receives tasks only after its record has been unchanged for `cooldownMs`, and a service waits as long after
 *    a failed move. Both derive from stored timestamps, so a new leader continues where the old one stopped.
 * 5. A task with a local volume is never moved, nor is one that shares with another service, nor one below a
 *    partition, whose spec may not fit the target.
 * 6. A task on a copy of its binds returns to their machine without opting in, but only start-first. No task
 *    leaves that machine, so this terminates too (ADR 100).
 */
import { spreadValue } from '../../../model/placement/constraint.ts';
import type { Service, Task } from '../../../model/objects.ts';
import type { RebalanceConfig } from '../../../model/spec.ts';
import { classifySlot } from '../../../model/slots/slot-state.ts';
import { isReleased, isStopped, isUp } from '../../../model/task-state.ts';
import { mayOverlap, replaceTasks } from '../replacement/replace.ts';
import { preparePipeline } from '../scheduler/pipeline.ts';
import { recentFailures, tasksOf, versionKey, type NodeInfo } from '../scheduler/node-info.ts';
import { FAILURES_MIN, rankAll } from '../scheduler/ranking.ts';
import { clusterUsage, type ClusterUsage } from '../scheduler/usage.ts';
import { hasHome } from '../volumes/binding.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { isDue } from '../../state/deadline.ts';
import { eachService, finishPlan, newPlanBuilder, wakeBy, type PlanBuilder } from './plan-builder.ts';
import { advanceHandover } from './handover.ts';
import { slotFacts } from './slot-facts.ts';
import { isOccupied, type Slot } from '../../../model/slots/slot.ts';
import { slotsOf } from './slots.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import { taskSpecOf } from '../../../model/workload/identity.ts';
import { spreadKeysOf } from '../../../model/placement/requirements.ts';
import { isSpared } from '../../../model/workload/update-policy.ts';
import { copiesOn, homeOfFiles } from '../../../model/stack/file-copies.ts';
import { isHome } from '../../../model/volumes/directories.ts';
import { defaultRebalanceConfig } from '../../../model/defaults.ts';

/** The scheduler may refuse a target at once, for example because it keeps the room for another task. */
const RETRY_MIN_MS = 5_000;

/** Advances the moves in progress, and starts new ones. */
export function planRebalancing(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    if (service.pendingDelete || service.spec.mode.kind !== 'replicated') continue;
    const config = service.spec.rebalance ?? (mayReturn(view, service) ? defaultRebalanceConfig : undefined);
    if (config === undefined && !hasMoved(view, service)) continue;
    const slots = slotsOf(view, service);
    const planned = builder.actions.length;
    const inProgress = advanceMoves(builder, view, service, slots);
    // Wait for the next iteration, whose state shows whether the finished moves failed and what they freed.
    if (builder.actions.length > planned) continue;
    if (config === undefined || inProgress >= config.maxMoves) continue;
    if (view.derived(sharerIndex).includes(service)) continue;
    if (isSettled(builder, view, service, slots)) {
      const usage = view.derived(clusterUsage);
      usage.attempt(() => beginMoves({ builder, usage, service, config }, view, slots, inProgress));
    }
  }
  return finishPlan(builder);
}

/** Whether a task runs away from its files, although the service does not ask to be spread. */
function mayReturn(view: StateView, { id, spec }: Service): boolean {
  const { placement } = spec.task;
  if (placement.copies === undefined || spreadKeysOf(placement).length > 0) return false;
  return [...view.tasksOfService(id)].some(
    (task) => isUp(task) && copiesOn(spec.task, view.get('node', task.nodeId)).length > 0,
  );
}

/** Whether any task came from a move. A service that has turned rebalancing off may still have moves to finish. */
function hasMoved(view: StateView, service: Service): boolean {
  for (const task of view.tasksOfService(service.id)) if (task.movedFrom !== undefined) return true;
  return false;
}

function isUpdating(service: Service): boolean {
  if (service.dependencyStatus?.hold !== undefined) return true;
  const state = service.updateStatus?.state;
  return state !== undefined && state !== 'completed' && state !== 'rollback_completed';
}

/** Returns the number of moves that are still in progress. */
function advanceMoves(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  slots: readonly Slot[],
): number {
  const facts = slotFacts(view, service);
  let inProgress = 0;
  for (const slot of slots) {
    const state = classifySlot(slot, facts);
    if (state.kind !== 'handover' || state.cause !== 'rebalance') continue;
    // An old task that has terminated is left to the restart policy.
    const isCalledOff = isUpdating(service) || !isUp(state.old);
    if (advanceHandover(builder, view, service, state, { isCalledOff }) === 'waiting') inProgress++;
  }
  return inProgress;
}

/** Whether every slot is up, no update is in progress, and no move failed recently. */
function isSettled(builder: PlanBuilder, view: StateView, service: Service, slots: readonly Slot[]): boolean {
  if (service.spec.mode.kind !== 'replicated' || isUpdating(service)) return false;
  const occupied = slots.filter(isOccupied);
  if (occupied.length !== service.spec.mode.replicas) return false;
  if (!occupied.every((slot) => slot.active.some(isUp))) return false;
  return ![...view.tasksOfService(service.id)].some((task) => delaysMoves(builder, view, service, task));
}

/** Whether the task's move failed so recently that no other may begin. The reaper keeps it for that long. */
export function delaysMoves(builder: PlanBuilder, view: StateView, service: Service, task: Task): boolean {
  if (task.movedFrom === undefined || isSuccessfulMove(view, task)) return false;
  const pauseMs = Math.max((service.spec.rebalance ?? defaultRebalanceConfig).cooldownMs, RETRY_MIN_MS);
  if (isDue(task.meta.updatedAt, pauseMs, builder.context.nowMs)) return false;
  wakeBy(builder, task.meta.updatedAt + pauseMs);
  return true;
}

/** Whether a move did not fail: its task is still desired, or the task it came from was stopped. */
function isSuccessfulMove(view: StateView, task: Task): boolean {
  if (isReleased(task)) return true;
  const old = task.movedFrom === undefined ? undefined : view.get('task', task.movedFrom);
  return old === undefined || isStopped(old) || !isReleased(old);
}

/** The context for rebalancing one service. */
interface Work {
  readonly builder: PlanBuilder;
  readonly usage: ClusterUsage;
  readonly service: Service;
  readonly config: RebalanceConfig;
}

function beginMoves(work: Work, view: StateView, slots: readonly Slot[], inProgress: number): void {
  const { usage, service, config } = work;
  const facts = slotFacts(view, service);
  const movable = slots.flatMap((slot) => {
    const state = classifySlot(slot, facts);
    if (state.kind !== 'serving' || state.surplus.length > 0) return [];
    if (service.spec.rebalance === undefined && !mayOverlap(view, service, state.task, 'rebalance'))
      return [];
    return isSpared(service.spec, state.task) || hasHome(view, state.task) ? [] : [state.task];
  });
  const sample = movable[0];
  if (sample === undefined) return;
  // A task that is stopping, or running beside its replacement, is counted twice. Wait until it is gone.
  const counted = usage.nodes.reduce((sum, info) => sum + tasksOf(info, service.id), 0);
  if (counted !== slots.filter(isOccupied).length) return;
  const moved = new Set<Task>();
  for (let toBegin = config.maxMoves - inProgress; toBegin > 0; toBegin--) {
    const target = bestTarget(work, sample);
    if (target === null) return;
    const source = movable
      .flatMap((task) => {
        const info = moved.has(task) || task.nodeId === '' ? undefined : usage.get(task.nodeId);
        return info === undefined ? [] : [{ task, info, gain: gainOf(work, info, target) }];
      })
      .toSorted((a, b) => b.gain - a.gain || b.task.slot - a.task.slot)[0];
    if (source === undefined || source.gain < config.margin) return;
    moved.add(source.task);
    move(work, view, source.task, source.info, target);
    if (!mayOverlap(view, service, source.task, 'rebalance')) return;
  }
}

/** The node that the scheduler would pick for the next task, among those past their cooldown. */
function bestTarget({ builder, usage, service, config }: Work, sample: Task): NodeInfo | null {
  const { nowMs } = builder.context;
  const probe = { ...sample, spec: taskSpecOf(service.spec), specVersion: service.specVersion };
  const pipeline = preparePipeline(probe, usage);
  const version = versionKey(probe);
  const accepts = (info: NodeInfo): boolean => {
    if (info.pressure > 0) return false;
    if (!pipeline.accepts(info) || recentFailures(info, version, nowMs) >= FAILURES_MIN) return false;
    const since = Math.max(info.node.status.since ?? 0, info.node.meta.updatedAt);
    if (isDue(since, config.cooldownMs, nowMs)) return true;
    wakeBy(builder, since + config.cooldownMs);
    return false;
  };
  const keys = spreadKeysOf(probe.spec.placement);
  const { unmet } = pipeline;
  const group = { serviceId: service.id, version, keys, strategy: 'spread', nowMs, accepts, unmet } as const;
  return rankAll(usage.nodes, { ...group, home: homeOfFiles(probe.spec) }).best();
}

/** How far the source's task count exceeds the target's, at the outermost level where they differ. */
function gainOf({ usage, service }: Work, source: NodeInfo, target: NodeInfo): number {
  const home = homeOfFiles(service.spec.task);
  if (source === target || isHome(home, source.node)) return 0;
  if (service.spec.rebalance === undefined)
    return isHome(home, target.node) ? defaultRebalanceConfig.margin : 0;
  const { placement } = service.spec.task;
  const inDomain = (key: string, { node }: NodeInfo): number =>
    usage.nodes.reduce(
      (all, info) =>
        all + (spreadValue(key, info.node) === spreadValue(key, node) ? tasksOf(info, service.id) : 0),
      0,
    );
  // The filters check the target's domain, but a move out of a small domain would widen the skew too.
  for (const { key } of placement.spreadLimits ?? []) {
    const isAcross = spreadValue(key, source.node) !== spreadValue(key, target.node);
    if (isAcross && inDomain(key, source) <= inDomain(key, target)) return 0;
  }
  let peers = usage.nodes;
  for (const spread of spreadKeysOf(placement)) {
    const from = spreadValue(spread, source.node);
    const to = spreadValue(spread, target.node);
    const sum = (value: string): number =>
      peers.reduce(
        (all, info) => all + (spreadValue(spread, info.node) === value ? tasksOf(info, service.id) : 0),
        0,
      );
    if (from !== to) return sum(from) - sum(to);
    peers = peers.filter((info) => spreadValue(spread, info.node) === from);
  }
  return tasksOf(source, service.id) - tasksOf(target, service.id);
}

function move(
  { builder, usage, service }: Work,
  view: StateView,
  old: Task,
  source: NodeInfo,
  target: NodeInfo,
): void {
  const successor = { nodeId: target.node.id, movedFrom: old.id };
  const task = replaceTasks(builder, view, service, [old], {
    cause: 'rebalance',
    order: 'start-first',
    successor,
  });
  if (typeof task === 'string') return;
  usage.place(target, task);
  usage.displace(source, old);
  builder.notes.push({
    message: 'moving task to rebalance its service',
    fields: { service: service.spec.name, slot: old.slot, from: source.node.id, to: target.node.id },
  });
}
