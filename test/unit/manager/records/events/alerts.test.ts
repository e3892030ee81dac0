/** Each alert is raised once, and only for what needs a person. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { ProgressDeadline } from '../../../../../src/cli/wait/progress-deadline.ts';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import type { UpdateConfig } from '../../../../../src/model/spec.ts';
import { FAILURE_WINDOW_MS } from '../../../../../src/model/status/service-evidence.ts';
import { storedStatus } from '../../../../../src/model/status/task-codes.ts';
import { RESTARTING_MESSAGE, STOP_REASONS } from '../../../../../src/model/status/texts.ts';
import { aServiceSpec, aTaskSpec } from '../../../../support/fixtures/builders.ts';
import { target } from '../../../../support/fixtures/stack-cluster.ts';
import { PARTITIONED_VERDICT } from '../../../../support/released-sentences.ts';
import { EventCluster, replicas } from './event-cluster.ts';

const FAILURE = 'web.1 failed on n1 (exit code 1)';

async function failingUpdate(update: Partial<UpdateConfig>): Promise<EventCluster> {
  const cluster = new EventCluster();
  await cluster.create('web', { update: { ...aServiceSpec('web').update, ...update } });
  await cluster.setImage('web', 'crash');
  return cluster;
}

const updateAlerts = (cluster: EventCluster): string[] =>
  cluster.alerts().filter((alert) => alert.startsWith('update'));

test('a silent node and an overdue restart are lost; a restart and a leave are not', () => {
  const cluster = new EventCluster();
  cluster.setNode('n1', { state: 'disconnected', message: RESTARTING_MESSAGE });
  cluster.setNode('n1', { state: 'ready' });
  cluster.setNode('n1', { state: 'down', reason: 'Left' });
  assert.deepEqual(
    cluster.events.map(({ action }) => action),
    ['restarting', 'ready', 'left'],
  );
  assert.deepEqual(cluster.alerts(), []);
  for (const why of [{ silentMs: 3_000 }, { reason: 'RestartOverdue', silentMs: 60_000 }] as const) {
    cluster.setNode('n1', { state: 'ready' });
    cluster.setNode('n1', { state: 'down', ...why });
    cluster.setNode('n1', { state: 'down', ...why }, { availability: 'drain' });
  }
  assert.deepEqual(cluster.alerts(), [
    'node-lost: n1 silent for 3 s → down',
    'node-lost: drained node n1 not back from a restart after 60 s → down',
  ]);
});

function reportDisk(cluster: EventCluster, reason: string | null): void {
  const node = cluster.store.get('node', 'n1') ?? assert.fail();
  const conditions = reason === null ? [] : [{ type: 'DiskPressure', reason, message: reason } as const];
  const object = { ...node, description: { ...node.description, conditions } };
  cluster.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
}

test('pressure alerts when it begins and when it gets worse', () => {
  const cluster = new EventCluster(LEVEL_0_3);
  for (const reason of ['Low', 'Low', 'Exhausted', 'Low', null, 'Exhausted']) reportDisk(cluster, reason);
  assert.deepEqual(
    cluster.alerts(),
    ['Low', 'Exhausted', 'Exhausted'].map((text) => `node-unhealthy: n1: ${text}`),
  );
  assert.deepEqual(cluster.messages('recovered'), ['n1 recovered from DiskPressure']);
});

test('while an older manager remains, pressure is only an event', () => {
  const cluster = new EventCluster(LEVEL_0_3 - 1);
  reportDisk(cluster, 'Low');
  assert.deepEqual([cluster.messages('unhealthy'), cluster.alerts()], [['n1: Low'], []]);
});

test('a paused update alerts, and the rollback that a person then starts does not', async () => {
  const cluster = await failingUpdate({});
  await cluster.run(10);
  await cluster.call('service.rollback', { ref: 'web', version: cluster.service('web').meta.version });
  await cluster.run(10);
  assert.deepEqual(updateAlerts(cluster), [`update-failed: ${FAILURE} → web update paused`]);
  assert.equal(cluster.messages('rollback-completed').length, 1);
});

for (const order of ['stop-first', 'start-first'] as const) {
  test(`a ${order} update that rolls back by itself alerts, with the reason`, async () => {
    const cluster = await failingUpdate({ failureAction: 'rollback', order });
    await cluster.run(15);
    assert.deepEqual(updateAlerts(cluster), [
      `update-failed: ${FAILURE} → web rolling back: image web:1 (was crash)`,
    ]);
    assert.equal(cluster.messages('rollback-completed').length, 1);
  });
}

test('a restart that the rollback supersedes is in no story, and each update has its line on the node', async () => {
  const cluster = await failingUpdate({ failureAction: 'rollback' });
  await cluster.run(15);
  for (const image of ['web:2', 'web:3']) {
    await cluster.setImage('web', image);
    await cluster.run(7);
  }
  assert.equal((await cluster.story('web'))[2], FAILURE);
  const update = 'web: update → web.1 replaced on n1';
  assert.deepEqual((await cluster.story('n1')).slice(-2), [update, update]);
});

test('a rollback that fails too alerts again', async () => {
  const cluster = await failingUpdate({ failureAction: 'rollback' });
  cluster.crashes = () => true;
  await cluster.run(15);
  assert.deepEqual(updateAlerts(cluster).slice(1), [`update-failed: ${FAILURE} → web rollback paused`]);
});

test('an atomic deployment that fails alerts once', async () => {
  const cluster = new EventCluster();
  await cluster.elect();
  await cluster.apply(target('services: {web: {image: web}}'), { atomicTimeoutMs: 60_000 });
  await cluster.run(7);
  await cluster.apply(target('services: {web: {image: web}, db: {image: stuck}}'), {
    atomicTimeoutMs: 5_000,
  });
  await cluster.run(15);
  assert.deepEqual(cluster.messages('succeeded'), ['stack shop revision 1 is up']);
  assert.equal(cluster.alerts().length, 1);
  assert.match(
    cluster.alerts()[0] ?? '',
    /^update-failed: stack shop revision 2 failed: service shop_db: not up in time.* → rolled back to revision 1$/,
  );
});

for (const taskHistoryLimit of [0, 5]) {
  test(`replicas that keep crashing are one alert and one line, with a history of ${taskHistoryLimit}`, async () => {
    const cluster = new EventCluster();
    const { meta, spec } = await cluster.call('cluster.inspect', {});
    await cluster.call('cluster.update', { version: meta.version, spec: { ...spec, taskHistoryLimit } });
    await cluster.create('web', replicas(4), { container: { ...aTaskSpec().container, image: 'crash' } });
    await cluster.run(40);
    const crashes = cluster.messages('failed').length;
    assert.ok(crashes > 4 * 5);
    assert.equal(cluster.alerts().length, 1);
    const story = await cluster.story('web');
    assert.equal(story.length, 3);
    assert.ok(story[1]?.startsWith(`4 tasks failed ${crashes} times (exit code 1)`), story[1]);
  });
}

test('a crash loop begins with the condition CrashLoop, and ends after a window without a failure', async () => {
  const cluster = new EventCluster();
  cluster.addNode('n2');
  await cluster.create('web');
  const crashAfter = async (ms: number): Promise<[alerts: number, isCrashLoop: boolean]> => {
    cluster.log.nowMs += ms;
    cluster.report('web', { state: 'failed', error: 'task: non-zero exit (1)' });
    await cluster.run(7);
    const { conditions } = await cluster.call('service.inspect', { ref: 'web' });
    return [cluster.alerts().length, conditions?.[0].reason === 'CrashLoop'];
  };
  assert.deepEqual(await crashAfter(0), [0, false]);
  assert.deepEqual(await crashAfter(FAILURE_WINDOW_MS), [0, false]);
  assert.deepEqual(await crashAfter(FAILURE_WINDOW_MS / 2), [1, true]);
  // A move does not end the episode.
  cluster.setNode(cluster.running('web')[0]?.nodeId ?? '', {}, { availability: 'drain' });
  await cluster.run(2);
  assert.deepEqual(await crashAfter(FAILURE_WINDOW_MS / 2), [1, true]);
  assert.deepEqual(await crashAfter(FAILURE_WINDOW_MS / 2), [1, true]);
  assert.deepEqual(await crashAfter(FAILURE_WINDOW_MS), [1, false]);
  assert.deepEqual(await crashAfter(0), [2, true]);
});

async function fence(
  cluster: EventCluster,
  prefix: string,
  reason: string = PARTITIONED_VERDICT,
): Promise<void> {
  const error = prefix + reason;
  cluster.report('web', storedStatus({ state: 'failed', at: cluster.log.nowMs, message: 'failed', error }));
  await cluster.run(1);
}

test('stops by the fence raise no alert, use no restart attempt and fail no update', async () => {
  const cluster = new EventCluster();
  await cluster.create('web', {}, { restart: { ...aTaskSpec().restart, maxAttempts: 1 } });
  await cluster.setImage('web', 'next');
  await cluster.run(2);
  for (const prefix of ['task: non-zero exit (137): ', 'task: ', '']) await fence(cluster, prefix);
  await cluster.run(10);
  assert.deepEqual([cluster.alerts(), cluster.messages('failed')], [[], []]);
  assert.equal(cluster.running('web').length, 1);
  assert.equal(cluster.service('web').updateStatus?.state, 'completed');
  assert.match(cluster.messages('evicted')[0] ?? '', /lost all managers, so swarmd stopped web.1/);
});

test('a service that is not restarted after its fence has neither failed nor completed', async () => {
  const cluster = new EventCluster();
  await cluster.create('web', {}, { restart: { ...aTaskSpec().restart, condition: 'none' } });
  await fence(cluster, 'task: ');
  const { conditions } = await cluster.call('service.inspect', { ref: 'web' });
  assert.partialDeepStrictEqual(conditions, [{ type: 'Unavailable', reason: 'NodeDown' }]);
});

const JOB = { mode: { kind: 'replicated-job', totalCompletions: 1, maxConcurrent: 1 } } as const;
const NEVER = {
  container: { ...aTaskSpec().container, image: 'stuck' },
  restart: { ...aTaskSpec().restart, condition: 'none' },
} as const;

for (const [kind, reason] of Object.entries(STOP_REASONS)) {
  test(`a stop by swarmd (${kind}) uses no restart attempt`, async () => {
    const cluster = new EventCluster();
    await cluster.create('web', {}, { restart: { ...aTaskSpec().restart, maxAttempts: 1 } });
    for (let stop = 0; stop < 3; stop++) await fence(cluster, 'task: non-zero exit (137): ', reason);
    assert.deepEqual([cluster.alerts(), cluster.running('web').length], [[], 1]);
  });

  test(`a job that runs once has not failed if swarmd stops it (${kind})`, async () => {
    const cluster = new EventCluster(LEVEL_0_4);
    await cluster.create(
      'web',
      { ...JOB, labels: kind === 'fence' ? {} : { 'swarmd.one-off': 'db' } },
      NEVER,
    );
    for (const { id, nodeId, status } of cluster.store.all('task'))
      cluster.log.apply([{ kind: 'report-task', id, nodeId, status: { ...status, state: 'running' } }]);
    await fence(cluster, 'task: non-zero exit (143): ', reason);
    const { conditions } = await cluster.call('service.inspect', { ref: 'web' });
    assert.partialDeepStrictEqual(conditions, [{ reason: kind === 'fence' ? 'NodeDown' : 'TaskStopped' }]);
    assert.doesNotMatch(JSON.stringify([conditions, cluster.events]), /fail/i);
    assert.equal(cluster.store.count('task'), 1);
    const service = await cluster.call('service.inspect', { ref: 'web' });
    const problem = new ProgressDeadline([]).check(service, [...cluster.store.all('task')], 0, 0);
    assert.match(problem?.message ?? '', /not started again: stopped by swarmd/);
  });
}
