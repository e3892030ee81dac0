/**
 * The progress display of a service, derived from the service, its tasks and the nodes.
 * A view is `converged` only if no update is in progress and every desired task runs the current spec.
 */
import type { ServiceView } from '../../model/api.ts';
import type { ClusterNode, Task } from '../../model/objects.ts';
import {
  type RolloutVerdict,
  rolloutVerdict,
  fillsSlot,
  jobProgress,
} from '../../model/status/rollout-verdict.ts';
import { isUpdating } from '../../model/status/service-status.ts';
import { splitUpdateWait } from '../../model/status/texts.ts';
import { isUpToDate } from '../../model/task-currency.ts';
import { hasEnded, isActive, isTerminalState, isUnreachable, taskStateRank } from '../../model/task-state.ts';
import { findCondition, type TaskReason, waitingFor } from '../../model/status/conditions.ts';
import { serviceConditionsOf } from '../../model/status/service-conditions.ts';
import { taskWarnings } from './rows.ts';
import { awaitsPromotion, canaryCount, isCanary } from '../../model/canary/status.ts';
import { isJob } from '../../model/workload/service-mode.ts';

/** With more slots, only the overall line is shown. */
export const SLOT_LINES_MAX = 20;

/** A problem as text, with the reason code of the task behind it, if any. */
export interface Problem {
  readonly message: string;
  readonly taskReason?: TaskReason | undefined;
}

/** A problem with `task`. */
export function taskProblem(task: Task, message: string): Problem {
  return { message, taskReason: (findCondition(task, 'Failed') ?? findCondition(task, 'Blocked'))?.reason };
}

export interface ProgressView {
  readonly state: Exclude<RolloutVerdict['state'], 'updating' | 'rolling-back'>;
  readonly done: number;
  readonly desired: number;
  /** `overall progress: …`, then one line per slot. */
  readonly lines: readonly string[];
  /** Errors to print once each, newest last. */
  readonly errors: readonly Problem[];
  /** Why the update was paused or rolled back. */
  readonly interruption: Problem;
}

const BAR_STATES = [
  'new',
  'pending',
  'assigned',
  'accepted',
  'preparing',
  'ready',
  'starting',
  'running',
] as const;

/** A progress bar such as `[=====>   ]`, which is full when the task runs. */
function bar(state: Task['status']['state']): string {
  const reached = BAR_STATES.filter((step) => taskStateRank[step] <= taskStateRank[state]).length;
  const width = BAR_STATES.length;
  return `[${'='.repeat(reached)}>${' '.repeat(width - reached)}]`;
}

interface Slot {
  readonly name: string;
  /** The slot's newest task that should run, or else one that completed for good. */
  readonly current: Task | undefined;
  readonly lastFailed: Task | undefined;
}

/** The view of one service now. `nodes` are all nodes of the cluster. */
export function progressView(
  service: ServiceView,
  tasks: readonly Task[],
  nodes: readonly ClusterNode[],
  nowMs: number,
): ProgressView {
  const view = isJob(service.spec) ? jobView(service, tasks) : slotsView(service, tasks, nodes, nowMs);
  const { hold, wait } = service.dependencyStatus ?? {};
  if ((hold ?? wait) === undefined) return view;
  const waiting = [wait?.message ?? '', wait?.problem ?? ''].filter((line) => line !== '');
  const lines = [...view.lines, ...waiting];
  return { ...view, state: 'progressing', lines, errors: waiting.map((message) => ({ message })) };
}

function slotsView(
  service: ServiceView,
  tasks: readonly Task[],
  nodes: readonly ClusterNode[],
  nowMs: number,
): ProgressView {
  const { mode } = service.spec;
  const hasCanaries = awaitsPromotion(service);
  const shown = hasCanaries ? tasks.filter((task) => isCanary(service, task)) : tasks;
  const slots =
    mode.kind === 'replicated'
      ? replicatedSlots(shown, hasCanaries ? canaryCount(service.spec) : mode.replicas)
      : globalSlots(tasks, nodes, service.runsOnce === true);
  const desired =
    mode.kind === 'replicated' ? slots.length : Math.max(slots.length, service.taskCounts.desired);
  const done = slots.filter(
    ({ current }) => current !== undefined && fillsSlot(service, current) && isUpToDate(service, current),
  ).length;
  const released = tasks.filter(
    (task) => task.desiredState === 'running' && !hasEnded(task) && !isUnreachable(task),
  ).length;
  const verdict = rolloutVerdict(service, { done, desired, hasSurplus: released > desired });
  const overall = `overall progress: ${done} out of ${desired} ${hasCanaries ? 'canaries' : 'tasks'}`;
  const lines = service.spec.selector === undefined ? [overall] : [];
  if (slots.length <= SLOT_LINES_MAX) {
    for (const slot of slots)
      lines.push(slotLine(slot, mode.kind === 'replicated' ? `${slot.name}/${desired}` : slot.name));
  }
  const state =
    verdict.state === 'updating' || verdict.state === 'rolling-back' ? 'progressing' : verdict.state;
  const conditions = serviceConditionsOf(service, tasks, nodes, nowMs);
  const blocked = conditions.filter(({ type }) => type === 'PortUnavailable');
  lines.push(...blocked.map(({ message }) => message));
  const [, wait] = splitUpdateWait(service.updateStatus?.message ?? '');
  if (wait !== undefined && isUpdating(service.updateStatus)) lines.push(`waiting: ${wait}`);
  const errors = [...slots.flatMap((slot) => slotErrors(service, slot)), ...blocked];
  const interruption = conditions.find((condition) => condition.type === 'UpdateInterrupted') ?? {
    message: '',
  };
  return { state, done, desired, lines, errors, interruption };
}

