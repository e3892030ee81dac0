/** Ranking a shortlist: the same placement as with all nodes, after checking few. */
import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { preparePipeline } from '../../../../../src/manager/planning/scheduler/pipeline.ts';
import { rankAll, type RankedGroup } from '../../../../../src/manager/planning/scheduler/ranking.ts';
import { rankFor } from '../../../../../src/manager/planning/scheduler/shortlist.ts';
import { clusterUsage } from '../../../../../src/manager/planning/scheduler/usage.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import type { Store } from '../../../../../src/manager/state/store.ts';
import type { ClusterNode, Task } from '../../../../../src/model/objects.ts';
import type { AffinityTerm, Placement } from '../../../../../src/model/spec.ts';
import {
  applyAll,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  NOW_MS,
} from '../../../../support/fixtures/planner.ts';

const ZONE = 'node.labels.zone';
const services = ['svc', 'db', 'other'].map((name) => makeService(name));
const needs = (cpus: number) => ({ resources: { reservations: { nanoCpus: cpus * 1e9 } } });

/** Where `count` tasks of each group go in one plan, and how often a node was asked for that. */
function place(
  store: Store,
  groups: readonly Task[],
  count: number,
  among: 'all' | 'few',
): { places: string[]; looks: number } {
  const usage = store.derived(clusterUsage);
  let looks = 0;
  const placeGroup = (task: Task): string[] => {
    const pipeline = preparePipeline(task, usage);
    const { preferences, strategy = 'spread' } = task.spec.placement;
    const group: RankedGroup = {
      serviceId: task.serviceId,
      version: 'svc/1',
      keys: preferences.map(({ spread }) => spread),
      strategy,
      nowMs: NOW_MS,
      accepts: (info) => ++looks > 0 && pipeline.accepts(info),
      unmet: pipeline.unmet,
    };
    const ranking = among === 'all' ? rankAll(usage.nodes, group) : rankFor(usage, [task], pipeline, group);
    return Array.from({ length: count }, () => {
      const info = ranking.best();
      if (info === null) return 'none';
      usage.place(info, task);
      if (pipeline.placed(info)) ranking.othersChanged();
      else ranking.placed(pipeline.accepts(info));
      return info.node.id;
    });
  };
  const places = usage.attempt(() => groups.flatMap(placeGroup));
  return { places, looks };
}

/** One for each thing that sets a node apart; plain ones are most, so that their class has several blocks. */
const variants: readonly Parameters<typeof makeNode>[1][] = [
  { spec: { labels: { zone: 'a' } } },
  { spec: { labels: { zone: 'b' } } },
  { spec: { labels: { zone: 'a', rack: '1' } } },
  { spec: { role: 'manager' } },
  { spec: { availability: 'pause' } },
  { description: { hostname: 'Twin' } },
  { description: { conditions: [{ type: 'DiskPressure', reason: 'Low', message: '' }] } },
  { address: '10.9.0.2' },
  { description: { engineLabels: { disk: 'ssd' } } },
  { description: { platform: { os: 'linux', architecture: 'aarch64' } } },
  { description: { runtimes: ['process'] } },
  { description: { plugins: [{ type: 'Log', name: 'syslog' }] } },
  { description: { resources: { nanoCpus: 1e9, memoryBytes: 1024 ** 3, generic: {} } } },
];
const NODES = 300;
const aVariant = fc.nat(2 * variants.length);
const nodeOf = (index: number, variant: number): ClusterNode => makeNode(`node-${index}`, variants[variant]);

const constraints = fc.subarray(
  [
    `${ZONE}!=a`,
    `${ZONE} exists`,
    'node.role==worker',
    'engine.labels.disk!=ssd',
    'node.platform.arch==amd64',
    'node.hostname=~7',
    'node.id=~3',
    'node.hostname in (twin, host-node-5)',
    'node.id==NODE-77',
    'node.ip==10.9.0.2',
  ],
  { maxLength: 2 },
);
const aTerm = fc
  .record<AffinityTerm>({
    kind: fc.constantFrom('affinity', 'anti-affinity'),
    service: fc.constantFrom('svc', 'db'),
    required: fc.boolean(),
  })
  .chain((term) => fc.constantFrom(term, { ...term, topology: ZONE }));
const aPlacement = fc.record({
  constraints,
  preferredConstraints: fc.oneof(fc.constant([]), constraints),
  preferences: fc.shuffledSubarray([{ spread: ZONE }, { spread: 'node.labels.rack' }]),
  strategy: fc.constantFrom('spread', 'binpack', 'least-used'),
  affinities: fc.array(aTerm, { maxLength: 2 }),
  maxReplicasPerNode: fc.nat(2),
});
const aGroup = fc.tuple(aPlacement, fc.nat(3)).map(([placement, cpus]) => {
  const logDriver = { name: 'local', options: {} };
  return makeTask('new', {
    spec: makeTaskSpec({ placement, logDriver, ...needs(cpus) }),
  });
});
const aChange = fc.record({
  kind: fc.constantFrom('node', 'lose', 'fail', 'svc', 'db', 'other'),
  index: fc.nat(NODES + 20),
  variant: aVariant,
});
type Change = typeof aChange extends fc.Arbitrary<infer T> ? T : never;

