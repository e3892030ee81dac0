/** A required volume that has had data starts empty only after a person said so. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { assignedTask } from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { planAbandonment } from '../../../../../src/manager/planning/volumes/abandon.ts';
import { explainService } from '../../../../../src/manager/planning/forecast/explain.ts';
import { existingVolumes, nodesOfMachine } from '../../../../../src/manager/state/volume-index.ts';
import { specWarnings } from '../../../../../src/model/workload/warnings.ts';
import { planScheduling } from '../../../../../src/manager/planning/scheduler/scheduler.ts';
import { planVolumeRecords } from '../../../../../src/manager/planning/volumes/records.ts';
import type { Scope } from '../../../../../src/manager/state/planner.ts';
import type { NodeId, ServiceId } from '../../../../../src/model/ids.ts';
import { makeService, makeTask, makeTaskSpec, planContext } from '../../../../support/fixtures/planner.ts';
import { aLaunch, bedOf } from '../../../../support/frameworks.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import {
  current,
  DAY_MS,
  database,
  listing,
  type Options,
  place,
  places,
  removeNode,
  report,
  reportContainer,
  specWith,
  warnings,
} from '../../../../support/fixtures/volumes.ts';
import { SUPPORTED_FEATURE_LEVEL } from '../../../../../src/base/feature-level.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

const required = { placement: { volumeAffinity: 'required' } } as const;
const job = { mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } } as const;

/** Returns the reason if it is refused. */
function abandon(cluster: FakeCluster, name: string, node: string | null = null): string {
  const plan = planAbandonment(cluster.store, name, node);
  if (!plan.ok) return plan.reason;
  if (plan.value.length === 0) return 'unknown';
  cluster.apply(plan.value);
  cluster.advance(60_000);
  return '';
}

function expectWait(cluster: FakeCluster, name: string, id = 'svc'): void {
  cluster.advance(DAY_MS / 2);
  const waiting = cluster.tasks(id).filter(({ status }) => status.state === 'pending');
  assert.deepEqual([places(cluster, id), waiting.length], [[], 1]);
  assert.match(waiting[0]?.status.error ?? '', new RegExp(`"swarmd volume abandon ${name}"`));
}

function recreate(cluster: FakeCluster, options: Options, id: string): string {
  cluster.remove();
  cluster.advance(60_000);
  cluster.create(specWith(options), id);
  return id;
}

const losses: Record<string, (cluster: FakeCluster) => unknown> = {
  'its node is down': (cluster) => cluster.setNode('n3', 'down'),
  'its node is drained': (cluster) => cluster.setNode('n3', 'ready', 'drain'),
  'its node is removed': (cluster) => removeNode(cluster, 'n3'),
  'its machine returns wiped': (cluster) => {
    removeNode(cluster, 'n3');
    cluster.addNode('n4', { description: { hostname: 'host-n3', volumes: listing([]) } });
  },
  'it is deleted on its node': (cluster) => {
    report(cluster, 'n3', listing([]));
    cluster.report(current(cluster), 'failed');
  },
};

/** Each returns the service that mounts the volume afterwards. */
const sequels: Record<string, (cluster: FakeCluster, source: string) => string> = {
  'the leader changes': (cluster) => {
    cluster.failOver();
    return 'svc';
  },
  'an update drops the setting': (cluster, source) => {
    cluster.update((spec) => ({ ...spec, ...specWith({ source }) }));
    return 'svc';
  },
  'the service is created again without it': (cluster, source) => recreate(cluster, { source }, 'svc'),
  'the service is renamed and constrained elsewhere': (cluster, source) =>
    recreate(cluster, { source, placement: { constraints: ['node.hostname==host-n2'] } }, 'renamed'),
};

