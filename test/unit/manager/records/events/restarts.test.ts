/** What the managers make of containers that restart in place. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import { taskConditions } from '../../../../../src/model/status/conditions.ts';
import { RESTART_NOTICE_MS } from '../../../../../src/model/status/restarts.ts';
import { target } from '../../../../support/fixtures/stack-cluster.ts';
import { EventCluster } from './event-cluster.ts';

const file = (image: string): string =>
  `services: {web: {image: ${image}, x-pod: always, deploy: {replicas: 2}}}`;

/** Reports a container that has exited `exits` times in a row, and waits unless it has run for `ranMs` since. */
function report(cluster: EventCluster, { id, nodeId, status }: Task, exits: number, ranMs?: number): void {
  const at = cluster.log.nowMs;
  const isReady = ranMs !== undefined;
  const ended = { startedAt: at - 2, finishedAt: at - 1, exitCode: 3 };
  const member = isReady
    ? ({ state: 'running', restarts: exits, run: { startedAt: at - ranMs }, previousRun: ended } as const)
    : ({ state: 'backoff', restarts: exits - 1, run: ended } as const);
  const members = [{ name: '', isReady, exitsInRow: exits, ...member }];
  const next = { ...status, at, members, healthy: isReady, error: 'it exited' };
  cluster.log.apply([{ kind: 'report-task', id, nodeId, status: next }]);
}

async function deployed(more: object = {}): Promise<EventCluster> {
  const cluster = new EventCluster(LEVEL_0_3);
  await cluster.elect();
  await cluster.apply(target(file('one')), more);
  await cluster.run(1);
  return cluster;
}

test('each exit is an event, and a crash loop is one alert and a condition', async () => {
  const cluster = await deployed();
  const health = async () => (await cluster.call('service.inspect', { ref: 'shop_web' })).conditions?.[0];
  const tasks = cluster.running('shop_web');
  for (const exits of [1, 2, 3]) for (const task of tasks) report(cluster, task, exits);
  assert.equal(cluster.messages('failed').length, 6);
  assert.equal(cluster.messages('crash-loop').length, 1);
  for (const task of tasks) report(cluster, task, 3, 1_000);
  const { type, reason, cause } = (await health()) ?? {};
  assert.deepEqual([type, reason, cause], ['Unavailable', 'CrashLoop', 'it exited']);
  assert.equal(taskConditions(cluster.running('shop_web')[0] as Task)[0]?.reason, 'ContainerRestarting');
  for (const task of tasks) report(cluster, task, 3, RESTART_NOTICE_MS);
  assert.equal((await health())?.reason, 'Running');
});

test('a task does not count as running until its container is back', async () => {
  const cluster = await deployed();
  const running = async () => (await cluster.call('service.inspect', { ref: 'shop_web' })).taskCounts.running;
  const task = cluster.running('shop_web')[0] as Task;
  report(cluster, task, 2);
  assert.equal(await running(), 1);
  report(cluster, task, 2, 1_000);
  assert.equal(await running(), 2);
});

test('an atomic deployment waits through the back-off, and fails if the container keeps exiting', async () => {
  const cluster = await deployed({ atomicTimeoutMs: 300_000 });
  const [task] = cluster.running('shop_web') as [Task];
  report(cluster, task, 3);
  await cluster.run(10);
  assert.equal(cluster.store.get('stack', 'shop')?.atomic?.state, 'watching');
  report(cluster, task, 4);
  await cluster.run(2);
  assert.match(
    cluster.store.get('stack', 'shop')?.atomic?.message ?? '',
    /a container keeps exiting: it exited/,
  );
});

test('an update pauses when the container of a new task exits', async () => {
  const cluster = await deployed();
  await cluster.apply(target(file('two')));
  await cluster.run(1);
  const task = cluster.running('shop_web').find(({ spec }) => spec.container.image === 'two') as Task;
  report(cluster, task, 1);
  await cluster.run(1);
  assert.equal(cluster.service('shop_web').updateStatus?.state, 'paused');
});
