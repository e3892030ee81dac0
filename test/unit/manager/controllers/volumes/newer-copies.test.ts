/** A standby copy may have writes that nothing else has, and then does not go without a word. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { N1, N2, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';

const RESTORE = { kind: 'restore', name: 'data' } as const;
const NEWER = /copy on node host-n2 is newer/;

async function copiedAfterBackup(): Promise<VolumeRig> {
  const rig = await VolumeRig.start({ copies: { count: 1, everyMs: 30_000 } });
  await rig.run({ kind: 'backup', name: 'data', target: 'offsite' });
  await rig.pass(60_000, 10_000);
  return rig;
}

test("only a backup's id gives up the copy of a lost volume, and a note says so", async () => {
  const rig = await copiedAfterBackup();
  assert.equal(rig.refusal(RESTORE), '');
  rig.setState(N1, 'down');
  assert.match(rig.refusal({ ...RESTORE, at: rig.cluster.nowMs }), NEWER);
  rig.setState(N2, 'down');
  assert.match(rig.refusal(RESTORE), NEWER);
  const { notes } = rig.operation(rig.request({ ...RESTORE, backupId: rig.backups()[0]?.id }));
  assert.match(notes.join(), NEWER);
});

test('the copy of an emptied volume that is restored along with another counts too', async () => {
  const rig = await copiedAfterBackup();
  rig.nodes.disk(N1).volumes.set('wal', '');
  await rig.pass(60_000, 10_000);
  assert.match(rig.refusal(RESTORE), /volume wal: the standby copy/);
});

test('the copies of an emptied volume, and of those used with it, outlast their policy', async () => {
  const rig = await copiedAfterBackup();
  rig.nodes.disk(N1).volumes.set('wal', '');
  await rig.pass(60_000, 10_000);
  const { volumePolicies: _ended, ...spec } = rig.cluster.service().spec;
  rig.cluster.apply([put('service', { ...rig.cluster.service(), spec })]);
  await rig.pass(60_000, 10_000);
  await rig.run({ kind: 'failover', name: 'wal' });
  assert.equal(rig.seen(), 'n2 one one');
});

test('a failover to an older copy says that it gives up the newer one', async () => {
  const rig = await VolumeRig.start({ copies: { count: 2, everyMs: 30_000 } });
  rig.nodes.before = (nodeId, { step }) => assert.notEqual(`${step} ${nodeId}`, 'pull n3');
  await rig.pass(60_000, 10_000);
  const notes = (): string => {
    const planned = rig.plan({ kind: 'failover', name: 'data' });
    return planned.ok ? planned.value.operation.notes.join() : assert.fail();
  };
  rig.setState(N1, 'down');
  assert.doesNotMatch(notes(), NEWER);
  rig.setState(N2, 'down');
  assert.match(notes(), NEWER);
});