for (const [name, options] of [
  ['data', { source: 'data', ...required }],
  ['data-1', { source: 'data-{{.Task.Slot}}' }],
] as const) {
  describe(`a task waits until ${options.source} is abandoned`, () => {
    for (const [loss, lose] of Object.entries(losses)) {
      for (const [sequel, goOn] of Object.entries(sequels)) {
        it(`if ${loss} and ${sequel}`, () => {
          const cluster = database(options);
          lose(cluster);
          cluster.advance(60_000);
          const id = goOn(cluster, options.source);
          expectWait(cluster, name, id);
          assert.equal(abandon(cluster, name), '');
          assert.equal(places(cluster, id).length, 1);
        });
      }
    }

    it('and then again, for the new data', () => {
      const cluster = database(options);
      assert.deepEqual(removeNode(cluster, 'n3'), { volumes: [{ name, services: ['svc'], required: true }] });
      abandon(cluster, name);
      assert.deepEqual(warnings(cluster), [
        `starts on an empty volume ${name}; its data on host-n3 was abandoned`,
      ]);
      removeNode(cluster, 'n1');
      expectWait(cluster, name);
    });

    it('or its machine joins again, unlike a clone that was a member beside it', () => {
      const cluster = database(options);
      report(cluster, 'n3', listing([name], 'engine'));
      report(cluster, 'n2', listing([name], 'engine'));
      removeNode(cluster, 'n3');
      expectWait(cluster, name);
      cluster.addNode('n4', { description: { volumes: listing([name], 'engine') } });
      cluster.advance(60_000);
      assert.deepEqual([places(cluster), warnings(cluster), cluster.store.count('volume')], [['n4'], [], 1]);
    });

    it('if the data is older than the service', () => {
      const cluster = new FakeCluster();
      report(cluster, 'n3', listing([name]));
      cluster.setNode('n3', 'down');
      cluster.create(specWith(options));
      expectWait(cluster, name);
      removeNode(cluster, 'n3');
      expectWait(cluster, name);
    });

    it('if an earlier release wrote the record', () => {
      const cluster = database(options);
      cluster.scale(0);
      cluster.advance(DAY_MS);
      for (const { required: _new, ...record } of Array.from(cluster.store.all('volume'))) {
        const { id, meta, nodeId } = record;
        const object = id === name ? { id, meta, nodeId } : record;
        cluster.apply([{ kind: 'update', table: 'volume', object, expect: meta.version }]);
      }
      removeNode(cluster, 'n3');
      cluster.scale(1);
      expectWait(cluster, name);
    });

    it('if the node was lost before it could report the first start', () => {
      const cluster = new FakeCluster();
      cluster.fate = ({ nodeId }) => (nodeId === 'n1' ? 'hang' : 'run');
      cluster.create(specWith(options));
      cluster.settle();
      cluster.setNode('n1', 'down');
      cluster.advance(2 * DAY_MS);
      expectWait(cluster, name);
      removeNode(cluster, 'n1');
      expectWait(cluster, name);
    });
  });
}

it('a rollback does not end the protection, nor does the update after it', () => {
  for (const placement of [{}, { volumeAffinity: 'preferred' }] as const) {
    const cluster = database({ placement });
    place(cluster, required.placement);
    cluster.advance(60_000);
    cluster.rollback();
    cluster.advance(60_000);
    cluster.updateImage('app:2');
    cluster.advance(60_000);
    cluster.setNode('n3', 'down');
    expectWait(cluster, 'data');
  }
});

it('other services and jobs that mount the volume wait too', () => {
  const cluster = database(required);
  cluster.create(specWith({}), 'reader');
  cluster.advance(60_000);
  removeNode(cluster, 'n3');
  cluster.create(specWith(job), 'dump');
  for (const id of ['svc', 'reader', 'dump']) expectWait(cluster, 'data', id);
  abandon(cluster, 'data');
  assert.deepEqual([places(cluster), places(cluster, 'reader')], [['n1'], ['n1']]);
});

it('a job that wrote required data follows its service to another copy only once that data is abandoned', () => {
  const cluster = database();
  cluster.create(specWith({ ...job, ...required }), 'migrate');
  cluster.advance(60_000);
  place(cluster, { volumeAffinity: 'preferred', constraints: ['node.hostname==host-n2'] });
  cluster.advance(60_000);
  cluster.updateImage('app:2', 'migrate');
  expectWait(cluster, 'data', 'migrate');
  assert.equal(abandon(cluster, 'data', 'host-n3'), '');
  const runs = cluster.tasks('migrate').filter(({ desiredState }) => desiredState === 'complete');
  assert.deepEqual(
    runs.map(({ nodeId }) => nodeId),
    ['n2'],
  );
});

it("a stack's rollback to preferred does not end it, nor does a later deployment", async () => {
  const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  const deploy = async (affinity: string, web: number): Promise<unknown> => {
    const db = `{image: good, volumes: ["data:/data"], deploy: {x-volume-affinity: ${affinity}}}`;
    const file = `{services: {db: ${db}, web: {image: good, deploy: {replicas: ${web}}}}, volumes: {data: {}}}`;
    await cluster.apply(target(file));
    await cluster.run(8);
    return cluster.store.get('volume', 'shop_data/shop_db/1')?.required;
  };
  await cluster.elect();
  assert.equal(await deploy('required', 1), true);
  assert.equal(await deploy('preferred', 1), false);
  assert.equal(await deploy('required', 1), true);
  await cluster.call('stack.apply', { stack: 'shop', revision: 2 });
  await cluster.run(8);
  assert.equal(await deploy('preferred', 2), true);
});

