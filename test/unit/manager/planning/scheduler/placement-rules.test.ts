/** Taints, limits by attribute and alternatives, through all planners. */
import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { explainService } from '../../../../../src/manager/planning/forecast/explain.ts';
import { defaultRebalanceConfig, defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import type { Placement, ServiceSpec } from '../../../../../src/model/spec.ts';
import type { Taint } from '../../../../../src/model/placement/taints.ts';
import { PlannedCluster } from '../../../../support/fixtures/planned-cluster.ts';
import { makeTaskSpec, NOW_MS } from '../../../../support/fixtures/planner.ts';

const key = 'node.labels.zone';
const tainted = (effect: Taint['effect']) => ({ taints: [{ key: 'role', value: 'edge', effect }] });
const zoned = (...ids: string[]) =>
  Object.fromEntries(ids.map((id) => [id, { labels: { zone: id[0] as string } }]));
const zonesOf = (cluster: PlannedCluster): string =>
  cluster
    .places('web')
    .map((id) => id[0])
    .join('');

function web(
  replicas: number | 'global',
  placement: Partial<Placement> = {},
  more: Partial<ServiceSpec> = {},
) {
  const mode = replicas === 'global' ? { kind: replicas } : { kind: 'replicated' as const, replicas };
  return { name: 'web', mode, task: makeTaskSpec({ placement }), ...more };
}

function refusals({ store }: PlannedCluster): string[] {
  const { nodes } = explainService(store, store.byName('service', 'web')!, NOW_MS);
  return nodes.flatMap(({ hostname, refusals: list }) => list.map(({ reason }) => `${hostname} ${reason}`));
}

for (const mode of [2, 'global'] as const) {
  test(`no-schedule keeps new tasks off a node, and only no-execute moves those that run (${mode})`, () => {
    const cluster = new PlannedCluster({ a: {}, b: {}, c: tainted('no-schedule') });
    cluster.deploy(web(mode));
    assert.deepEqual(cluster.places('web'), ['a', 'b']);
    assert.deepEqual(refusals(cluster), ['c has the taint role=edge:no-schedule']);
    cluster.setNode('b', tainted('no-schedule'));
    assert.deepEqual(cluster.places('web'), ['a', 'b']);
    cluster.setNode('b', { ...tainted('no-execute'), availability: 'pause' });
    assert.deepEqual(cluster.places('web'), mode === 2 ? ['a', 'a'] : ['a']);
  });

  test(`an exclusive toleration allows every node until one has the taint (${mode})`, () => {
    const spec = web(mode, { tolerations: [{ key: 'role', value: 'edge', exclusive: true }] });
    const plain = new PlannedCluster({ a: {}, b: {} });
    plain.deploy(spec);
    assert.deepEqual(plain.places('web'), ['a', 'b']);
    const reserved = new PlannedCluster({ a: {}, b: tainted('no-execute') });
    reserved.deploy(spec);
    assert.deepEqual(reserved.places('web'), mode === 2 ? ['b', 'b'] : ['b']);
  });
}

test('a toleration must match the value and the effect that it names', () => {
  const cluster = new PlannedCluster({ a: tainted('no-schedule') });
  cluster.deploy(web(1, { tolerations: [{ key: 'role', value: 'db' }, { effect: 'no-execute' }] }));
  assert.deepEqual(cluster.reasons('web'), ['no suitable node (1 node ruled out by taints)']);
  cluster.deploy(web(1, { tolerations: [{}] }));
  assert.deepEqual(cluster.places('web'), ['a']);
});

test('a toleration that was added later protects the tasks, and removing it moves them', () => {
  const cluster = new PlannedCluster({ a: {} });
  cluster.deploy(web(1));
  cluster.deploy(web(1, { tolerations: [{ key: 'role' }] }));
  const ids = cluster.tasks('web').map(({ id }) => id);
  cluster.setNode('b', {});
  cluster.setNode('a', tainted('no-execute'));
  assert.deepEqual(
    cluster.tasks('web').map(({ id }) => id),
    ids,
  );
  cluster.deploy(web(1));
  assert.deepEqual(cluster.places('web'), ['b']);
});

test('prefer-no-schedule nodes are used last', () => {
  const cluster = new PlannedCluster({ a: tainted('prefer-no-schedule'), b: {} });
  cluster.deploy(web(3, { maxReplicasPerNode: 2 }));
  assert.deepEqual(cluster.places('web'), ['a', 'b', 'b']);
});

test('one alternative must hold beside the constraints, also later', () => {
  const cluster = new PlannedCluster(zoned('a1', 'a2', 'b1', 'b2', 'c1'));
  const anyOf = [[`${key}==a`, 'node.id==a1'], [`${key}==b`]];
  cluster.deploy(web(2, { anyOf, constraints: ['node.id!=b2'] }));
  assert.deepEqual(cluster.places('web'), ['a1', 'b1']);
  assert.ok(refusals(cluster).includes(`c1 does not meet (${key}==a && node.hostname==a1) or (${key}==b)`));
  cluster.setNode('b1', { labels: {} });
  assert.deepEqual(cluster.places('web'), ['a1', 'a1']);
});

test('a replica limit holds within one batch, and a new value takes the task that waits', () => {
  const cluster = new PlannedCluster({ ...zoned('a1', 'a2', 'a3', 'b1'), x: {} });
  cluster.deploy(web(5, { replicaLimits: [{ key, max: 2 }] }));
  assert.equal(zonesOf(cluster), 'aabb');
  assert.deepEqual(cluster.reasons('web'), [
    'no suitable node (replica limit by attribute not met on 5 nodes)',
  ]);
  assert.deepEqual(refusals(cluster).slice(-2), [
    `b1 is in ${key}=b, which has 2 of at most 2 tasks`,
    `x has no ${key}`,
  ]);
  cluster.setNode('x', { labels: { zone: 'x' } });
  assert.equal(zonesOf(cluster), 'aabbx');
});

test('a hard spread waits for a full zone, but not for one that is excluded or drained', () => {
  const cluster = new PlannedCluster(zoned('a1', 'a2', 'a3', 'a4', 'b1', 'c1'));
  cluster.deploy(
    web(4, { spreadLimits: [{ key, maxSkew: 1 }], maxReplicasPerNode: 1, constraints: [`${key}!=c`] }),
  );
  assert.equal(zonesOf(cluster), 'aab');
  assert.match(cluster.reasons('web').join(), /spread limit not met on 2 nodes/);
  cluster.setNode('b1', { availability: 'drain' });
  assert.equal(zonesOf(cluster), 'aaaa');
});

test('a hard spread that ignores empty values waits for none of them, unless it needs more values', () => {
  const zones = (minDomains: number, replicas: number): string => {
    const cluster = new PlannedCluster(zoned('a1', 'a2', 'b1', 'c1'));
    const affinities = [{ kind: 'anti-affinity', service: 'web', required: true } as const];
    cluster.deploy({ ...web(1, { constraints: [`${key}==c`], affinities }), name: 'other' });
    cluster.deploy(web(replicas, { spreadLimits: [{ key, maxSkew: 1, minDomains, ignoreEmpty: true }] }));
    return zonesOf(cluster);
  };
  assert.deepEqual([zones(1, 2), zones(1, 6), zones(2, 6), zones(3, 6)], ['ab', 'aaabbb', 'aaabbb', 'ab']);
});

test('scaling down and rebalancing keep a hard spread', () => {
  const cluster = new PlannedCluster(zoned('a1', 'a2', 'a3', 'b1'));
  const placement = { spreadLimits: [{ key, maxSkew: 1 }] };
  cluster.deploy(web(8, placement));
  cluster.deploy(web(6, placement, { rebalance: { ...defaultRebalanceConfig, cooldownMs: 0 } }));
  assert.equal(zonesOf(cluster), 'aaabbb');
  cluster.setNode('c1', { labels: { zone: 'c' } });
  assert.equal(zonesOf(cluster), 'aabbcc');
});

for (const [name, limit] of Object.entries<Partial<Placement>>({
  'a replica limit': { replicaLimits: [{ key, max: 1 }] },
  'a limit per node': { maxReplicasPerNode: 1 },
  'a hard spread that lacks values': { spreadLimits: [{ key, maxSkew: 1, minDomains: 4 }] },
})) {
  for (const update of [{ order: 'start-first' }, { maxSurge: '100%', maxUnavailable: '25%' }] as const) {
    test(`an update with ${JSON.stringify(update)} ends under ${name}, with one task missing at most`, () => {
      const cluster = new PlannedCluster(zoned('a1', 'b1', 'c1'));
      const spec = web(3, limit, { update: { ...defaultUpdateConfig, ...update } });
      cluster.deploy(spec);
      cluster.onStep = () => assert.ok(cluster.places('web').length >= 2);
      cluster.deploy({ ...spec, task: { ...spec.task, forceUpdate: 1 } });
      assert.equal(zonesOf(cluster), 'abc');
      assert.ok(cluster.tasks('web').every((task) => task.spec.forceUpdate === 1));
    });
  }
}

test('no limit is exceeded, and no task waits while a node would take it', async () => {
  const aKey = fc.constantFrom(key, 'node.labels.rack', 'node.hostname');
  const aCase = fc.record({
    nodes: fc.array(fc.tuple(fc.nat(2), fc.nat(3)), { minLength: 1, maxLength: 60, size: 'max' }),
    replicas: fc.integer({ min: 1, max: 12 }),
    strategy: fc.constantFrom('spread', 'binpack'),
    spreadLimits: fc.array(fc.record({ key: aKey, maxSkew: fc.integer({ min: 1, max: 2 }) }), {
      maxLength: 2,
    }),
    replicaLimits: fc.array(fc.record({ key: aKey, max: fc.integer({ min: 1, max: 4 }) }), { maxLength: 1 }),
  });
  const property = fc.property(aCase, ({ nodes, replicas, ...placement }) => {
    const specs = nodes.map(
      ([zone, rack], at) => [`n${at}`, { labels: { zone: `${zone}`, rack: `${rack}` } }] as const,
    );
    const cluster = new PlannedCluster(Object.fromEntries(specs));
    cluster.deploy(web(replicas, placement));
    const places = cluster.places('web');
    const countsBy = (attribute: string): number[] => {
      const label = attribute === key ? 'zone' : 'rack';
      const domains = Map.groupBy(specs, ([id, { labels }]) =>
        attribute === 'node.hostname' ? id : labels[label],
      );
      return [...domains.values()].map(
        (members) => places.filter((id) => members.some(([own]) => own === id)).length,
      );
    };
    for (const one of placement.replicaLimits) assert.ok(Math.max(...countsBy(one.key)) <= one.max);
    for (const one of placement.spreadLimits)
      assert.ok(Math.max(...countsBy(one.key)) - Math.min(...countsBy(one.key)) <= one.maxSkew);
    const { nodes: explained } = explainService(
      cluster.store,
      cluster.store.byName('service', 'web')!,
      NOW_MS,
    );
    assert.ok(places.length === replicas || explained.every((node) => node.refusals.length > 0));
  });
  const spreadLimits = (['node.labels.rack', key] as const).map((one) => ({ key: one, maxSkew: 2 }));
  const nodes: [number, number][] = [
    [0, 0],
    [0, 0],
    [1, 2],
    [0, 2],
  ];
  await fc.assert(property, {
    numRuns: 100,
    examples: [[{ nodes, replicas: 7, strategy: 'spread' as const, spreadLimits, replicaLimits: [] }]],
  });
});
