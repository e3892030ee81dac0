import assert from 'node:assert/strict';
import { test } from 'node:test';
import { volumeConditions } from '../../../../src/manager/state/volume-conditions.ts';
import { owedHookWarning } from '../../../../src/model/status/texts.ts';
import { N1, N2, VolumeRig } from '../../../support/fixtures/volume-controller.ts';

test('a failed post_backup fails the operation, keeps the backup, and outlasts a move', async () => {
  const [rig, name] = [await VolumeRig.start({ backup: { to: 'offsite' } }), 'data'];
  const reasons = (): string[] =>
    volumeConditions(rig.view, rig.volume(), rig.cluster.nowMs).map(({ reason }) => reason);
  rig.nodes.disk(N1).hookFailures = ['busy'];
  assert.match((await rig.run({ kind: 'backup', name })).error, /was made, but .* locked: busy/);
  assert.equal(rig.backups().length, 1);
  rig.changeNode(N1, ({ description }) => ({
    description: { ...description, warnings: [owedHookWarning('t', 'svc', [name])] },
  }));
  await rig.run({ kind: 'move', name, to: N2 });
  assert.deepEqual(reasons(), ['GivenUp']);
  await rig.run({ kind: 'backup', name });
  assert.deepEqual(reasons(), []);
});
