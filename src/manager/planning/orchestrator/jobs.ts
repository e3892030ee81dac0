/**
 * The orchestrator for jobs: tasks that run to completion, a number of times (replicated) or once per node (global).
 * Invariants:
 * - Only tasks of the current iteration count. Older ones are shut down and kept as history, unless runs overlap
 *   (job-runs.ts).
 * - A slot or node that completed is not run again in the same iteration.
 * - At most `maxConcurrent` slots of a replicated job are active at a time.
 * - Restarts follow the policy, including its attempt limit; `any` acts as `on-failure`. Tasks on lost nodes are
 *   replaced.
 * - A scheduled job gets no tasks between runs.
 */
import { type ClusterNode, isNodeReady, type Service, type Task } from '../../../model/objects.ts';
import { releasedTemplate } from '../../../model/status/dependency-status.ts';
import {
  awaitsNode,
  hasEnded,
  hasLeftSlot,
  hasRun,
  isCompleted,
  isDesired,
} from '../../../model/task-state.ts';
import { stopTask } from '../replacement/replace.ts';
import { addTask } from '../replacement/task-factory.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { eachService, finishPlan, newPlanBuilder, updateService, type PlanBuilder } from './plan-builder.ts';
import { leaveNode, nodeVerdict } from './global.ts';
import { removeAllTasks } from './replicated.ts';
import { restartCause, superviseSlot } from './restart.ts';
import { isLastRunOpen, withRunEnded } from './schedules.ts';
import { byCreation, slotKey } from '../../../model/slots/slot.ts';
import { planJobRuns } from './job-runs.ts';
import { planGang, type Run } from './gangs.ts';
import type { ReplicatedJob } from '../../../model/workload/jobs.ts';

export function planJobs(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    const { mode } = service.spec;
    if (mode.kind !== 'replicated-job' && mode.kind !== 'global-job') continue;
    if (service.pendingDelete) {
      removeAllTasks(builder, view, service);
      continue;
    }
    const { job } = service.spec;
    if (job !== undefined && mode.kind === 'replicated-job') {
      planJobRuns(builder, view, service, { mode, job }, (own, tasks, ownMode) =>
        planReplicatedJob(builder, view, own, runsOf(builder, view, own, tasks), ownMode),
      );
      continue;
    }
    const runs = runsOf(builder, view, service, view.tasksOfService(service.id));
    const { scheduleStatus } = service;
    if (scheduleStatus !== undefined && !isLastRunOpen(scheduleStatus)) continue;
    const isInProgress =
      mode.kind === 'global-job'
        ? planGlobalJob(builder, view, service, runs)
        : planReplicatedJob(builder, view, service, runs, mode);
    if (isInProgress || scheduleStatus === undefined) continue;
    // A gang that shrank has given up its higher slots.
    const size = mode.kind === 'replicated-job' && mode.gang === true ? mode.totalCompletions : null;
    const isDone = runs
      .entries()
      .every(([slot, run]) => run.completed || (size !== null && Number(slot) >= size));
    const outcome = isDone ? 'complete' : 'failed';
    updateService(builder, withRunEnded(service, outcome, context.nowMs));
  }
  return finishPlan(builder);
}

function isIncomplete(task: Task): boolean {
  return isDesired(task) && !isCompleted(task);
}

/** The runs of the current iteration, by slot or node. Also shuts down the tasks of older iterations. */
function runsOf(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  all: Iterable<Task>,
): Map<string, Run> {
  const iteration = service.jobIteration ?? 0;
  const groups = new Map<string, Task[]>();
  for (const task of all) {
    if ((task.jobIteration ?? 0) !== iteration) stopTask(builder, view, task, 'surplus');
    // No update replaces the task of a job, so one that waits is created again from the new spec.
    else if (task.spec.waitsFor !== undefined && task.specVersion !== releasedTemplate(service).specVersion)
      stopTask(builder, view, task, 'removal');
    else if (!hasLeftSlot(task)) {
      const key = slotKey(service, task);
      groups.set(key, [...(groups.get(key) ?? []), task]);
    }
  }
  const runs = new Map<string, Run>();
  for (const [key, tasks] of groups) {
    const active = tasks.filter(isIncomplete).sort(byCreation);
    const completed = tasks.some(isCompleted);
    // A task that was replaced may complete after all. Its successor must not repeat the work.
    for (const task of completed ? active : [])
      if (!hasRun(task) || restartCause(view, task) !== null)
        stopTask(builder, view, task, restartCause(view, task) ?? 'surplus');
    const givenUp = active.length === 0 && tasks.some((task) => task.finished === true);
    runs.set(key, { completed, over: completed || givenUp, active });
  }
  return runs;
}

/** @returns whether the job is still in progress. */
function planReplicatedJob(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  runs: ReadonlyMap<string, Run>,
  mode: ReplicatedJob,
): boolean {
  if (mode.gang === true) return planGang(builder, view, service, runs, mode.totalCompletions);
  const concurrent = mode.maxConcurrent === 0 ? mode.totalCompletions : mode.maxConcurrent;
  let activeSlots = 0;
  for (const run of runs.values()) {
    if (!run.over && superviseSlot(builder, view, service, run.active)) activeSlots++;
  }
  for (let slot = 0; slot < mode.totalCompletions && activeSlots < concurrent; slot++) {
    const run = runs.get(String(slot));
    if (run !== undefined && (run.over || run.active.length > 0)) continue;
    addTask(builder, view, service, { slot, nodeId: '' });
    activeSlots++;
  }
  return activeSlots > 0;
}

/** @returns whether the job is still in progress. */
function planGlobalJob(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  runs: ReadonlyMap<string, Run>,
): boolean {
  let isInProgress = false;
  const verdictOf = nodeVerdict(view, service);
  const nodes = new Map<string, ClusterNode>([...view.all('node')].map((node) => [node.id, node]));
  for (const node of nodes.values()) {
    const run = runs.get(node.id);
    const verdict = verdictOf(node);
    if (run?.active.some(awaitsNode) === true) isInProgress = true;
    if (verdict === 'stop') leaveNode(builder, view, run?.active ?? [], verdict);
    else if (verdict === 'run' && run !== undefined && (run.over || run.active.length > 0)) {
      if (!run.over && superviseSlot(builder, view, service, run.active)) isInProgress = true;
    } else if (verdict === 'run') {
      // A node that has not reconnected to a new leader yet gets its task once it is ready.
      isInProgress = true;
      if (!isNodeReady(node)) continue;
      addTask(builder, view, service, { slot: 0, nodeId: node.id });
    } else {
      leaveNode(builder, view, run?.active ?? [], verdict);
      if (run?.active.some((task) => !hasEnded(task)) === true) isInProgress = true;
    }
  }
  for (const [key, run] of runs) if (!nodes.has(key)) leaveNode(builder, view, run.active, 'stop');
  return isInProgress;
}
