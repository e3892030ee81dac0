/** Evictions within disruption budgets and at the end of a toleration, and the deletion of a CronJob's run. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../src/base/feature-level.ts';
import { LOCAL_ADMIN } from '../../../src/model/access/caller.ts';
import type { Task } from '../../../src/model/objects.ts';
import type { NodeSpec } from '../../../src/model/spec.ts';
import { keepsRunning } from '../../../src/model/task-state.ts';
import { object, podSpec, workload } from '../../support/fixtures/kubernetes.ts';
import { deployerOf } from '../../support/fixtures/kubernetes-cluster.ts';
import { at, ReadCluster } from '../../support/fixtures/kubernetes-reader.ts';

const budget = object('PodDisruptionBudget', 'web', {
  apiVersion: 'policy/v1',
  spec: { minAvailable: 2, selector: { matchLabels: { tier: 'all' } } },
});
const pod = (name: string, more: object = {}) =>
  object('Pod', name, { spec: podSpec({}, more) }, { labels: { tier: 'all' } });

async function start(...objects: object[]) {
  const cluster = new ReadCluster(LEVEL_0_4);
  for (const one of objects) await cluster.put(one);
  await cluster.run(10);
  return {
    cluster,
    tasks: [...cluster.store.all('task')].filter(keepsRunning) as [Task, ...Task[]],
    evict: ({ id }: Task, caller = deployerOf('shop'), dryRun = false) =>
      cluster.as(caller, 'kubernetes.evict', { ref: id, dryRun }),
    async changeNodes(change: Partial<NodeSpec>): Promise<void> {
      for (const { id, meta, spec } of cluster.store.all('node'))
        await cluster.as(LOCAL_ADMIN, 'node.update', {
          ref: id,
          version: meta.version,
          spec: { ...spec, ...change },
        });
    },
  };
}

for (const [name, objects] of Object.entries({
  'a Deployment': [workload('Deployment', 'web', { replicas: 3 })],
  'two workloads': [workload('Deployment', 'web', { replicas: 2 }), workload('StatefulSet', 'db')],
  'bare Pods': ['a', 'b', 'c'].map((one) => pod(one)),
}))
  test(`of simultaneous evictions, the budget of ${name} allows one`, async () => {
    const { cluster, tasks, evict } = await start(budget, ...objects);
    const allowed = async () =>
      at(await cluster.get('PodDisruptionBudget', 'web'), 'status.disruptionsAllowed');
    for (const task of tasks) await evict(task, undefined, true);
    assert.equal(await allowed(), 1);
    const outcomes = await Promise.allSettled(tasks.map((task) => evict(task)));
    assert.deepEqual(
      outcomes.map((one) => at(one, 'reason.details.reason') ?? one.status),
      ['fulfilled', 'budget', 'budget'],
    );
    assert.equal(await allowed(), 0);
    const { index } = cluster.store;
    await evict(tasks[0], LOCAL_ADMIN);
    assert.equal(cluster.store.index, index);
    assert.match(JSON.stringify(await cluster.as(LOCAL_ADMIN, 'audit.list', {})), /kubernetes\.evict/);
    await cluster.run(60);
    assert.equal(await allowed(), name === 'bare Pods' ? 0 : 1);
  });

test('a deployer evicts no neighbour, and learns when no node can take its own pod', async () => {
  const { tasks, evict, changeNodes } = await start(workload('Deployment', 'web'));
  await assert.rejects(evict(tasks[0], deployerOf('blog')), /not found|may not/);
  assert.deepEqual(await evict(tasks[0], undefined, true), { warnings: [] });
  await changeNodes({ availability: 'pause' });
  assert.match(JSON.stringify(await evict(tasks[0])), /no node can take the pods of shop_web/);
});

test('tolerationSeconds count from the taint, and its removal cancels the eviction', async () => {
  const staying = (name: string, tolerationSeconds?: number) =>
    pod(name, { tolerations: [{ key: 'leave', value: 'soon', effect: 'NoExecute', tolerationSeconds }] });
  const { cluster, changeNodes } = await start(staying('a', 100), staying('b', 300), staying('c'));
  const after = async (seconds: number): Promise<string> => {
    await cluster.run(seconds);
    await cluster.keep(seconds);
    return ['a', 'b', 'c'].filter((name) => cluster.stored(pod(name))).join('');
  };
  await after(400);
  await changeNodes({ taints: [{ key: 'leave', value: 'soon', effect: 'no-execute' }] });
  assert.equal(await after(80), 'abc');
  await changeNodes({ labels: { zone: 'a' } });
  assert.equal(await after(80), 'bc');
  await changeNodes({ taints: [] });
  assert.equal(await after(400), 'bc');
});

test("a CronJob's Job is deleted with its pod, and the schedule goes on", async () => {
  const jobTemplate = { spec: { template: { spec: podSpec({}, { restartPolicy: 'Never' }) } } };
  const spec = { schedule: '*/5 * * * *', concurrencyPolicy: 'Forbid', jobTemplate };
  const { cluster } = await start(object('CronJob', 'report', { apiVersion: 'batch/v1', spec }));
  for (const name of ['report-1', 'report-2']) {
    for (let step = 0; step < 40 && (await cluster.names('Pod')).length === 0; step++) await cluster.run(10);
    assert.deepEqual(await cluster.names('Job'), [name]);
    await assert.rejects(cluster.delete(object('Job', name), deployerOf('blog')), /may not/);
    await cluster.delete(object('Job', name), deployerOf('shop'));
    await cluster.run(40);
    assert.deepEqual([await cluster.names('Job'), await cluster.names('Pod')], [[], []]);
  }
});

