/** Canaries through the API: compose files, atomic deployments, refusals, events, the audit log and Docker's view. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { serviceToDocker } from '../../../../../src/http/docker/convert/objects.ts';
import {
  serviceSpecFromDocker,
  serviceSpecToDocker,
} from '../../../../../src/http/docker/convert/service-spec.ts';
import { maskService } from '../../../../../src/model/access/masks.ts';
import { target } from '../../../../support/fixtures/stack-cluster.ts';
import { EventCluster } from '../../records/events/event-cluster.ts';

const ATOMIC = { atomicTimeoutMs: 30_000 };

function file(image: string, more = '', config = 'x-canary: 1'): ReturnType<typeof target> {
  return target(
    `services: {web: {image: "${image}", deploy: {replicas: 2, update_config: {${config}}}}, ${more}}`,
  );
}

async function deployed(more = ''): Promise<EventCluster> {
  const cluster = new EventCluster(5);
  await cluster.elect();
  await cluster.apply(file('v1', more));
  await cluster.run(2);
  return cluster;
}

function images(cluster: EventCluster, name = 'shop_web'): string {
  return cluster
    .running(name)
    .map(({ spec }) => spec.container.image)
    .toSorted()
    .join(' ');
}

async function promote(cluster: EventCluster): Promise<void> {
  await cluster.call('service.promote', {
    ref: 'shop_web',
    version: cluster.service('shop_web').meta.version,
  });
}

test('an atomic deployment succeeds with ready canaries, which conditions, events and the audit log explain', async () => {
  const cluster = await deployed();
  await cluster.apply(file('v2'), ATOMIC);
  await assert.rejects(promote(cluster), { code: 'FAILED_PRECONDITION', message: /are not ready/ });
  await cluster.run(40);
  assert.deepEqual(
    [cluster.store.get('stack', 'shop')?.atomic?.state, images(cluster)],
    ['succeeded', 'v1 v1 v2'],
  );
  const service = await cluster.call('service.inspect', { ref: 'shop_web' });
  assert.equal(service.conditions?.[0].reason, 'AwaitingPromotion');
  assert.partialDeepStrictEqual(serviceToDocker(service), { UpdateStatus: { State: 'completed' } });
  assert.deepEqual(serviceSpecFromDocker(serviceSpecToDocker(service.spec), service.spec).canary, {
    replicas: 1,
  });

  const tasks = await cluster.call('task.list', { service: 'shop_web', node: null, stack: null });
  assert.deepEqual(
    tasks.filter(({ canary }) => canary).map(({ spec }) => spec.container.image),
    ['v2'],
  );

  const records = cluster.store.count('audit');
  await promote(cluster);
  assert.equal(cluster.store.count('audit'), records + 1);
  await cluster.run(8);
  assert.equal(images(cluster), 'v2 v2');
  assert.deepEqual(
    cluster.events.flatMap(({ kind, action }) => (kind === 'service' ? action : [])),
    ['created', 'updated', 'update-started', 'canaries-ready', 'promoted', 'update-completed'],
  );

  assert.deepEqual((await cluster.story('shop_web')).slice(1, 4), [
    'stack shop revision 2 → shop_web updated: image v2 (was v1) → shop_web.1 running on n1',
    'shop_web has 1 canary ready for promotion',
    'shop_web canaries promoted → shop_web.1 stopped; shop_web.2 replaced on n1',
  ]);

  await cluster.rollBack(1);
  await cluster.run(8);
  assert.equal(images(cluster), 'v1 v1');
});

test('the rollback of a failed deployment does not promote the canaries of the one before', async () => {
  const cluster = await deployed();
  await cluster.apply(file('v2'));
  await cluster.run(8);
  await cluster.apply(file('crash'), ATOMIC);
  await cluster.run(15);
  assert.deepEqual(
    [cluster.store.get('stack', 'shop')?.atomic?.state, images(cluster)],
    ['rolled-back', 'v1 v1 v2'],
  );
});

async function rollBackService(cluster: EventCluster): Promise<void> {
  await cluster.call('service.rollback', {
    ref: 'shop_web',
    version: cluster.service('shop_web').meta.version,
  });
}

test('an atomic deployment fails if its own canaries are rolled back, not because earlier ones were', async () => {
  const cluster = await deployed();
  const outcome = (): unknown[] => [cluster.store.get('stack', 'shop')?.atomic?.state, images(cluster)];
  await cluster.apply(file('v2'), ATOMIC);
  await cluster.run(1);
  await rollBackService(cluster);
  await cluster.run(15);
  assert.deepEqual(outcome(), ['rolled-back', 'v1 v1']);

  await cluster.apply(file('v3'), ATOMIC);
  await cluster.run(15);
  await rollBackService(cluster);
  await cluster.run(2);
  await cluster.apply(file('v1', 'other: {image: other}'), ATOMIC);
  await cluster.run(15);
  assert.deepEqual(outcome(), ['succeeded', 'v1 v1']);
});

for (const [what, setting] of [
  ['shares its network', 'network_mode: "service:web"'],
  ['restarts after it', 'depends_on: {web: {condition: service_started, restart: true}}'],
]) {
  test(`a service that ${what} is replaced only after the promotion`, async () => {
    const other = `other: {image: other, ${setting}}`;
    const cluster = await deployed(other);
    const [before] = cluster.running('shop_other');
    await cluster.apply(file('v2', other));
    await cluster.run(10);
    assert.deepEqual([images(cluster), cluster.running('shop_other')], ['v1 v1 v2', [before]]);
    await promote(cluster);
    await cluster.run(20);
    assert.deepEqual([images(cluster), images(cluster, 'shop_other')], ['v2 v2', 'other']);
    assert.notEqual(cluster.running('shop_other')[0]?.id, before?.id);
  });
}

test('settings that cannot work are refused', async () => {
  const cluster = await deployed();
  for (const [config, message] of [
    ['x-canary: some', /x-canary must be a whole number or "all"/],
    ['x-canary-weight: 5', /but no canaries/],
    ['x-canary: 1, x-canary-weight: 101', /percentage from 0 to 100/],
    ['x-canary: 1, x-canary-weight: 5%', /only routed requests can be split/],
    ['x-canary: 1, x-canary-analysis: true', /the service has no route/],
  ] as const)
    await assert.rejects(async () => await cluster.apply(file('v2', '', config)), message);
  const global = 'services: {a: {image: a, deploy: {mode: global, update_config: {x-canary: 1}}}}';
  await assert.rejects(
    async () => await cluster.apply(target(global)),
    /only a replicated service can have canaries/,
  );
});

test('a quota counts canaries, and old tasks without the limit that it requires do not multiply', async () => {
  const cluster = await deployed();
  const limited = (replicas: number): ReturnType<typeof target> =>
    target(
      `services: {web: {image: v2, deploy: {replicas: ${replicas}, update_config: {x-canary: 1}, resources: {limits: {memory: 64M}}}}}`,
    );
  await cluster.call('quota.set', { pattern: 'shop', tasks: 2, memoryBytes: 2 ** 30 });
  await assert.rejects(cluster.apply(limited(2)), /exceeded for tasks: used 2, wanted 3/);
  await cluster.call('quota.set', { pattern: 'shop', tasks: 10, memoryBytes: 2 ** 30 });
  await cluster.apply(limited(2));
  await cluster.run(40);
  await assert.rejects(cluster.apply(limited(5)), /requires a memory limit .* scale it afterwards/);
  await promote(cluster);
  await cluster.run(8);
  await cluster.apply(limited(5));
});

async function release(cluster: EventCluster, image: string): Promise<void> {
  await cluster.apply(file(image));
  await cluster.run(8);
  await promote(cluster);
  await cluster.run(8);
}

type Step = (cluster: EventCluster) => Promise<unknown>;

const interludes: Readonly<Record<string, Step>> = {
  scaling: (cluster) =>
    cluster.update('shop_web', (spec) => ({ ...spec, mode: { kind: 'replicated', replicas: 3 } })),
  'a forced restart': (cluster) =>
    cluster.update('shop_web', (spec) => ({ ...spec, task: { ...spec.task, forceUpdate: 1 } })),
  'the canaries of a fix': (cluster) => cluster.apply(file('fix')),
};
const returns: Readonly<Record<string, Step>> = {
  'a stack rollback': (cluster) => cluster.rollBack(1),
  'deploying the old file': (cluster) => cluster.apply(file('v1')),
};

for (const [interlude, between] of Object.entries(interludes)) {
  for (const [way, goBack] of Object.entries(returns)) {
    test(`${way} is no trial after ${interlude}, and the bad version gets one again`, async () => {
      const cluster = await deployed();
      await release(cluster, 'bad');
      await between(cluster);
      await cluster.run(8);
      await goBack(cluster);
      await cluster.run(10);
      assert.equal(images(cluster), 'v1 v1');
      await cluster.apply(file('bad'));
      await cluster.run(8);
      assert.equal(images(cluster), 'bad v1 v1');
    });
  }
}

test('a stack rollback past two bad releases is no trial, and viewers get no digests of them', async () => {
  const cluster = await deployed();
  await release(cluster, 'bad');
  await release(cluster, 'worse');
  assert.equal(maskService(cluster.service('shop_web')).provenVersions, undefined);
  await cluster.rollBack(1);
  await cluster.run(10);
  assert.equal(images(cluster), 'v1 v1');
});
