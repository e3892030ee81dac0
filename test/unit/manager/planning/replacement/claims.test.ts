/** One writer: every way to a new task, against every kind of claim. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { releaseClaims, removalWarnings } from '../../../../../src/manager/planning/replacement/claims.ts';
import { recovering } from '../../../../../src/manager/planning/replacement/recovery.ts';
import { WaitReader } from '../../../../../src/manager/planning/replacement/wait-reader.ts';
import { defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import type { Mount, ServiceSpec } from '../../../../../src/model/spec.ts';
import { NO_START_LABEL } from '../../../../../src/model/stack/stopped.ts';
import { specWarnings } from '../../../../../src/model/workload/warnings.ts';
import { type FakeCluster, withImage } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { changeNode, currentCluster, images, replicated } from '../../../../support/fixtures/rollout.ts';
import { shown } from '../../../../support/fixtures/waits.ts';

const DAY_MS = 86_400_000;
const placement = { constraints: ['node.labels.db==yes'] };
const nfs = (source: string): Mount[] => [
  { type: 'volume', source, target: '/data', volume: { driverOptions: { type: 'nfs' } } },
];
const fenced = { task: makeTaskSpec({ placement, whenCutOff: 'stop', container: { mounts: nfs('data') } }) };
const member = {
  identity: { start: 'parallel' },
  task: makeTaskSpec({ placement, container: { mounts: nfs('data-{{.Task.Slot}}') } }),
} as const;
const startFirst = { ...defaultUpdateConfig, order: 'start-first' } as const;

/** The service runs on n1, and its task stops only when the test lets it. */
function start(spec: Partial<ServiceSpec>) {
  const cluster = currentCluster();
  const started = new Set<string>();
  cluster.afterApply = () => {
    for (const { id, status } of cluster.store.all('task')) if (status.state === 'running') started.add(id);
  };
  cluster.setNode('n2', 'ready', 'pause');
  cluster.create({ mode: replicated(1), ...spec });
  cluster.settle();
  cluster.setNode('n2', 'ready', 'active');
  cluster.stopsAtOnce = false;
  return { cluster, started };
}

function recreate(cluster: FakeCluster, change: Partial<ServiceSpec> = {}): void {
  const { spec } = cluster.service();
  cluster.remove();
  cluster.settle();
  cluster.create({ ...spec, ...change }, 'next');
}

const update = (change: Partial<ServiceSpec>) => (cluster: FakeCluster) =>
  cluster.update((spec) => withImage({ ...spec, ...change }, 'new'));

const actions: Record<string, (cluster: FakeCluster) => void> = {
  'an update': update({}),
  'a start-first update': update({ update: startFirst }),
  'a surge': update({ update: { ...defaultUpdateConfig, maxSurge: 1 } }),
  'a canary': update({ canary: { replicas: 1 } }),
  'an update that drops the fence': update({ update: startFirst, task: makeTaskSpec() }),
  'a canary that drops the fence': update({ canary: { replicas: 1 }, task: makeTaskSpec() }),
  'a rollback in mid-update': (cluster) => {
    cluster.updateImage('new');
    cluster.settle();
    cluster.rollback();
  },
  'a label change': (cluster) => changeNode(cluster, 'n1', { spec: { labels: {} } }),
  'a taint': (cluster) =>
    changeNode(cluster, 'n1', { spec: { taints: [{ key: 'out', effect: 'no-execute' }] } }),
  'a drain': (cluster) => changeNode(cluster, 'n1', { spec: { availability: 'drain' } }),
  'scaling to 0 and back': (cluster) => {
    cluster.scale(0);
    cluster.settle();
    cluster.scale(1);
  },
  'removal and creation': recreate,
  'creation under another name': (cluster) => recreate(cluster, { name: 'other' }),
};