it('a node may create the volume only for its first task, and once after it was abandoned', () => {
  const cluster = new FakeCluster();
  const existing = (): unknown => assignedTask(cluster.store, current(cluster)).existingVolumes;
  cluster.fate = () => 'hang';
  cluster.create(specWith(required));
  cluster.settle();
  for (let round = 0; round < 2; round++) {
    assert.equal(existing(), undefined);
    cluster.report(current(cluster), 'running');
    cluster.advance(60_000);
    assert.deepEqual(existing(), ['data']);
    cluster.report(current(cluster), 'complete');
    cluster.advance(60_000);
    assert.deepEqual(existing(), ['data']);
    assert.equal(abandon(cluster, 'data'), '');
  }
});

for (const loss of ['its node is down', 'its node is removed'])
  it(`no other replica may create the volume on a machine that returns wiped while ${loss}`, () => {
    const cluster = database(required);
    const replica = { ...current(cluster), slot: 2 };
    losses[loss]?.(cluster);
    cluster.advance(60_000);
    const { id } = cluster.node('n1');
    cluster.addNode('n4', { description: { hostname: 'host-n3', volumes: listing([]) } });
    const wiped = { ...replica, nodeId: cluster.node('n4').id };
    const [record] = cluster.store.all('volume');
    assert.deepEqual(record && nodesOfMachine(cluster.store, record), ['n3', 'n4']);
    assert.deepEqual(existingVolumes(cluster.store, wiped), ['data']);
    assert.deepEqual(existingVolumes(cluster.store, { ...replica, nodeId: id }), []);
    assert.equal(abandon(cluster, 'data'), '');
    assert.deepEqual(existingVolumes(cluster.store, wiped), []);
  });

it('abandoning gives up one copy, and never one that is in use', () => {
  const cluster = database(required);
  cluster.scale(3);
  cluster.advance(60_000);
  assert.match(abandon(cluster, 'data', 'n1'), /in use by svc on node host-n1/);
  assert.equal(abandon(cluster, 'data', 'n9'), 'unknown');
  for (const id of ['n2', 'n3']) cluster.setNode(id, 'down');
  assert.match(abandon(cluster, 'data'), /choose one with --node: host-n2 \(n2\), host-n3 \(n3\)$/);
  assert.equal(abandon(cluster, 'data', 'host-n2'), '');
  assert.deepEqual(
    cluster
      .up()
      .map(({ slot }) => slot)
      .toSorted((a, b) => a - b),
    [2, 3],
  );
});

it('abandoning the claim on a volume of another driver is audited, and can be retried', async () => {
  const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  const db =
    '{image: good, volumes: ["data:/data"], deploy: {x-identity: ordered, x-volume-affinity: required}}';
  await cluster.elect();
  await cluster.apply(
    target(`{services: {db: ${db}}, volumes: {data: {driver_opts: {type: nfs, device: ":/a"}}}}`),
  );
  await cluster.run(8);
  const [task] = cluster.store.all('task');
  cluster.log.apply([{ kind: 'delete', table: 'node', id: task.nodeId, expect: null }]);
  for (let attempt = 0; attempt < 2; attempt++)
    await cluster.call('volume.abandon', { name: 'shop_data', once: 'k'.repeat(16) });
  assert.equal(cluster.store.get('task', task.id)?.status.state, 'orphaned');
  assert.equal(cluster.store.count('audit'), 2);
});

it('abandoning a volume ends the wait of its task for the node', async () => {
  const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  const db =
    '{image: good, volumes: ["data:/data"], deploy: {x-unreachable-grace: 1h, x-volume-affinity: required}}';
  await cluster.elect();
  await cluster.apply(target(`{services: {db: ${db}}, volumes: {data: {}}}`));
  await cluster.run(8);
  const [task] = cluster.store.all('task');
  const node = cluster.store.get('node', task.nodeId) ?? assert.fail();
  const status = { ...node.status, state: 'down', since: cluster.log.nowMs } as const;
  cluster.log.apply([
    { kind: 'update', table: 'node', object: { ...node, status }, expect: node.meta.version },
  ]);
  await cluster.run(8);
  assert.equal(cluster.store.get('task', task.id)?.desiredState, 'running');
  await cluster.call('volume.abandon', { name: 'shop_data', node: null });
  await cluster.run(8);
  assert.equal(cluster.store.get('task', task.id)?.desiredState, 'shutdown');
});

