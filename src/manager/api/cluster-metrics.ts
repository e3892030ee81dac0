/** Computes cluster metrics from the state. Nothing is kept between scrapes. */
import { filterReasons } from '../../model/status/codes.ts';
import { isPaused } from '../../model/status/service-status.ts';
import type { AutoscaleView } from '../../model/api.ts';
import type { ServiceId } from '../../model/ids.ts';
import type { Service, Task } from '../../model/objects.ts';
import type { MetricValues, Sample } from '../../model/metrics.ts';
import { filtersOf } from '../../model/status/task-codes.ts';
import { isDesired, taskStateRank } from '../../model/task-state.ts';
import { certificateMetrics } from '../controllers/certificates/core/metrics.ts';
import { isLastRunOpen } from '../planning/orchestrator/schedules.ts';
import type { StateView } from '../state/view.ts';
import { waitingTasks } from '../state/waiting-tasks.ts';
import { taskCountsOf } from '../calls/views/services.ts';
import { NODE_CONDITIONS } from '../../model/status/node-conditions.ts';
import { currentConditions } from '../../model/summary/node.ts';

/** Limit on services with per-service metrics, oldest first. The rest appear only in totals. */
export const MEASURED_SERVICES_MAX = 2_000;

const nodeStates = ['unknown', 'down', 'ready', 'disconnected'] as const;
const availabilities = ['active', 'pause', 'drain'] as const;

/** Counts the items by `keyOf`. Each of `keys` is present in the result, even with a count of zero. */
function countBy<T>(
  items: Iterable<T>,
  keys: readonly string[],
  keyOf: (item: T) => string,
): Map<string, number> {
  const counts = new Map(keys.map((key) => [key, 0]));
  for (const [key, group] of Map.groupBy(items, keyOf)) counts.set(key, group.length);
  return counts;
}

function samplesOf(counts: ReadonlyMap<string, number>): Sample[] {
  return Array.from(counts, ([key, count]) => [count, key]);
}

/** The Docker-compatible metrics that every manager reports from its own copy of the state. */
export function stateMetrics(view: StateView): MetricValues {
  return {
    swarm_manager_nodes: samplesOf(countBy(view.all('node'), nodeStates, ({ status }) => status.state)),
    swarm_manager_services_total: view.count('service'),
    swarm_manager_tasks_total: samplesOf(
      countBy(view.all('task'), Object.keys(taskStateRank), ({ status }) => status.state),
    ),
    swarm_manager_networks_total: view.count('network'),
    swarm_manager_secrets_total: view.count('secret'),
    swarm_manager_configs_total: view.count('config'),
  };
}

type Autoscaling = ReadonlyMap<ServiceId, AutoscaleView>;

/** The metrics that only the leader reports. `failures` counts failed tasks by service id. */
export function clusterMetrics(
  view: StateView,
  failures: ReadonlyMap<string, number>,
  autoscaling: Autoscaling = new Map(),
): MetricValues {
  const nodes = Map.groupBy(view.all('node'), ({ spec }) => spec.availability);
  const conditions = [...view.all('node')].flatMap(currentConditions);
  return {
    swarmd_nodes_with_condition: samplesOf(countBy(conditions, NODE_CONDITIONS, (type) => type)),
    swarmd_nodes: availabilities.flatMap((availability) =>
      Array.from(
        countBy(nodes.get(availability) ?? [], nodeStates, ({ status }) => status.state),
        ([state, count]): Sample => [count, availability, state],
      ),
    ),
    swarmd_pending_tasks: samplesOf(pendingTasks(view)),
    ...serviceMetrics(view, failures),
    ...certificateMetrics(view),
    ...autoscaleMetrics(view, autoscaling),
  };
}

function pendingTasks(view: StateView): Map<string, number> {
  const waiting = view.derived(waitingTasks);
  // Group by text first, since thousands of tasks share one.
  const groups = Map.groupBy(waiting.pending.values(), ({ status }) => status.error);
  const counts = new Map([
    ['allocation', waiting.new.size],
    ...filterReasons.map((one) => [one, 0] as const),
  ]);
  for (const tasks of groups.values()) {
    for (const reason of filtersOf((tasks[0] as Task).status))
      counts.set(reason, (counts.get(reason) ?? 0) + tasks.length);
  }
  return counts;
}

