/** The record of a slot's anonymous volumes outlasts its tasks, its node and a failed move. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { volumesAtRisk } from '../../../../../src/manager/controllers/volumes/core/reports.ts';
import { explainService } from '../../../../../src/manager/planning/forecast/explain.ts';
import { destinationRefusal } from '../../../../../src/manager/planning/volumes/destination.ts';
import { planAbandonment } from '../../../../../src/manager/planning/volumes/abandon.ts';
import { leftAnonymousWarnings } from '../../../../../src/manager/planning/update/anonymous-warnings.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';
import { STACK_LABEL } from '../../../../../src/model/objects.ts';
import { volumeGroup } from '../../../../../src/manager/planning/volumes/group.ts';
import { anonymousPrefix, PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { Site } from '../../../../support/fixtures/volume-site.ts';
import { FakeCluster, withImage } from '../../../../support/fakes/cluster.ts';
import { changeNode, currentCluster } from '../../../../support/fixtures/rollout.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import {
  current,
  DAY_MS,
  database,
  listing,
  place,
  places,
  removeNode,
  report,
  reportContainer,
  specWith,
} from '../../../../support/fixtures/volumes.ts';
import { volumeWarnings } from '../../../../../src/manager/planning/volumes/records.ts';
import { assignedTask } from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { hasAnonymousData } from '../../../../../src/manager/state/anonymous-records.ts';
import { mayHaveStartedAnew } from '../../../../../src/manager/state/anonymous-volumes.ts';
import { planUpkeep } from '../../../../../src/manager/controllers/volumes/core/upkeep.ts';
import { switchOwner } from '../../../../../src/manager/planning/volumes/switch-owner.ts';
import { isUnusedGeneration } from '../../../../../src/manager/state/anonymous-volumes.ts';

const PREFIX = 'swarmd-anonymous-svc-1';

/** A project's service with an anonymous volume on n3. */
function project() {
  const cluster = database({ source: '', labels: { [PROJECT_LABEL]: 'true', [STACK_LABEL]: 'app' } });
  assert.equal(cluster.store.count('volume'), 0, 'earlier managers would take a record for a volume');
  cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  cluster.settle();
  return cluster;
}

test('a further replica stays with them when the first one gets a named volume, and the update completes', () => {
  const cluster = project();
  cluster.scale(2);
  cluster.advance(60_000);
  const before = places(cluster);
  assert.notEqual(before[0], before[1]);
  for (const task of cluster.up()) report(cluster, task.nodeId, listing([`${anonymousPrefix(task)}-ab`]));
  const { task = assert.fail() } = specWith({ placement: { volumeAffinity: 'required' } });
  cluster.update((spec) => ({ ...spec, task }));
  cluster.advance(20_000);
  assert.deepEqual([places(cluster), cluster.service().updateStatus?.state], [before, 'completed']);
  const second = cluster.up().find(({ slot }) => slot === 2);
  assert.match(volumeWarnings(cluster.store, second).join(), /node host-n3 has another volume of that name/);
  cluster.scale(3);
  cluster.advance(5_000);
  assert.deepEqual(places(cluster), [...before, before[0]]);
});

for (const replicas of [1, 2])
  test(`replicas share their volume again after it was abandoned, with ${replicas} waiting for it`, () => {
    const cluster = project();
    const { task = assert.fail() } = specWith({ placement: { volumeAffinity: 'required' } });
    cluster.update((spec) => {
      const mounts = [
        ...spec.task.container.mounts.map((one) => ({ ...one, target: '/own' })),
        ...task.container.mounts,
      ];
      return { ...spec, task: { ...task, container: { ...task.container, mounts } } };
    });
    cluster.advance(10_000);
    cluster.scale(2);
    cluster.advance(10_000);
    report(cluster, 'n3', listing(['data', ...cluster.up().map((one) => `${anonymousPrefix(one)}-ab`)]));
    cluster.scale(replicas);
    cluster.advance(60_000);
    cluster.setNode('n3', 'down');
    cluster.advance(600_000);
    cluster.apply(planAbandonment(cluster.store, 'data', null).value);
    cluster.advance(10_000);
    cluster.scale(2);
    cluster.advance(10_000);
    assert.deepEqual(places(cluster), ['n1', 'n1']);
  });