function newestFirst(a: Task, b: Task): number {
  return b.meta.createdAt - a.meta.createdAt || b.meta.version - a.meta.version;
}

function slotOf(name: string, tasks: readonly Task[]): Slot {
  const sorted = [...tasks].sort(newestFirst);
  return {
    name,
    current:
      sorted.find((task) => isActive(task) && !hasEnded(task)) ??
      sorted.find((task) => task.status.state === 'complete' && task.finished === true),
    lastFailed: sorted.find((task) => task.status.error !== '' && hasEnded(task)),
  };
}

function replicatedSlots(tasks: readonly Task[], replicas: number): Slot[] {
  const kept = tasks.filter((task) => task.desiredState !== 'remove');
  const bySlot = Map.groupBy(kept, (task) => task.slot);
  // Slots are usually 1..n, but the lowest may be gone for a moment while a removed one stops.
  const used = [...bySlot.keys()].filter((slot) => bySlot.get(slot)?.some(isActive)).sort((a, b) => a - b);
  const slots = used.slice(0, replicas);
  for (let next = 1; slots.length < replicas; next++) if (!slots.includes(next)) slots.push(next);
  return slots.sort((a, b) => a - b).map((slot, i) => slotOf(String(i + 1), bySlot.get(slot) ?? []));
}

function globalSlots(tasks: readonly Task[], nodes: readonly ClusterNode[], runsOnce: boolean): Slot[] {
  const kept = tasks.filter(
    (task) => task.nodeId !== '' && task.desiredState !== 'remove' && !isUnreachable(task),
  );
  return [...Map.groupBy(kept, (task) => task.nodeId)]
    .filter(([, own]) => own.some((task) => isActive(task) || (runsOnce && task.finished === true)))
    .map(([nodeId, own]) => {
      const hostname = nodes.find((node) => node.id === nodeId)?.description.hostname;
      return slotOf(hostname ?? nodeId.slice(0, 12), own);
    })
    .sort((a, b) => a.name.localeCompare(b.name));
}

function slotLine(slot: Slot, label: string): string {
  const task = slot.current;
  if (task === undefined) {
    const failed = slot.lastFailed;
    return failed === undefined
      ? `${label}: waiting`
      : `${label}: ${failed.status.state} (${failed.status.error})`;
  }
  // The view has one line for what the whole service waits for.
  const isHeld = findCondition(task, 'Waiting')?.reason === 'AwaitingDependency';
  const waiting = (isHeld ? '' : waitingFor(task)) || taskWarnings(task).join('; ');
  return `${label}: ${task.status.state.padEnd(9)} ${bar(task.status.state)}${waiting === '' ? '' : ` ${waiting}`}`;
}

function slotErrors(service: ServiceView, { current, lastFailed }: Slot): Problem[] {
  const errors =
    lastFailed !== undefined && isOfThisAttempt(service, lastFailed) ? [errorOf(lastFailed)] : [];
  if (current === undefined) return errors;
  const { state, message, error } = current.status;
  const blocked = findCondition(current, 'Blocked');
  if (blocked?.reason === 'Unschedulable') errors.push(taskProblem(current, blocked.message));
  // An error that is retried, such as a failed pull, explains why nothing happens meanwhile.
  else if (!isTerminalState(state) && error !== '' && error !== message) errors.push(errorOf(current));
  return [...errors, ...taskWarnings(current).map((warning) => ({ message: `warning: ${warning}` }))];
}

/** A resumed update has the same spec version as the attempt that failed. */
function isOfThisAttempt({ specVersion, updateStatus }: ServiceView, task: Task): boolean {
  const beganAt = task.update?.startedAt ?? task.meta.createdAt;
  return task.specVersion === specVersion && beganAt >= (updateStatus?.startedAt ?? 0);
}

function errorOf(task: Task): Problem {
  return taskProblem(task, `task ${task.id.slice(0, 12)} ${task.status.state}: ${task.status.error}`);
}

function jobView(service: ServiceView, tasks: readonly Task[]): ProgressView {
  const { own, done, desired, active, isComplete } = jobProgress(service, tasks);
  const failed = own.filter((task) => task.status.error !== '');
  return {
    state: isComplete ? 'converged' : 'progressing',
    done,
    desired,
    lines: [`job progress: ${done} out of ${desired} complete`, `active tasks: ${active}`],
    errors: failed.map(errorOf),
    interruption: { message: '' },
  };
}