for (const [kind, spec] of Object.entries({ fenced, member })) {
  describe(`the successor of a ${kind} task waits after`, () => {
    for (const [name, act] of Object.entries(actions)) {
      for (const isCut of [false, true]) {
        it(isCut ? `${name} during a partition` : name, () => {
          const { cluster, started } = start(spec);
          if (isCut) {
            changeNode(cluster, 'n1', { description: { fencedRuntimes: [] } });
            cluster.setNode('n1', 'down');
            cluster.advance(60_000);
          }
          act(cluster);
          cluster.failOver();
          cluster.advance(2 * DAY_MS);
          cluster.setNode('n1', 'ready');
          cluster.settle();
          assert.equal(started.size, 1);
          cluster.finishStopping();
          cluster.settle();
          // After a rollback, the task that was cut off is the right one again.
          assert.equal(started.size, isCut && name.includes('rollback') ? 1 : 2);
          assert.equal(
            [...cluster.store.all('task')].filter(({ status }) => status.state === 'running').length,
            1,
          );
        });
      }
    }
  });
}

it('rebalancing stops a fenced task first', () => {
  const rebalance = { margin: 2, maxMoves: 2, cooldownMs: 1_000 };
  const { cluster, started } = start({ ...fenced, mode: replicated(2), rebalance });
  cluster.advance(DAY_MS);
  assert.equal(started.size, 2);
  cluster.finishStopping();
  cluster.settle();
  assert.deepEqual(
    cluster.up().map(({ nodeId }) => nodeId),
    ['n1', 'n2'],
  );
});

const errorOf = (cluster: FakeCluster, id = 'svc'): string =>
  shown(cluster, cluster.active(id)[0] ?? assert.fail()).status.error;

it('a node that cannot enforce its fence holds the claim until it is removed', () => {
  const { cluster, started } = start(fenced);
  changeNode(cluster, 'n1', { description: { fencedRuntimes: [] } });
  cluster.setNode('n1', 'down');
  cluster.advance(DAY_MS);
  assert.match(errorOf(cluster), /may still run on host-n1.*swarmd node rm host-n1/);
  assert.match(removalWarnings(cluster.store, cluster.node('n1')).join(), /turn that machine off/);
  cluster.removeNode('n1');
  cluster.advance(10_000);
  assert.equal(started.size, 1);
  cluster.advance(60_000);
  assert.equal(started.size, 2);
  assert.equal(cluster.tasks().length, 1);
});

it('a task that its fence has ended is orphaned like any other, which frees its addresses', () => {
  const { cluster } = start(fenced);
  cluster.setNode('n1', 'down');
  cluster.advance(DAY_MS);
  assert.deepEqual(
    cluster.tasks().map(({ status }) => status.state),
    ['orphaned', 'running'],
  );
});

it('a successor that waits for a hung engine says that, and not that it waits for its turn', () => {
  const { cluster } = start({ ...member, identity: { start: 'ordered' } });
  changeNode(cluster, 'n1', { description: { runtimes: [] } });
  actions['scaling to 0 and back']?.(cluster);
  cluster.settle();
  const { conditions = [] } = shown(cluster, cluster.active()[0] ?? assert.fail());
  assert.deepEqual(
    conditions.map(({ reason }) => reason),
    ['Claimed'],
  );
  assert.match(errorOf(cluster), /engine on host-n1 does not respond/);
});

it('the claim of an unfenced writer outlasts its node', () => {
  const { cluster, started } = start(member);
  assert.match(removalWarnings(cluster.store, cluster.node('n1')).join(), /volume abandon data-1/);
  cluster.removeNode('n1');
  cluster.advance(2 * DAY_MS);
  assert.equal(started.size, 1);
  assert.match(errorOf(cluster), /swarmd volume abandon data-1/);
  cluster.apply(releaseClaims(cluster.store, 'data-1', null, cluster.nowMs));
  cluster.settle();
  assert.equal(started.size, 2);
});

it("giving up a task's local volume does not end its claim on a shared one", () => {
  const log = { type: 'volume', source: 'log-{{.Task.Slot}}', target: '/log' };
  for (const [spec, shared] of [
    [member, 'data-1'],
    [fenced, 'data'],
  ] as const) {
    const mounts = [...spec.task.container.mounts, log];
    const { cluster } = start({
      ...spec,
      task: { ...spec.task, container: { ...spec.task.container, mounts } },
    });
    changeNode(cluster, 'n1', { description: { fencedRuntimes: [] } });
    cluster.setNode('n1', 'down');
    cluster.advance(DAY_MS);
    assert.deepEqual(releaseClaims(cluster.store, 'log-1', null, cluster.nowMs), []);
    assert.equal(releaseClaims(cluster.store, shared, null, cluster.nowMs).length, 1);
  }
});

