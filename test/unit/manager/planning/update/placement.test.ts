/** What updates and scaling do to the places of a service: they must neither be blocked by its placement nor skew it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { explainService } from '../../../../../src/manager/planning/forecast/explain.ts';
import { defaultUpdateConfig, STOP_WAIT_MS } from '../../../../../src/model/defaults.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { FakeCluster, withImage } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { AWAITS_PLACE_MESSAGE } from '../../../../support/released-sentences.ts';

const ZONE = 'node.labels.zone';
const apart = { kind: 'anti-affinity', service: 'svc' } as const;
const placed = (placement: Partial<ServiceSpec['task']['placement']>) => ({
  task: makeTaskSpec({ placement }),
});
const hostPort = { protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'host' } as const;

const anyCluster = fc.record({
  /** The zone of each node. */
  zones: fc.array(fc.constantFrom('a', 'b', 'c'), { minLength: 1, maxLength: 20, size: 'max' }),
  replicas: fc.integer({ min: 1, max: 9 }),
  parallelism: fc.nat(3),
  order: fc.constantFrom('start-first', 'stop-first'),
});
type Shape = typeof anyCluster extends fc.Arbitrary<infer T> ? T : never;

function clusterOf({ zones, replicas, parallelism, order }: Shape, spec: Partial<ServiceSpec>): FakeCluster {
  const cluster = new FakeCluster({ nodes: 0 });
  for (const [index, zone] of zones.entries()) cluster.addNode(`n${index}`, { spec: { labels: { zone } } });
  const update = { ...defaultUpdateConfig, parallelism, order };
  cluster.create({ mode: { kind: 'replicated', replicas }, update, rollback: update, ...spec });
  cluster.settle();
  return cluster;
}

/** Numbers of tasks by zone or node, the lowest first. */
function counts(cluster: FakeCluster, byZone: boolean): number[] {
  const places = Map.groupBy(cluster.up(), ({ nodeId }) =>
    byZone ? cluster.node(nodeId).spec.labels['zone'] : nodeId,
  );
  return [...places.values()].map(({ length }) => length).sort((a, b) => a - b);
}

for (const [name, spec, measure] of [
  ['over nodes', {}, (cluster) => counts(cluster, false)],
  ['over zones', placed({ preferences: [{ spread: ZONE }] }), (cluster) => counts(cluster, true)],
  [
    'by the wish to keep out of its own zones',
    placed({ affinities: [{ ...apart, topology: ZONE, required: false }] }),
    (cluster) => counts(cluster, true).length,
  ],
] satisfies [string, Partial<ServiceSpec>, (cluster: FakeCluster) => unknown][]) {
  test(`a service that is spread ${name} is so again after an update, and after its rollback`, async () => {
    await fc.assert(
      fc.property(anyCluster, (shape) => {
        const cluster = clusterOf(shape, spec);
        const before = measure(cluster);
        cluster.updateImage('next');
        cluster.advance(60_000);
        assert.deepEqual(measure(cluster), before);
        cluster.rollback();
        cluster.advance(60_000);
        assert.deepEqual(measure(cluster), before);
      }),
    );
  });
}

const limits: Readonly<Record<string, Partial<ServiceSpec>>> = {
  'a host port': { endpoint: { mode: 'vip', ports: [hostPort] } },
  'a limit a node': placed({ maxReplicasPerNode: 2 }),
  reservations: { task: makeTaskSpec({ resources: { reservations: { nanoCpus: 2e9 } } }) },
  'one task a node': placed({ affinities: [{ ...apart, required: true }] }),
  'one task a zone': placed({ affinities: [{ ...apart, topology: ZONE, required: true }] }),
};

for (const [name, spec] of Object.entries(limits)) {
  test(`a service with ${name} is updated also where it has no room to spare, no wider than asked`, async () => {
    await fc.assert(
      fc.property(anyCluster, (shape) => {
        const cluster = clusterOf({ ...shape, zones: shape.zones.slice(0, 4) }, spec);
        const fitting = cluster.up().length;
        cluster.scale(fitting);
        cluster.settle();
        cluster.afterApply = () => assert.ok(cluster.up().length >= fitting - (shape.parallelism || fitting));
        cluster.updateImage('next');
        cluster.advance(60_000);
        assert.equal(cluster.service().updateStatus?.state, 'completed');
        assert.equal(cluster.up().filter((task) => task.spec.container.image === 'next').length, fitting);
      }),
    );
  });
}