test("a taint deletes a bare Pod and a Job's pod that do not tolerate it", async () => {
  const job = workload('Job', 'migrate', {}, podSpec({ image: 'stuck' }, { restartPolicy: 'Never' }));
  const staying = pod('b', { tolerations: [{ operator: 'Exists' }] });
  const { cluster, changeNodes } = await start(pod('a'), staying, job);
  const placed = () => cluster.names('Pod', { fieldSelector: 'spec.nodeName!=' });
  assert.equal((await placed()).length, 3);
  await changeNodes({ taints: [{ key: 'leave', value: '', effect: 'no-execute' }] });
  await cluster.run(1);
  await cluster.keep(4);
  await cluster.run(60);
  assert.deepEqual([await placed(), cluster.stored(pod('a'))], [['b'], undefined]);
  await changeNodes({ taints: [] });
  await cluster.run(60);
  assert.match((await placed()).join(), /^b,migrate-\w+$/);
});

test("a cordoned node gets a DaemonSet's pod at its creation, eviction, update and rollback", async () => {
  const { cluster, evict, changeNodes } = await start();
  const agent = (image: string) => workload('DaemonSet', 'agent', {}, podSpec({ image }));
  const tasks = () => [...cluster.store.all('task')].filter(keepsRunning);
  const runs = async (image: string): Promise<void> => {
    await cluster.run(120);
    assert.deepEqual(
      tasks().map(({ spec }) => spec.container.image),
      Array.from(cluster.store.all('node'), () => image),
    );
  };
  await changeNodes({ availability: 'pause' });
  await cluster.put(workload('Deployment', 'web'));
  await cluster.put(agent('agent:1'));
  await runs('agent:1');
  assert.deepEqual(await evict(tasks()[0] as Task), { warnings: [] });
  await runs('agent:1');
  await cluster.put(agent('agent:2'));
  await runs('agent:2');
  const { id, meta } = cluster.service('shop_agent');
  await cluster.as(LOCAL_ADMIN, 'service.rollback', { ref: id, version: meta.version });
  await runs('agent:1');
  await changeNodes({ availability: 'drain' });
  await cluster.run(60);
  assert.deepEqual(tasks(), []);
});