it("a task without a node leaves its slot's volume to another service's task that has one", () => {
  const cluster = currentCluster();
  cluster.create({ ...member, mode: replicated(1), labels: { [NO_START_LABEL]: 'true' } });
  cluster.settle();
  const nowhere = makeTaskSpec({ ...member.task, placement: { constraints: ['node.labels.db==never'] } });
  cluster.create({ ...member, mode: replicated(1), name: 'other', task: nowhere }, 'next');
  cluster.settle();
  cluster.update((spec) => ({ ...spec, labels: {} }));
  cluster.settle();
  const running = [...cluster.store.all('task')].filter(({ status }) => status.state === 'running');
  assert.deepEqual(
    running.map(({ serviceId }) => serviceId),
    [cluster.service().id],
  );
});

it("a task that fits nowhere gives up its claim on its slot's volume, once", () => {
  const cluster = currentCluster();
  const nowhere = makeTaskSpec({ ...member.task, placement: { constraints: ['node.labels.db==never'] } });
  cluster.create({ ...member, mode: replicated(1), task: nowhere });
  cluster.settle();
  cluster.create({ ...member, mode: replicated(1), name: 'other' }, 'next');
  cluster.settle();
  const live = () => [...cluster.store.all('task')].filter(({ desiredState }) => desiredState !== 'shutdown');
  const before = live();
  assert.deepEqual(
    new Set(before.map(({ serviceId, desiredState, status }) => [serviceId, desiredState, status.state])),
    new Set([
      [cluster.service().id, 'ready', 'pending'],
      ['next', 'running', 'running'],
    ]),
  );
  cluster.advance(DAY_MS);
  assert.deepEqual(
    live().map(({ id }) => id),
    before.map(({ id }) => id),
  );
});

it('an ordered update that fits nowhere is not complete', () => {
  const cluster = currentCluster();
  const on = (label: string) =>
    makeTaskSpec({ ...member.task, placement: { constraints: [`node.labels.db==${label}`] } });
  cluster.create({ identity: { start: 'ordered' }, mode: replicated(1), task: on('never') });
  cluster.settle();
  cluster.update((spec) => ({ ...spec, task: on('nor-this') }));
  cluster.advance(10_000);
  assert.equal(cluster.service().updateStatus?.state, 'updating');
});

it("a fenced gang with its slots' volumes starts", () => {
  const cluster = currentCluster();
  const mode = { kind: 'replicated-job', maxConcurrent: 2, totalCompletions: 2, gang: true } as const;
  cluster.create({ mode, task: { ...member.task, whenCutOff: 'stop' } });
  cluster.settle();
  assert.deepEqual(
    cluster.store.all('task').map(({ status }) => status.state),
    ['running', 'running'],
  );
});

it("a second service waits for a slot's volume, but may share one with a fixed name", () => {
  for (const [spec, writers] of [
    [member, 1],
    [fenced, 2],
  ] as const) {
    const { cluster, started } = start(spec);
    cluster.create({ ...cluster.service().spec, name: 'other' }, 'next');
    cluster.advance(DAY_MS);
    assert.equal(started.size, writers);
    assert.equal(errorOf(cluster, 'next').includes('another service'), writers === 1);
  }
});

it('settings that contradict the fence get a warning, once', () => {
  const before = start(fenced).cluster.service().spec;
  const after = { ...before, update: startFirst };
  assert.match(specWarnings([after], [before], '').join(), /updated stop-first/);
  assert.deepEqual([specWarnings([after], [after], ''), specWarnings([before], [], '')], [[], []]);
});