test('after a stop that ends before their node has reported them', () => {
  for (const isReportedMeanwhile of [false, true]) {
    const cluster = project();
    const task = current(cluster);
    cluster.scale(0);
    cluster.turn();
    reportContainer(cluster, task, 'shutdown', { exitCode: 0 });
    cluster.advance(60_000);
    if (isReportedMeanwhile) report(cluster, 'n3', listing([`${anonymousPrefix(task)}-ab`]));
    cluster.advance(60_000);
    assert.equal(cluster.tasks().length, 0);
    cluster.scale(1);
    cluster.advance(60_000);
    assert.deepEqual(places(cluster), ['n3']);
    assert.equal(cluster.tasks().length, 1);
  }
});

test('after a stop that calls off the start of the next task, before their node has reported them', () => {
  const cluster = project();
  cluster.fate = () => 'hang';
  reportContainer(cluster, current(cluster), 'failed', { exitCode: 1 });
  cluster.advance(60_000);
  reportContainer(cluster, current(cluster), 'starting');
  cluster.scale(0);
  cluster.turn();
  cluster.turn();
  cluster.advance(60_000);
  cluster.fate = () => 'run';
  cluster.scale(1);
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), ['n3']);
});

test('after a stop, although an earlier task on a lost node outlasts the last task', () => {
  const cluster = project();
  const first = current(cluster);
  reportContainer(cluster, first, 'running', { pid: 1 });
  cluster.setNode('n3', 'down');
  place(cluster, { constraints: ['node.id==n2'] });
  cluster.advance(60_000);
  const last = current(cluster);
  report(cluster, 'n2', listing([`${anonymousPrefix(first)}-ab`]));
  cluster.scale(0);
  cluster.turn();
  reportContainer(cluster, last, 'shutdown', { exitCode: 0 });
  cluster.advance(60_000);
  place(cluster, { constraints: [] });
  cluster.scale(1);
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), ['n2']);
});

/** A stopped slot whose data is on n3, with an outdated copy on n1. */
function stoppedWithTwoCopies() {
  const cluster = project();
  const task = current(cluster);
  const name = `${anonymousPrefix(task)}-ab`;
  for (const id of ['n1', 'n3']) report(cluster, id, listing([name]));
  cluster.scale(0);
  cluster.turn();
  reportContainer(cluster, task, 'shutdown', { exitCode: 0 });
  cluster.advance(DAY_MS);
  return { cluster, name };
}

test('after a stop, although another node has an outdated copy', () => {
  const { cluster } = stoppedWithTwoCopies();
  cluster.scale(1);
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), ['n3']);
});

test('a slot whose current copy was deleted waits, and takes no outdated one', () => {
  const { cluster } = stoppedWithTwoCopies();
  report(cluster, 'n3', listing([]));
  cluster.scale(1);
  assertEndsOn(cluster, []);
  assert.match(current(cluster).status.error, /was deleted from node host-n3/);
  cluster.apply(planAbandonment(cluster.store, PREFIX, null).value);
  assertEndsOn(cluster, ['n1']);
  assert.deepEqual(volumeWarnings(cluster.store, current(cluster)), [
    `starts on another copy of volume ${PREFIX}; its data on host-n3 was abandoned`,
  ]);
});

test('their node is told not to create them, until they are abandoned', () => {
  const { cluster } = stoppedWithTwoCopies();
  cluster.fate = () => 'hang';
  cluster.scale(1);
  cluster.turn();
  const isGuarded = () => assignedTask(cluster.store, current(cluster)).hasAnonymousData;
  assert.equal(isGuarded(), true);
  cluster.apply(planAbandonment(cluster.store, PREFIX, null).value);
  assert.equal(isGuarded(), undefined);
  reportContainer(cluster, current(cluster), 'failed', { exitCode: 1 });
  cluster.settle();
  assert.equal(isGuarded(), true, 'what the task wrote before its crash is protected again');
});

