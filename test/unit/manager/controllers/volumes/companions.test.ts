/** Volumes that tasks use together come back from one moment, or the user is told. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withoutFormerMachines } from '../../../../../src/manager/controllers/backup-targets/recovery.ts';
import { missingBackupNotes } from '../../../../../src/manager/controllers/backup-targets/missing-backups.ts';
import { volumeConditions } from '../../../../../src/manager/state/volume-conditions.ts';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { SwarmdError } from '../../../../../src/base/errors.ts';
import { deriveEvents } from '../../../../../src/manager/records/events/core/derive.ts';
import type { VolumeRequest } from '../../../../../src/manager/controllers/volumes/core/requests.ts';
import { N1, N2, N3, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';
import { source } from '../backup-targets/fixtures.ts';

const backup = { to: 'offsite' };
const [BACKUP, RESTORE] = [
  { kind: 'backup', name: 'data' },
  { kind: 'restore', name: 'data' },
] as const;

function backUpOnlyData({ cluster }: VolumeRig): void {
  const service = cluster.service();
  cluster.apply([
    put('service', { ...service, spec: { ...service.spec, volumePolicies: [{ source: 'data', backup }] } }),
  ]);
}

/** The backups have `one`, then `two`. */
async function backedUpTwice(between?: (rig: VolumeRig) => void): Promise<VolumeRig> {
  const rig = await VolumeRig.start({ backup });
  assert.doesNotMatch(
    (await rig.run(BACKUP)).notes.filter((one) => !one.includes('were paused')).join(),
    /wal/,
  );
  between?.(rig);
  rig.write('two');
  await rig.run(BACKUP);
  return rig;
}

/** Returns the notes of the report. */
async function recover(rig: VolumeRig): Promise<string> {
  rig.join('new');
  await rig.controller.stop();
  const origin = { source, target: 'offsite', backup: { at: 1, snapshot: 's' }, images: [], notes: [] };
  rig.view.load(
    withoutFormerMachines(rig.view.contents(), rig.cluster.node('new'), origin, { uint32: () => 7 }),
  );
  rig.changeLeader();
  await rig.pass(180_000);
  return String(rig.view.get('backupTarget', 'offsite')?.recovery?.notes);
}

function alertsOf({ view }: VolumeRig): string[] {
  const changes = view
    .all('volumeOperation')
    .map((after) => ({ table: 'volumeOperation', id: after.id, before: null, after }) as const);
  return deriveEvents(view, changes, { index: view.index, at: 0 }).flatMap(({ alert, message }) =>
    alert ? message : [],
  );
}

test('a backup, a restore and a recovery name the volume without x-backup', async () => {
  const rig = await VolumeRig.start();
  backUpOnlyData(rig);
  for (const [request, note] of [
    [BACKUP, /leaves out wal, which the same tasks use without x-backup/],
    [
      RESTORE,
      /wal, which the same tasks use, is not in this backup and stays as it is, so their data may disagree/,
    ],
  ] as const) {
    const planned = rig.plan(request);
    assert.match(String(planned.ok && planned.value.operation.notes), note);
    assert.match((await rig.run(request)).notes.join(), note);
  }
  assert.match(await recover(rig), /may disagree: data is from \S+Z, wal has no backup/);
  assert.equal(rig.seen(), '');
});

test('a recovery from one capture has nothing to say', async () => {
  const rig = await backedUpTwice();
  assert.deepEqual([await recover(rig), rig.seen(), alertsOf(rig)], ['', 'new two two', []]);
});

test('a recovery names the backup from before a refill', async () => {
  const rig = await backedUpTwice();
  const keptBackup = rig.backups()[1]?.id ?? assert.fail();
  const content = { createdAt: '', hasData: true, loss: 'Refilled' } as const;
  rig.cluster.apply([put('managedVolume', { ...rig.volume(), content, keptBackup })]);
  assert.match(await recover(rig), new RegExp(`may lack them too.*restore data --backup ${keptBackup}`));
});

test('a recovery from different moments says so, and names the backup that has both', async () => {
  const rig = await backedUpTwice(backUpOnlyData);
  const [, backupId] =
    /may disagree: data is from \S+, wal is from .*volume restore data --backup (\w+)/.exec(
      await recover(rig),
    ) ?? assert.fail();
  assert.equal(rig.seen(), 'new two one');
  await rig.run({ ...RESTORE, backupId });
  assert.equal(rig.seen(), 'new one one');
});