for (const [kind, limits] of Object.entries({ 'stop-first': {}, limited: { maxUnavailable: 1 } })) {
  it(`a ${kind} update keeps the ready task while an earlier one on a lost node holds up its successor`, () => {
    const { cluster } = start({ update: { ...defaultUpdateConfig, ...limits } });
    cluster.stopsAtOnce = true;
    cluster.setNode('n1', 'down');
    cluster.settle();
    const [old] = cluster.active();
    update(fenced)(cluster);
    cluster.advance(60_000);
    const tasks = cluster.active().map((task) => shown(cluster, task));
    assert.ok(tasks.some(({ id, status }) => id === old?.id && status.state === 'running'));
    assert.match(tasks.map(({ status }) => status.error).join(), /swarmd node rm host-n1/);
    cluster.removeNode('n1');
    cluster.advance(60_000);
    assert.deepEqual(images(cluster), ['new']);
  });
}

it('a member waits for the one that had its ordinal in another slot', () => {
  const task = makeTaskSpec({ container: { mounts: nfs('data-{{.Task.Ordinal}}') } });
  const { cluster, started } = start({ task, identity: { start: 'parallel', firstOrdinal: 1 } });
  cluster.scale(0);
  cluster.settle();
  cluster.update((spec) => ({ ...spec, mode: replicated(2), identity: member.identity }));
  cluster.advance(DAY_MS);
  assert.equal(started.size, 1);
  cluster.finishStopping();
  cluster.settle();
  assert.equal(started.size, 3);
});

for (const mode of [
  replicated(2),
  { kind: 'global' },
  { kind: 'replicated-job', totalCompletions: 2, maxConcurrent: 2 },
] as const) {
  it(`a fenced service that is created again as ${mode.kind} waits in all its slots`, () => {
    const { cluster, started } = start({ task: makeTaskSpec({ placement, whenCutOff: 'stop' }) });
    recreate(cluster, { mode });
    cluster.advance(DAY_MS);
    assert.equal(started.size, 1);
    cluster.finishStopping();
    cluster.settle();
    assert.equal(started.size, 3);
  });
}

describe('a service that is created again with a fence waits for its unfenced task on a lost node', () => {
  function waiting(mode: ServiceSpec['mode']) {
    const { cluster, started } = start({});
    cluster.setNode('n1', 'down');
    recreate(cluster, { ...fenced, mode });
    cluster.failOver();
    cluster.advance(DAY_MS / 2);
    assert.equal(cluster.store.get('service', 'svc'), undefined);
    assert.equal(started.size, 1);
    assert.match(errorOf(cluster, 'next'), /may still run on host-n1.*swarmd node rm host-n1/);
    return { cluster, started };
  }

  it('until the node is removed', () => {
    const { cluster, started } = waiting({ kind: 'global' });
    cluster.removeNode('n1');
    cluster.settle();
    assert.equal(started.size, 2);
  });

  it('until the node has returned and stopped it', () => {
    const { cluster, started } = waiting(replicated(1));
    cluster.setNode('n1', 'ready');
    cluster.advance(60_000);
    assert.equal(started.size, 1);
    cluster.finishStopping();
    cluster.settle();
    assert.equal(started.size, 2);
  });
});

for (const name of ['scaling to 0 and back', 'removal and creation', 'creation under another name']) {
  it(`the conditions of waiting replicas take a linear number of reads after ${name}`, (t) => {
    const reads = (replicas: number): number => {
      const { cluster } = start({ ...fenced, mode: replicated(replicas) });
      cluster.setNode('n1', 'down');
      actions[name]?.(cluster);
      if (name.startsWith('scaling')) cluster.scale(replicas);
      cluster.settle();
      const { store } = cluster;
      const waiting = [...store.all('task')].filter(({ desiredState }) => desiredState === 'ready');
      assert.equal(waiting.length, replicas);
      const [gets, scans] = [t.mock.method(store, 'get'), t.mock.method(store, 'tasksOfService')];
      const reader = new WaitReader(store, { nowMs: cluster.nowMs });
      for (const task of waiting)
        assert.equal(reader.withWait(task).conditions?.at(-1)?.reason, 'AwaitingPredecessor');
      return gets.mock.callCount() + scans.mock.callCount() * replicas;
    };
    assert.ok(reads(40) <= 4 * reads(10));
  });
}