test("a move may replace a stopped slot's outdated copy, but not its current one", () => {
  const { cluster, name } = stoppedWithTwoCopies();
  for (const node of [...cluster.store.all('node')]) {
    const object = { ...node, description: { ...node.description, featureLevel: LEVEL_0_3 } };
    cluster.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  }
  const refusal = (from, to) =>
    destinationRefusal(cluster.store, volumeGroup(cluster.store, [name], from), to);
  assert.match(refusal('n1', 'n3'), /host-n3 may have newer data/);
  assert.deepEqual([refusal('n1', 'n2'), refusal('n3', 'n1')], [null, null]);
});

test('whatif names the current copy as lost with its node', () => {
  const { cluster, name } = stoppedWithTwoCopies();
  const lost = ['n1', 'n3'].map((id) => cluster.node(id));
  assert.deepEqual(volumesAtRisk(cluster.store, lost, cluster.nowMs), [{ name, hostname: 'host-n3' }]);
});

test('explain names them, with a remedy that applies to them', () => {
  const { cluster } = stoppedWithTwoCopies();
  cluster.setNode('n3', 'down');
  cluster.scale(1);
  cluster.advance(60_000);
  const [{ reason, help }] = explainService(cluster.store, cluster.service(), cluster.nowMs).tasks;
  assert.match(reason, /waiting for node host-n3/);
  assert.match(help.join(), /set the volume affinity to preferred/);
});

function assertEndsOn(cluster, expected) {
  cluster.fate = () => 'run';
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), expected);
}

/** Sends the slot to n1, where its tasks have the given fate. */
function sendAway(cluster, fate, ms, failureAction = 'pause') {
  cluster.fate = ({ nodeId }) => (nodeId === 'n1' ? fate : 'run');
  cluster.update((spec) => ({ ...spec, update: { ...spec.update, failureAction } }));
  for (const id of ['n1', 'n3']) report(cluster, id, listing([`${PREFIX}-ab`]));
  place(cluster, { constraints: ['node.id==n1'] });
  cluster.advance(ms);
  assert.ok(cluster.tasks().some(({ nodeId }) => nodeId === 'n1'));
}

test('a successor that was placed before its slot was known to have data returns to that data', () => {
  const cluster = new FakeCluster();
  cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  cluster.fate = () => 'hang';
  const labels = { [PROJECT_LABEL]: 'true', [STACK_LABEL]: 'app' };
  cluster.create(specWith({ source: '', labels, placement: { constraints: ['node.labels.zone!=b'] } }));
  cluster.settle();
  const first = current(cluster);
  cluster.report(first, 'starting');
  changeNode(cluster, first.nodeId, { spec: { labels: { zone: 'b' } } });
  cluster.turn();
  cluster.turn();
  assert.ok(![first.nodeId, ''].includes(current(cluster).nodeId));
  reportContainer(cluster, first, 'shutdown', { exitCode: 0, pid: 1 });
  cluster.fate = () => 'run';
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), []);
  changeNode(cluster, first.nodeId, { spec: { labels: {} } });
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), [first.nodeId]);
});

test("such a late report leaves a global service's other nodes alone", () => {
  const cluster = currentCluster();
  cluster.fate = () => 'hang';
  const labels = { [PROJECT_LABEL]: 'true', [STACK_LABEL]: 'app' };
  const placement = { constraints: ['node.labels.zone!=b'] };
  const spec = specWith({ source: '', labels, mode: { kind: 'global' }, placement });
  cluster.create({ ...spec, task: makeTaskSpec({ ...spec.task, restart: { delayMs: 30_000 } }) });
  cluster.settle();
  const [late, failed] = cluster.tasks();
  cluster.report(late, 'starting');
  cluster.report(failed, 'failed');
  cluster.settle();
  changeNode(cluster, late.nodeId, { spec: { labels: { zone: 'b' } } });
  cluster.turn();
  cluster.turn();
  const others = (): string[] => cluster.active().map(({ id }) => id);
  const before = others();
  reportContainer(cluster, late, 'shutdown', { exitCode: 0, pid: 1 });
  cluster.settle();
  assert.deepEqual(others(), before);
});

