/**
 * The only place that stops a task or gives it a successor. Planners ask with a cause, and rules.ts decides.
 * Invariant: a task is only asked to stop. That it has stopped is for its node to report.
 */
import { isCanary } from '../../../model/canary/status.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { localVolumeSources, writtenVolumes } from '../../../model/placement/local-volumes.ts';
import type { EvictionCode } from '../../../model/status/codes.ts';
import { errorText } from '../../../model/status/texts.ts';
import { isJob, runningState } from '../../../model/workload/service-mode.ts';
import type { OriginReason } from '../../../model/status/task-origin.ts';
import {
  awaitsNode,
  hasEnded,
  hasLeftSlot,
  isActive,
  isDesired,
  isHeldBack,
} from '../../../model/task-state.ts';
import { overlapObstacle } from '../../../model/workload/exclusivity.ts';
import { isFailedOneShot } from '../../../model/workload/one-shot.ts';
import { startsFirst, updatePolicy } from '../../../model/workload/update-policy.ts';
import type { PlanBuilder } from '../orchestrator/plan-builder.ts';
import { byCreation, slotKey } from '../../../model/slots/slot.ts';
import { passesOnAnonymous } from '../../state/anonymous-volumes.ts';
import type { TaskPatch } from '../../state/actions.ts';
import { runsOnce } from '../../state/dependency-index.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { chargedTasks, exceededBudget, spend } from './budgets.ts';
import { isExclusive } from './claims.ts';
import {
  excludeEachOther,
  isGuardedFrom,
  keepsGeneration,
  outlastsPause,
  takesTurns,
} from './held-rollouts.ts';
import { mayRestart } from './restart-policy.ts';
import { rules, type StopCause } from './rules.ts';
import { hasSettled } from './settling.ts';
import { delayAfter, inheritance } from './successor.ts';
import { addTask, type TaskRequest } from './task-factory.ts';
import { asOfSlot, withSpecOf } from './template.ts';
import { clusterLevel, clusterSupports } from '../../state/feature-levels.ts';
import { supports } from '../../../base/feature-level.ts';

/** What a stopped task records about its cause. */
export type StopMarks = Pick<TaskPatch, 'finished' | 'preemptedBy' | 'eviction' | 'evictionCode' | 'kept'>;

/** The marks of an evicted task, as far as the cluster's level stores them. */
export function evictionMarks(view: StateView, code: EvictionCode, detail = ''): StopMarks {
  const level = clusterLevel(view);
  if (!supports(level, 'evictionCauses')) return {};
  return {
    eviction: errorText({ code }, detail),
    ...(supports(level, 'statusCodes') && { evictionCode: code }),
  };
}

/** Asks the task to stop, without a successor. Returns false if a disruption budget holds it. */
export function stopTask(
  builder: PlanBuilder,
  view: StateView,
  task: Task,
  cause: StopCause,
  marks?: StopMarks,
): boolean {
  if (rules[cause].isBudgeted) {
    if (exceedsBudget(builder, view, task, cause)) return false;
    spend(builder.budgets, view, chargedTasks(view, task, cause));
  }
  const desiredState = cause === 'removal' ? 'remove' : 'shutdown';
  // Its provider may be recalled, and it then has to be too.
  const mayReturn = cause === 'sharing' && awaitsNode(task) && clusterSupports(view, 'outageGrace');
  const isChange = cause === 'removal' ? !hasLeftSlot(task) : isDesired(task);
  if (marks !== undefined || isChange)
    builder.actions.push({
      kind: 'patch-task',
      id: task.id,
      patch: { desiredState, ...marks, ...(mayReturn && { outage: 'recallable' }) },
      expect: null,
    });
  return true;
}

/** Lets a recallable task go on. Its stand-ins leave no history, so that it is its slot's newest task again. */
export function recallTask(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  task: Task,
  standIns: readonly Task[],
): void {
  for (const one of standIns) stopTask(builder, view, one, 'removal');
  const patch: TaskPatch = {
    desiredState: runningState(service),
    outage: 'over',
    ...(task.finished && { finished: false }),
  };
  builder.actions.push({ kind: 'patch-task', id: task.id, patch, expect: null });
}

/** Whether a disruption budget keeps the task from stopping for this cause. */
export function exceedsBudget(builder: PlanBuilder, view: StateView, task: Task, cause: StopCause): boolean {
  const tasks = chargedTasks(view, task, cause);
  if (exceededBudget(builder.budgets, view, tasks) === null) return false;
  if (tasks.length > 1) builder.blocked.add(task.serviceId);
  return true;
}

/** Whether a successor may start while the task still runs. */
export function mayOverlap(view: StateView, { spec }: Service, task: Task, cause: StopCause): boolean {
  const { overlap } = rules[cause];
  if (overlap === 'never' || overlapObstacle(spec) !== null || isExclusive(view, task)) return false;
  if (!mayRestart(task, cause) || passesOnAnonymous(view, spec, task)) return false;
  if (overlap === 'if-asked' || startsFirst(spec)) return true;
  if (localVolumeSources(task.spec).length > 0) return false;
  const hasPeers = spec.mode.kind === 'replicated' && spec.mode.replicas > 1;
  return writtenVolumes(task).every(({ isPerSlot }) => hasPeers && !isPerSlot);
}

/** Whether `old` has to stop before an update's `task` can start. */
export function startsAfter(view: StateView, service: Service, task: Task, old: Task): boolean {
  if (!isHeldBack(task)) return false;
  const isNamed = task.delayedStart?.afterTask === old.id;
  return isNamed || excludeEachOther(service, task, old) || !mayOverlap(view, service, old, 'update');
}