function recover(cluster: FakeCluster): void {
  const [object = assert.fail()] = cluster.store.all('cluster');
  cluster.apply([
    { kind: 'update', table: 'cluster', object: recovering(object), expect: object.meta.version },
  ]);
}

it('a recovered cluster holds back fenced tasks, and no others, until the former leases have ended', () => {
  const cluster = currentCluster();
  recover(cluster);
  cluster.create({ ...fenced, mode: replicated(1) });
  cluster.create({ name: 'web', mode: replicated(1) }, 'web');
  cluster.advance(20_000);
  cluster.failOver();
  cluster.advance(23_000);
  assert.deepEqual([cluster.up().length, cluster.up('web').length], [0, 1]);
  const { conditions } = shown(cluster, cluster.active()[0] ?? assert.fail());
  assert.match(conditions?.at(-1)?.message ?? '', /leases from before the recovery/);
  cluster.advance(1_000);
  assert.equal(cluster.up().length, 1);
  assert.equal([...cluster.store.all('cluster')][0]?.recovery, undefined);
});

for (const [name, end] of [
  ['service db', 'has stopped'],
  ['volume data', 'must have stopped on its lost node'],
] as const)
  it(`a forgotten task of the same ${name} holds a fenced one until it ${end}`, () => {
    const cluster = currentCluster();
    const tell = (...names: string[]): void =>
      changeNode(cluster, 'n2', { description: { forgottenTasks: { names, stopMs: 120_000 } } });
    recover(cluster);
    tell(name);
    cluster.create({ ...fenced, name: 'db', mode: replicated(1) });
    cluster.advance(200_000);
    assert.equal(cluster.up().length, 0);
    const { conditions } = shown(cluster, cluster.active()[0] ?? assert.fail());
    assert.match(conditions?.at(-1)?.message ?? '', /to stop on host-n2/);
    if (end === 'has stopped') tell('service other');
    else {
      cluster.setNode('n2', 'down');
      cluster.advance(120_000);
      assert.equal(cluster.up().length, 0);
    }
    cluster.advance(10_000);
    assert.equal(cluster.up().length, 1);
  });

it('an update in a recovered cluster keeps the fenced task until its successor may start', () => {
  const { cluster } = start(fenced);
  cluster.stopsAtOnce = true;
  const [old] = cluster.up();
  recover(cluster);
  cluster.updateImage('new');
  cluster.advance(40_000);
  assert.equal(cluster.up()[0]?.id, old?.id);
  cluster.advance(60_000);
  assert.deepEqual(images(cluster), ['new']);
});

