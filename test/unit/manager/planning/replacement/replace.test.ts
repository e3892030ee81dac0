/** What keeps a healthy task running: the budgets of its group, and a successor that no node could take. */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { it } from 'node:test';
import { endpointOf } from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import * as taskState from '../../../../../src/model/task-state.ts';
import { projectRoot } from '../../../../../tools/imports/check.ts';
import { type FakeCluster, withImage } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { changeNode, currentCluster, images, replicated } from '../../../../support/fixtures/rollout.ts';
import { drainHold } from '../../../../support/fixtures/waits.ts';

const sourcesWith = (pattern: RegExp): string[] =>
  globSync('src/**/*.ts', { cwd: projectRoot }).filter((file) =>
    pattern.test(readFileSync(`${projectRoot}/${file}`, 'utf8')),
  );

it('no other module changes a desired state or records an end', () => {
  const writes =
    /patch(?::| =) \{[^}]*(desiredState|state: '(rejected|failed|shutdown|orphaned)')|\.\.\.(\w+\.)?status,\s+state: '(rejected|failed|shutdown|orphaned)'/;
  const writers = sourcesWith(writes).filter((file) => !file.startsWith('src/worker/'));
  assert.deepEqual(
    writers.sort(),
    ['claims', 'replace', 'starts'].map((name) => `src/manager/planning/replacement/${name}.ts`),
  );
});

it('no other module defines a predicate of task-state.ts again', () => {
  const again = new RegExp(
    `^(export )?(function|const) (${Object.keys(taskState).join('|')})\\b.*: Task\\b`,
    'm',
  );
  assert.deepEqual(sourcesWith(again), []);
});

const nodesOf = (cluster: FakeCluster): string =>
  ['vpn', 'web'].flatMap((id) => cluster.up(id).map(({ nodeId }) => nodeId)).join(' ');

function drainedGroup(budgeted: string): FakeCluster {
  const cluster = currentCluster();
  cluster.setNode('n2', 'ready', 'pause');
  const tasks = { vpn: makeTaskSpec(), web: makeTaskSpec({ shares: [{ kind: 'network', service: 'vpn' }] }) };
  for (const [name, task] of Object.entries(tasks))
    cluster.create(
      {
        name,
        task,
        mode: replicated(1),
        ...(name === budgeted && { disruptionBudget: { minAvailable: 1 } }),
      },
      name,
    );
  cluster.advance(1_000);
  cluster.setNode('n1', 'ready', 'drain');
  cluster.advance(3_600_000);
  return cluster;
}

for (const budgeted of ['vpn', 'web']) {
  it(`the budget of ${budgeted} holds its whole group in a drain, until the group runs elsewhere`, () => {
    const cluster = drainedGroup(budgeted);
    assert.equal(nodesOf(cluster), 'n1 n1');
    for (const task of [...cluster.up('vpn'), ...cluster.up('web')])
      assert.match(drainHold(cluster, task), new RegExp(`budget of service ${budgeted}`));
    cluster.afterApply = () => assert.notEqual(cluster.up(budgeted).length, 0);
    cluster.setNode('n2', 'ready', 'active');
    cluster.advance(60_000);
    assert.equal(nodesOf(cluster), 'n2 n2');
  });
}

it("a provider's update stops nothing until one node can take its whole group", () => {
  const cluster = currentCluster();
  const on = (id: string) => ({ placement: { constraints: [`node.id==${id}`] } });
  const shares = [{ kind: 'network', service: 'vpn' }] as const;
  cluster.create({ name: 'vpn', mode: replicated(1) }, 'vpn');
  cluster.create({ name: 'web', mode: replicated(1), task: makeTaskSpec({ shares, ...on('n1') }) }, 'web');
  cluster.advance(1_000);
  cluster.update((spec) => ({ ...spec, task: makeTaskSpec(on('n2')) }), 'vpn');
  cluster.advance(90_000);
  assert.equal(nodesOf(cluster), 'n1 n1');
  cluster.update((spec) => ({ ...spec, task: makeTaskSpec({ shares, ...on('n2') }) }), 'web');
  cluster.advance(90_000);
  assert.equal(nodesOf(cluster), 'n2 n2');
});

it('a start-first provider does not pull a fenced sharer off a drained node past its budget', () => {
  const cluster = currentCluster();
  const task = makeTaskSpec({ whenCutOff: 'stop', shares: [{ kind: 'network', service: 'vpn' }] });
  const mode = replicated(1);
  cluster.create({ name: 'vpn', mode, update: { ...defaultUpdateConfig, order: 'start-first' } }, 'vpn');
  cluster.create({ name: 'web', mode, task, disruptionBudget: { minAvailable: 1 } }, 'web');
  cluster.advance(1_000);
  cluster.setNode('n1', 'ready', 'drain');
  cluster.advance(3_600_000);
  assert.equal(nodesOf(cluster), 'n1 n1');
});