for (const name of ['data', 'wal'])
  for (const isKnown of [true, false])
    test(`${isKnown ? 'known' : 'new'} damage to ${name} takes both volumes to the capture before, with an alert`, async () => {
      const rig = await backedUpTwice();
      const [newest = assert.fail()] = rig.backups(name);
      if (isKnown) rig.cluster.apply([put('volumeBackup', { ...newest, verified: { at: 0, error: 'bad' } })]);
      rig.nodes.before = (_node, request) => {
        if (request.step === 'stage' && request.params.snapshot === newest.snapshot)
          throw new SwarmdError('CORRUPT', 'bad');
      };
      const notes = await recover(rig);
      assert.equal(rig.seen(), 'new one one');
      assert.equal(/not restored from its newest backup/.test(notes), isKnown);
      assert.equal(alertsOf(rig).filter((text) => /from an earlier backup/.test(text)).length, 2);
    });

function hintOf(rig: VolumeRig): string {
  return volumeConditions(rig.view, rig.volume(), 0)[0]?.hint ?? '';
}

test('a recovery names the backups that the target lacks, and the way to go on without them', async () => {
  const rig = await backedUpTwice();
  const notes = (absent?: null): Promise<string[]> =>
    missingBackupNotes(rig.view, 'offsite', (path) =>
      Promise.resolve(rig.nodes.remotes.get(`/backups/${path}`)?.keys().toArray() ?? absent),
    );
  assert.deepEqual(await notes(null), []);
  rig.nodes.remotes.delete(`/backups/${rig.backups()[0]?.path}`);
  assert.deepEqual(await notes(), [], 'no answer is no loss');
  assert.match((await notes(null)).join('\n'), /^the target lacks the backup of volume data .*$/);
  await recover(rig);
  assert.match(hintOf(rig), /shows the error; the recovery keeps trying; .*"swarmd volume abandon data"/);
});

test('a lost volume without a backup or a copy names "volume abandon"', async () => {
  const rig = await VolumeRig.start({ backup });
  await recover(rig);
  assert.match(
    hintOf(rig),
    /^to keep all the data, (bring \S+ back online|join that machine again); .*"swarmd volume abandon data"$/,
  );
  for (const kind of ['failover', 'backup'] as const)
    assert.ok(rig.refusal({ kind, name: 'data' }).endsWith(`; ${hintOf(rig)}`), kind);
});

async function removeService(rig: VolumeRig): Promise<void> {
  rig.cluster.remove();
  await rig.pass(60_000);
  assert.equal(rig.view.count('service'), 0);
}

async function namesIn(rig: VolumeRig, request: VolumeRequest): Promise<string> {
  const { volumes, phase, error } = await rig.run(request);
  assert.equal(phase, 'done', error);
  return volumes.map(({ name }) => name).join();
}

for (const policy of [{ backup }, undefined])
  test(`the volumes of a removed service ${policy ? 'with' : 'without'} x-backup stay together`, async () => {
    const rig = await VolumeRig.start(policy);
    await removeService(rig);
    assert.match(rig.refusal(BACKUP), /no x-backup in a deployed service; name a target/);
    assert.equal(await namesIn(rig, { ...BACKUP, target: 'offsite' }), 'data,wal');
    for (const name of ['data', 'wal']) rig.nodes.disk(N1).volumes.set(name, 'two');
    await rig.run(RESTORE);
    for (const to of [N2, N3]) await rig.run({ kind: 'move', name: 'data', to });
    rig.deploy('svc', ['data', 'wal'], policy);
    await rig.pass(5_000);
    assert.equal(rig.seen(), 'n3 one one');
  });

for (const hasReader of [false, true])
  test(`a restore names a removed service's other volume${hasReader ? ', also beside a reader' : ''}`, async () => {
    const rig = await VolumeRig.start();
    backUpOnlyData(rig);
    await rig.run(BACKUP);
    if (hasReader) rig.deploy('reader', ['data']);
    rig.cluster.remove();
    await rig.pass(60_000);
    assert.equal((await rig.run(RESTORE)).notes.filter((note) => /wal.*may disagree/.test(note)).length, 1);
  });

test('a volume that was deleted, or that another service mounts, leaves the group of a removed service', async () => {
  const rig = await VolumeRig.start(undefined, ['data', 'wal', 'gone', 'taken']);
  await removeService(rig);
  rig.nodes.disk(N1).volumes.delete('gone');
  rig.deploy('other', ['taken']);
  await rig.pass(5_000);
  assert.equal(await namesIn(rig, { ...BACKUP, name: 'taken', target: 'offsite' }), 'taken');
  assert.equal(await namesIn(rig, { kind: 'move', name: 'data', to: N2 }), 'data,wal');
});
