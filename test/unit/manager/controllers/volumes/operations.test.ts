/** Operations that people ask for, and what may happen to their services meanwhile. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../../../src/base/errors.ts';
import { listVolumes } from '../../../../../src/manager/api/volumes/list.ts';
import { mayRead } from '../../../../../src/manager/controllers/volumes/core/copies.ts';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { recovering } from '../../../../../src/manager/planning/replacement/recovery.ts';
import { openOperations } from '../../../../../src/manager/state/managed-volumes.ts';
import { volumeConditions } from '../../../../../src/manager/state/volume-conditions.ts';
import { volumeHold } from '../../../../../src/manager/state/volume-holds.ts';
import { OWN_CALLER } from '../../../../../src/model/access/caller.ts';
import type { TaskId } from '../../../../../src/model/ids.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import type { StepName } from '../../../../../src/model/volumes/steps.ts';
import { mountOf, N1, N2, N3, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';
import { current, place, removeNode } from '../../../../support/fixtures/volumes.ts';

const name = 'data';
const MOVE = { kind: 'move', name, to: N2 } as const;
const BACKUP = { kind: 'backup', name, target: 'offsite' } as const;
const COPIES = { copies: { count: 1, everyMs: 60_000 } };

/** Steps of this kind wait, after their effect, until the result is called. */
function pauseAfter(rig: VolumeRig, step: StepName): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  rig.nodes.after = (_node, request) => (request.step === step ? promise : undefined);
  return resolve;
}

test('a cluster without policies or operations sets no timer', async () => {
  assert.equal((await VolumeRig.start()).timersSet, 0);
});

test('a move takes the last write along, keeps the old data, and leaves no repository', async () => {
  const rig = await VolumeRig.start();
  const resume = pauseAfter(rig, 'stage');
  const id = rig.request(MOVE);
  await rig.pass(1_000);
  assert.deepEqual(
    [
      [N1, N2],
      [N1, N3],
      [N3, N2],
    ].map(([owner = '', reader = '']) => mayRead(rig.view, rig.volume().id, owner, reader)),
    [true, false, false],
  );
  rig.write('last');
  resume();
  assert.match((await rig.run(id)).notes.join(), /host-n1 is kept as volume data\.kept/);
  assert.equal(rig.seen(), 'n2 last last');
  assert.equal(rig.disk(N1), 'data.kept=last wal.kept=last');
  for (const disk of rig.nodes.disks.values()) assert.equal(disk.repositories.size, 0);
  assert.equal(mayRead(rig.view, rig.volume().id, N1, N2), false);
  rig.write('later');
  await rig.run({ ...MOVE, to: N1 });
  assert.equal(rig.seen(), 'n1 later later');
});

test('requests that cannot work are refused with the reason', async () => {
  const rig = await VolumeRig.start();
  rig.changeNode(N3, ({ description }) => ({ description: { ...description, featureLevel: 7 } }));
  assert.match(rig.refusal({ ...MOVE, name: 'other' }), /no local volume other/);
  assert.match(rig.refusal({ ...MOVE, to: N1 }), /already on/);
  assert.match(rig.refusal({ ...MOVE, to: N3 }), /host-n3 runs swarmd .*upgrade/);
  assert.match(rig.refusal({ kind: 'backup', name }), /--to offsite/);
  assert.match(rig.refusal({ ...BACKUP, target: 'other' }), /target not found/);
  assert.match(rig.refusal({ kind: 'restore', name }), /has no backup/);
  assert.match(rig.refusal({ kind: 'failover', name }), /is up and has/);
  assert.match(rig.refusal({ kind: 'cancel', name }), /no operation/);
  await rig.run(BACKUP);
  assert.match(rig.refusal({ kind: 'restore', name, at: 1 }), /no such backup/);
  assert.match(rig.refusal({ kind: 'restore', name, as: 'wal' }), /already exists/);
  rig.nodes.disk(N2).freeBytes = 1_500;
  assert.match((await rig.run(MOVE)).error, /free space/);
  rig.cluster.scale(2);
  await rig.pass(1_000);
  assert.match(rig.refusal(BACKUP), /on 2 nodes; choose one with --node/);
  rig.setState(N1, 'down');
  assert.match(rig.refusal({ ...BACKUP, node: 'host-n1' }), /host-n1 is down/);
});

