/** A project's replica keeps its host name. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { assignedTask, endpointOf } from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeNetwork, makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';
import { planFormerHostnames } from '../../../../../src/compat/planning/former-hostnames.ts';
import { splitPod } from '../../../../../src/worker/core/pod.ts';
import { HostnameReader } from '../../../../../src/compat/controllers/hostname-reader.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { dirtySetOf } from '../../../../../src/manager/state/dirty-set.ts';

function deploy(cluster: FakeCluster, spec = {}, networks = [makeNetwork('a')]): FakeCluster {
  cluster.apply(networks.map((object) => ({ kind: 'create', table: 'network', object })));
  const task = makeTaskSpec({ networks: networks.map(({ id }) => ({ target: id, aliases: [] })) });
  cluster.create({ labels: { [PROJECT_LABEL]: 'true' }, mode: replicated(1), task, ...spec });
  cluster.settle();
  return cluster;
}

function namesIn(cluster: FakeCluster): (string | undefined)[] {
  cluster.advance(60_000);
  const tasks = cluster.up().sort((a, b) => a.slot - b.slot);
  return tasks.map((task) => assignedTask(cluster.store, task).spec.container.hostname);
}

function assertLasting(cluster: FakeCluster, names: unknown[]): void {
  for (const change of [
    () => cluster.updateImage('next'),
    () => cluster.rollback(),
    () => cluster.report(cluster.up()[0], 'failed'),
    () => cluster.setNode(cluster.up()[0].nodeId, 'ready', 'drain'),
    () => [cluster.scale(0), cluster.settle(), cluster.scale(names.length)],
  ]) {
    change();
    assert.deepEqual(namesIn(cluster), names);
  }
  for (const task of cluster.up()) assert.ok(endpointOf(cluster.store, task).names.includes(task.hostname));
}

test('each slot has its own name, through every replacement and in a new deployment', () => {
  const cluster = deploy(currentCluster(), { mode: replicated(3) });
  const names = namesIn(cluster);
  assert.equal(new Set(names).size, 3);
  assertLasting(cluster, names);
  assert.deepEqual(namesIn(deploy(currentCluster())), names.slice(0, 1));
  assert.equal(new Set(namesIn(deploy(currentCluster(), { mode: { kind: 'global' } }))).size, 2);
});

for (const ids of [['a'], ['a', 'b']])
  test(`a task from before the upgrade, on ${ids.length} networks, runs on and passes on its name`, () => {
    const cluster = deploy(
      new FakeCluster(),
      {},
      ids.map((id) => makeNetwork(id)),
    );
    const [{ id, nodeId, status }] = cluster.up();
    const container = { containerId: '0123456789abcdef', pid: 7 };
    cluster.apply([{ kind: 'report-task', id, nodeId, status: { ...status, container } }]);
    cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
    assert.deepEqual([namesIn(cluster), cluster.up()[0].id], [[undefined], id]);
    assertLasting(cluster, [ids.length === 1 ? '0123456789ab' : id.slice(0, 12)]);
  });

test("a stack, a stated name, the engine's socket and the host's network keep their meaning", () => {
  const having = (container) => deploy(currentCluster(), { task: makeTaskSpec({ container }) });
  assert.deepEqual(namesIn(having({ hostname: 'db' })), ['db']);
  for (const cluster of [
    deploy(currentCluster(), { labels: {} }),
    having({ mounts: [{ type: 'bind', source: '/run/docker.sock', target: '/s' }] }),
    deploy(currentCluster(), {}, [makeNetwork('host', { driver: 'host' })]),
  ])
    assert.deepEqual(namesIn(cluster), [undefined]);
});

for (const mount of [
  { type: 'volume', source: 'data' },
  { type: 'bind', source: '/srv/data' },
])
  test(`a name from before the upgrade outlasts the service, as its ${mount.type} does`, () => {
    const mounts = [{ ...mount, target: '/data', readOnly: false }];
    const task = makeTaskSpec({ container: { mounts }, placement: { volumeAffinity: 'required' } });
    const cluster = deploy(currentCluster(), { task, labels: {} });
    const [{ id, nodeId, status }] = cluster.up();
    const container = { containerId: '0123456789abcdef', pid: 7 };
    cluster.apply([{ kind: 'report-task', id, nodeId, status: { ...status, container } }]);
    cluster.update((spec) => ({ ...spec, labels: { [PROJECT_LABEL]: 'true' } }));
    cluster.settle();
    const { spec } = cluster.service();
    for (let round = 0; round < 2; round++) {
      cluster.remove();
      cluster.advance(60_000);
      cluster.create(spec);
      assert.deepEqual(namesIn(cluster), ['0123456789ab']);
    }
  });

const REAL = 'fedcba987654';

function reportName(cluster: FakeCluster, id: string, hostname?: string): void {
  const { nodeId, status } = cluster.store.get('task', id);
  const container = { containerId: '0123456789abcdef', pid: 7, exitCode: 0, ...(hostname && { hostname }) };
  cluster.apply([{ kind: 'report-task', id, nodeId, status: { ...status, container } }]);
  cluster.settle();
}

/** The managers are upgraded, and the task's node has yet to report its name. */
function halfUpgraded(): { cluster: FakeCluster; id: string } {
  const cluster = deploy(new FakeCluster());
  const [{ id }] = cluster.up();
  reportName(cluster, id);
  cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  cluster.settle();
  return { cluster, id };
}