it('a machine that has rejoined without the volume is not asked to join again', () => {
  const cluster = database(required);
  removeNode(cluster, 'n3');
  cluster.advance(60_000);
  assert.match(current(cluster).status.error, /join that machine again/);
  cluster.addNode('n4', { description: { hostname: 'host-n3', volumes: listing([]) } });
  cluster.advance(60_000);
  assert.match(
    current(cluster).status.error,
    /without which node host-n3 has rejoined; .* put the volume back/,
  );
});

it('a required volume of a global service is protected on each node that has had it', () => {
  const cluster = database({ ...required, mode: { kind: 'global' } });
  const guarded = (): string[] =>
    cluster
      .active()
      .flatMap((task) => (existingVolumes(cluster.store, task).length > 0 ? task.nodeId : []))
      .toSorted();
  for (const id of ['n1', 'n2']) report(cluster, id, listing(['data']));
  report(cluster, 'n3', listing([]));
  cluster.fate = () => 'hang';
  for (const task of cluster.active()) if (task.nodeId === 'n3') cluster.report(task, 'failed');
  cluster.addNode('n4');
  cluster.advance(60_000);
  assert.deepEqual(guarded(), ['n1', 'n2', 'n3']);
  const service = cluster.store.get('service', 'svc');
  assert.ok(service);
  const { nodes } = explainService(cluster.store, service, Infinity);
  assert.deepEqual(
    nodes.filter(({ rank }) => rank === null).map(({ hostname }) => hostname),
    ['host-n3'],
  );
  for (const task of cluster.active()) if (task.nodeId === 'n3') cluster.report(task, 'failed');
  assert.equal(abandon(cluster, 'data'), '');
  assert.deepEqual(guarded(), ['n1', 'n2']);
  for (const task of cluster.active()) cluster.report(task, 'running');
  cluster.advance(60_000);
  assert.deepEqual(guarded(), ['n1', 'n2', 'n3', 'n4']);
  removeNode(cluster, 'n4');
  assert.equal(cluster.store.count('volume'), 3);
});

it('a command warns of a required affinity that protects nothing', () => {
  const counts = ['data', 'data-{{.Task.Slot}}', 'data-{{.Node.ID}}', ''].map((source) => {
    const { spec } = makeService('svc', {
      spec: specWith({ ...required, source, mode: { kind: 'global' } }),
    });
    return specWarnings([spec], [], '').filter((text) => text.includes('has no effect')).length;
  });
  assert.deepEqual(counts, [0, 1, 1, 1]);
});

it("a framework's task is launched away from its required data only once that is abandoned", async (t) => {
  const bed = bedOf(t, 2);
  const framework = await bed.subscribe();
  const mounts = [{ type: 'volume', source: 'data', target: '/data', readOnly: false }] as const;
  const launch = aLaunch('db', 1, { ...required, container: { image: 'db', mounts } });
  /** Returns the volumes that the node must not create. */
  const runOn = async (node: string): Promise<string[]> => {
    await bed.pass(5_000);
    await framework.accept([launch], node);
    assert.deepEqual(await framework.drain(), ['db starting']);
    const guarded = bed.tasksOf('f_db').flatMap((task) => existingVolumes(bed.store, task));
    await bed.report('f_db', 'complete');
    await framework.drain();
    return guarded;
  };
  assert.deepEqual([await runOn('n1'), await runOn('n1')], [[], ['data']]);
  await framework.accept([launch], 'n2');
  assert.match(JSON.stringify(framework.take()), /refused.*swarmd volume abandon data/);
  await bed.call('volume.abandon', { name: 'data', node: null });
  assert.deepEqual([await runOn('n2'), await runOn('n2')], [[], ['data']]);
});

