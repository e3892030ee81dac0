/** A recovery does not undo a restore. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { recoveryBackup } from '../../../../../src/manager/controllers/volumes/core/lookup.ts';
import { managedVolumesNamed } from '../../../../../src/manager/state/managed-volumes.ts';
import { comebackOf } from '../../../../../src/manager/state/volume-conditions.ts';
import { N2, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';

test('a recovery takes the backup of the last restore, until another is made', async () => {
  const rig = await VolumeRig.start();
  const { view } = rig;
  const backUp = async (): Promise<string> => {
    await rig.run({ kind: 'backup', name: 'data', target: 'offsite' });
    return rig.backups()[0]?.id ?? assert.fail();
  };
  const restore = (backupId: string) => rig.run({ kind: 'restore', name: 'data', backupId });
  const chosen = (name = 'data') => recoveryBackup(view, managedVolumesNamed(view, name)[0] ?? assert.fail());
  const [good, bad] = [await backUp(), await backUp()];
  await restore(good);
  assert.equal(chosen()?.id, bad, 'nothing is stored below the level');
  rig.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  for (const id of [good, bad, good]) {
    const savedIndex = view.index;
    await restore(id);
    assert.equal(chosen()?.id, id);
    assert.equal(chosen('wal')?.operationId, chosen()?.operationId);
    assert.ok(
      view.all('volumeBackup').some(({ meta }) => meta.version > savedIndex),
      'a save is due',
    );
  }
  await rig.run({ kind: 'move', name: 'data', to: N2 });
  assert.equal(comebackOf(view, 'data', N2)?.command, `swarmd volume restore data --backup ${good}`);
  assert.equal(await backUp(), chosen()?.id);
});
