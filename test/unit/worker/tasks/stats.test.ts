import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { TaskId } from '../../../../src/model/ids.ts';
import { metricsText } from '../../../../src/model/metrics-text.ts';
import type { TaskStats } from '../../../../src/model/task-io.ts';
import type { TaskState } from '../../../../src/model/task-state.ts';
import type { LocalTask } from '../../../../src/worker/core/local-task.ts';
import { MEASURED_TASKS_MAX, taskMetrics } from '../../../../src/worker/tasks/stats.ts';
import type { Runtime } from '../../../../src/worker/types.ts';
import { readMetrics } from '../../../support/metrics-text.ts';
import { makeTask } from '../../../support/fixtures/worker.ts';

const open = new AbortController().signal;

function local(slot: number, state: TaskState): LocalTask {
  const task = makeTask({ slot });
  const status = { state, at: 0, message: '', error: '' };
  return { id: task.id, runtime: 'process', task, status } as unknown as LocalTask;
}

function runtimeWith(stats: (taskId: TaskId) => Promise<TaskStats | null>): Runtime {
  return { kind: 'process', stats } as unknown as Runtime;
}

const use = (taskId: TaskId): TaskStats => ({
  taskId,
  atMs: 0,
  cpuNanos: 1_500_000_000,
  memoryBytes: 4_096,
  memoryLimitBytes: 0,
  pids: 2,
});

it('reports the usage of running tasks, and omits what their runtime does not measure', async () => {
  const [running, ended, failing] = [local(1, 'running'), local(2, 'failed'), local(3, 'running')];
  const runtime = runtimeWith(async (taskId) => {
    if (taskId === failing.id) throw new Error('it just ended');
    return use(taskId);
  });
  const values = readMetrics(metricsText(await taskMetrics([running, ended, failing], [runtime], open)));
  const labels = `{service="web",slot="1",task="${running.id}"}`;
  assert.deepEqual(Object.fromEntries(values), {
    [`swarmd_task_cpu_seconds_total${labels}`]: 1.5,
    [`swarmd_task_memory_bytes${labels}`]: 4_096,
    [`swarmd_task_processes${labels}`]: 2,
    swarmd_metrics_tasks_left_out: 1,
  });
});

it('does not wait longer than its signal for a runtime that hangs', async () => {
  const timeout = new AbortController();
  const tasks = Array.from({ length: 30 }, (_, slot) => local(slot, 'running'));
  let asked = 0;
  const runtime = runtimeWith((taskId) => {
    asked++;
    if (taskId === tasks[0]?.id) return Promise.resolve(use(taskId));
    return new Promise(() => {});
  });
  const metrics = taskMetrics(tasks, [runtime], timeout.signal);
  await new Promise(setImmediate);
  timeout.abort();
  assert.equal((await metrics).swarmd_metrics_tasks_left_out, 29);
  assert.ok(asked < 10, 'few are asked about at once');
});

it('limits the number of tasks', async () => {
  const tasks = Array.from({ length: MEASURED_TASKS_MAX + 2 }, (_, slot) => local(slot, 'running'));
  const metrics = await taskMetrics(tasks, [runtimeWith(async (taskId) => use(taskId))], open);
  assert.equal(metrics.swarmd_metrics_tasks_left_out, 2);
});