test('of two requests at once only one applies, whether or not the volume is managed yet', async () => {
  const rig = await VolumeRig.start();
  for (let round = 0; round < 2; round++) {
    const [second, id] = [rig.plan({ ...MOVE, name: 'wal' }), rig.request(BACKUP)];
    assert.ok(second.ok);
    assert.throws(() => rig.cluster.apply(second.value.actions));
    assert.match(rig.refusal(MOVE), /a backup of volume data is in progress/);
    await rig.run(id);
  }
});

test("a request pre-empts a policy's copy, which is no failure of it", async () => {
  const rig = await VolumeRig.start(COPIES);
  pauseAfter(rig, 'pull');
  await rig.pass(60_000);
  assert.equal(openOperations(rig.view)[0]?.kind, 'copy');
  assert.equal((await rig.run(BACKUP)).phase, 'done');
  assert.deepEqual(rig.volume().failures, {});
});

test('a node runs two backups at once, and a move beside them', async () => {
  const rig = await VolumeRig.start();
  for (const one of ['a', 'b', 'c']) rig.nodes.disk(N1).volumes.set(one, one);
  await rig.pass(0);
  const resume = pauseAfter(rig, 'capture');
  const ids = [...['a', 'b', 'c'].map((one) => rig.request({ ...BACKUP, name: one })), rig.request(MOVE)];
  await rig.pass(2_000);
  assert.deepEqual(
    ids.map((id) => rig.operation(id).phase),
    ['working', 'working', 'queued', 'working'],
  );
  resume();
  for (const id of ids) assert.equal((await rig.run(id)).phase, 'done');
});

const changes: Record<string, [change: (rig: VolumeRig) => void, error: RegExp, seen: string]> = {
  'the service is updated': [(rig) => rig.cluster.updateImage('next'), /^$/, 'n2 one one'],
  'the service is scaled to zero': [(rig) => rig.cluster.scale(0), /^$/, ''],
  'the service is removed': [(rig) => rig.cluster.remove(), /^$/, ''],
  'a constraint excludes the destination': [
    (rig) => place(rig.cluster, { constraints: ['node.id!=n2'] }),
    /cannot run on/,
    'n1 one one',
  ],
  'the destination is lost': [(rig) => rig.setState(N2, 'down'), /host-n2 is down/, 'n1 one one'],
};
for (const [title, [change, error, seen]] of Object.entries(changes))
  for (const step of ['stage', 'activate'] as const)
    test(`${title} during the ${step} step of a move`, async () => {
      const rig = await VolumeRig.start();
      const [resume, id] = [pauseAfter(rig, step), rig.request(MOVE)];
      await rig.pass(1_000);
      change(rig);
      await rig.pass(1_000);
      resume();
      assert.match((await rig.run(id)).error, error);
      assert.equal(rig.seen(), seen);
      assert.equal(rig.disk(rig.volume().nodeId), 'data=one wal=one');
    });

test('a volume that the service gains during a move is not left behind', async () => {
  const rig = await VolumeRig.start();
  const [resume, id] = [pauseAfter(rig, 'stage'), rig.request(MOVE)];
  const mounts = ['data', 'wal', 'more'].map(mountOf);
  rig.cluster.update((spec) => ({
    ...spec,
    task: { ...spec.task, container: { ...spec.task.container, mounts } },
  }));
  await rig.pass(1_000);
  resume();
  assert.match((await rig.run(id)).error, /also use volume more/);
  assert.equal(rig.seen(), 'n1 one one empty');
});

test('a task that ran on the source after the last capture prevents the switch, however briefly', async () => {
  const rig = await VolumeRig.start();
  const stray = { ...current(rig.cluster), id: 'stray' as TaskId };
  const [resume, id] = [pauseAfter(rig, 'activate'), rig.request(MOVE)];
  await rig.pass(1_000);
  rig.cluster.apply([{ kind: 'create', table: 'task', object: stray }]);
  rig.write('late');
  rig.cluster.apply([{ kind: 'delete', table: 'task', id: stray.id, expect: null }]);
  resume();
  assert.equal((await rig.run(id)).phase, 'failed');
  assert.equal(rig.seen(), 'n1 late late');
});