it('keeps a successor from another node while the service whose task just wrote the volume waits for its turn', () => {
  const cluster = new FakeCluster();
  cluster.create(specWith(required));
  cluster.turn();
  const [first, { store }] = [current(cluster), cluster];
  const nodeId = first.nodeId as NodeId;
  cluster.setNode(nodeId, 'ready', 'drain');
  const status = { ...first.status, state: 'complete' } as const;
  const successor = makeTask('successor', { spec: first.spec, serviceAnnotations: first.serviceAnnotations });
  cluster.apply([
    { kind: 'report-task', id: first.id, nodeId, status },
    { kind: 'create', table: 'task', object: successor },
  ]);
  const scope: Scope = {
    services: new Set(),
    deferred: new Set([first.serviceId]),
    nodes: new Set(),
    allocation: false,
    attachments: false,
  };
  for (const planner of [planVolumeRecords, planScheduling])
    cluster.apply(planner(store, { ...planContext(cluster.nowMs), scope }).actions);
  assert.equal(store.get('task', successor.id)?.nodeId, '');
  assert.match(store.get('task', successor.id)?.status.error ?? '', /swarmd volume abandon data/);
});

it('a volume counts as used when its first task to start was created after the clock went back', () => {
  const cluster = new FakeCluster();
  cluster.fate = () => 'hang';
  cluster.create(specWith({ placement: { volumeAffinity: 'required' } }));
  cluster.settle();
  cluster.jump(-10_000);
  cluster.fate = ({ spec }) => (spec.container.image === 'new' ? 'run' : 'hang');
  cluster.updateImage('new');
  cluster.advance(60_000);
  const [home = ''] = places(cluster);
  cluster.setNode(home, 'ready', 'drain');
  cluster.advance(600_000);
  assert.deepEqual(places(cluster), []);
});

it('that also holds if the task ends at once, or if an earlier one has run without the volume', () => {
  const placement = { volumeAffinity: 'required' } as const;
  for (const endsAtOnce of [true, false]) {
    const cluster = new FakeCluster();
    cluster.fate = () => 'hang';
    cluster.create(specWith({ placement }));
    cluster.settle();
    const complete = (): void => cluster.report(cluster.active()[0] ?? assert.fail(), 'complete');
    if (!endsAtOnce) complete();
    cluster.jump(-10_000);
    if (endsAtOnce) cluster.updateImage('new');
    else cluster.update((spec) => ({ ...spec, task: specWith({ placement, source: 'other' }).task }));
    cluster.settle();
    if (endsAtOnce) complete();
    else cluster.fate = () => 'run';
    cluster.advance(60_000);
    cluster.fate = () => 'run';
    cluster.setNode(cluster.active()[0]?.nodeId ?? '', 'ready', 'drain');
    cluster.advance(600_000);
    assert.deepEqual(places(cluster), []);
  }
});

it('a volume counts as used by a container that was removed before it became healthy', () => {
  const cluster = new FakeCluster();
  cluster.fate = () => 'hang';
  cluster.create(specWith({ placement: { volumeAffinity: 'required' } }));
  cluster.settle();
  const { id, nodeId, status } = cluster.active()[0] ?? assert.fail();
  const container = { containerId: 'c', pid: 7 };
  cluster.apply([{ kind: 'report-task', id, nodeId, status: { ...status, state: 'failed', container } }]);
  cluster.setNode(nodeId, 'ready', 'drain');
  cluster.fate = () => 'run';
  cluster.advance(600_000);
  assert.deepEqual(places(cluster), []);
});

it('a new service waits for a volume whose engine is down, also if it only prefers the data', () => {
  for (const volumeAffinity of ['required', 'preferred'] as const) {
    const cluster = new FakeCluster();
    cluster.addNode('n4', { description: { runtimes: [], volumes: listing(['data'], 'engine') } });
    cluster.create(specWith({ placement: { volumeAffinity } }));
    cluster.advance(60_000);
    assert.deepEqual(places(cluster), []);
    assert.match(current(cluster).status.error, /waiting .*for node host-n4, which has volume data/);
  }
});

it('a start that is reported after the service has given up its volume still counts for a rollback', () => {
  const cluster = new FakeCluster();
  cluster.fate = () => 'hang';
  cluster.create(specWith({ source: 'data-{{.Task.Slot}}' }));
  cluster.settle();
  const first = current(cluster);
  cluster.update((spec) => ({ ...spec, task: makeTaskSpec() }));
  cluster.turn();
  reportContainer(cluster, first, 'shutdown', { exitCode: 143 });
  cluster.settle();
  const { nodeId, unused } = cluster.store.get('volume', 'data-1') ?? {};
  assert.deepEqual([nodeId, unused], [first.nodeId, undefined]);
});