test('a pod that a taint leaves without a node shows no containers', async () => {
  const { cluster, changeNodes } = await start(workload('StatefulSet', 'db'));
  await changeNodes({ taints: [{ key: 'leave', value: '', effect: 'no-execute' }] });
  await cluster.run(90);
  assert.equal(at(await cluster.get('Pod', 'db-0'), 'status.containerStatuses'), undefined);
});

test('each taint has its own clock', async () => {
  const tolerations = [{ key: 'leave', effect: 'NoExecute', tolerationSeconds: 100 }, { key: 'other' }];
  const { cluster, changeNodes } = await start(pod('a', { tolerations }));
  const stays = async (...keys: string[]): Promise<boolean> => {
    await changeNodes({ taints: keys.map((key) => ({ key, value: '', effect: 'no-execute' })) });
    await cluster.run(70);
    await cluster.keep(70);
    return cluster.stored(pod('a')) !== undefined;
  };
  assert.deepEqual([await stays('leave'), await stays('leave', 'other')], [true, false]);
});

const batch = workload(
  'Job',
  'j',
  { parallelism: 2 },
  podSpec({ image: 'stuck' }, { restartPolicy: 'Never' }),
);
for (const [name, owner, matchLabels, limit, outcomes] of [
  ['a Job', batch, { 'job-name': 'j' }, { minAvailable: 1 }, ['fulfilled', 'budget']],
  ["a Job's template", batch, { app: 'j' }, { maxUnavailable: 1 }, ['fulfilled', 'budget']],
  [
    'a named pod',
    workload('StatefulSet', 'db', { replicas: 2 }),
    { 'statefulset.kubernetes.io/pod-name': 'db-0' },
    { minAvailable: 1 },
    ['budget', 'fulfilled'],
  ],
] as const)
  test(`evictions respect the budget of ${name}`, async () => {
    const { cluster, evict } = await start({ ...budget, spec: { ...limit, selector: { matchLabels } } });
    await cluster.put(owner);
    await cluster.run(10);
    const tasks = [...cluster.store.all('task')].sort((a, b) => a.slot - b.slot);
    for (const { id, nodeId, status } of tasks)
      cluster.log.apply([{ kind: 'report-task', id, nodeId, status: { ...status, state: 'running' } }]);
    const settled = await Promise.allSettled(tasks.map((task) => evict(task)));
    assert.deepEqual(
      settled.map((one) => at(one, 'reason.details.reason') ?? one.status),
      outcomes,
    );
    const { status } = await cluster.get('PodDisruptionBudget', 'web');
    assert.deepEqual(
      ['currentHealthy', 'disruptionsAllowed', 'conditions.1'].map((key) => at(status, key)),
      [1, 0, undefined],
    );
  });

test('an eviction from a node that is down says that the pod may still run', async () => {
  const { cluster, tasks, evict } = await start(workload('StatefulSet', 'db'));
  cluster.changeNodes((node) => ({ ...node, status: { ...node.status, state: 'down' } }));
  await cluster.run(2);
  assert.match(JSON.stringify(await evict(tasks[0])), /is down, so its pods may run/);
});

test("a DaemonSet's status counts a cordoned node through an update", async () => {
  const agent = (image: string) => workload('DaemonSet', 'agent', {}, podSpec({ image }));
  const { cluster, tasks } = await start(agent('app:1'));
  cluster.changeNodes((node) =>
    node.id === tasks[0].nodeId ? { ...node, spec: { ...node.spec, availability: 'pause' } } : node,
  );
  await cluster.put(agent('app:2'));
  await cluster.run(90);
  const { status } = await cluster.get('DaemonSet', 'agent');
  for (const key of ['desiredNumberScheduled', 'updatedNumberScheduled', 'numberAvailable'])
    assert.equal(at(status, key), tasks.length, key);
});