test('a hold ends if tasks do not stop, or a step makes no progress', async () => {
  const rig = await VolumeRig.start();
  rig.cluster.stopsAtOnce = false;
  assert.match((await rig.run(MOVE)).error, /has not stopped/);
  rig.cluster.stopsAtOnce = true;
  const progress = { activity: 'renaming', doneBytes: 0, totalBytes: null };
  let beat = (): void => {};
  rig.nodes.before = (_node, { step }, _signal, onProgress) => {
    if (step !== 'activate') return undefined;
    beat = () => onProgress(progress);
    return new Promise(() => {});
  };
  const id = rig.request(MOVE);
  for (let minute = 0; minute < 18; minute++) {
    await rig.pass(60_000, 60_000);
    beat();
    if (minute === 10) assert.deepEqual(rig.controller.progressOf(id), progress);
  }
  assert.match(rig.operation(id).error, /no progress/);
  assert.equal(rig.seen(), 'n1 one one');
});

test("only the owner's answer ends the replacement of its data", async () => {
  const rig = await VolumeRig.start();
  await rig.run(BACKUP);
  rig.write('two');
  const [resume, id] = [pauseAfter(rig, 'activate'), rig.request({ kind: 'restore', name })];
  await rig.pass(1_000);
  rig.setState(N1, 'down');
  await rig.pass(3_600_000);
  assert.match(rig.refusal({ kind: 'cancel', name }), /cannot be cancelled/);
  resume();
  rig.setState(N1, 'ready');
  assert.equal((await rig.run(id)).phase, 'done');
  assert.equal(rig.disk(N1), 'data.kept=two data=one wal.kept=two wal=one');
});

test('a backup has the time at which it began, and a restore to a time takes one capture', async () => {
  const rig = await VolumeRig.start();
  const [resume, id, at] = [pauseAfter(rig, 'capture'), rig.request(BACKUP), rig.cluster.nowMs];
  await rig.pass(30_000);
  resume();
  await rig.run(id);
  assert.equal(rig.backups()[0]?.at, at);
  rig.write('two');
  await rig.run(BACKUP);
  await rig.run({ kind: 'restore', name: 'wal', at });
  assert.equal(rig.seen(), 'n1 one one');
});

test('a backup under a new name draws the service that mounts it, and stops nothing', async () => {
  const rig = await VolumeRig.start();
  const task = current(rig.cluster);
  await rig.run(BACKUP);
  await rig.run({ kind: 'restore', name, as: 'new', to: N3 });
  rig.deploy('trial', ['new']);
  await rig.pass(3_000);
  assert.equal(rig.cluster.up('trial')[0]?.nodeId, N3);
  assert.equal(rig.disk(N3), 'new=one');
  assert.equal(current(rig.cluster).id, task.id);
});

test('the volumes of a removed node are verified and restored elsewhere, into a new repository', async () => {
  const rig = await VolumeRig.start();
  await rig.run(BACKUP);
  rig.setState(N1, 'down');
  removeNode(rig.cluster, N1);
  assert.equal((await rig.run({ kind: 'verify', name })).error, '');
  await rig.run({ kind: 'restore', name });
  assert.equal(rig.seen(), 'n2 one one');
  await rig.run(BACKUP);
  rig.nodes.remotes.get(`/backups/${rig.backups()[1]?.path}`)?.clear();
  assert.match((await rig.run({ kind: 'verify', name })).error, /damaged/);
  assert.deepEqual(
    rig.backups().map(({ verified }) => verified?.error),
    ['', 'a snapshot is missing'],
  );
});

for (const fate of ['is damaged', 'has vanished'])
  test(`backups start a new repository once verify finds that theirs ${fate}`, async () => {
    const rig = await VolumeRig.start(undefined, [name]);
    await rig.run(BACKUP);
    for (const repository of rig.nodes.remotes.values()) repository.clear();
    if (fate === 'has vanished') {
      rig.nodes.remotes.clear();
      assert.match((await rig.run(BACKUP)).error, /swarmd volume verify/);
    }
    assert.match((await rig.run({ kind: 'verify', name })).error, /damaged/);
    assert.equal((await rig.run(BACKUP)).error, '');
    assert.equal(new Set(rig.backups().map(({ path }) => path)).size, 2);
  });

