/** Collects resource usage metrics of this node's running tasks from their runtimes. */
import type { MetricValues, Sample } from '../../model/metrics.ts';
import type { Task } from '../../model/objects.ts';
import type { TaskStats } from '../../model/task-io.ts';
import type { LocalTask } from '../core/local-task.ts';
import type { Runtime } from '../types.ts';

/** Maximum number of tasks per node with metrics. */
export const MEASURED_TASKS_MAX = 1_000;
/** Concurrent stats requests, limited to spare the engine. */
const STATS_CONCURRENCY = 8;

interface Measured {
  readonly task: Task;
  readonly stats: TaskStats;
}

/**
 * Metrics of the running tasks. Omits those that exit meanwhile, or whose runtime does not respond before `signal`
 * aborts.
 */
export async function taskMetrics(
  tasks: readonly LocalTask[],
  runtimes: readonly Runtime[],
  signal: AbortSignal,
): Promise<MetricValues> {
  const running = tasks.flatMap(({ task, runtime: kind, status }) => {
    const runtime = runtimes.find((one) => one.kind === kind);
    return task === null || runtime === undefined || status.state !== 'running' ? [] : [{ task, runtime }];
  });
  const left = running.slice(0, MEASURED_TASKS_MAX);
  const measured: Measured[] = [];
  const collect = async (): Promise<void> => {
    for (let next = left.shift(); next !== undefined && !signal.aborted; next = left.shift()) {
      const { task, runtime } = next;
      const stats = await withinSignal(runtime.stats(task.id, signal), signal);
      if (stats !== null) measured.push({ task, stats });
    }
  };
  await Promise.all(Array.from({ length: STATS_CONCURRENCY }, collect));
  return { ...samplesOf(measured), swarmd_metrics_tasks_left_out: running.length - measured.length };
}

/** Resolves with null on abort or on any error, since the task may just have exited. */
export function withinSignal<T>(request: Promise<T | null>, signal: AbortSignal): Promise<T | null> {
  return new Promise((resolve) => {
    const onAbort = (): void => resolve(null);
    signal.addEventListener('abort', onAbort, { once: true });
    void request
      .catch(() => null)
      .then((value) => {
        signal.removeEventListener('abort', onAbort);
        resolve(value);
      });
  });
}

function samplesOf(measured: readonly Measured[]): MetricValues {
  const samples = (valueOf: (stats: TaskStats) => number | undefined): Sample[] =>
    measured.flatMap(({ task, stats }) => {
      const value = valueOf(stats);
      return value === undefined
        ? []
        : [[value, task.serviceAnnotations.name, String(task.slot), task.id] as const];
    });
  return {
    swarmd_task_cpu_seconds_total: samples(({ cpuNanos }) => cpuNanos / 1e9),
    swarmd_task_memory_bytes: samples(({ memoryBytes }) => memoryBytes),
    swarmd_task_memory_limit_bytes: samples(({ memoryLimitBytes }) => memoryLimitBytes || undefined),
    swarmd_task_processes: samples(({ pids }) => pids),
    swarmd_task_network_receive_bytes_total: samples(({ network }) => network?.receivedBytes),
    swarmd_task_network_transmit_bytes_total: samples(({ network }) => network?.sentBytes),
    swarmd_task_disk_read_bytes_total: samples(({ disk }) => disk?.readBytes),
    swarmd_task_disk_written_bytes_total: samples(({ disk }) => disk?.writtenBytes),
  };
}
