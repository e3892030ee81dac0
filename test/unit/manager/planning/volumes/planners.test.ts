/** Volumes of n3 go to n2, which the scheduler would not choose. The test plays the controller. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import { chooseDestination } from '../../../../../src/manager/planning/volumes/destination.ts';
import { drainedGroups, drainMoves, retryMoves } from '../../../../../src/manager/planning/volumes/drain.ts';
import { volumeGroup } from '../../../../../src/manager/planning/volumes/group.ts';
import { relocationRefusal } from '../../../../../src/manager/planning/volumes/hold.ts';
import { planAbandonment } from '../../../../../src/manager/planning/volumes/abandon.ts';
import { rollBackOrPause } from '../../../../../src/manager/planning/update/failure-action.ts';
import { leftAnonymousWarnings } from '../../../../../src/manager/planning/update/anonymous-warnings.ts';
import { automaticRollback } from '../../../../../src/manager/planning/update/start.ts';
import { dirtySetOf } from '../../../../../src/manager/state/dirty-set.ts';
import { defaultRestartPolicy } from '../../../../../src/model/defaults.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { pinsOf, PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { taskConditions } from '../../../../../src/model/status/conditions.ts';
import { makeNetwork } from '../../../../support/fixtures/planner.ts';
import { N1, N2, N3, Site, using } from '../../../../support/fixtures/volume-site.ts';
import {
  current,
  DAY_MS,
  listing,
  place,
  places,
  removeNode,
  report,
  specWith,
} from '../../../../support/fixtures/volumes.ts';

const labels = { [PROJECT_LABEL]: 'true' };
const pinned = { constraints: ['node.id==n3'], volumeAffinity: 'required' } as const;
const job = { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } as const;
const shares = [{ kind: 'network', service: 'svc' }] as const;

test('a group has the volumes of all users and sharers, also without replicas', () => {
  const site = new Site({
    svc: using(['data', 'wal']),
    ship: using(['wal', 'spool']),
    side: using(['cache'], { shares }),
    other: using(['own']),
  });
  for (const stopped of ['other', 'ship', 'side', 'svc']) {
    site.scale(0, stopped);
    site.settle();
    for (const name of ['data', 'cache'])
      assert.deepEqual(volumeGroup(site.store, [name], N3).names, ['cache', 'data', 'spool', 'wal']);
  }
});

test('a destination is refused with the reason', () => {
  const refusalOf = (svc: Partial<ServiceSpec>): string => new Site({ svc }).refusal();
  assert.equal(refusalOf(using(['data', '/etc/localtime'])), '');
  assert.match(refusalOf(using(['data', '/srv'])), /svc also uses \/srv of node/);
  assert.match(refusalOf(using(['data', '/dev/sdb'])), /\/dev\/sdb/);
  assert.match(refusalOf(specWith({ placement: pinned })), /svc cannot run on .*constraints/);
  assert.match(refusalOf(specWith({ mode: { kind: 'global' } })), /global service/);

  const site = new Site();
  site.scale(2);
  site.settle();
  assert.match(site.refusal(N1), /volume data of another replica/);
  assert.deepEqual(chooseDestination(site.store, volumeGroup(site.store, ['data'], N3)), {
    ok: true,
    value: N2,
  });
  site.change('node', N2, { description: { ...site.node(N2).description, featureLevel: LEVEL_0_3 - 1 } });
  assert.match(site.refusal(), /too old/);
});

test('a volume does not move to a node whose overlay its service needs and is dead', () => {
  const site = new Site();
  const network = makeNetwork('app');
  site.apply([{ kind: 'create', table: 'network', object: network }]);
  const { spec } = site.store.byName('service', 'svc');
  const conditions = [{ type: 'NetworkUnavailable', reason: 'PortBlocked', message: '' }];
  site.change('node', N2, { description: { ...site.node(N2).description, conditions } });
  assert.equal(site.refusal(), '');
  const task = { ...spec.task, networks: [{ target: network.id, aliases: [] }] };
  site.change('service', site.store.byName('service', 'svc').id, { spec: { ...spec, task } });
  assert.match(site.refusal(), /svc cannot run on .*reaches no other node/);
});

test('the destination needs room for all users together', () => {
  const spec = specWith({ resources: { reservations: { nanoCpus: 1e9 } } });
  const site = new Site({ svc: spec, second: spec });
  const { description } = site.node(N2);
  site.change('node', N2, {
    description: { ...description, resources: { ...description.resources, nanoCpus: 1.5e9 } },
  });
  assert.match(site.refusal(), /insufficient resources/);
  site.scale(0, 'second');
  site.settle();
  assert.equal(site.refusal(), '');
});

test('nothing starts on a held volume, and all follow it despite a stale report and the history', () => {
  const restart = { ...defaultRestartPolicy, condition: 'none', maxAttempts: 1 } as const;
  const site = new Site({ svc: using(['data'], { restart }), side: using([], { shares }) });
  report(site, N2, listing([]));
  report(site, N3, listing(['data']));
  site.stopsAtOnce = false;
  site.hold();
  assert.match(site.status.waitsFor, /has not stopped/);
  site.stopsAtOnce = true;
  site.create(using(['data']), 'late');
  site.advance(DAY_MS);
  const all = (): string[] => ['svc', 'side', 'late'].flatMap((id) => places(site, id));
  assert.deepEqual(all(), []);
  const message = 'waiting for its volume: the move of data is in progress';
  assert.deepEqual(taskConditions(current(site)), [{ type: 'Waiting', reason: 'AwaitingVolume', message }]);
  site.finish();
  assert.deepEqual(all(), [N2, N2, N2]);
  assert.equal(current(site).restarts, undefined);
  site.setNode(N2, 'down');
  site.advance(DAY_MS);
  assert.deepEqual(all(), []);
});

test('a long hold fails no update', () => {
  const site = new Site();
  site.hold();
  site.updateImage('app:2');
  site.advance(3_600_000);
  site.finish();
  site.advance(60_000);
  assert.equal(site.service().updateStatus?.state, 'completed');
  assert.deepEqual(places(site), [N2]);
});

test('a budget, a running job and an image that cannot be pulled keep every task running', () => {
  const budgeted = new Site({
    svc: specWith({ disruptionBudget: { minAvailable: 1 } }),
    second: using(['data']),
  });
  budgeted.hold();
  assert.match(budgeted.status.waitsFor, /disruption budget of service svc/);
  assert.deepEqual(places(budgeted, 'second'), [N3]);
  budgeted.configure(N3, { availability: 'drain', moveVolumes: true, forceDrain: true });
  assert.equal(budgeted.status.waitsFor, '');

  const busy = new Site({ svc: using(['data']), dump: specWith({ mode: job }) });
  busy.hold();
  assert.equal(busy.status.waitsFor, 'dump uses the volume, and has not finished');
  assert.deepEqual(places(busy), [N3]);
  for (const task of busy.tasks('dump')) busy.report(task, 'complete');
  busy.settle();
  assert.equal(busy.status.waitsFor, '');

  const offline = new Site();
  offline.fate = ({ prepull }) => (prepull ? 'hang' : 'run');
  offline.hold();
  assert.match(offline.status.waitsFor, /pulling the image/);
  const status = { state: 'rejected', at: 0, message: '', error: 'no such image', isPrepull: true } as const;
  offline.apply([{ kind: 'report-task', id: current(offline).id, nodeId: N2, status }]);
  offline.settle();
  assert.match(relocationRefusal(offline.store, offline.operation) ?? '', /image of svc: no such image/);
  assert.deepEqual(places(offline), [N3]);
});

for (const spec of [{ availability: 'pause' }, { availability: 'drain', moveVolumes: true }] as const)
  for (const isDone of [false, true])
    test(`under ${spec.availability}, tasks run on their data after a move that ${isDone ? 'is done' : 'failed'}`, () => {
      const site = new Site({ svc: using([]), side: using(['data'], { shares }) });
      const first = current(site).id;
      site.configure(N3, spec);
      assert.equal(current(site).id, first);
      site.hold();
      site.advance(DAY_MS);
      if (isDone) site.finish();
      else site.change('volumeOperation', 'op', { phase: 'failed' });
      assert.deepEqual([...places(site), ...places(site, 'side')], isDone ? [N2, N2] : [N3, N3]);
    });

test('a drain that moves volumes takes no new task for a volume on which none has started', () => {
  const site = new Site({});
  site.fate = () => 'hang';
  site.create(using(['data']), 'svc');
  site.settle();
  const first = current(site);
  site.configure(first.nodeId as typeof N1, { availability: 'drain', moveVolumes: true });
  for (const id of [N1, N2, N3]) if (id !== first.nodeId) site.configure(id, { availability: 'pause' });
  site.report(first, 'rejected');
  site.advance(60_000);
  assert.equal(current(site).nodeId, '');
});

test('a drain goes on when the sharer whose volume it waited for ends before its start', () => {
  const site = new Site({ svc: using([]) });
  site.fate = () => 'hang';
  site.create(using(['data'], { shares }), 'side');
  site.settle();
  site.configure(N3, { availability: 'drain', moveVolumes: true });
  assert.deepEqual(places(site), [N3]);
  const dirty = site.store.derived(dirtySetOf);
  dirty.end();
  for (const task of site.active('side')) site.report(task, 'rejected');
  assert.ok(dirty.services.has(site.service().id));
  site.fate = () => 'run';
  site.advance(DAY_MS);
  assert.notDeepEqual(places(site), [N3]);
});

test('a drain names what cannot move, and repeats a failed move only on request', () => {
  const site = new Site({ svc: using(['data']), tied: using(['files', '/srv']), web: using([]) });
  site.manage('data', { failures: { move: { at: 0, message: 'no room' } } });
  site.configure(N3, { availability: 'drain', moveVolumes: true });
  site.report(current(site), 'failed');
  site.advance(DAY_MS);
  assert.deepEqual(
    ['svc', 'tied', 'web'].flatMap((id) => places(site, id)),
    [N3, N3, N1],
  );
  assert.deepEqual(
    [...drainedGroups(site.store, site.node(N3))].map(({ state }) => state),
    ['stuck', 'stuck'],
  );
  assert.deepEqual(drainMoves(site.store), []);
  site.apply(retryMoves(site.store, N3));
  assert.deepEqual(drainMoves(site.store), [{ name: 'data', node: N3, to: N2 }]);
});

test("a failover waits for the fence, and without one for a person's word", () => {
  const lost = (more: Parameters<typeof using>[1]): Site => {
    const site = new Site({ svc: using(['data'], more) });
    site.setNode(N3, 'down');
    site.hold({ kind: 'failover', cause: 'policy' });
    return site;
  };
  const fenced = lost({ whenCutOff: 'stop' });
  fenced.advance((fenced.status.wakeAt ?? 0) - fenced.nowMs - 1);
  assert.match(fenced.status.waitsFor, /lease/);
  fenced.advance(1);
  fenced.finish();
  assert.deepEqual(places(fenced), [N2]);

  const site = lost({});
  site.advance(DAY_MS);
  assert.match(site.status.waitsFor, /has no fence/);
  site.change('volumeOperation', 'op', { cause: 'user' });
  assert.match(site.status.notes.join(), /svc may still run/);
  site.finish();
  site.setNode(N3, 'ready');
  site.create(specWith({ placement: pinned }), 'late');
  site.updateImage('app:2');
  site.advance(DAY_MS);
  assert.deepEqual([places(site), places(site, 'late')], [[N2], []]);
  site.change('managedVolume', 'data', { formerNodes: [] });
  assert.deepEqual(places(site, 'late'), [N3]);
});

test('a restore revives the record of a removed node, also an abandoned one', () => {
  const site = new Site({ svc: specWith({ placement: { volumeAffinity: 'required' } }) });
  site.scale(0);
  site.settle();
  removeNode(site, N3);
  const abandonment = planAbandonment(site.store, 'data', null);
  assert.ok(abandonment.ok);
  site.apply(abandonment.value);
  site.hold({ kind: 'restore' });
  site.scale(1);
  site.advance(DAY_MS);
  assert.deepEqual(places(site), []);
  site.finish();
  assert.deepEqual(places(site), [N2]);
  assert.deepEqual(
    Array.from(site.store.all('volume'), ({ id }) => id),
    ['data/svc/1'],
  );
});

test('a task waits for a volume that is restored under a new name, or that a recovery has yet to restore', () => {
  const site = new Site({});
  site.hold({ kind: 'restore', isNew: true, toNode: N3, phase: 'working' });
  site.create(using(['data']));
  site.advance(DAY_MS);
  assert.deepEqual(places(site), []);
  site.change('volumeOperation', 'op', { phase: 'done' });
  assert.deepEqual(places(site), [N3]);

  for (const mode of [{ kind: 'replicated', replicas: 1 }, { kind: 'global' }] as const) {
    const recovered = new Site({ svc: specWith({ mode }) });
    recovered.manage('data', { awaitsRecovery: true });
    removeNode(recovered, N3);
    recovered.advance(DAY_MS);
    assert.deepEqual(places(recovered), []);
    recovered.hold({ kind: 'restore', cause: 'recovery' });
    recovered.finish();
    assert.ok(places(recovered).includes(N2));
  }
});

test("a project's pins follow, and no earlier spec pulls them back", () => {
  const site = new Site({
    svc: specWith({ labels, placement: pinned }),
    side: { labels, ...using([], { shares, placement: pinned }) },
  });
  site.updateImage('app:2');
  site.advance(60_000);
  site.hold();
  site.finish();
  site.change('managedVolume', 'data', { formerNodes: [] });
  site.rollback();
  site.advance(60_000);
  const { id } = current(site);
  place(site, pinned);
  site.advance(60_000);
  assert.deepEqual([...places(site), ...places(site, 'side'), ...pinsOf(site.service().spec)], [N2, N2, N2]);
  assert.equal(current(site).id, id);
});

test('a move takes the records of a machine that has rejoined, and ends if it joins once more', () => {
  const site = new Site();
  const rejoin = (id: string): void => {
    site.advance(1_000);
    site.addNode(id, { description: { ...site.node(N3).description, volumes: listing(['data']) } });
    site.change('node', id, { status: { ...site.node(N3).status, state: 'ready' } });
  };
  site.scale(0);
  site.settle();
  site.setNode(N3, 'down');
  rejoin('n4');
  site.manage('data', { nodeId: 'n4' as NodeId });
  site.hold({ fromNode: 'n4' as NodeId });
  assert.equal(relocationRefusal(site.store, site.operation), null);
  rejoin('n5');
  assert.match(relocationRefusal(site.store, site.operation) ?? '', /joined again/);
  site.finish();
  assert.equal(site.store.get('volume', 'data/svc/1')?.nodeId, N2);
});

test('anonymous volumes move, whatever the nodes still report', () => {
  const name = 'swarmd-anonymous-svc-1-0a';
  const site = new Site({ svc: { labels } });
  report(site, N3, listing([name, 'swarmd-anonymous-svc-1-0b']));
  site.hold({}, [...volumeGroup(site.store, [name], N3).names]);
  assert.equal(site.operation.volumes.length, 2);
  site.finish();
  assert.deepEqual(places(site), [N2]);
});

const ANONYMOUS = 'swarmd-anonymous-svc-1-0a';

for (const constraints of [[], pinned.constraints])
  for (const earlier of ['data', 'other'])
    test(`a rollback to volume ${earlier} with ${constraints.length} pins warns only if it leaves anonymous volumes`, () => {
      const placement = { ...pinned, constraints };
      const site = new Site({ svc: { labels, ...using([earlier], { placement }) } });
      site.update((spec) => ({ ...spec, ...using(['data', 'more'], { placement }) }));
      site.advance(60_000);
      report(site, N3, listing([ANONYMOUS, 'data', 'more', 'other']));
      site.hold({}, [ANONYMOUS, 'data', 'more']);
      site.finish();
      site.change('managedVolume', ANONYMOUS, { formerNodes: [] });
      const back = automaticRollback(site.service(), 'task', site.nowMs);
      assert.ok(back?.updateStatus);
      const next = rollBackOrPause(site.store, site.service(), back, back.updateStatus);
      site.setService(next);
      site.advance(60_000);
      // A pin has followed the move, so the rollback waits.
      assert.deepEqual(places(site), [earlier === 'data' || constraints.length > 0 ? N2 : N3]);
      const expected = earlier === 'data' ? /^$/ : /svc .* its anonymous volumes stay on \S*n2/;
      assert.match(next.updateStatus?.warnings?.join() ?? '', expected);
    });

test('the remedy for anonymous volumes that a constraint leaves behind brings the task back', () => {
  const site = new Site({ svc: { labels, ...using([], { placement: { volumeAffinity: 'required' } }) } });
  const hostOf = (id: NodeId): string => site.node(id).description.hostname;
  const runsOn = (id: NodeId): void => {
    site.advance(60_000);
    assert.deepEqual(places(site), [id]);
    report(site, id, listing([ANONYMOUS]));
  };
  runsOn(N3);
  const { spec } = site.service();
  const placement = { ...spec.task.placement, constraints: [`node.hostname==${hostOf(N1)}`] };
  const moved = { ...spec, task: { ...spec.task, placement } };
  const [warning = ''] = leftAnonymousWarnings(site.store, { ...site.service(), spec: moved });
  site.update(() => moved);
  runsOn(N1);

  // The task may have written newer data on n1, so undoing the change does not move it.
  site.rollback();
  runsOn(N1);
  const [, constraint] =
    /undo this change and add the constraint (\S+)/.exec(warning) ?? assert.fail(warning);
  place(site, { constraints: [constraint] });
  runsOn(N3);
  place(site, { constraints: [] });
  site.updateImage('new');
  runsOn(N3);
});

for (const [names, constraints, lastTaskAt] of [
  [['data'], pinned.constraints, 0],
  [['data'], pinned.constraints, Number.MAX_SAFE_INTEGER],
  [[], pinned.constraints, 0],
  [[], [], 0],
] as const)
  test(`no stale volume draws a service: ${names.length} named, ${constraints.length} pins, moved at ${lastTaskAt}`, () => {
    const site = new Site({ svc: { labels, ...using([...names], { placement: { constraints } }) } });
    site.manage(ANONYMOUS, { id: 'a', nodeId: N1, left: { nodeIds: [N3], lastTaskAt } });
    site.manage(ANONYMOUS);
    report(site, N1, listing([ANONYMOUS]));
    site.hold({}, [ANONYMOUS, ...names]);
    site.finish();
    assert.deepEqual(places(site), [N2]);
  });

for (const [kind, toNode] of [
  ['move', N2],
  ['restore', N1],
])
  test(`a ${kind} of an anonymous volume that its slot has left does not make it the current one`, () => {
    const site = new Site({ svc: { labels } });
    for (const id of [N1, N3]) report(site, id, listing([ANONYMOUS]));
    site.manage(ANONYMOUS, { nodeId: N1 });
    site.hold({ kind, fromNode: N1, toNode }, [ANONYMOUS]);
    site.finish();
    const { id, status } = site.up()[0];
    const container = { containerId: 'c', pid: 0, exitCode: 1 };
    site.apply([{ kind: 'report-task', id, nodeId: N3, status: { ...status, state: 'failed', container } }]);
    site.advance(60_000);
    assert.deepEqual(places(site), [N3]);
  });

test('a task does not start on an outdated anonymous volume because that is being moved', () => {
  const site = new Site({ svc: { labels } });
  for (const id of [N1, N3]) report(site, id, listing([ANONYMOUS]));
  site.manage(ANONYMOUS, { nodeId: N1 });
  site.hold({ fromNode: N1, phase: 'working' }, [ANONYMOUS]);
  site.updateImage('new');
  site.advance(60_000);
  assert.deepEqual([places(site), current(site).spec.container.image], [[N3], 'new']);
});

for (const [wasMoved, by] of [
  [false, 'name'],
  [true, 'name'],
  [true, 'id'],
] as const)
  test(`a stopped slot does not guess between anonymous volumes, of which ${wasMoved ? 'one' : 'none'} was moved, and a node's ${by} chooses`, () => {
    const site = new Site({ svc: { labels } });
    for (const id of [N1, N3]) report(site, id, listing([ANONYMOUS]));
    if (wasMoved) site.manage(ANONYMOUS, { nodeId: N1, left: { nodeIds: [N3], lastTaskAt: 0 } });
    for (const replicas of [0, 1]) {
      site.scale(replicas);
      site.advance(DAY_MS);
    }
    assert.deepEqual(places(site), []);
    assert.match(current(site).status.error, /n1 and \S*n3 .*; to choose, constrain the service/);
    place(
      site,
      by === 'id' ? pinned : { constraints: [`node.hostname==${site.node(N3).description.hostname}`] },
    );
    site.advance(60_000);
    assert.deepEqual(places(site), [N3]);
  });

test('a pin does not follow an anonymous volume that its slot has since left', () => {
  const site = new Site({ svc: { labels } });
  for (const id of [N1, N3]) report(site, id, listing([ANONYMOUS]));
  site.manage(ANONYMOUS, { nodeId: N1, left: { nodeIds: [N3], lastTaskAt: 0 } });
  place(site, pinned);
  site.advance(60_000);
  assert.deepEqual(places(site), [N3]);
});

test('a stopped slot starts where its anonymous volumes were moved', () => {
  const site = new Site({ svc: { labels } });
  report(site, N3, listing([ANONYMOUS]));
  site.scale(0);
  site.advance(DAY_MS);
  site.hold({}, [ANONYMOUS]);
  site.finish();
  site.scale(1);
  site.advance(60_000);
  assert.deepEqual(places(site), [N2]);
});

test('removing the former owner abandons nothing', () => {
  const site = new Site({ svc: using(['data'], {}) });
  report(site, N3, listing(['data']));
  site.setNode(N3, 'down');
  site.hold({ kind: 'failover' });
  site.finish();
  assert.equal(removeNode(site, N3), null);
  assert.deepEqual(places(site), [N2]);
});

for (const gang of [false, true])
  test(`${gang ? 'a gang' : 'a task'} that waits for a hold keeps its room from lower priorities`, () => {
    const site = new Site({ svc: using(['data-1']) });
    const { nanoCpus } = site.node(N3).description.resources;
    const part = (share: number) =>
      ({ placement: pinned, resources: { reservations: { nanoCpus: nanoCpus * share } } }) as const;
    site.create({ ...using([], part(0.5)), priority: -1 }, 'low');
    site.hold({ kind: 'backup', toNode: N3 }, ['data-1']);
    const mode = { ...job, maxConcurrent: 2, totalCompletions: 2, gang: true } as const;
    site.create({ ...using(['data-{{.Task.Slot}}'], part(gang ? 0.5 : 1)), ...(gang && { mode }) }, 'top');
    site.advance(60_000);
    assert.equal(site.tasks('low').filter(({ preemptedBy }) => preemptedBy).length, 1);
    site.change('volumeOperation', 'op', { phase: 'done' });
    assert.equal(site.tasks('top').filter(({ status }) => status.state === 'running').length, gang ? 2 : 1);
  });

test('a hold charges a budget once for a task that shares with another', () => {
  const mode = { kind: 'replicated', replicas: 2 } as const;
  const site = new Site({
    svc: { ...using(['data-{{.Task.Slot}}']), mode },
    side: { ...using([], { shares }), mode, disruptionBudget: { minAvailable: 1 } },
  });
  site.hold({ kind: 'backup', toNode: N3 }, ['data-1']);
  assert.equal(site.status.waitsFor, '');
});

test('a gang leaves a node to the member whose data is there', () => {
  const site = new Site({});
  site.create(using(['data-{{.Task.Slot}}']));
  site.advance(60_000);
  site.scale(0);
  site.settle();
  const mode = { ...job, maxConcurrent: 2, totalCompletions: 2, gang: true } as const;
  site.create({ ...using(['data-{{.Task.Slot}}'], { placement: { maxReplicasPerNode: 1 } }), mode }, 'gang');
  site.advance(60_000);
  assert.equal(site.tasks('gang').filter(({ status }) => status.state === 'running').length, 2);
});