test('a restore that meets damage records it, so the next backup starts a new repository', async () => {
  const rig = await VolumeRig.start(undefined, [name]);
  await rig.run(BACKUP);
  rig.nodes.before = (_node, { step }) => {
    if (step === 'stage') throw new SwarmdError('CORRUPT', 'it is damaged');
  };
  assert.match((await rig.run({ kind: 'restore', name, as: 'check' })).error, /volume verify data/);
  await rig.run(BACKUP);
  const [next, first] = rig.backups();
  assert.match(first?.verified?.error ?? '', /damaged/);
  assert.notEqual(next?.path, first?.path);
});

test("a project's service follows a restore, and is told of the anonymous volume that stays on the lost node", async () => {
  const rig = await VolumeRig.start({ backup: { to: 'offsite' } }, [name]);
  const [service, anonymous] = [rig.cluster.service(), 'swarmd-anonymous-svc-1-0a'];
  const object = { ...service, spec: { ...service.spec, labels: { [PROJECT_LABEL]: 'true' } } };
  rig.cluster.apply([{ kind: 'update', table: 'service', object, expect: service.meta.version }]);
  place(rig.cluster, { constraints: ['node.id==n1'], volumeAffinity: 'required' });
  rig.nodes.disk(N1).volumes.set(anonymous, 'one');
  await rig.pass(60_000);
  assert.deepEqual(listVolumes(rig.view, OWN_CALLER, { name: anonymous }, 0).volumes[0]?.serviceIds, ['svc']);
  await rig.run(BACKUP);
  assert.equal((await rig.run(MOVE)).volumes.length, 2);
  assert.match(rig.refusal({ kind: 'restore', name, to: N3 }), /anonymous.*then move/);
  rig.setState(N2, 'down');
  await rig.pass(60_000);
  assert.match(
    JSON.stringify(current(rig.cluster).status),
    /to keep all the data, .*lose newer writes.*volume restore data.*lose all the data.*volume abandon data/,
  );
  assert.match((await rig.run({ kind: 'restore', name, to: N3 })).notes.join(), /anonymous.*starts empty/);
  assert.equal(rig.seen(), 'n3 one');
});

test('a restore does not silently discard a newer copy of a lost volume', async () => {
  const rig = await VolumeRig.start(COPIES);
  await rig.run(BACKUP);
  await rig.pass(60_000);
  rig.setState(N1, 'down');
  assert.match(rig.refusal({ kind: 'restore', name }), /copy on node host-n2 is newer/);
  assert.equal(rig.refusal({ kind: 'restore', name, backupId: rig.backups()[0]?.id }), '');
});

test('a failover tells of anonymous volumes that the lost node never reported', async () => {
  const rig = await VolumeRig.start(COPIES, [name]);
  await rig.pass(60_000);
  const [service, task] = [rig.cluster.service(), current(rig.cluster)];
  const object = { ...service, spec: { ...service.spec, labels: { [PROJECT_LABEL]: 'true' } } };
  const status = {
    ...task.status,
    container: { ...task.status.container, hasLastingVolumes: true },
  } as typeof task.status;
  rig.cluster.apply([
    { kind: 'update', table: 'service', object, expect: service.meta.version },
    { kind: 'update', table: 'task', object: { ...task, status }, expect: task.meta.version },
  ]);
  rig.setState(N1, 'down');
  assert.match(rig.refusal({ kind: 'failover', name, cause: 'policy' }), /anonymous.*volume failover data/);
  assert.match((await rig.run({ kind: 'failover', name })).notes.join(), /anonymous.*start empty/);
});

test('a failover needs copies of one capture and of the present epoch', async () => {
  const rig = await VolumeRig.start(COPIES);
  rig.setState(N1, 'down');
  const wal = rig.volume('wal');
  rig.cluster.apply([
    put('managedVolume', { ...wal, copies: wal.copies.map((one) => ({ ...one, operationId: 'other' })) }),
  ]);
  assert.match(rig.refusal({ kind: 'failover', name }), /from the same moment/);
  rig.cluster.apply([put('managedVolume', { ...rig.volume(), epoch: rig.volume().epoch + 1 })]);
  assert.match(rig.refusal({ kind: 'failover', name }), /no standby copy/);
  assert.doesNotMatch(
    volumeConditions(rig.view, rig.volume(), rig.cluster.nowMs)[0]?.hint ?? assert.fail(),
    /failover/,
  );
});