function serviceMetrics(view: StateView, failures: ReadonlyMap<string, number>): MetricValues {
  const desired: Sample[] = [];
  const tasks: Sample[] = [];
  const failed: Sample[] = [];
  const paused: Sample[] = [];
  const lastRuns: Sample[] = [];
  const failedRuns: Sample[] = [];
  let omitted = 0;
  for (const service of view.all('service')) {
    // A service that is being deleted has released its name, which another service may have taken.
    if (service.pendingDelete) continue;
    // Thousands of short-lived series would crowd out the services. Frameworks have their own.
    if (service.launch !== undefined) continue;
    if (desired.length === MEASURED_SERVICES_MAX) {
      omitted++;
      continue;
    }
    const { name } = service.spec;
    const own = [...view.tasksOfService(service.id)];
    const { waiting, starting, done } = progressOf(service, own);
    const counts = taskCountsOf(view, service, own);
    desired.push([desiredNow(service, counts, done), name]);
    tasks.push([waiting, name, 'waiting'], [starting, name, 'starting'], [counts.running, name, 'running']);
    failed.push([failures.get(service.id) ?? 0, name]);
    paused.push([isPaused(service.updateStatus) ? 1 : 0, name]);
    const run = service.scheduleStatus?.lastRun;
    if (run === undefined) continue;
    lastRuns.push([run.startedAt / 1_000, name]);
    failedRuns.push([run.outcome === 'failed' ? 1 : 0, name]);
  }
  return {
    swarmd_service_desired_tasks: desired,
    swarmd_service_tasks: tasks,
    swarmd_service_task_failures_total: failed,
    swarmd_service_update_paused: paused,
    swarmd_job_last_run_timestamp_seconds: lastRuns,
    swarmd_job_last_run_failed: failedRuns,
    swarmd_metrics_services_left_out: omitted,
  };
}

/** The replica limits of autoscaled services, and the number of tasks that they need. */
function autoscaleMetrics(view: StateView, autoscaling: Autoscaling): MetricValues {
  const min: Sample[] = [];
  const max: Sample[] = [];
  const needed: Sample[] = [];
  for (const { id, spec, pendingDelete } of view.all('service')) {
    if (spec.autoscale === undefined || pendingDelete || min.length === MEASURED_SERVICES_MAX) continue;
    min.push([spec.autoscale.min, spec.name]);
    max.push([spec.autoscale.max, spec.name]);
    const found = autoscaling.get(id);
    if (found !== undefined) needed.push([found.needed, spec.name]);
  }
  return {
    swarmd_service_autoscale_min_tasks: min,
    swarmd_service_autoscale_max_tasks: max,
    swarmd_service_autoscale_needed_tasks: needed,
  };
}

interface Progress {
  /** Desired tasks that are not yet assigned to a node. */
  readonly waiting: number;
  /** Desired tasks that are assigned but not yet running. */
  readonly starting: number;
  /** Tasks that completed successfully and that the restart policy will not restart. */
  readonly done: number;
}

function progressOf({ specVersion }: Service, tasks: Iterable<Task>): Progress {
  let [waiting, starting, done] = [0, 0, 0];
  for (const task of tasks) {
    const { status } = task;
    if (task.finished === true && status.state === 'complete' && task.specVersion === specVersion) done++;
    if (!isDesired(task)) continue;
    const rank = taskStateRank[status.state];
    if (rank < taskStateRank.assigned) waiting++;
    else if (rank < taskStateRank.running) starting++;
  }
  return { waiting, starting, done };
}

/** The number of tasks that should be running now; zero for a completed job. */
function desiredNow(
  { spec: { mode }, scheduleStatus }: Service,
  { desired, completed }: ReturnType<typeof taskCountsOf>,
  done: number,
): number {
  // A scheduled job needs no tasks between runs.
  if (scheduleStatus !== undefined && !isLastRunOpen(scheduleStatus)) return 0;
  switch (mode.kind) {
    case 'replicated':
      return Math.max(0, desired - done);
    case 'global':
      return desired;
    case 'replicated-job':
      return Math.max(
        0,
        Math.min(mode.maxConcurrent || mode.totalCompletions, mode.totalCompletions - completed),
      );
    case 'global-job':
      return Math.max(0, desired - completed);
  }
}
