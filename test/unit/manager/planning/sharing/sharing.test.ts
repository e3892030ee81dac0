/** The planners with services that share: whole iterations with a dirty set, and workers that obey at once. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { explainService } from '../../../../../src/manager/planning/forecast/explain.ts';
import { planners } from '../../../../../src/manager/planning/planners.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import { dirtySetOf } from '../../../../../src/manager/state/dirty-set.ts';
import { prepullingNode } from '../../../../../src/manager/state/prepulls.ts';
import type { Store } from '../../../../../src/manager/state/store.ts';
import { startUpdate } from '../../../../../src/manager/planning/update/start.ts';
import type { ClusterNode, Service, Task } from '../../../../../src/model/objects.ts';
import { UPDATE_START_DEADLINE_MS } from '../../../../../src/model/defaults.ts';
import { VOLUME_WAIT_MS } from '../../../../../src/model/placement/local-volumes.ts';
import type { Share } from '../../../../../src/model/placement/sharing.ts';
import type { ServiceSpec, TaskSpec } from '../../../../../src/model/spec.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { findCondition } from '../../../../../src/model/status/conditions.ts';
import {
  isLive,
  isTerminalState,
  type TaskState,
  taskStateRank,
} from '../../../../../src/model/task-state.ts';
import {
  applyAll,
  makeCluster,
  makeNode,
  makeService,
  makeStore,
  makeTaskSpec,
  NOW_MS,
} from '../../../../support/fixtures/planner.ts';

interface Options {
  readonly shares?: readonly Share[];
  readonly replicas?: number;
  readonly cpus?: number;
  readonly on?: string;
  readonly spec?: Partial<ServiceSpec>;
  readonly task?: Parameters<typeof makeTaskSpec>[0];
}

const network = (service: string): Share => ({ kind: 'network', service });
const volumes = (service: string): Share => ({ kind: 'volumes', service });

function specOf(name: string, { shares, replicas = 1, cpus, on, spec, task }: Options): ServiceSpec {
  const own = makeTaskSpec({
    ...(shares === undefined || shares.length === 0 ? {} : { shares }),
    ...(cpus === undefined ? {} : { resources: { reservations: { nanoCpus: cpus * 1e9 } } }),
    placement: { constraints: on === undefined ? [] : [`node.id in (${on})`] },
    ...task,
  });
  return makeService(name, { spec: { mode: { kind: 'replicated', replicas }, task: own, ...spec } }).spec;
}

/** Nodes `a`, `b` and `c`, with 4 CPUs each. */
class Cluster {
  readonly store: Store;
  /** Images whose tasks stay in a state instead of running. */
  readonly stopsAt = new Map<string, TaskState>();
  readonly #random = seededRandom(1);
  #nowMs = NOW_MS;

  constructor(levels: readonly number[] = [3, 3, 3]) {
    const nodes = levels.map((featureLevel, i) =>
      makeNode('abc'.charAt(i), { description: { featureLevel } }),
    );
    this.store = makeStore({ nodes, clusters: [{ ...makeCluster(), featureLevel: Math.min(...levels) }] });
  }

  /** Creates or updates the services in one entry. */
  deploy(services: Readonly<Record<string, Options>>): this {
    return this.#apply(
      Object.entries(services).map(([name, options]): Action => {
        const old = this.store.get('service', name);
        const spec = specOf(name, options);
        if (old === undefined)
          return { kind: 'create', table: 'service', object: makeService(name, { spec }) };
        const object = startUpdate(old, spec, this.#nowMs);
        return { kind: 'update', table: 'service', object, expect: old.meta.version };
      }),
    );
  }