it("an update that ends the sharing does not free the provider of the old task's budget", () => {
  const cluster = drainedGroup('web');
  cluster.update((spec) => ({ ...spec, task: makeTaskSpec() }), 'web');
  cluster.advance(60_000);
  assert.equal(nodesOf(cluster), 'n1 n1');
});

it('a forced drain stops a group whatever its budgets', () => {
  const cluster = drainedGroup('web');
  changeNode(cluster, 'n1', { spec: { forceDrain: true } });
  cluster.settle();
  assert.equal(nodesOf(cluster), '');
});

const kinds: Record<string, Partial<ServiceSpec>> = {
  'stop-first': {},
  limited: { update: { ...defaultUpdateConfig, maxUnavailable: 1 } },
  ordered: { identity: { start: 'ordered' } },
};

for (const [kind, settings] of Object.entries(kinds)) {
  it(`a ${kind} update stops nothing until a node can take the new task`, () => {
    const cluster = currentCluster();
    cluster.create({ mode: replicated(3), ...settings });
    cluster.settle();
    const old = cluster.up();
    const change = (task: ServiceSpec['task']): void => {
      cluster.update((spec) => ({ ...spec, task }));
      cluster.advance(90_000);
      assert.deepEqual(cluster.up(), old);
      const [waiting, ...more] = cluster.active().filter((one) => !old.includes(one));
      assert.match(waiting?.status.error ?? '', /no suitable node/);
      assert.deepEqual(more, []);
    };
    change(makeTaskSpec({ resources: { reservations: { memoryBytes: 1e15 } } }));
    change(makeTaskSpec({ container: { image: 'new' }, placement: { constraints: ['node.labels.a==b'] } }));
    cluster.afterApply = () => {
      assert.ok(cluster.up().length >= 2);
      assert.ok(cluster.tasks().filter(({ status }) => status.state === 'running').length <= 3);
    };
    changeNode(cluster, 'n1', { spec: { labels: { a: 'b' } } });
    cluster.advance(90_000);
    assert.deepEqual(images(cluster), ['new', 'new', 'new']);
  });
}

const onPort = (publishedPort: number): Partial<ServiceSpec> => ({
  endpoint: { mode: 'vip', ports: [{ protocol: 'tcp', targetPort: 80, publishedPort, publishMode: 'host' }] },
});
const onNode = (id: string, placement: Partial<ServiceSpec['task']['placement']> = {}, memoryBytes = 0) => ({
  task: makeTaskSpec({
    placement: { constraints: [`node.id==${id}`], ...placement },
    resources: { reservations: { memoryBytes } },
  }),
});
const apart = (service: string) =>
  ({ affinities: [{ kind: 'anti-affinity', service, required: true }] }) as const;

/** Runs the services `a` and `b`, on n1 unless they say otherwise, and then updates them at once. */
function updated(cluster: FakeCluster, before: Partial<ServiceSpec>[], after: Partial<ServiceSpec>[]) {
  const names = ['a', 'b'];
  for (const [at, name] of names.entries())
    cluster.create({ name, mode: replicated(1), ...onNode('n1'), ...before[at] }, name);
  cluster.settle();
  for (const [at, change] of after.entries())
    cluster.update((spec) => withImage({ ...spec, ...change }, 'new'), names[at]);
  cluster.advance(90_000);
  return names.flatMap((name) => cluster.up(name).map(({ spec }) => spec.container.image === 'new'));
}

for (const [name, change] of Object.entries({
  "another service's host port": onPort(81),
  'an affinity to no service': onNode('n1', {
    affinities: [{ kind: 'affinity', service: 'c', required: true }],
  }),
  'an anti-affinity to its neighbour': onNode('n1', apart('b')),
  'a replica limit on no label': onNode('n1', { replicaLimits: [{ key: 'node.labels.x', max: 1 }] }),
  'a spread limit on no label': onNode('n1', { spreadLimits: [{ key: 'node.labels.x', maxSkew: 1 }] }),
})) {
  it(`an update to ${name} stops nothing`, () => {
    assert.deepEqual(updated(currentCluster(), [{}, onPort(81)], [change]), [false, false]);
  });
}

it('two services swap their host ports, their full nodes, or nodes that they must not share', () => {
  const { memoryBytes } = currentCluster().node('n1').description.resources;
  const pairs: ((x: number, y: number) => Partial<ServiceSpec>[])[] = [
    (x, y) => [onPort(x), onPort(y)],
    (x, y) => [onNode(`n${x}`, {}, memoryBytes), onNode(`n${y}`, {}, memoryBytes)],
    (x, y) => [onNode(`n${x}`, apart('b')), onNode(`n${y}`)],
  ];
  for (const pair of pairs) assert.deepEqual(updated(currentCluster(), pair(1, 2), pair(2, 1)), [true, true]);
});

it('the running tasks of a job have endpoints', () => {
  const cluster = currentCluster();
  cluster.create({ mode: { kind: 'replicated-job', totalCompletions: 2, maxConcurrent: 2 } });
  cluster.settle();
  assert.deepEqual(
    cluster.tasks().map((task) => endpointOf(cluster.store, task)?.slot),
    [0, 1],
  );
});
