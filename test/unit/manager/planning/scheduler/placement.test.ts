/** Affinities, preferences, strategies and named resources: where tasks go because of them. */
import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { planScheduling } from '../../../../../src/manager/planning/scheduler/scheduler.ts';
import type { Store } from '../../../../../src/manager/state/store.ts';
import type { ClusterNode, Service, Task } from '../../../../../src/model/objects.ts';
import type { AffinityTerm, Placement } from '../../../../../src/model/spec.ts';
import {
  applyAll,
  makeCluster,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  planContext,
} from '../../../../support/fixtures/planner.ts';

/** Two racks of two nodes. */
const racks = (): ClusterNode[] =>
  ['a1', 'a2', 'b1', 'b2'].map((id) => makeNode(id, { spec: { labels: { rack: id[0] as string } } }));

interface Wanted {
  readonly count?: number;
  readonly placement?: Partial<Placement>;
  /** Nodes of tasks that run already. */
  readonly on?: readonly string[];
}

function schedule(
  services: Readonly<Record<string, Wanted>>,
  nodes: readonly ClusterNode[] = racks(),
  cluster = makeCluster(),
): { store: Store; placesOf: (service: string) => string[]; errorOf: (service: string) => string } {
  const made: Service[] = [];
  const tasks: Task[] = [];
  for (const [name, { count = 0, placement = {}, on = [] }] of Object.entries(services)) {
    const task = makeTaskSpec({ placement });
    made.push(makeService(name, { spec: { task, labels: { app: name } } }));
    const common = { service: name, spec: task, serviceAnnotations: { name, labels: { app: name } } };
    for (const [index, node] of on.entries())
      tasks.push(makeTask(`${name}-on${index}`, { ...common, node, status: { state: 'running' } }));
    for (let index = 0; index < count; index++)
      tasks.push(makeTask(`${name}-${index}`, { ...common, slot: index + 1 }));
  }
  const store = makeStore({ clusters: [cluster], nodes, services: made, tasks });
  applyAll(store, planScheduling(store, planContext()).actions);
  const of = (service: string): Task[] => [...store.all('task')].filter((task) => task.serviceId === service);
  return {
    store,
    placesOf: (service) =>
      of(service)
        .flatMap((task) => (task.nodeId === '' ? [] : [task.nodeId]))
        .toSorted(),
    errorOf: (service) => of(service).find((task) => task.status.error !== '')?.status.error ?? '',
  };
}

const near = (term: Partial<AffinityTerm>): AffinityTerm => ({ kind: 'affinity', required: true, ...term });
const away = (term: Partial<AffinityTerm>): AffinityTerm => ({
  kind: 'anti-affinity',
  required: true,
  ...term,
});
const rack = 'node.labels.rack';

test('a required affinity keeps tasks beside those of the other service', () => {
  const affinities = [near({ service: 'db' })];
  const result = schedule({ db: { on: ['a2', 'b1'] }, web: { count: 4, placement: { affinities } } });
  assert.deepEqual(result.placesOf('web'), ['a2', 'a2', 'b1', 'b1']);
  const none = schedule({ db: {}, web: { count: 1, placement: { affinities } } });
  assert.equal(none.errorOf('web'), 'no suitable node (affinity to other services not satisfied on 4 nodes)');
});

test('a topology makes one domain of all nodes with one value; labels name services', () => {
  const affinities = [near({ label: 'app=db', topology: rack })];
  const result = schedule({ db: { on: ['a2'] }, web: { count: 2, placement: { affinities } } });
  assert.deepEqual(result.placesOf('web'), ['a1', 'a2']);
});

test('a required anti-affinity holds both ways', () => {
  const placement = { affinities: [away({ service: 'noisy' })] };
  const there = schedule({ noisy: { on: ['a1', 'a2', 'b1'] }, quiet: { count: 2, placement } });
  assert.deepEqual(there.placesOf('quiet'), ['b2', 'b2']);
  const back = schedule({ quiet: { on: ['a1', 'a2', 'b1'], placement }, noisy: { count: 2 } });
  assert.deepEqual(back.placesOf('noisy'), ['b2', 'b2']);
});

test('a service may want its own tasks apart, or together', () => {
  const apart = { affinities: [away({ service: 'web', topology: rack })] };
  const result = schedule({ web: { count: 3, placement: apart } });
  assert.deepEqual(
    result.placesOf('web').map((id) => id[0]),
    ['a', 'b'],
  );
  assert.match(result.errorOf('web'), /affinity to other services not satisfied on 4 nodes/);
  const together = { affinities: [near({ service: 'web', topology: rack })] };
  assert.deepEqual(schedule({ web: { count: 4, placement: together } }).placesOf('web'), [
    'a1',
    'a1',
    'a2',
    'a2',
  ]);
});

test('preferred terms and constraints order nodes, and refuse none', () => {
  const softly = { required: false };
  const wish = schedule({
    db: { on: ['b2'] },
    web: { count: 2, placement: { affinities: [near({ service: 'db', ...softly })] } },
    other: { count: 2, placement: { affinities: [away({ label: 'app', topology: rack, ...softly })] } },
    ssd: { count: 1, placement: { preferredConstraints: ['node.labels.rack==b', 'node.id==b1'] } },
  });
  assert.deepEqual(wish.placesOf('web'), ['b2', 'b2']);
  assert.equal(wish.placesOf('other').length, 2);
  assert.deepEqual(wish.placesOf('ssd'), ['b1']);
});

