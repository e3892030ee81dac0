/** Volumes that were emptied, or deleted and created again, behind the cluster's back. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { volumeConditions } from '../../../../src/manager/state/volume-conditions.ts';
import { N1, N2, VolumeRig } from '../../../support/fixtures/volume-controller.ts';

const name = 'data';
const POLICIES = {
  restore: { backup: { to: 'offsite', schedule: '* * * * *', keep: { last: 1 } } },
  failover: { copies: { count: 1, everyMs: 60_000 } },
};

const reasons = (rig: VolumeRig): string[] =>
  volumeConditions(rig.view, rig.volume(), rig.cluster.nowMs).map(({ reason }) => reason);

/** The contents of all backups and copies. */
function saved({ nodes }: VolumeRig): string {
  const repositories = [...nodes.remotes.values(), ...nodes.disk(N2).repositories.values()];
  return [...new Set(repositories.flatMap((one) => [...one.values()]))].join();
}

for (const kind of ['restore', 'failover'] as const)
  for (const reason of ['Emptied', 'Recreated']) {
    const lose = async (): Promise<VolumeRig> => {
      const rig = await VolumeRig.start(POLICIES[kind]);
      await rig.pass(90_000, 10_000);
      assert.match(rig.refusal({ kind: 'accept', name }), /nothing to accept/);
      if (reason === 'Recreated') rig.nodes.disk(N1).createdAt = '2';
      rig.write(reason === 'Emptied' ? '' : 'fresh');
      await rig.pass(90_000, 10_000);
      rig.write('fresh');
      await rig.pass(300_000, 10_000);
      assert.deepEqual([saved(rig), reasons(rig)], ['one', [reason]]);
      assert.match(rig.refusal({ kind: 'move', name, to: N2 }), /swarmd volume accept data/);
      return rig;
    };

    test(`${reason}: nothing is displaced, and a ${kind} brings the data back`, async () => {
      const rig = await lose();
      assert.equal((await rig.run({ kind, name })).error, '');
      await rig.pass(600_000, 10_000);
      assert.deepEqual([rig.seen().slice(3), reasons(rig)], ['one one', []]);
      assert.match(rig.disk(N1), /data.kept=fresh/);
    });

    test(`${reason}: a person can accept that instead of a ${kind}`, async () => {
      const rig = await lose();
      assert.equal((await rig.run({ kind: 'accept', name })).error, '');
      await rig.pass(90_000, 10_000);
      assert.deepEqual([saved(rig), reasons(rig)], ['fresh', []]);
    });
  }

test('a volume that never had data is backed up', async () => {
  const rig = await VolumeRig.start({ backup: { to: 'offsite' } });
  rig.write('');
  for (const count of [1, 2]) {
    await rig.run({ kind: 'backup', name });
    assert.equal(rig.backups().length, count);
  }
});