test('the name that the node reports replaces the assumed one, if it is a default name', () => {
  for (const [reported, kept] of [
    [REAL, REAL],
    ['db', '0123456789ab'],
  ]) {
    const { cluster, id } = halfUpgraded();
    reportName(cluster, id, reported);
    assertLasting(cluster, [kept]);
  }
});

test('a successor that waits for a drained node gets the name that the node reports meanwhile', () => {
  const { cluster, id } = halfUpgraded();
  const nodes = [...cluster.store.all('node')];
  for (const node of nodes) cluster.setNode(node.id, 'ready', 'drain');
  cluster.advance(600_000);
  reportName(cluster, id, REAL);
  for (const node of nodes) cluster.setNode(node.id, 'ready', 'active');
  assert.deepEqual(namesIn(cluster), [REAL]);
});

test('of two tasks in a slot, the one whose data is current gives the name', () => {
  const OTHER = 'aaaaaaaaaaaa';
  for (const [older, newer, hasOwnName, expected] of [
    ['running', 'running', false, REAL],
    ['running', 'failed', false, REAL],
    ['failed', 'running', false, OTHER],
    ['failed', 'failed', false, OTHER],
    ['failed', 'ready', false, REAL],
    ['failed', 'pending', true, REAL],
    ['failed', 'assigned', true, OTHER],
  ]) {
    const { cluster, id } = halfUpgraded();
    const task = cluster.store.get('task', id);
    const having = (state, hostname) => {
      const run = { running: { pid: 7 }, failed: { pid: 0, exitCode: 1 } }[state];
      const status = { ...task.status, state, container: run && { containerId: 'c', hostname, ...run } };
      return { ...task, status };
    };
    const next = { ...having(newer, OTHER), id: 'zz', ...(hasOwnName && { hostname: OTHER }) };
    cluster.apply([
      { kind: 'update', table: 'task', object: having(older, REAL), expect: task.meta.version },
      { kind: 'create', table: 'task', object: next },
    ]);
    cluster.apply(planFormerHostnames(cluster.store, { nowMs: 0 }).actions);
    assert.deepEqual(cluster.service().formerHostnames, { 1: expected }, `${older}, ${newer}`);
  }
});

test('a container that a later task has taken over still gives the name, and a new one does not', () => {
  const fresh = deploy(currentCluster());
  const assigned = namesIn(fresh);
  reportName(fresh, fresh.up()[0].id, REAL);
  assertLasting(fresh, assigned);

  const { cluster, id } = halfUpgraded();
  const { nodeId, status } = cluster.store.get('task', id);
  cluster.apply([{ kind: 'report-task', id, nodeId, status: { ...status, state: 'failed' } }]);
  assert.deepEqual(namesIn(cluster), ['0123456789ab']);
  reportName(cluster, cluster.up()[0].id, REAL);
  cluster.apply([{ kind: 'delete', table: 'task', id, expect: null }]);
  cluster.settle();
  assertLasting(cluster, [REAL]);
});