  setNode(id: string, to: 'drain' | 'pause' | 'active' | 'down' | 'disconnected'): this {
    const node = this.store.get('node', id) as ClusterNode;
    const isState = to === 'down' || to === 'disconnected';
    const object: ClusterNode = {
      ...node,
      spec: { ...node.spec, availability: isState ? 'active' : to },
      status: { ...node.status, state: isState ? to : 'ready' },
    };
    return this.#apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  }

  wait(durationMs: number): this {
    this.#nowMs += durationMs;
    return this.#apply([]);
  }

  fail(task: Task): this {
    return this.#apply([this.#report(task, 'failed')]);
  }

  /** The live tasks of a service, by slot. */
  live(service: string): Task[] {
    return this.store
      .all('task')
      .filter((task) => task.serviceId === service && isLive(task))
      .sort((a, b) => a.slot - b.slot || a.meta.createdAt - b.meta.createdAt);
  }

  one(service: string): Task {
    const tasks = this.live(service);
    assert.equal(tasks.length, 1, `live tasks of ${service}`);
    return tasks[0] as Task;
  }

  /** The nodes of each service's running tasks: `ab a`. */
  nodes(...services: string[]): string {
    const nodeOf = ({ status, nodeId }: Task): string => (status.state === 'running' ? nodeId : '-');
    return services.map((service) => this.live(service).map(nodeOf).join('')).join(' ');
  }

  #apply(first: readonly Action[]): this {
    applyAll(this.store, first, this.#nowMs);
    const dirty = this.store.derived(dirtySetOf);
    const horizon = this.#nowMs + 60_000;
    for (let turn = 0; turn < 500; turn++) {
      const scope = dirty.begin(++this.#nowMs);
      const context = { nowMs: this.#nowMs, random: this.#random, ...(scope === undefined ? {} : { scope }) };
      const actions = this.store.tentatively(this.#nowMs, (apply, conclude) => {
        for (const { name, plan, concludes } of planners) {
          const planned = plan(this.store, context);
          dirty.planned(planned);
          assert.equal((concludes ? conclude : apply)(planned.actions), null, name);
        }
      });
      dirty.end();
      applyAll(this.store, actions, this.#nowMs);
      const reports = this.store.all('task').flatMap((task) => this.#obey(task));
      applyAll(this.store, reports, this.#nowMs);
      if (actions.length + reports.length > 0) continue;
      if ((dirty.nextWake ?? Infinity) > horizon) return this;
      this.#nowMs = Math.max(this.#nowMs, dirty.nextWake ?? 0);
    }
    return assert.fail('the planners do not come to rest');
  }

  #obey(task: Task): Action[] {
    const { state } = task.status;
    const puller = this.store.get('node', prepullingNode(task) ?? '');
    if (puller?.status.state === 'ready')
      return [this.#report({ ...task, nodeId: puller.id }, 'ready', { isPrepull: true })];
    if (isTerminalState(state) || taskStateRank[state] < taskStateRank.assigned) return [];
    if (this.store.get('node', task.nodeId)?.status.state !== 'ready') return [];
    const goal = task.desiredState === 'remove' ? 'shutdown' : task.desiredState;
    const stop = this.stopsAt.get(task.spec.container.image) ?? goal;
    const next = goal === 'running' || (goal === 'ready' && stop === 'preparing') ? stop : goal;
    const more = state === 'running' ? { container: { containerId: task.id, pid: 0 } } : {};
    return next === state ? [] : [this.#report(task, next, more)];
  }

  #report({ id, nodeId }: Task, state: TaskState, more = {}): Action {
    const status = { state, at: this.#nowMs, message: '', error: '', ...more };
    return { kind: 'report-task', id, nodeId: nodeId as ClusterNode['id'], status };
  }
}

const joined = (task: Task): string[] => (task.providers ?? []).map(({ taskId }) => taskId);
const reader = { shares: [network('gate'), volumes('store')] };

test('a group goes to the node that meets the constraints and the reservations of all its members', () => {
  const cluster = new Cluster().deploy({ load: { on: 'b', cpus: 2 } });
  cluster.deploy({
    gate: { cpus: 1 },
    store: { cpus: 1, on: 'a,b,c' },
    reader: { ...reader, cpus: 1, on: 'b,c' },
  });
  assert.equal(cluster.nodes('gate', 'store', 'reader'), 'c c c');
  assert.deepEqual(joined(cluster.one('reader')), [cluster.one('gate').id, cluster.one('store').id]);
});

test('a new sharer pulls two running services to one node, and moves only one', () => {
  const cluster = new Cluster().deploy({ gate: {}, store: {} });
  assert.equal(cluster.nodes('gate', 'store'), 'a b');
  const gate = cluster.one('gate');
  assert.equal(cluster.deploy({ reader }).nodes('gate', 'store', 'reader'), 'a a a');
  assert.equal(cluster.one('gate').id, gate.id);
});

test("a group waits as a whole for a member's required volume, and says how to go on", () => {
  const mounts = [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/d', readOnly: false }] as const;
  const cluster = new Cluster().deploy({ gate: {}, store: { task: { container: { mounts } } }, reader });
  cluster.setNode(cluster.one('store').nodeId, 'down');
  assert.equal(cluster.nodes('gate', 'store', 'reader'), '- - -');
  assert.match(cluster.one('reader').status.error, /swarmd volume abandon data-1/);
});

test('a group leaves a preferred volume after the wait, although the member alone would fit there', () => {
  const mounts = [{ type: 'volume', source: 'data', target: '/d', readOnly: false }] as const;
  const store = { task: { container: { mounts } } };
  const cluster = new Cluster().deploy({ store });
  assert.equal(cluster.nodes('store'), 'a');
  cluster.deploy({ store: { ...store, replicas: 0 } });
  cluster.deploy({ store, app: { shares: [volumes('store')], on: 'b' } });
  assert.match(cluster.one('app').status.error, /waiting up to 5 minutes for node host-a/);
  assert.equal(cluster.wait(VOLUME_WAIT_MS).nodes('store', 'app'), 'b b');
});

for (const target of [{ service: 'store' }, { label: 'tier=back' }])
  test(`a sharer's affinity to its provider's ${Object.keys(target).join()} holds before either runs`, () => {
    const affinities = [{ kind: 'affinity', ...target, required: true }] as const;
    const cluster = new Cluster().deploy({
      store: { spec: { labels: { tier: 'back' } } },
      app: { shares: [volumes('store')], task: { placement: { affinities } } },
    });
    assert.equal(cluster.nodes('store', 'app'), 'a a');
  });

test("a provider's update goes on although it prefers a volume on a node that its sharer excludes", () => {
  const app = { shares: [network('store')], on: 'a' };
  const cluster = new Cluster().deploy({ store: { cpus: 3 }, app });
  const node = cluster.store.get('node', 'b') as ClusterNode;
  const description = { ...node.description, volumes: { engineId: 'e', local: ['cache'], other: [] } };
  applyAll(cluster.store, [
    { kind: 'update', table: 'node', object: { ...node, description }, expect: node.meta.version },
  ]);
  const mounts = [{ type: 'volume', source: 'cache', target: '/d', readOnly: false }] as const;
  cluster.deploy({ store: { cpus: 3, task: { container: { mounts } } }, app }).wait(60_000);
  assert.equal(cluster.nodes('store', 'app'), 'a- a');
  cluster.wait(VOLUME_WAIT_MS);
  assert.deepEqual([cluster.one('store').status.state, cluster.one('store').specVersion], ['running', 2]);
  assert.equal(cluster.nodes('store', 'app'), 'a a');
});

test('a group whose data is on two nodes waits, and then goes to the data of its provider', () => {
  const withVolume = (source: string) => ({
    task: { container: { mounts: [{ type: 'volume', source, target: '/d', readOnly: false }] } },
  });
  const [store, app] = [withVolume('rows'), withVolume('uploads')];
  const cluster = new Cluster([8, 8, 8]).deploy({ store: { ...store, on: 'c' }, app: { ...app, on: 'b' } });
  cluster.deploy({ store: { ...store, replicas: 0 }, app: { ...app, replicas: 0 } });
  cluster.deploy({ store, app: { ...app, shares: [volumes('store')] } });
  assert.equal(cluster.wait(VOLUME_WAIT_MS / 2).nodes('store', 'app'), '- -');
  assert.equal(cluster.wait(VOLUME_WAIT_MS).nodes('store', 'app'), 'c c');
});

test('a group that fits nowhere no longer names a wait that is over', () => {
  const mounts = [{ type: 'volume', source: 'data', target: '/d', readOnly: false }] as const;
  const store = { task: { container: { mounts } } };
  const cluster = new Cluster().deploy({ store });
  cluster.deploy({ store: { ...store, replicas: 0 } });
  cluster.deploy({ store, app: { shares: [volumes('store')], on: 'nowhere' } });
  assert.match(cluster.one('app').status.error, /waiting up to 5 minutes/);
  assert.match(
    cluster.wait(VOLUME_WAIT_MS).one('app').status.error,
    /^no suitable node \(one node must take/,
  );
});

test('a member returns to its volume whatever its spread limit says', () => {
  const mounts = [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/d', readOnly: false }] as const;
  const placement = { spreadLimits: [{ key: 'node.id', maxSkew: 1 }] };
  const cluster = new Cluster([8, 8, 8]).setNode('b', 'drain').setNode('c', 'drain');
  cluster.deploy({
    store: { replicas: 2, task: { container: { mounts }, placement } },
    app: { replicas: 2, shares: [volumes('store')] },
  });
  cluster.setNode('b', 'active').fail(cluster.live('store')[1] as Task);
  assert.equal(cluster.nodes('store', 'app'), 'aa aa');
});

test('a group does not wait for the last node of a project task that has no volume', () => {
  const spec = { labels: { [PROJECT_LABEL]: 'true' } };
  const cluster = new Cluster([8, 8, 8]).deploy({ gate: { spec }, app: { shares: [network('gate')] } });
  assert.equal(cluster.nodes('gate', 'app'), 'a a');
  cluster.deploy({
    gate: { spec, task: { container: { image: 'v2' } } },
    app: { shares: [network('gate')], on: 'b' },
  });
  assert.equal(cluster.nodes('gate', 'app'), 'b b');
});

test('a group that fits nowhere does not blame a volume that its project task lacks', () => {
  const spec = { labels: { [PROJECT_LABEL]: 'true' } };
  const cluster = new Cluster([8, 8, 8]);
  cluster.stopsAt.set('true', 'complete');
  const restart: TaskSpec['restart'] = { condition: 'none', delayMs: 0, maxAttempts: 0, windowMs: 0 };
  cluster.deploy({ data: { spec, task: { restart, container: { image: 'true' } } } });
  cluster.deploy({ app: { shares: [volumes('data')], cpus: 5 } });
  assert.equal(
    cluster.one('app').status.error,
    'no suitable node (one node must take data.1, app.1; app.1: insufficient resources on 3 nodes)',
  );
});

test('a paused update leaves no outdated refusal on a task whose slot has a newer one', () => {
  const spec = { update: { ...makeService('x').spec.update, order: 'start-first' } } as const;
  const app = { shares: [volumes('store')], spec };
  const cluster = new Cluster([3]).setNode('a', 'drain').deploy({ store: {}, app });
  const old = cluster.one('app');
  cluster.deploy({ app: { ...app, task: { container: { image: 'v2' } } } }).wait(UPDATE_START_DEADLINE_MS);
  assert.equal(cluster.store.get('service', 'app')?.updateStatus?.state, 'paused');
  assert.equal(cluster.setNode('a', 'active').nodes('store', 'app'), 'a -a');
  assert.equal(findCondition(cluster.store.get('task', old.id) as Task, 'Blocked'), undefined);
});

test('a running task is never moved away from its local volume', () => {
  const withData = (source: string): Options => ({
    task: { container: { mounts: [{ type: 'volume', source, target: '/data', readOnly: false }] } },
  });
  assert.equal(
    new Cluster()
      .deploy({ gate: {} })
      .deploy({ store: withData('s') })
      .deploy({ reader })
      .nodes('gate', 'store', 'reader'),
    'b b b',
  );
  const both = new Cluster().deploy({ gate: withData('g'), store: withData('s') }).deploy({ reader });
  assert.equal(both.nodes('gate', 'store', 'reader'), 'a b -');
  assert.match(both.one('reader').status.error, /gate\.1: no data of volume g on 2 nodes/);
  assert.match(both.one('reader').status.error, /waiting for node host-a, which has volume g/);
});

test('a group that fits nowhere says which member each node rejects', () => {
  const cluster = new Cluster().deploy({ gate: { on: 'a' }, store: {}, reader: { ...reader, on: 'b' } });
  const task = cluster.one('store');
  assert.equal(
    task.status.error,
    'no suitable node (one node must take gate.1, store.1, reader.1; gate.1: scheduling constraints not satisfied on 2 nodes; reader.1: scheduling constraints not satisfied on 1 node)',
  );
  const { tasks, nodes } = explainService(
    cluster.store,
    cluster.store.get('service', 'store') as Service,
    NOW_MS,
  );
  assert.equal(tasks[0]?.reason, task.status.error);
  assert.match(nodes[0]?.refusals[0]?.reason ?? '', /^cannot take reader\.1: scheduling constraints/);
  assert.equal(cluster.deploy({ gate: {} }).nodes('gate', 'store', 'reader'), 'b b b');
});

test('a sharer says that it waits for a provider that is missing or scaled to zero', () => {
  const cluster = new Cluster().deploy({ app: { shares: [network('vpn')] } });
  const waitsFor = (): unknown => findCondition(cluster.one('app'), 'Waiting');
  const message = 'waiting for the service that it shares with: vpn ';
  assert.deepEqual(waitsFor(), {
    type: 'Waiting',
    reason: 'AwaitingProvider',
    message: `${message}does not exist`,
  });
  assert.equal(cluster.deploy({ vpn: {} }).nodes('vpn', 'app'), 'a a');
  cluster.deploy({ vpn: { replicas: 0 } });
  assert.deepEqual(waitsFor(), {
    type: 'Waiting',
    reason: 'AwaitingProvider',
    message: `${message}has no replicas`,
  });
});

test('replicas pair by slot and spread; further replicas of the sharer take the providers in turn', () => {
  const app = { shares: [network('vpn')], replicas: 4 };
  const cluster = new Cluster().deploy({ vpn: { replicas: 3 }, app });
  assert.equal(cluster.nodes('vpn', 'app'), 'abc abca');
  assert.equal(cluster.deploy({ vpn: { replicas: 2 } }).nodes('vpn', 'app'), 'ab abab');
});

test('many replicas fill the nodes as far as whole groups fit', () => {
  const cluster = new Cluster().deploy({
    vpn: { replicas: 7, cpus: 1 },
    app: { shares: [network('vpn')], replicas: 7, cpus: 0.75 },
  });
  assert.equal(cluster.nodes('vpn', 'app'), 'abcabc- abcabc-');
});

test('a chain follows a provider that fails, whatever the restart policies of the sharers', () => {
  const once = { restart: { condition: 'none', delayMs: 0, maxAttempts: 0, windowMs: 0 } } as const;
  const cluster = new Cluster().deploy({
    vpn: {},
    app: { shares: [network('vpn')], task: once },
    tail: { shares: [network('app')], task: once },
  });
  const old = cluster.one('tail');
  cluster.fail(cluster.one('vpn'));
  assert.notEqual(cluster.one('tail').id, old.id);
  assert.deepEqual(joined(cluster.one('app')), [cluster.one('vpn').id]);
  assert.deepEqual(joined(cluster.one('tail')), [cluster.one('app').id]);
});

test('in a start-first update the sharer stays with the old task until the new one is up', () => {
  const update = { ...makeService('x').spec.update, order: 'start-first' } as const;
  const vpn = (image: string): Options => ({ spec: { update }, task: { container: { image } } });
  const cluster = new Cluster().deploy({ vpn: vpn('v1'), app: { shares: [network('vpn')] } });
  const before = cluster.one('app');
  cluster.stopsAt.set('v2', 'starting');
  assert.equal(cluster.deploy({ vpn: vpn('v2') }).nodes('vpn', 'app'), 'a- a');
  assert.equal(cluster.one('app').id, before.id);
  cluster.stopsAt.clear();
  assert.equal(cluster.deploy({}).nodes('vpn', 'app'), 'a a');
  assert.deepEqual(joined(cluster.one('app')), [cluster.one('vpn').id]);
});

for (const placement of [{}, { spreadLimits: [{ key: 'node.id', maxSkew: 3 }] }])
  test(`a provider's start-first update takes the old task's place if its sharer has filled the node: ${JSON.stringify(placement)}`, () => {
    const update = { ...makeService('x').spec.update, order: 'start-first' } as const;
    const vpn = (image: string): Options => ({
      cpus: 1,
      spec: { update },
      task: { container: { image }, placement },
    });
    const cluster = new Cluster().deploy({ vpn: vpn('v1'), app: { cpus: 3, shares: [network('vpn')] } });
    cluster.deploy({ vpn: vpn('v2') });
    assert.equal(cluster.one('vpn').spec.container.image, 'v2');
    assert.deepEqual(joined(cluster.one('app')), [cluster.one('vpn').id]);
  });

test('a sharer that fails on a paused node waits, and its provider keeps running', () => {
  const cluster = new Cluster().deploy({ vpn: {}, app: { shares: [network('vpn')] } });
  const vpn = cluster.one('vpn');
  assert.equal(cluster.setNode('a', 'pause').fail(cluster.one('app')).nodes('vpn', 'app'), 'a -');
  assert.equal(cluster.setNode('a', 'active').nodes('vpn', 'app'), 'a a');
  assert.equal(cluster.one('vpn').id, vpn.id);
});

test('a data container that has completed provides its volumes, and runs again where its sharer goes', () => {
  const restart: TaskSpec['restart'] = { condition: 'on-failure', delayMs: 0, maxAttempts: 0, windowMs: 0 };
  const cluster = new Cluster();
  cluster.stopsAt.set('true', 'complete');
  cluster.deploy({
    data: { task: { restart, container: { image: 'true' } } },
    app: { shares: [volumes('data')] },
  });
  const provider = (): Task => cluster.store.get('task', joined(cluster.one('app'))[0] ?? '') as Task;
  assert.deepEqual(
    [cluster.nodes('app'), provider().status.state, provider().nodeId],
    ['a', 'complete', 'a'],
  );
  cluster.setNode('a', 'down');
  assert.deepEqual(
    [cluster.nodes('app'), provider().status.state, provider().nodeId],
    ['b', 'complete', 'b'],
  );
});

test('global providers pair by node, with global and replicated sharers', () => {
  const spec = { mode: { kind: 'global' } } as const;
  const shares = [network('agent')];
  const cluster = new Cluster().deploy({
    agent: { spec, on: 'b,c' },
    each: { spec, shares, on: 'b,c' },
    app: { shares },
  });
  cluster.fail(cluster.live('agent')[0] as Task);
  const tasks = [...cluster.live('each'), cluster.one('app')];
  assert.equal(tasks.length, 3);
  for (const task of tasks) {
    assert.equal(task.status.state, 'running');
    assert.deepEqual(joined(task), [cluster.live('agent').find(({ nodeId }) => nodeId === task.nodeId)?.id]);
  }
});

test('a job runs beside its provider, and never moves it', () => {
  const spec = { mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 2 } } as const;
  const cluster = new Cluster().deploy({ load: {} }).deploy({ db: {} });
  cluster.deploy({
    backup: { spec, shares: [volumes('db')] },
    elsewhere: { spec, shares: [volumes('db')], on: 'c' },
  });
  const runs = cluster.store.all('task').filter(({ serviceId }) => serviceId === 'backup');
  assert.deepEqual(
    runs.map(({ nodeId, status }) => `${nodeId} ${status.state}`),
    ['b complete', 'b complete'],
  );
  assert.equal(cluster.nodes('db', 'elsewhere'), 'b -');
});

test('a new sharer that fits nowhere does not keep the others from being repaired', () => {
  const cluster = new Cluster().deploy({ vpn: {}, app: { shares: [network('vpn')] } });
  cluster.deploy({ large: { shares: [network('vpn')], cpus: 5 } }).setNode('a', 'down');
  assert.equal(cluster.nodes('vpn', 'app', 'large'), 'b b -');
  assert.match(cluster.one('large').status.error, /large\.1: insufficient resources/);
});

test('a group avoids workers that are too old to share', () => {
  const cluster = new Cluster([2, 2, 3]).deploy({ vpn: {}, app: { shares: [network('vpn')] } });
  assert.equal(cluster.nodes('vpn', 'app'), 'c c');
});

test('replicas on two nodes join a provider in an update of their image', () => {
  for (const level of [3, 8]) {
    const cluster = new Cluster([level, level, level]).deploy({ store: {}, app: { replicas: 3 } });
    cluster.deploy({
      app: { replicas: 3, shares: [volumes('store')], task: { container: { image: 'v2' } } },
    });
    assert.equal(cluster.nodes('app'), cluster.nodes('store').repeat(3));
  }
});

test('a slot without a ready task pulls the update for the slot that has to move with it', () => {
  const app = (on: string, image: string): Options => ({
    on,
    replicas: 2,
    shares: [volumes('store')],
    task: { container: { image } },
  });
  const cluster = new Cluster([8, 8]).deploy({ store: {}, app: app('a', 'v1') }).setNode('a', 'pause');
  cluster
    .fail(cluster.live('app')[0] as Task)
    .deploy({ app: app('b', 'v2') })
    .setNode('a', 'active');
  assert.equal(cluster.nodes('store', 'app'), 'b bb');
});

test('a pending sharer runs after a start-first update of it was taken back', () => {
  const spec = { update: { ...makeService('x').spec.update, order: 'start-first' } } as const;
  const app = { shares: [volumes('store')], spec };
  const cluster = new Cluster([3]).setNode('a', 'drain').deploy({ store: {}, app });
  cluster.deploy({ app: { spec } }).deploy({ app }).setNode('a', 'active');
  assert.deepEqual(joined(cluster.one('app')), [cluster.one('store').id]);
});

test('a task keeps running while its update cannot join the new provider', () => {
  for (const obstacle of ['pause', 'constraint']) {
    const cluster = new Cluster([8, 8]).deploy({ store: { on: 'a' }, app: { on: 'b' } });
    const { id } = cluster.one('app');
    const app = { shares: [volumes('store')] };
    if (obstacle === 'pause') cluster.setNode('a', 'pause').deploy({ app });
    else cluster.deploy({ app: { ...app, on: 'b' } });
    assert.equal(cluster.store.get('task', id)?.status.state, 'running', obstacle);
    if (obstacle === 'pause') cluster.setNode('a', 'active');
    else cluster.deploy({ store: {} });
    assert.deepEqual(joined(cluster.one('app')), [cluster.one('store').id]);
  }
});

test('after any changes, every sharer runs on the node of a running task of each provider', async () => {
  const names = ['s0', 's1', 's2', 's3'];
  const step = fc.oneof(
    fc.record({
      service: fc.nat(3),
      providers: fc.uniqueArray(fc.nat(3), { maxLength: 2 }),
      replicas: fc.integer({ min: 1, max: 3 }),
      image: fc.constantFrom('v1', 'v2'),
      order: fc.constantFrom('stop-first' as const, 'start-first' as const),
      on: fc.constantFrom('a,b,c', 'a,c', 'b,c'),
    }),
    fc.record({
      node: fc.constantFrom('a', 'b', 'c'),
      to: fc.constantFrom(...(['drain', 'pause', 'active', 'down', 'disconnected'] as const)),
    }),
    fc.record({ fails: fc.nat() }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 12, size: 'max' }), fc.constantFrom(3, 8), (steps, level) => {
      const cluster = new Cluster([level, level, level]).deploy(
        Object.fromEntries(names.map((name) => [name, {}])),
      );
      for (const one of steps) {
        if ('node' in one) cluster.setNode(one.node, one.to);
        else if ('fails' in one) {
          const running = names
            .flatMap((name) => cluster.live(name))
            .filter(({ status }) => status.state === 'running');
          if (running.length > 0) cluster.fail(running[one.fails % running.length] as Task);
        } else {
          const shares = one.providers
            .filter((other) => other < one.service)
            .map((other) => volumes(`s${other}`));
          const update = {
            ...makeService('x').spec.update,
            order: one.order,
            failureAction: 'continue',
          } as const;
          const task = { container: { image: one.image } };
          cluster.deploy({
            [`s${one.service}`]: {
              shares,
              replicas: one.replicas,
              on: one.on,
              cpus: 0.25,
              spec: { update },
              task,
            },
          });
        }
      }
      for (const node of 'abc') cluster.setNode(node, 'active');
      for (const { id, spec } of cluster.store.all('service')) {
        const tasks = cluster.live(id);
        assert.deepEqual({ kind: 'replicated', replicas: tasks.length }, spec.mode, id);
        for (const task of tasks) {
          assert.equal(task.status.state, 'running', `${id}.${task.slot}: ${task.status.message}`);
          assert.deepEqual(task.spec.shares, spec.task.shares);
          const providers = joined(task).map((taskId) => cluster.store.get('task', taskId) as Task);
          assert.deepEqual(
            providers.map((other) => [other.serviceId, other.nodeId, other.status.state]),
            (spec.task.shares ?? []).map(({ service }) => [service, task.nodeId, 'running']),
          );
        }
      }
    }),
    { numRuns: 150 },
  );
});

test('a service that shares with a gang neither places nor moves a task of it', () => {
  const gang = (size: number): Options => ({
    cpus: 3,
    spec: { mode: { kind: 'replicated-job', maxConcurrent: size, totalCompletions: size, gang: true } },
  });
  const cluster = new Cluster().deploy({ job: gang(4), app: { shares: [volumes('job')] } });
  const placed = (): Task[] => cluster.store.all('task').filter(({ nodeId }) => nodeId !== '');
  assert.deepEqual(placed(), []);
  assert.match(cluster.one('app').status.message, /job waits as a gang$/);
  assert.equal(cluster.deploy({ job: gang(2) }).nodes('app'), 'a');
  const ofJob = (): Task[] => placed().filter(({ serviceId }) => serviceId === 'job');
  const before = ofJob();
  assert.equal(cluster.deploy({ app: { shares: [volumes('job')], on: 'c' } }).nodes('app'), '-');
  assert.deepEqual(ofJob(), before);
});

test('a member that waits for an object is not placed with its group', () => {
  const task = { waitsFor: 'waits for ConfigMap app' };
  const shares = [network('vpn')];
  assert.equal(new Cluster().deploy({ vpn: { task }, app: { shares } }).nodes('vpn', 'app'), '- -');
  const cluster = new Cluster().deploy({ vpn: { on: 'a' }, app: { shares, task } });
  assert.equal(cluster.nodes('vpn', 'app'), 'a -');
  assert.equal(cluster.deploy({ app: { shares } }).nodes('vpn', 'app'), 'a a');
});

test('a pending task still needs its provider while an update ends the sharing', () => {
  const cluster = new Cluster().deploy({ app: { shares: [network('vpn')], replicas: 2 } });
  cluster.deploy({ app: { replicas: 2, on: 'nowhere' } });
  assert.deepEqual(
    cluster.store.all('task').filter(({ nodeId }) => nodeId !== ''),
    [],
  );
});

test('a provider restarts while the update that makes a service share with it is stalled', () => {
  const cluster = new Cluster([8, 8, 8]);
  cluster.deploy({ gate: { on: 'a', replicas: 2 }, web: { on: 'b', replicas: 2 } });
  cluster.stopsAt.set('slow', 'preparing');
  cluster.deploy({ web: { replicas: 2, shares: [network('gate')], task: { container: { image: 'slow' } } } });
  cluster.fail(cluster.live('gate').at(-1) as Task);
  assert.equal(cluster.nodes('gate'), 'aa');
  assert.equal(cluster.nodes('web').replaceAll('-', ''), 'bb');
});