function actionsOf(store: Store, { kind, index, variant }: Change): Action[] {
  const object = nodeOf(index, variant);
  const known = store.get('node', object.id);
  if (known === undefined) return [{ kind: 'create', table: 'node', object }];
  if (kind === 'node') return [{ kind: 'update', table: 'node', object, expect: known.meta.version }];
  if (kind === 'lose') return [{ kind: 'delete', table: 'node', id: object.id, expect: null }];
  const task =
    kind === 'fail'
      ? { status: { state: 'failed' as const } }
      : { service: kind, status: { state: 'running' as const } };
  return Array.from({ length: kind === 'fail' ? 5 : 1 }, (_, more) => ({
    kind: 'create',
    table: 'task',
    object: makeTask(`t${store.count('task') + more}`, {
      ...task,
      node: object.id,
      spec: makeTaskSpec(needs(variant % 5)),
    }),
  }));
}

test('a shortlist gives the same placement as all nodes, whatever is asked and whatever changed in between', async () => {
  const aRound = fc.tuple(
    fc.array(aChange, { maxLength: 100, size: 'max' }),
    fc.array(aGroup, { minLength: 1, maxLength: 3 }),
  );
  const aCluster = fc.array(aVariant, { minLength: NODES, maxLength: NODES });
  await fc.assert(
    fc.property(fc.noShrink(aCluster), fc.array(aRound, { minLength: 1, maxLength: 4 }), (chosen, rounds) => {
      const nodes = chosen.map((variant, index) => nodeOf(index, variant));
      const store = makeStore({ nodes, services });
      for (const [changes, groups] of rounds) {
        for (const change of changes) applyAll(store, actionsOf(store, change));
        assert.deepEqual(place(store, groups, 12, 'few').places, place(store, groups, 12, 'all').places);
      }
    }),
    { numRuns: 200 },
  );
});

test('of 10,000 nodes, half of them full, a task checks few', () => {
  const nodes = Array.from({ length: 10_000 }, (_, index) => nodeOf(index, index % 2));
  const running = { status: { state: 'running' }, service: 'other', spec: makeTaskSpec(needs(4)) } as const;
  const tasks = nodes.slice(0, 5_000).map(({ id }) => makeTask(`t-${id}`, { ...running, node: id }));
  tasks.push(makeTask('db', { status: { state: 'running' }, service: 'db', node: 'node-9999' }));
  const store = makeStore({ nodes, tasks, services });
  const placements: readonly Partial<Placement>[] = [
    {},
    { constraints: [`${ZONE}!=a`], preferences: [{ spread: ZONE }] },
    { preferredConstraints: [`${ZONE}==b`] },
    { constraints: ['node.hostname==host-node-9998'] },
    { strategy: 'binpack' },
    { strategy: 'least-used' },
    { affinities: [{ kind: 'affinity', service: 'db', required: true }] },
    { affinities: [{ kind: 'anti-affinity', service: 'db', topology: ZONE, required: true }] },
  ];
  for (const placement of placements) {
    const groups = [makeTask('new', { spec: makeTaskSpec({ placement, ...needs(1) }) })];
    const { places, looks } = place(store, groups, 1, 'few');
    assert.notDeepEqual(places, ['none']);
    assert.deepEqual(places, place(store, groups, 1, 'all').places);
    assert.ok(looks <= 256, `${JSON.stringify(placement)}: ${looks} looks`);
  }
});

for (const desiredState of ['running', 'shutdown'] as const)
  test(`room that a task leaves among full nodes is found (wanted: ${desiredState})`, () => {
    const nodes = Array.from({ length: NODES }, (_, index) => nodeOf(index, 0));
    const running = { status: { state: 'running' }, service: 'other', spec: makeTaskSpec(needs(4)) } as const;
    const tasks = nodes.map(({ id }) => makeTask(`t-${id}`, { ...running, desiredState, node: id }));
    const store = makeStore({ nodes, tasks, services });
    const groups = [makeTask('new', { spec: makeTaskSpec(needs(1)) })];
    assert.deepEqual(place(store, groups, 1, 'few').places, ['none']);
    applyAll(store, [{ kind: 'delete', table: 'task', id: (tasks[7] as Task).id, expect: null }]);
    assert.deepEqual(place(store, groups, 1, 'few').places, ['node-7']);
  });

test('the order holds while all nodes fill up and come free again, so that blocks come and go', () => {
  const store = makeStore({ nodes: Array.from({ length: NODES }, (_, index) => nodeOf(index, 0)), services });
  for (const strategy of ['spread', 'binpack', 'least-used', 'spread', 'binpack'] as const) {
    const spec = makeTaskSpec({ placement: { strategy }, ...needs(1) });
    const groups = Array.from({ length: 121 }, (_, index) => makeTask('new', { service: `s${index}`, spec }));
    assert.deepEqual(place(store, groups, 10, 'few').places, place(store, groups, 10, 'all').places);
  }
});