/** A slot's active tasks, oldest first, in groups that are replaced apart. A task that holds a rollout is no successor. */
export function generationsOf(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  active: readonly Task[],
  isLeaving: (task: Task) => boolean,
): readonly (readonly Task[])[] {
  // A sharing group places only a slot's newest task.
  if (active.length < 2 || active.some((task) => view.derived(sharerIndex).mayLink(task))) return [active];
  const isKept = (task: Task): boolean =>
    keepsGeneration(service, task) && !active.some((one) => isGuardedFrom(service, one, task));
  const { old, fresh } = Object.groupBy(active, (task) => (isKept(task) ? 'old' : 'fresh'));
  if (old === undefined || fresh === undefined) return [active];
  // A task on a drained node would get a successor in every iteration if that went into the other group.
  const succeeds = (some: readonly Task[], others: readonly Task[]): boolean =>
    some.some(
      ({ origin }) => origin?.kind === 'node-drained' && others.some(({ id }) => id === origin.taskId),
    );
  if (succeeds(old, fresh) || succeeds(fresh, old)) return [active];
  // With a surge, a task waits for its old one only if the limits have given that up.
  const takesOver = (task: Task): boolean =>
    hasSettled(builder, service, task) ||
    (!takesTurns(service) && old.some((one) => startsAfter(view, service, task, one)));
  const couldRecreate = withSpecOf(view, service, old.at(-1) as Task) !== service;
  if (!couldRecreate) return [active];
  const awaited = old.find((one) => waitingBehind(view, service, one).length > 0);
  // The slot then gets one successor, which is like its last task.
  if (awaited !== undefined) return [isLeaving(awaited) ? [...fresh, ...old] : active];
  return fresh.some(takesOver) ? [active] : [old, fresh];
}

/** The tasks of a paused update that would start as soon as `old` has stopped, and so beside its successor. */
function waitingBehind(view: StateView, service: Service, old: Task): Task[] {
  if (!outlastsPause(service, old) || !keepsGeneration(service, old) || takesTurns(service)) return [];
  if (updatePolicy(service).overlaps && mayOverlap(view, service, old, 'update')) return [];
  return view
    .tasksOfService(service.id)
    .filter((one) => one.slot === old.slot && one.specVersion > old.specVersion && isActive(one));
}

export interface Replacement {
  readonly cause: StopCause;
  /** What the successor records as its origin. */
  readonly reason?: OriginReason;
  /**
   * Unless it is `stop-first`, the default, the old tasks run on until the planner stops them. `start-first` needs
   * {@link mayOverlap}. With `place-first` the successor looks for a node meanwhile, but does not start.
   */
  readonly order?: 'stop-first' | 'start-first' | 'place-first';
  readonly marks?: StopMarks;
  readonly successor?: Partial<Pick<TaskRequest, 'nodeId' | 'movedFrom' | 'update'>>;
}

/**
 * Replaces the tasks of one slot, oldest first in `tasks`, by one new task.
 * @returns the successor; `held` by a budget; or `finished` if the restart policy allows none.
 */
export function replaceTasks(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  tasks: readonly Task[],
  request: Replacement,
): Task | 'held' | 'finished' {
  const { cause, marks } = request;
  const last = tasks.at(-1) as Task;
  const isAwaited = runsOnce(view, service);
  const isFinal = cause === 'ended' && isFailedOneShot(service.spec, last, isAwaited);
  if (isFinal || !mayRestart(last, cause, isJob(service.spec) || isAwaited))
    return stopTask(builder, view, last, cause, { ...marks, finished: true }) ? 'finished' : 'held';
  const isBeside =
    request.order === 'start-first' && tasks.every((task) => mayOverlap(view, service, task, cause));
  const stopping = isBeside || request.order === 'place-first' ? tasks.filter(hasEnded) : tasks;
  if (stopping.some((task) => exceedsBudget(builder, view, task, cause))) return 'held';
  const template = asOfSlot(view, service, last, cause);
  const successor = addTask(builder, view, template, {
    ...inheritance(builder, view, template, last, cause, request.reason),
    ...(!isBeside && delayAfter(builder.context, view, template, tasks, cause)),
    ...request.successor,
  });
  for (const task of stopping) stopTask(builder, view, task, cause, marks);
  if (template !== service)
    for (const task of waitingBehind(view, service, last)) stopTask(builder, view, task, 'surplus');
  return successor;
}

/** Takes tasks off their nodes, for a planner that goes by nodes and knows nothing of their slots. */
export function displaceTasks(
  builder: PlanBuilder,
  view: StateView,
  requests: ReadonlyMap<Task, Replacement>,
): void {
  for (const [id, own] of Map.groupBy(requests, ([task]) => task.serviceId)) {
    const service = view.get('service', id);
    const isOrchestrated = service !== undefined && !service.pendingDelete && service.launch === undefined;
    const desired = [...view.tasksOfService(id)].filter(isDesired).sort(byCreation);
    const slots = Map.groupBy(desired, (task) => service && slotKey(service, task));
    for (const [task, request] of own) {
      const all = slots.get(service && slotKey(service, task)) ?? [];
      const generations =
        service === undefined ? [] : generationsOf(builder, view, service, all, (one) => requests.has(one));
      const slot = generations.find((tasks) => tasks.some((one) => one.id === task.id)) ?? [];
      const isMoving = slot.some((one) => one.id === task.movedFrom && !requests.has(one));
      // The slot has its successor already or keeps its original, and the planner of canaries replaces its own.
      if (!isOrchestrated || slot.at(-1)?.id !== task.id || isMoving || isCanary(service, task))
        stopTask(builder, view, task, request.cause, request.marks);
      else replaceTasks(builder, view, service, [task], request);
    }
  }
}