test('a pod on a node of 0.3.0 is named after the container that holds its network', () => {
  const { container } = makeTaskSpec();
  for (const more of [
    { pod: { restart: 'always' } },
    {
      initContainers: [
        { name: 'a', container },
        { name: 'b', container, sidecar: true },
      ],
    },
    { initContainers: [{ name: 'a', container }], sidecars: [{ name: 'b', container }] },
  ]) {
    const cluster = deploy(new FakeCluster(), {}, [makeNetwork('a'), makeNetwork('b')]);
    const [task] = cluster.up();
    const object = { ...task, spec: { ...task.spec, ...more } };
    cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
    cluster.apply([{ kind: 'update', table: 'task', object, expect: task.meta.version }]);
    cluster.apply(planFormerHostnames(cluster.store, { nowMs: 0 }).actions);
    assert.deepEqual(cluster.service().formerHostnames, { 1: splitPod(object)[0].task.id.slice(0, 12) });
  }
});

test('the leader reads the name from a container of 0.3.0, until it gets a default one', async () => {
  const { cluster, id } = halfUpgraded();
  const [clock, asked, answers] = [new ManualClock(), [], [null, 'db', REAL]];
  async function* frames(name: string | null) {
    if (name === null) throw new Error('the engine is down');
    for (const text of ['hostname', `${name}\n`])
      yield { kind: 'data', bytes: Buffer.from(text.padEnd(512, '\0')) };
  }
  const openStream = (_method, { taskId }) => {
    asked.push(taskId);
    return Object.assign(frames(answers.shift()), { destroy() {} });
  };
  const reader = new HostnameReader({
    view: cluster.store,
    proposer: { propose: async (actions) => cluster.apply(actions) },
    connectionOf: () => ({ openStream }),
    clock,
    log: { warn() {} },
  });
  for (let second = 0; second < 20; second++) {
    clock.advance(1_000);
    await new Promise(setImmediate);
  }
  await reader.stop();
  assert.deepEqual(asked, [id, id, id]);
  reportName(cluster, id);
  assert.deepEqual([namesIn(cluster), cluster.up()[0].id], [[undefined], id]);
  assertLasting(cluster, [REAL]);
});

test('a failed successor with the assumed name does not outvote the task that served on', () => {
  const { cluster, id } = halfUpgraded();
  const task = cluster.store.get('task', id);
  const status = { ...task.status, state: 'failed', container: { containerId: 'c', pid: 0, exitCode: 1 } };
  const object = { ...task, id: 'zz', hostname: '0123456789ab', desiredState: 'shutdown', status };
  cluster.advance(1_000);
  cluster.apply([{ kind: 'create', table: 'task', object }]);
  reportName(cluster, id, REAL);
  assert.equal(cluster.tasks().length, 2);
  assertLasting(cluster, [REAL]);
});

for (const cause of ['a crash', 'an update'])
  test(`a successor that was only prepared under the assumed name is replaced, after ${cause}`, () => {
    const { cluster, id } = halfUpgraded();
    const { nodeId, status } = cluster.store.get('task', id);
    if (cause === 'an update') cluster.updateImage('other');
    else cluster.apply([{ kind: 'report-task', id, nodeId, status: { ...status, state: 'failed' } }]);
    cluster.turn();
    const next = cluster.tasks().find((one) => one.id !== id);
    assert.deepEqual([next.desiredState, next.hostname, next.nodeId !== ''], ['ready', '0123456789ab', true]);
    reportName(cluster, id, REAL);
    assert.deepEqual(namesIn(cluster), [REAL]);
    assert.equal(cluster.service().updateStatus?.state, cause === 'an update' ? 'completed' : undefined);
  });

test('a name that comes without any other change is planned at once', () => {
  const { cluster, id } = halfUpgraded();
  const { status, serviceId } = cluster.store.get('task', id);
  const dirty = cluster.store.derived(dirtySetOf);
  const reported = { ...status, container: { ...status.container, hostname: REAL } };
  for (const patch of [{ foundHostname: REAL }, { status: reported }]) {
    dirty.services.clear();
    cluster.apply([{ kind: 'patch-task', id, patch, expect: null }]);
    assert.ok(dirty.services.has(serviceId));
  }
});
