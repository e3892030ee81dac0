/** What the volume controller does by itself. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { planForgetting } from '../../../../../src/manager/controllers/volumes/core/retention.ts';
import { planAbandonment } from '../../../../../src/manager/planning/volumes/abandon.ts';
import { backupsOf } from '../../../../../src/manager/state/managed-volumes.ts';
import { utcText } from '../../../../../src/model/cron.ts';
import type { BackupTarget } from '../../../../../src/model/volumes/objects.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';
import { KEPT_BACKUPS_MAX, type Retention } from '../../../../../src/model/volumes/policy.ts';
import { retained } from '../../../../../src/model/volumes/retention.ts';
import { N1, N2, N3, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';
import { current, DAY_MS, place, removeNode } from '../../../../support/fixtures/volumes.ts';

const name = 'data';
const MINUTE_MS = 60_000;
const backup = { to: 'offsite', schedule: '* * * * *', keep: { last: 2 } };
const copies = { count: 1, everyMs: MINUTE_MS };
const AUTOMATIC = { copies: { ...copies, failover: { afterMs: 2 * MINUTE_MS, maxLossMs: 5 * MINUTE_MS } } };

const holders = (rig: VolumeRig): string[] => rig.volume().copies.map(({ nodeId }) => nodeId);
const stored = (rig: VolumeRig): string[] => [
  ...(rig.nodes.remotes.get(`/backups/${rig.backups()[0]?.path}`)?.values() ?? []),
];

function failing(rig: VolumeRig, step: string): void {
  rig.nodes.before = (nodeId, request) => assert.notEqual(`${request.step} ${nodeId}`, step);
}

function changeTarget(rig: VolumeRig, change: Partial<BackupTarget>): void {
  for (const one of rig.view.all('backupTarget'))
    rig.cluster.apply([
      { kind: 'update', table: 'backupTarget', object: { ...one, ...change }, expect: one.meta.version },
    ]);
}

test('retention keeps the newest of each period that has a backup', () => {
  const times = [
    '2024-03-04T01:00',
    '2024-03-04T00:00',
    '2024-03-03T23:00',
    '2024-02-29T12:00',
    '2024-01-01T00:00',
    '2023-12-31T23:59',
  ];
  const all = times.map((time, rank) => ({ at: Date.parse(`${time}Z`), rank }));
  assert.deepEqual(
    all.map(({ at }) => utcText(at)),
    times.map((time) => `${time}:00Z`),
  );
  const kept = (keep: Retention): string => Array.from(retained(all, keep), ({ rank }) => rank).join('');
  assert.deepEqual(
    [{}, { last: 3 }, { hourly: 2 }, { daily: 3 }, { weekly: 3 }, { monthly: 2 }, { last: 2, yearly: 9 }].map(
      kept,
    ),
    ['0', '012', '01', '023', '024', '03', '015'],
  );
});

test('scheduled backups expire, also those that the target did not delete at first', async () => {
  const rig = await VolumeRig.start({ backup });
  failing(rig, 'forget n1');
  await rig.pass(5 * MINUTE_MS);
  assert.deepEqual([rig.backups().length, stored(rig).length, rig.volume().failures], [2, 5, {}]);
  failing(rig, '');
  await rig.pass(15 * MINUTE_MS);
  await rig.pass(1_000);
  assert.deepEqual([stored(rig).length, rig.view.count('volumeOperation')], [2, 10]);
});

test("retention spares what the cluster's backup names, and a former cluster's snapshots", async () => {
  const rig = await VolumeRig.start({ backup });
  await rig.pass(2 * MINUTE_MS);
  const [named] = rig.backups();
  changeTarget(rig, {
    recoveredAt: rig.cluster.nowMs,
    clusterBackup: { at: 0, index: rig.view.index, snapshot: '' },
  });
  rig.write('two');
  await rig.pass(5 * MINUTE_MS);
  assert.deepEqual(rig.backups().slice(2), [named]);
  assert.deepEqual(stored(rig), ['one', 'one', 'two', 'two']);
});

test('retention spares a backup that is being restored, and damaged ones displace no good one', async () => {
  const rig = await VolumeRig.start({ backup: { to: 'offsite', keep: { last: 2 } } });
  for (const content of ['a', 'b', 'c']) {
    rig.write(content);
    await rig.run({ kind: 'backup', name });
    const [newest] = rig.backups();
    if (newest && content === 'b')
      rig.cluster.apply([put('volumeBackup', { ...newest, verified: { at: 0, error: 'bad' } })]);
  }
  assert.deepEqual(stored(rig), ['a', 'b', 'c']);
  rig.request({ kind: 'backup', name });
  await rig.run({ kind: 'restore', name, as: 'new', backupId: rig.backups()[2]?.id });
  assert.match(rig.disk(N1), /new=a/);
});

test('failures are retried ever later, also by a new leader, until a success clears them', async () => {
  const rig = await VolumeRig.start({ backup });
  failing(rig, 'capture n1');
  for (let i = 0; i < 8; i++) {
    await rig.pass(MINUTE_MS, 5_000);
    rig.changeLeader();
  }
  assert.equal(rig.steps.length, 6);
  failing(rig, '');
  await rig.pass(5 * MINUTE_MS);
  assert.deepEqual(rig.volume().failures, {});
});

test('a target that is gone does not make a backup stop its tasks again and again', async () => {
  const rig = await VolumeRig.start({ backup, capture: { mode: 'stop', maxPauseMs: 1 } });
  failing(rig, 'upload n1');
  await rig.pass(45 * MINUTE_MS);
  assert.deepEqual([rig.volume().failures.backup?.count, rig.seen()], [2, 'n1 one one']);
});

test('backups and copies go on after the clock is set back, and the last backup is the newest', async () => {
  const rig = await VolumeRig.start({ backup, copies });
  rig.jump(400 * DAY_MS);
  await rig.pass(MINUTE_MS);
  rig.jump(-400 * DAY_MS);
  rig.write('two');
  await rig.pass(MINUTE_MS);
  assert.ok((rig.volume().copies[0]?.at ?? Infinity) <= rig.cluster.nowMs);
  await rig.run({ kind: 'restore', name });
  assert.equal(rig.seen(), 'n1 two two');
});

test('a holder that fails is replaced, and gives up its copy only then', async () => {
  const rig = await VolumeRig.start({ copies });
  failing(rig, 'pull n2');
  rig.setState(N3, 'down');
  await rig.pass(MINUTE_MS);
  assert.deepEqual(holders(rig), [N2]);
  rig.setState(N3, 'ready');
  await rig.pass(MINUTE_MS);
  assert.deepEqual([holders(rig), rig.nodes.disk(N2).repositories.size], [[N3], 0]);
});

test('with too few nodes, copies keep to their interval and say what is missing', async () => {
  const rig = await VolumeRig.start({ copies: { ...copies, count: 3 } });
  await rig.pass(2.5 * MINUTE_MS);
  assert.equal(rig.steps.filter((one) => one === 'capture n1').length, 3);
  assert.match(rig.volume().failures.copy?.message ?? '', /2 of 3 copies/);
});

test('copies outlive their service, and go when it runs without asking for them', async () => {
  const rig = await VolumeRig.start({ copies });
  rig.cluster.remove();
  await rig.pass(5 * MINUTE_MS);
  assert.deepEqual(holders(rig), [N2]);
  rig.deploy('svc', ['data', 'wal']);
  await rig.pass(5_000);
  assert.deepEqual(holders(rig), []);
  for (const disk of rig.nodes.disks.values()) assert.equal(disk.repositories.size, 0);
});

test('a copy from before a move still serves a failover', async () => {
  const rig = await VolumeRig.start({ copies });
  rig.write('two');
  await rig.run({ kind: 'move', name, to: N3 });
  rig.setState(N3, 'down');
  assert.match(
    (await rig.run({ kind: 'failover', name })).notes.join(),
    /old\); later writes are lost.*may still run/,
  );
  assert.equal(rig.seen(), 'n2 one one');
});

for (const returns of ['as it was', 'under a new id', 'after its removal'])
  test(`a failover follows its rule, and sets aside the data of a machine that returns ${returns}`, async () => {
    const rig = await VolumeRig.start(AUTOMATIC);
    rig.write('two');
    rig.setState(N1, 'down');
    rig.jump(DAY_MS);
    await rig.pass(110_000);
    assert.equal(rig.seen(), '');
    await rig.pass(20_000);
    assert.deepEqual([rig.seen(), holders(rig)], ['n2 one one', [N3]]);
    if (returns === 'after its removal') removeNode(rig.cluster, N1);
    await rig.pass(5_000);
    if (returns === 'as it was') rig.setState(N1, 'ready');
    else rig.join('n4', N1);
    await rig.pass(5_000);
    assert.deepEqual([rig.seen(), rig.disk(N1)], ['n2 one one', 'data.kept=two wal.kept=two']);
  });

test('a failover waits for the fence', async () => {
  const rig = await VolumeRig.start(AUTOMATIC);
  rig.setState(N1, 'down');
  const id = rig.request({ kind: 'failover', name });
  await rig.pass(5_000);
  assert.match(rig.controller.progressOf(id)?.activity ?? '', /lease/);
  assert.equal(rig.disk(N2), '');
  assert.equal((await rig.run(id)).phase, 'done');
});

test('nothing fails over by itself beyond max_loss, or from a node that a restored cluster has never seen', async () => {
  const [stale, restored] = [await VolumeRig.start(AUTOMATIC), await VolumeRig.start(AUTOMATIC)];
  failing(stale, 'capture n1');
  await stale.pass(6 * MINUTE_MS);
  restored.changeNode(N1, ({ status }) => ({ status: { ...status, reason: 'Restored' } }));
  for (const rig of [stale, restored]) {
    rig.setState(N1, 'down');
    await rig.pass(10 * MINUTE_MS);
    assert.equal(rig.volume().nodeId, N1);
  }
  assert.match(stale.volume().failures.failover?.message ?? '', /max_loss/);
});

for (const removal of ['never', 'before', 'after'])
  test(`a volume follows its machine to a new id (old node removed: ${removal})`, async () => {
    const rig = await VolumeRig.start({ backup, ...AUTOMATIC });
    const { id } = rig.volume();
    rig.write('two');
    rig.setState(N1, 'down');
    if (removal === 'before') removeNode(rig.cluster, N1);
    await rig.pass(5_000);
    rig.join('n4', N1);
    await rig.pass(0);
    if (removal === 'after') removeNode(rig.cluster, N1);
    await rig.pass(5 * MINUTE_MS);
    assert.deepEqual([rig.volume().id, rig.seen(), stored(rig)], [id, 'n4 two two', ['two', 'two']]);
  });

for (const loss of ['deleted', 'on a lost node', 'left by a task that only prefers it'])
  test(`an empty successor displaces no backup or copy of data that was ${loss}`, async () => {
    const rig = await VolumeRig.start({ backup, copies }, [name]);
    if (loss.startsWith('left')) place(rig.cluster, { volumeAffinity: 'preferred' });
    await rig.pass(2 * MINUTE_MS);
    const [good, backups, at] = [rig.volume(), rig.backups(), rig.cluster.nowMs];
    if (loss === 'deleted') {
      rig.nodes.disk(N1).volumes.clear();
      rig.cluster.report(current(rig.cluster), 'failed');
      for (const id of [N2, N3]) rig.cluster.setNode(id, 'ready', 'pause');
    } else rig.setState(N1, 'down');
    await rig.pass(10_000);
    const abandonment = planAbandonment(rig.view, name, null);
    if (abandonment.ok && !loss.startsWith('left')) rig.cluster.apply(abandonment.value);
    await rig.pass(10_000);
    for (const id of [N2, N3]) rig.cluster.setNode(id, 'ready', 'active');
    await rig.pass(10 * MINUTE_MS);
    assert.deepEqual(stored(rig), ['empty', 'empty']);
    assert.deepEqual(backupsOf(rig.view, good.id), backups);
    assert.equal(
      rig.nodes
        .disk(N2)
        .repositories.get(good.id)
        ?.get(good.copies[0]?.snapshot ?? ''),
      'one',
    );
    await rig.run({ kind: 'restore', name, at });
    assert.match(rig.seen(), / one$/);
  });

test('a drain moves the volumes of its node', async () => {
  const rig = await VolumeRig.start();
  rig.changeNode(N1, ({ spec }) => ({ spec: { ...spec, availability: 'drain', moveVolumes: true } }));
  await rig.pass(5_000);
  assert.equal(rig.seen(), 'n2 one one');
});

test('backups that no policy rules say so, and their records are bounded', async () => {
  const rig = await VolumeRig.start();
  const request = { kind: 'backup', name, target: 'offsite' } as const;
  assert.match(
    (await rig.run(request)).notes.join(),
    /data at offsite never expire.*of data.* were paused for 40 ms/,
  );
  const first = rig.backups()[0] ?? assert.fail();
  rig.cluster.apply(
    Array.from({ length: KEPT_BACKUPS_MAX - 1 }, (_, n) =>
      put('volumeBackup', { ...first, id: `b${n}`, meta: NEW_META, at: first.at + n + 1 }),
    ),
  );
  assert.match(rig.refusal(request), /limit of 500/);
  assert.deepEqual(planForgetting(rig.view, 1), []);
  rig.cluster.apply(
    ['data', 'wal'].map((one) => put('managedVolume', { ...rig.volume(one), removed: true })),
  );
  assert.deepEqual(
    planForgetting(rig.view, KEPT_BACKUPS_MAX - 1).flatMap((one) => ('id' in one ? one.id : [])),
    ['b0', first.id],
  );
});

for (const [newer, seen] of [
  ['data', 'n2 two one'],
  ['wal', 'n2 one two'],
])
  test(`a recovery gives each volume its newest backup, without a failure (later: ${newer})`, async () => {
    const rig = await VolumeRig.start({ backup: { to: 'offsite' } });
    await rig.run({ kind: 'backup', name });
    rig.write('two');
    await rig.run({ kind: 'backup', name });
    const { id } = rig.backups(newer === 'data' ? 'wal' : 'data')[0] ?? assert.fail();
    rig.cluster.apply([{ kind: 'delete', table: 'volumeBackup', id, expect: null }]);
    rig.setState(N1, 'down');
    removeNode(rig.cluster, N1);
    const all = () => rig.view.all('managedVolume');
    rig.cluster.apply(all().map((one) => put('managedVolume', { ...one, awaitsRecovery: true })));
    const failures: unknown[] = [];
    rig.beforeWrite = () => void failures.push(...all().flatMap((one) => one.failures.restore ?? []));
    await rig.pass(2 * MINUTE_MS);
    assert.deepEqual([rig.seen(), failures], [seen, []]);
  });