test('a preferred affinity is followed as the first task settles', () => {
  const affinities = [near({ service: 'web', topology: rack, required: false })];
  assert.deepEqual(schedule({ web: { count: 4, placement: { affinities } } }).placesOf('web'), [
    'a1',
    'a1',
    'a2',
    'a2',
  ]);
});

test('strategies: the fullest node that fits, or the emptiest', () => {
  const reservations = { nanoCpus: 1e9, memoryBytes: 1024 ** 3 };
  const place = (strategy: Placement['strategy'], byCluster = false): string[] => {
    const spec = makeTaskSpec({
      resources: { reservations },
      placement: strategy && !byCluster ? { strategy } : {},
    });
    const store = makeStore({
      clusters: [makeCluster(byCluster && strategy ? { placementStrategy: strategy } : {})],
      nodes: ['a', 'b', 'c'].map((id) => makeNode(id)),
      tasks: [
        makeTask('old', { service: 'old', spec, node: 'b', status: { state: 'running' } }),
        ...[1, 2, 3, 4].map((slot) => makeTask(`t${slot}`, { spec, slot })),
      ],
    });
    applyAll(store, planScheduling(store, planContext()).actions);
    return [1, 2, 3, 4].map((slot) => store.get('task', `t${slot}`)?.nodeId ?? '');
  };
  assert.deepEqual(place('binpack'), ['b', 'b', 'b', 'a']);
  assert.deepEqual(place('binpack', true), ['b', 'b', 'b', 'a']);
  assert.deepEqual(place('least-used'), ['a', 'c', 'a', 'b']);
  assert.deepEqual(place(undefined), ['a', 'c', 'b', 'a']);
});

test('named resources are given by name, and again once they are free', () => {
  const spec = makeTaskSpec({ resources: { reservations: { generic: { gpu: 2 } } } });
  const resources = {
    nanoCpus: 1e9,
    memoryBytes: 1e9,
    generic: { gpu: 4 },
    genericNames: { gpu: ['U1', 'U2', 'U3', 'U4'] },
  };
  const store = makeStore({
    nodes: [makeNode('n', { description: { resources } })],
    tasks: [1, 2, 3].map((slot) => makeTask(`t${slot}`, { spec, slot })),
  });
  const plan = (): void => applyAll(store, planScheduling(store, planContext()).actions);
  plan();
  assert.deepEqual(store.get('task', 't1')?.genericNames, { gpu: ['U1', 'U2'] });
  assert.deepEqual(store.get('task', 't2')?.genericNames, { gpu: ['U3', 'U4'] });
  assert.match(store.get('task', 't3')?.status.error ?? '', /insufficient resources/);
  const first = store.get('task', 't1') as Task;
  const status = { ...first.status, state: 'failed' } as const;
  applyAll(store, [{ kind: 'patch-task', id: first.id, expect: null, patch: { status } }]);
  plan();
  assert.deepEqual(store.get('task', 't3')?.genericNames, { gpu: ['U1', 'U2'] });
});

test('required terms hold for every task placed, whatever is asked', async () => {
  const term = fc.record({
    kind: fc.constantFrom('affinity', 'anti-affinity'),
    service: fc.constantFrom('s0', 's1', 's2'),
    topology: fc.constantFrom(undefined, rack),
    required: fc.constantFrom(true, true, false),
  });
  await fc.assert(
    fc.property(
      fc.array(
        fc.record({ terms: fc.array(term, { maxLength: 2 }), count: fc.integer({ min: 1, max: 4 }) }),
        {
          minLength: 1,
          maxLength: 3,
        },
      ),
      (list) => {
        const wanted = Object.fromEntries(
          list.map(({ terms, count }, index) => {
            const affinities = terms.map(({ topology, ...one }) =>
              topology === undefined ? one : { ...one, topology },
            );
            return [`s${index}`, { count, placement: { affinities } }];
          }),
        );
        const { store, placesOf } = schedule(wanted);
        const sameRack = (a: string, b: string): boolean => a[0] === b[0];
        for (const [index, { terms }] of list.entries()) {
          const own = placesOf(`s${index}`);
          for (const { kind, service, topology, required } of terms) {
            if (!required || kind === 'affinity') continue;
            const others = service === `s${index}` ? own : placesOf(service);
            const isSame = (a: string, b: string): boolean =>
              topology === undefined ? a === b : sameRack(a, b);
            const meetings = own.flatMap((place) => others.filter((other) => isSame(place, other)));
            assert.equal(meetings.length, service === `s${index}` ? own.length : 0);
          }
        }
        // What waits for another service's tasks follows them.
        for (let round = 0; round < list.length; round++)
          applyAll(store, planScheduling(store, planContext()).actions);
        assert.deepEqual(planScheduling(store, planContext()).actions, []);
      },
    ),
    { numRuns: 200 },
  );
});