test('an automatic rollback returns to the data, although the new task has run', () => {
  const cluster = project();
  sendAway(cluster, 'run', 1_000, 'rollback');
  reportContainer(cluster, current(cluster), 'failed', { exitCode: 1 });
  assertEndsOn(cluster, ['n3']);
});

test('so does undoing a move that has crashed for an hour', () => {
  const cluster = project();
  sendAway(cluster, 'complete', 3_600_000);
  place(cluster, { constraints: [] });
  assertEndsOn(cluster, ['n3']);
});

test('so does undoing a move whose task is starting', () => {
  const cluster = project();
  sendAway(cluster, 'run', 0);
  cluster.fate = () => 'hang';
  reportContainer(cluster, current(cluster), 'failed');
  cluster.advance(60_000);
  reportContainer(cluster, current(cluster), 'starting');
  cluster.rollback();
  cluster.settle();
  assertEndsOn(cluster, ['n3']);
});

test('a move that has succeeded is undone only by its atomic deployment', () => {
  for (const atomic of [undefined, { revision: 2, previous: 1, deadline: Number.MAX_SAFE_INTEGER }]) {
    const cluster = project();
    cluster.apply([
      { kind: 'create', table: 'stack', object: { id: 'app', meta: NEW_META, revision: 2, atomic } },
    ]);
    sendAway(cluster, 'run', 60_000);
    place(cluster, { constraints: [] });
    assertEndsOn(cluster, [atomic ? 'n3' : 'n1']);
    cluster.updateImage('app:2');
    assertEndsOn(cluster, [atomic ? 'n3' : 'n1']);
  }
});

test('a task that has long been up under a paused update keeps its new data', () => {
  for (const [minutes, expected] of [
    [9, 'n3'],
    [11, 'n1'],
  ]) {
    const cluster = project();
    sendAway(cluster, 'failed', 1_000);
    cluster.fate = () => 'run';
    cluster.advance(minutes * 60_000);
    assert.equal(cluster.service().updateStatus.state, 'paused');
    cluster.rollback();
    assertEndsOn(cluster, [expected]);
  }
});

test('after a failed move, the next change still warns of the node that has the data', () => {
  const cluster = project();
  sendAway(cluster, 'complete', 60_000);
  const next = { ...cluster.service(), spec: withImage(cluster.service().spec, 'app:2') };
  assert.match(leftAnonymousWarnings(cluster.store, next).join(), /stay on host-n3;/);
});

test('a task whose return has stalled keeps its new data', () => {
  const cluster = project();
  cluster.setNode('n3', 'down');
  sendAway(cluster, 'run', 1_000);
  const moved = current(cluster);
  place(cluster, { constraints: [] });
  cluster.advance(DAY_MS);
  cluster.setNode('n3', 'ready');
  assertEndsOn(cluster, ['n1']);
  reportContainer(cluster, moved, 'failed', { exitCode: 1 });
  assertEndsOn(cluster, ['n1']);
});

test('the removal of its node does not make a failed move count', () => {
  const cluster = project();
  sendAway(cluster, 'run', 1_000, 'rollback');
  cluster.setNode('n3', 'down');
  reportContainer(cluster, current(cluster), 'failed', { exitCode: 1 });
  assertEndsOn(cluster, []);
  removeNode(cluster, 'n3');
  assertEndsOn(cluster, []);
});

test('nor does it while the task of that move is up for a moment', () => {
  const cluster = project();
  sendAway(cluster, 'run', 1_000, 'rollback');
  removeNode(cluster, 'n3');
  cluster.settle();
  reportContainer(cluster, current(cluster), 'failed', { exitCode: 1 });
  assertEndsOn(cluster, []);
});

for (const placement of [{ constraints: ['node.labels.db==1'] }, { anyOf: [['node.labels.db==1']] }])
  test(`a slot waits for a node that has lost a label of its ${Object.keys(placement).join()}`, () => {
    const cluster = project();
    const label = (id, labels) => {
      const node = cluster.node(id);
      cluster.apply([
        {
          kind: 'update',
          table: 'node',
          object: { ...node, spec: { ...node.spec, labels } },
          expect: node.meta.version,
        },
      ]);
    };
    for (const id of ['n1', 'n3']) label(id, { db: '1' });
    place(cluster, placement);
    assertEndsOn(cluster, ['n3']);
    label('n3', {});
    reportContainer(cluster, current(cluster), 'failed', { exitCode: 1 });
    assertEndsOn(cluster, []);
    label('n3', { db: '1' });
    assertEndsOn(cluster, ['n3']);
  });