test('a failover gives way to an owner that returns in time', async () => {
  const rig = await VolumeRig.start(COPIES);
  rig.write('two');
  rig.setState(N1, 'down');
  const [resume, id] = [pauseAfter(rig, 'activate'), rig.request({ kind: 'failover', name })];
  await rig.pass(1_000);
  rig.setState(N1, 'ready');
  resume();
  assert.match((await rig.run(id)).error, /is back/);
  assert.equal(rig.seen(), 'n1 two two');
});

/** Recovers the cluster from its state at a step of an operation. The destination is down. */
async function recoveredAt(step: StepName, kind: 'move' | 'failover'): Promise<[VolumeRig, string]> {
  const rig = await VolumeRig.start(kind === 'failover' ? COPIES : undefined);
  if (kind === 'failover') rig.setState(N1, 'down');
  const [resume, id] = [pauseAfter(rig, step), rig.request({ ...MOVE, kind })];
  await rig.pass(1_000);
  await rig.controller.stop();
  resume();
  if (step === 'activate') rig.nodes.disk(N2).volumes.set(name, 'live');
  for (const one of rig.view.all('cluster'))
    rig.cluster.apply([
      { kind: 'update', table: 'cluster', object: recovering(one), expect: one.meta.version },
    ]);
  rig.setState(N1, 'ready');
  rig.setState(N2, 'down');
  rig.changeLeader();
  await rig.pass(600_000);
  return [rig, id];
}

for (const kind of ['move', 'failover'] as const) {
  for (const step of ['stage', 'activate'] as const)
    test(`a cluster that is recovered from the ${step} of a ${kind} goes on with the data that tasks wrote since`, async () => {
      const [rig, id] = await recoveredAt(step, kind);
      const { volumes, epoch = 0 } = rig.operation(id);
      for (const one of volumes) {
        rig.nodes.disk(N2).activated.set(one.id, { epoch, keptAs: [] });
        rig.nodes.disk(N2).volumes.set(one.name, 'live');
      }
      // Here, the task of a move that has not held it still runs.
      if (kind === 'failover' || step === 'activate') assert.equal(rig.seen(), '');
      rig.setState(N2, 'ready');
      assert.equal((await rig.run(id)).error, '');
      assert.deepEqual([rig.seen(), rig.disk(N1)], ['n2 live live', 'data.kept=one wal.kept=one']);
    });

  test(`a recovered cluster gives up a ${kind} that never reached its switch`, async () => {
    const [rig, id] = await recoveredAt('stage', kind);
    rig.setState(N2, 'ready');
    assert.match((await rig.run(id)).error, /was recovered/);
    assert.deepEqual([rig.seen(), rig.disk(N2)], ['n1 one one', '']);
  });
}

for (const step of ['stage', 'activate'] as const)
  test(`cancelling a move that a recovered cluster knows up to its ${step} sets the destination's data aside`, async () => {
    const [rig] = await recoveredAt(step, 'move');
    rig.nodes.disk(N2).volumes.set(name, 'live').set('wal', 'one');
    assert.match((await rig.run({ kind: 'cancel', name })).notes.join(), /other nodes.*set aside/);
    assert.equal(rig.seen(), 'n1 one one');
    rig.setState(N2, 'ready');
    await rig.pass(10_000);
    assert.equal(rig.disk(N2), 'data.kept=live wal.kept=one');
    assert.equal((await rig.run(MOVE)).error, '');
    assert.equal(rig.disk(N2), 'data.kept=live data=one wal.kept=one wal=one');
  });

test('backups go on after a restore that a recovered cluster has forgotten', async () => {
  const rig = await VolumeRig.start({ backup: { to: 'offsite', schedule: '* * * * *' } });
  rig.nodes.disk(N1).epochs.set(rig.volume().id, rig.volume().epoch + 500);
  await rig.pass(90_000);
  assert.notEqual(rig.backups().length, 0);
});