for (const name of ['a host port', 'reservations'] as const) {
  test(`stop-first keeps a service with ${name} spread over zones, though old tasks hold their places until they stop`, async () => {
    const { task = makeTaskSpec(), ...rest } = limits[name] ?? {};
    const spec = {
      ...rest,
      task: { ...task, placement: placed({ preferences: [{ spread: ZONE }] }).task.placement },
    };
    await fc.assert(
      fc.property(anyCluster, (shape) => {
        const cluster = clusterOf({ ...shape, zones: shape.zones.slice(0, 6), order: 'stop-first' }, spec);
        cluster.scale(cluster.up().length);
        const before = counts(cluster, true);
        for (const image of ['second', 'third']) {
          cluster.updateImage(image);
          cluster.advance(60_000);
          assert.deepEqual(counts(cluster, true), before);
        }
      }),
    );
  });
}

test('a new task says that it waits for the place of the old one, and takes another where that does not stop', () => {
  const cluster = clusterOf(
    { zones: ['a', 'a'], replicas: 1, parallelism: 1, order: 'stop-first' },
    limits['a host port'] ?? {},
  );
  cluster.stopsAtOnce = false;
  cluster.updateImage('next');
  cluster.advance(STOP_WAIT_MS - 1);
  assert.partialDeepStrictEqual(cluster.active(), [
    { nodeId: '', status: { message: AWAITS_PLACE_MESSAGE, error: '' } },
  ]);
  const { tasks } = explainService(cluster.store, cluster.service(), cluster.nowMs);
  assert.ok(tasks.some(({ reason }) => reason === AWAITS_PLACE_MESSAGE));
  cluster.advance(1);
  assert.deepEqual(
    cluster.up().map(({ nodeId }) => nodeId),
    ['n1'],
  );
});

test('start-first keeps the old task where it is another service that keeps the new one out', () => {
  const cluster = clusterOf({ zones: ['a'], replicas: 1, parallelism: 1, order: 'start-first' }, {});
  const endpoint = { mode: 'vip', ports: [hostPort] } as const;
  cluster.create({ endpoint }, 'other');
  cluster.settle();
  cluster.update((spec) => ({ ...withImage(spec, 'next'), endpoint }));
  cluster.advance(60_000);
  assert.deepEqual(
    cluster.up().map((task) => task.spec.container.image),
    ['app'],
  );
});

test('scaled down, a service that is spread over zones is as even there as if it had been made that small', async () => {
  await fc.assert(
    fc.property(anyCluster, fc.integer({ min: 1, max: 20 }), (shape, more) => {
      const spec = placed({ preferences: [{ spread: ZONE }] });
      const cluster = clusterOf({ ...shape, replicas: shape.replicas + more }, spec);
      cluster.scale(shape.replicas);
      cluster.settle();
      assert.deepEqual(counts(cluster, true), counts(clusterOf(shape, spec), true));
    }),
  );
});

test('scaled down, a service that is packed leaves its emptiest nodes', () => {
  const task = makeTaskSpec({
    placement: { strategy: 'binpack' },
    resources: { reservations: { nanoCpus: 1e9 } },
  });
  const cluster = clusterOf(
    { zones: ['a', 'a', 'a'], replicas: 10, parallelism: 1, order: 'stop-first' },
    { task },
  );
  assert.deepEqual(counts(cluster, false), [2, 4, 4]);
  cluster.scale(5);
  cluster.settle();
  assert.deepEqual(counts(cluster, false), [1, 4]);
});

test("scaled down to one task, a project's packed service keeps its first slot", () => {
  const cluster = clusterOf(
    { zones: ['a', 'a'], replicas: 2, parallelism: 1, order: 'stop-first' },
    { ...placed({ strategy: 'binpack', maxReplicasPerNode: 1 }), labels: { [PROJECT_LABEL]: 'true' } },
  );
  const second = cluster.up().find(({ slot }) => slot === 2) ?? assert.fail();
  cluster.create({ name: 'other', ...placed({ constraints: [`node.id==${second.nodeId}`] }) }, 'other');
  cluster.settle();
  cluster.scale(1);
  cluster.settle();
  assert.deepEqual(
    cluster.up().map(({ slot }) => slot),
    [1],
  );
});