test('a named volume that is only preferred does not end the wait for a removed node', () => {
  const cluster = project();
  const named = { type: 'volume', source: 'cache', target: '/cache', readOnly: false };
  cluster.update((spec) => ({
    ...spec,
    task: makeTaskSpec({ container: { mounts: [...spec.task.container.mounts, named] } }),
  }));
  assertEndsOn(cluster, ['n3']);
  removeNode(cluster, 'n3');
  assertEndsOn(cluster, []);
});

/** The slot's node is removed, and n1 has an outdated copy. */
function withoutNode() {
  const cluster = project();
  report(cluster, 'n1', listing([`${PREFIX}-ab`], 'other'));
  report(cluster, 'n3', listing([`${PREFIX}-ab`], 'engine'));
  const former = cluster.node('n3');
  assert.deepEqual(removeNode(cluster, 'n3').volumes, [
    { name: `${PREFIX}-ab`, services: [cluster.service().spec.name], required: true },
  ]);
  cluster.advance(DAY_MS);
  assert.deepEqual(places(cluster), []);
  assert.match(
    current(cluster).status.error,
    /was removed; to keep all the data, join that machine again; .* abandon swarmd-anonymous-svc-1"/,
  );
  assert.match(
    explainService(cluster.store, cluster.service(), cluster.nowMs).tasks[0].reason,
    /was removed/,
  );
  return { cluster, former };
}

test('after the removal of its node, a slot waits until the machine rejoins', () => {
  const { cluster, former } = withoutNode();
  cluster.apply([
    { kind: 'create', table: 'node', object: { ...former, id: 'n4', joinIndex: cluster.store.index + 1 } },
  ]);
  assertEndsOn(cluster, ['n4']);
});

test('or until its affinity is preferred', () => {
  const { cluster } = withoutNode();
  place(cluster, { volumeAffinity: 'preferred' });
  assertEndsOn(cluster, ['n1']);
});

test('or until the data is abandoned, and then its new data is protected', () => {
  const { cluster } = withoutNode();
  cluster.apply(planAbandonment(cluster.store, PREFIX, null).value);
  assertEndsOn(cluster, ['n1']);
  assert.match(planAbandonment(cluster.store, PREFIX, null).reason, /is in use/);
  removeNode(cluster, 'n1');
  assertEndsOn(cluster, []);
});

test('the data of a node that is down can be abandoned too', () => {
  const cluster = project();
  report(cluster, 'n3', listing([`${PREFIX}-ab`]));
  cluster.setNode('n3', 'down');
  assertEndsOn(cluster, []);
  cluster.apply(planAbandonment(cluster.store, PREFIX, null).value);
  assertEndsOn(cluster, ['n1']);
});

test('the upgrade records no volume that has moved or was deleted since its last task', () => {
  for (const [names, lastTaskAt, count] of [
    [[`${PREFIX}-ab`], 0, 1],
    [[`${PREFIX}-ab`], Number.MAX_SAFE_INTEGER, 0],
    [[], 0, 0],
  ]) {
    const site = new Site({ svc: { labels: { [PROJECT_LABEL]: 'true' }, ...specWith({ source: '' }) } });
    site.fate = () => 'hang';
    reportContainer(site, current(site), 'failed', { exitCode: 1 });
    report(site, 'n3', listing(names));
    if (lastTaskAt) site.manage(`${PREFIX}-ab`, { nodeId: 'n2', left: { nodeIds: ['n3'], lastTaskAt } });
    site.advance(120_000);
    site.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
    site.settle();
    assert.equal(site.store.count('volume'), count);
  }
});

