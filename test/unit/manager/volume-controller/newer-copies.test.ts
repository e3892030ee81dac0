/** A restore deletes the standby copies, which may have later writes than its backup. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { N1, N2, VolumeRig } from '../../../support/fixtures/volume-controller.ts';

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
