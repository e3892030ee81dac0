/** What the leader does when a backup meets damage, and its scheduled checks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../../../src/base/errors.ts';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import {
  CHECK_INTERVAL_MS,
  CHECK_PART_BYTES,
} from '../../../../../src/manager/controllers/volumes/core/checks.ts';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { N1, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';

const BACKUP = { kind: 'backup', name: 'data', target: 'offsite' } as const;

function loseNewest(rig: VolumeRig, name: string): string {
  const { path, snapshot } = rig.backups(name)[0] ?? assert.fail();
  rig.nodes.remotes.get(`/backups/${path}`)?.delete(snapshot);
  return path;
}

for (const mode of ['pause', 'stop'] as const)
  test(`a backup that meets damage marks what is lost, and starts new repositories (${mode})`, async () => {
    const rig = await VolumeRig.start({ backup: { to: 'offsite' }, capture: { mode, maxPauseMs: 1_000 } });
    for (const _ of [1, 2]) await rig.run(BACKUP);
    const paths = ['data', 'wal'].map((name) => loseNewest(rig, name));
    rig.nodes.after = (_node, { step, params }) => {
      const damagedPath = paths.find((path) => JSON.stringify(params).includes(`"${path}"`));
      if (damagedPath && step !== 'verify')
        throw new SwarmdError('CORRUPT', 'lost', { details: { damagedPath } });
    };
    rig.steps.length = 0;
    const { error, notes } = await rig.run(BACKUP);
    assert.equal(error, '');
    assert.match(String(notes), /data at offsite were found damaged.*1 earlier backup may not/);
    assert.equal(rig.steps.filter((step) => step === 'capture n1').length, 2);
    for (const name of ['data', 'wal'])
      assert.deepEqual(
        rig.backups(name).map(({ path, verified }) => `${paths.includes(path)} ${Boolean(verified?.error)}`),
        ['false false', 'true true', 'true false'],
      );
  });

for (const as of [undefined, 'other'])
  test(`a restore to ${as ?? 'data'} that meets damage marks the other backups that are lost`, async () => {
    const rig = await VolumeRig.start(undefined, ['data']);
    rig.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
    for (const isLost of [false, true, true]) {
      await rig.run(BACKUP);
      if (isLost) loseNewest(rig, 'data');
    }
    rig.nodes.before = (_node, { step }) => {
      if (step === 'stage') throw new SwarmdError('CORRUPT', 'it is damaged');
    };
    assert.match((await rig.run({ kind: 'restore', name: 'data', as })).error, /it is damaged/);
    assert.deepEqual(
      rig.backups().map(({ verified }) => Boolean(verified?.error)),
      [true, true, false],
    );
  });

test('each day reads the next part, and a target that is away marks nothing as damaged', async () => {
  const rig = await VolumeRig.start(undefined, ['data']);
  await rig.run(BACKUP);
  rig.cluster.apply(
    rig.backups().map((one) => put('volumeBackup', { ...one, sizeBytes: 2 * CHECK_PART_BYTES })),
  );
  const after = async (ms: number): Promise<string> => {
    rig.jump(ms);
    await rig.pass(70_000, 10_000);
    const { check } = rig.volume();
    return check ? `${check.outcome} ${check.part}/${check.parts}` : 'none';
  };
  assert.equal(await after(CHECK_INTERVAL_MS), 'none', 'an older cluster');
  rig.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  assert.equal(await after(0), 'none', 'an older node would read everything');
  rig.changeNode(N1, ({ description }) => ({ description: { ...description, featureLevel: LEVEL_0_4 } }));
  assert.equal(await after(0), 'intact 1/2');
  assert.equal(await after(CHECK_INTERVAL_MS / 2), 'intact 1/2');
  rig.nodes.before = () => Promise.reject(new SwarmdError('NOT_FOUND', 'not mounted'));
  assert.equal(await after(CHECK_INTERVAL_MS / 2), 'failed 1/2');
  rig.nodes.before = (_node, { params }) =>
    assert.partialDeepStrictEqual(params, { reading: { part: 2, parts: 2 } });
  assert.equal(await after(CHECK_INTERVAL_MS), 'intact 2/2');
  rig.nodes.before = () => {};
  loseNewest(rig, 'data');
  assert.equal(await after(CHECK_INTERVAL_MS), 'damaged 1/2');
  assert.match(rig.backups()[0]?.verified?.error ?? '', /missing/);
});