test('the record ends with its service, or with the last anonymous mount', () => {
  for (const end of [
    (one) => one.remove(),
    (one) => one.update((spec) => ({ ...spec, task: makeTaskSpec({}) })),
  ]) {
    const cluster = project();
    assert.equal(cluster.store.count('volume'), 1);
    report(cluster, 'n3', listing([`${PREFIX}-ab`]));
    end(cluster);
    cluster.advance(60_000);
    assert.equal(cluster.store.count('volume'), 0);
  }
});

test('a new generation starts after a prune, and only those that had data are guarded', () => {
  const { cluster } = stoppedWithTwoCopies();
  report(cluster, 'n3', listing([]));
  cluster.advance(60_000);
  cluster.scale(1);
  assertEndsOn(cluster, []);
  const node = cluster.store.get('node', 'n3');
  const object = { ...node, description: { ...node.description, featureLevel: LEVEL_0_4 } };
  cluster.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  cluster.update((spec) => ({ ...spec, task: { ...spec.task, volumeGeneration: 7 } }));
  assertEndsOn(cluster, ['n3']);
  const task = current(cluster);
  const isGuarded = (volumeGeneration?: number) =>
    hasAnonymousData(cluster.store, { ...task, spec: { ...task.spec, volumeGeneration } });
  assert.deepEqual([undefined, 7, 8].map(isGuarded), [true, true, false]);
});

/** After `up -V`, with only the earlier volume managed and reported. */
function renewed() {
  const task = makeTaskSpec({ container: { mounts: [{ type: 'volume', target: '/a', readOnly: false }] } });
  const site = new Site({ svc: { task, labels: { [PROJECT_LABEL]: 'true' } } });
  const old = `${PREFIX}-${'a'.repeat(12)}`;
  site.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  for (const { id, description } of [...site.store.all('node')])
    site.change('node', id, { description: { ...description, featureLevel: LEVEL_0_4 } });
  report(site, 'n3', listing([old]));
  site.manage(old);
  site.update((spec) => ({ ...spec, task: { ...spec.task, volumeGeneration: 7 } }));
  site.advance(60_000);
  return { site, old };
}

test('a pruned volume leaves its group only if a new generation has replaced it', () => {
  const { site, old } = renewed();
  site.manage(`${old}7`);
  for (const reported of [[old], []]) {
    report(site, 'n3', listing(reported));
    for (const one of [...site.store.all('managedVolume')])
      site.apply(planUpkeep(site.store, one, site.nowMs + 60_000));
    assert.deepEqual(volumeGroup(site.store, [`${old}7`], 'n3').names, [...reported, `${old}7`]);
  }
});

test('a failover gives up a generation that has no copy, and a move does not', () => {
  for (const [kind, expected] of [
    ['failover', [0]],
    ['move', [0, 7]],
  ]) {
    const { site, old } = renewed();
    const volumes = [{ id: old, name: old }];
    site.apply(switchOwner(site.store, { kind, volumes, fromNode: 'n3', toNode: 'n2' }));
    assert.deepEqual(site.store.get('volume', PREFIX).user.generations, expected);
  }
});

test('the earlier generation is in use while the update is open', () => {
  const { site, old } = renewed();
  assert.equal(isUnusedGeneration(site.store, old), true);
  site.change('service', 'svc', { updateStatus: { ...site.service().updateStatus, state: 'paused' } });
  assert.equal(isUnusedGeneration(site.store, old), false);
});

test('a task that starts on the node of abandoned data draws its slot there again', () => {
  const { cluster } = stoppedWithTwoCopies();
  report(cluster, 'n3', listing([]));
  cluster.scale(1);
  assertEndsOn(cluster, []);
  cluster.apply(planAbandonment(cluster.store, PREFIX, null).value);
  const record = cluster.store.all('volume').find(({ abandoned }) => abandoned);
  const [earlier] = cluster.tasks();
  const startedAt = (createdAt: number) =>
    mayHaveStartedAnew(
      cluster.store,
      { ...earlier, nodeId: record.nodeId, meta: { ...earlier.meta, createdAt } },
      record,
      record.nodeId,
    );
  assert.deepEqual([startedAt(cluster.nowMs - 1), startedAt(cluster.nowMs + 1)], [false, true]);
});