test('the mode live of a dump does not extend to the database beside it', async () => {
  const rig = await VolumeRig.start(undefined, ['data', 'dump']);
  const [service = assert.fail()] = rig.view.all('service');
  const dump = {
    source: 'dump',
    backup: { to: 'offsite' },
    capture: { mode: 'live', maxPauseMs: 1 },
  } as const;
  const object = { ...service, spec: { ...service.spec, volumePolicies: [dump] } };
  rig.cluster.apply([{ kind: 'update', table: 'service', object, expect: service.meta.version }]);
  assert.equal((await rig.run({ kind: 'backup', name: 'dump' })).capture.mode, 'live');
  assert.equal((await rig.run({ kind: 'backup', name, target: 'offsite' })).capture.mode, 'pause');
});

test('outdated data that cannot be set aside is reported, and no task gets it', async () => {
  const rig = await VolumeRig.start(undefined, [name]);
  rig.nodes.before = (_node, { step }) => assert.notEqual(step, 'setAside', 'a container has it');
  await rig.run({ kind: 'move', name, to: N2 });
  await rig.pass(60_000);
  assert.match(rig.volume().failures.cleanup?.message ?? '', /^node host-n1: a container has it/);
  const [{ id }, [task = assert.fail()]] = [rig.volume(), rig.cluster.up()];
  assert.match(volumeHold(rig.view, task, N1) ?? '', /could not be set aside.*volume inspect data/);

  rig.cluster.apply([put('managedVolume', { ...rig.volume(), removed: true })]);
  assert.notEqual(volumeHold(rig.view, task, N1), null, 'also once the volume is removed');
  const { removed: _undone, ...volume } = rig.view.get('managedVolume', id) ?? assert.fail();
  rig.cluster.apply([put('managedVolume', volume)]);

  rig.nodes.before = () => {};
  await rig.pass(90_000);
  assert.deepEqual([rig.volume().failures, volumeHold(rig.view, task, N1)], [{}, null]);
});

test("a recovery's failed restore is reported, names another target, and gives way to it", async () => {
  const rig = await VolumeRig.start({ backup: { to: 'offsite' } });
  const [target = assert.fail()] = rig.view.all('backupTarget');
  rig.cluster.apply([
    { kind: 'create', table: 'backupTarget', object: { ...target, id: 'lost', url: '/lost' } },
  ]);
  await rig.run({ kind: 'backup', name });
  rig.write('two');
  await rig.run({ kind: 'backup', name, target: 'lost' });
  for (const path of rig.nodes.remotes.keys()) if (path.startsWith('/lost')) rig.nodes.remotes.delete(path);
  rig.setState(N1, 'down');
  const recovery = { kind: 'restore', name, cause: 'recovery' } as const;
  const chosen = { kind: 'restore', name, target: 'offsite', to: N2 } as const;
  const first = rig.request(recovery);
  assert.match(rig.refusal(chosen), /in progress/);
  assert.match((await rig.run(first)).error, /is at lost, and a restore with --from offsite/);
  const [condition] = volumeConditions(rig.view, rig.volume(), rig.cluster.nowMs);
  assert.match(`${condition?.message} ${condition?.hint}`, /its restore failed .*volume inspect data/);
  rig.request(recovery);
  assert.equal((await rig.run(chosen)).error, '');
  assert.equal(rig.seen(), 'n2 one one');
});

test('a volume that joins a group is copied at once, and until then does not block a failover', async () => {
  const rig = await VolumeRig.start({ copies: { count: 1, everyMs: 3_600_000 } });
  const forget = (): void => rig.cluster.apply([put('managedVolume', { ...rig.volume('wal'), copies: [] })]);
  await rig.run(BACKUP);
  const service = rig.cluster.service();
  const object = {
    ...service,
    spec: { ...service.spec, volumePolicies: service.spec.volumePolicies?.slice(0, 1) ?? [] },
  };
  rig.cluster.apply([{ kind: 'update', table: 'service', object, expect: service.meta.version }]);
  forget();
  await rig.pass(3_000);
  assert.equal(rig.volume('wal').copies.length, 1);
  forget();
  rig.setState(N1, 'down');
  assert.match(
    (await rig.run({ kind: 'failover', name })).notes.join(),
    /has no copy; .* volume restore wal/,
  );
  assert.match(
    rig.refusal({ kind: 'restore', name: 'wal', to: N3 }),
    /also use volume data, which is on node host-n2/,
  );
  await rig.run({ kind: 'restore', name: 'wal' });
  assert.equal(rig.seen(), 'n2 one one');
});