it("a task that was released while its volume's node was down waits there for another service's writer", () => {
  const mounts = [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data' }];
  const { cluster, started } = start({ ...member, task: makeTaskSpec({ container: { mounts } }) });
  cluster.setNode('n2', 'ready', 'pause');
  cluster.setNode('n1', 'down');
  recreate(cluster, { name: 'other' });
  cluster.settle();
  cluster.setNode('n1', 'ready');
  cluster.advance(60_000);
  assert.equal(started.size, 1);
  cluster.finishStopping();
  cluster.settle();
  assert.equal(cluster.up('next').length, 1);
});

const local = (source: string): ServiceSpec['task'] =>
  makeTaskSpec({ container: { mounts: [{ type: 'volume', source, target: '/data' }] } });

const WAYS = ['created again', 'renamed', 'updated'];
for (const [kind, ways, source, next = source] of [
  ['global', WAYS, 'data-{{.Task.Slot}}'],
  ['global-job', ['created again', 'renamed'], 'data-{{.Task.Slot}}'],
  ['global', WAYS, 'data-{{.Node.Hostname}}'],
  ['replicated', WAYS, 'data-{{.Node.ID}}'],
  ['replicated', ['created again', 'updated'], 'data-{{.Task.Slot}}', 'data-1'],
] as const)
  for (const way of ways)
    it(`a ${kind} service that is ${way} waits for its slow writer of ${source}`, () => {
      const cluster = currentCluster();
      const started = new Set<string>();
      cluster.afterApply = () => {
        for (const { id, status } of cluster.store.all('task'))
          if (status.state === 'running') started.add(id);
      };
      cluster.removeNode('n2');
      cluster.create({ mode: kind === 'replicated' ? replicated(1) : { kind }, task: local(source) });
      cluster.settle();
      cluster.stopsAtOnce = false;
      if (way === 'updated') update({ task: local(next) })(cluster);
      else recreate(cluster, { task: local(next), ...(way === 'renamed' && { name: 'other' }) });
      cluster.advance(120_000);
      assert.equal(started.size, 1);
      cluster.finishStopping();
      cluster.settle();
      assert.equal(started.size, 2);
    });

it('a recovered cluster gives nodes time to stop unknown tasks with a stable identity', () => {
  const cluster = currentCluster();
  recover(cluster);
  cluster.setNode('n2', 'down', 'active');
  cluster.create({ identity: member.identity, mode: replicated(1) });
  cluster.advance(43_000);
  assert.equal(cluster.up().length, 0);
  cluster.advance(1_000);
  assert.equal(cluster.up().length, 1);
});

it('a recovery does not wait for a clock that was set back', () => {
  const cluster = currentCluster();
  recover(cluster);
  cluster.setNode('n2', 'down', 'active');
  cluster.advance(60_000);
  cluster.setNode('n2', 'ready', 'active');
  cluster.jump(-3_600_000);
  cluster.advance(60_000);
  assert.equal(cluster.store.all('cluster')[0]?.recovery, undefined);
});

for (const [name, spec] of Object.entries({
  'a volume that it can reach': member,
  'a fence that it cannot enforce': fenced,
}))
  for (const end of ['back', 'removed'])
    it(`after a recovery, an absent node holds a task with ${name} until it is ${end}`, () => {
      const { cluster } = start(spec);
      cluster.stopsAtOnce = true;
      const old = images(cluster);
      changeNode(cluster, 'n2', { description: { fencedRuntimes: [] } });
      recover(cluster);
      cluster.setNode('n2', 'down', 'active');
      cluster.updateImage('new');
      cluster.advance(90_000);
      assert.deepEqual(images(cluster), old);
      const errors = cluster.active().map((task) => shown(cluster, task).status.error);
      assert.match(errors.join(), /before the recovery.*swarmd node rm n2/);
      if (end === 'back') cluster.setNode('n2', 'ready', 'active');
      else cluster.apply([{ kind: 'delete', table: 'node', id: cluster.node('n2').id, expect: null }]);
      cluster.advance(20_000);
      assert.deepEqual(images(cluster), ['new']);
      assert.equal([...cluster.store.all('cluster')][0]?.recovery, undefined);
    });

it('a task that was released, but had no node in the recovered state, waits too', () => {
  const cluster = currentCluster(1);
  cluster.setNode('n1', 'ready', 'pause');
  cluster.create({ ...fenced, mode: replicated(1) });
  cluster.settle();
  recover(cluster);
  cluster.setNode('n1', 'ready', 'active');
  cluster.advance(43_000);
  assert.equal(cluster.up().length, 0);
  cluster.advance(1_000);
  assert.equal(cluster.up().length, 1);
});

it('a sharer says that its provider is blocked by a claim', () => {
  const { cluster } = start(member);
  cluster.fate = ({ serviceId }) => (serviceId === 'web' ? 'hang' : 'run');
  cluster.create({ ...member, name: 'next', mode: replicated(1) }, 'next');
  const task = makeTaskSpec({ shares: [{ kind: 'network', service: 'next' }] });
  cluster.create({ name: 'web', mode: replicated(1), task }, 'web');
  cluster.settle();
  const sharer = () => shown(cluster, cluster.active('web')[0] ?? assert.fail());
  cluster.report(sharer(), 'preparing');
  assert.equal(sharer().conditions?.[0]?.reason, 'AwaitingProvider');
  assert.match(sharer().conditions?.[0]?.message ?? '', /next is blocked/);
  cluster.stopsAtOnce = true;
  cluster.remove();
  cluster.advance(60_000);
  assert.equal(sharer().conditions, undefined);
});