for (const isSuccessor of [false, true])
  it(`a start that ${isSuccessor ? 'a successor' : 'the task'} reports after the service is gone still counts for the next service of its name`, () => {
    const cluster = new FakeCluster();
    const spec = specWith({ source: 'data-{{.Task.Slot}}' });
    cluster.fate = () => 'hang';
    cluster.stopsAtOnce = false;
    cluster.create(spec);
    cluster.settle();
    if (isSuccessor) {
      const replaced = current(cluster);
      cluster.advance(1_000);
      cluster.updateImage('app:2');
      cluster.settle();
      const { id, nodeId, status } = replaced;
      cluster.apply([{ kind: 'report-task', id, nodeId, status: { ...status, state: 'shutdown' } }]);
      cluster.settle();
      assert.notEqual(current(cluster).id, cluster.store.get('volume', 'data-1')?.user?.taskId);
    }
    const first = current(cluster);
    cluster.setNode(first.nodeId, 'down');
    cluster.remove();
    cluster.settle();
    assert.equal(cluster.store.count('service'), 0);
    cluster.create(spec, 'next');
    cluster.settle();
    cluster.setNode(first.nodeId, 'ready', 'drain');
    // The node's list of volumes is older than the start.
    report(cluster, first.nodeId, { engineId: 'engine', local: [], other: [] });
    reportContainer(cluster, first, 'shutdown', { exitCode: 143 });
    cluster.settle();
    const [next] = cluster.store.tasksOfService('next' as ServiceId);
    assert.match(next?.status.error ?? '', new RegExp(`waiting for node host-${first.nodeId}`));
  });

it("a record stays with the task that started empty, although the leader's clock has gone back", () => {
  const cluster = new FakeCluster();
  cluster.create(specWith({ source: 'data-{{.Task.Slot}}' }));
  cluster.settle();
  const first = current(cluster);
  cluster.nowMs -= 60_000;
  cluster.stopsAtOnce = false;
  cluster.setNode(first.nodeId, 'ready', 'drain');
  cluster.settle();
  reportContainer(cluster, first, 'shutdown', { exitCode: 143 });
  cluster.settle();
  abandon(cluster, 'data-1');
  cluster.settle();
  assert.notEqual(current(cluster).nodeId, first.nodeId);
  assert.equal(cluster.store.get('volume', 'data-1')?.nodeId, current(cluster).nodeId);
});

it("a slot's data is required although a service that only prefers it has used it first", () => {
  const source = 'data-{{.Task.Slot}}';
  const cluster = database({ source, placement: { volumeAffinity: 'preferred' } });
  cluster.create(specWith({ name: 'db', source }), 'db');
  cluster.settle();
  assert.deepEqual(places(cluster, 'db'), ['n3']);
  cluster.setNode('n3', 'down');
  cluster.advance(DAY_MS);
  assert.deepEqual(places(cluster, 'db'), []);
});

it("a further replica waits for no other copy of a shared volume, also if it has a slot's volume", () => {
  const cluster = new FakeCluster();
  cluster.addNode('n4', { spec: { availability: 'pause' }, description: { volumes: listing(['shared']) } });
  const mounts = ['shared', 'data-{{.Task.Slot}}'].map(
    (source, index) => ({ type: 'volume', source, target: `/${index}` }) as const,
  );
  const task = makeTaskSpec({ container: { mounts }, placement: { volumeAffinity: 'required' } });
  cluster.create({ mode: { kind: 'replicated', replicas: 2 }, task });
  cluster.advance(DAY_MS);
  assert.deepEqual(
    cluster.up().map(({ slot }) => slot),
    [2],
  );
});

it("a record follows a task that was placed away from it, although the leader's clock has gone back", () => {
  const cluster = database();
  cluster.nowMs -= DAY_MS;
  cluster.setNode('n3', 'down');
  cluster.advance(DAY_MS / 2);
  assert.notEqual(current(cluster).nodeId, 'n3');
  assert.equal(cluster.store.get('volume', 'data/svc/1')?.nodeId, current(cluster).nodeId);
});

for (const readOnly of [true, false])
  it(`a change to preferred ${readOnly ? 'ends' : 'does not end'} the wait for data that another service ${readOnly ? 'reads' : 'writes'}`, () => {
    const source = 'data-{{.Task.Slot}}';
    const cluster = database({ source });
    const mounts = [{ type: 'volume', source, target: '/data', readOnly }] as const;
    cluster.create({ name: 'other', task: makeTaskSpec({ container: { mounts } }) }, 'other');
    cluster.settle();
    place(cluster, { volumeAffinity: 'preferred' });
    cluster.advance(60_000);
    cluster.setNode('n3', 'down');
    cluster.advance(DAY_MS);
    assert.equal(places(cluster).length, readOnly ? 1 : 0);
  });
