/** Volumes that were emptied, or deleted and created again, behind the cluster's back. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import type { Action, ProposeResult } from '../../../../../src/manager/state/actions.ts';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { volumeConditions } from '../../../../../src/manager/state/volume-conditions.ts';
import { ALL_IN_GIT } from '../../../../../src/model/volumes/objects.ts';
import { N1, N2, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';
import { removeVolume } from '../../../../../src/manager/api/volumes/remove.ts';
import { OWN_CALLER } from '../../../../../src/model/access/caller.ts';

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

test('a volume that is created again just after a restore displaces nothing', async () => {
  const rig = await VolumeRig.start(POLICIES.restore);
  await rig.pass(90_000, 10_000);
  assert.equal((await rig.run({ kind: 'restore', name })).error, '');
  rig.nodes.disk(N1).createdAt = '2';
  rig.write('fresh');
  await rig.pass(300_000, 10_000);
  assert.deepEqual([saved(rig), reasons(rig)], ['one', ['Recreated']]);
});

for (const [before, digest, expected] of [
  ['same', 'same', []],
  ['same', 'other', ['Recreated']],
  [ALL_IN_GIT, 'other', []],
  ['written', ALL_IN_GIT, ['Recreated']],
] as const)
  test(`a directory with the digest "${before}" that is cloned again with "${digest}" has ${expected.length} conditions`, async () => {
    const rig = await VolumeRig.start(POLICIES.restore);
    rig.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
    const disk = rig.nodes.disk(N1);
    disk.files = { ...disk.files, digest: before };
    await rig.pass(200_000, 10_000);
    Object.assign(disk, { createdAt: '2', files: { count: 100, oldestAt: 2, newestAt: 2, digest } });
    await rig.pass(200_000, 10_000);
    assert.deepEqual([reasons(rig), rig.volume().refill], [expected, undefined]);
  });

const [NONE, OLD, NEW] = [0, 1, 2].map((at) => ({ count: Math.min(at, 1), oldestAt: at, newestAt: at }));
for (const [what, before, after, lostBytes, isAlerted] of [
  ['cleaned by git', OLD, NONE, 1, true],
  ['cleaned and written again', OLD, NEW, 0, true],
  ['committed', OLD, NONE, 0, false],
  ['written for the first time', NONE, NEW, 0, false],
  ['first captured at this level', undefined, NEW, 1, false],
] as const)
  for (const [way, policy] of Object.entries(POLICIES))
    test(`a checkout's directory that is ${what} raises ${isAlerted ? 'an' : 'no'} alert (${way})`, async () => {
      const rig = await VolumeRig.start(policy);
      rig.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
      const disk = rig.nodes.disk(N1);
      disk.files = { ...disk.files, untracked: before };
      await rig.pass(200_000, 10_000);
      disk.files = { ...disk.files, untracked: after };
      disk.sizeBytes -= lostBytes;
      await rig.pass(200_000, 10_000);
      const { refill, keptBackup } = rig.volume();
      const isKept = (keptBackup ?? refill?.keptAs) !== undefined;
      assert.deepEqual([reasons(rig), refill !== undefined, isKept], [[], isAlerted, isAlerted]);
    });

test('a refill that loses most files raises an alert although a harmless one came before, but only once', async () => {
  const rig = await VolumeRig.start(POLICIES.restore);
  rig.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
  await rig.pass(90_000, 10_000);
  const alerts = [];
  for (const [index, count] of [7, 7, 7, 2, 7, 2].entries()) {
    // The first refill of a volume with few files stops nothing.
    const at = index === 0 ? 1 : 10 + index;
    rig.nodes.disk(N1).files = { count, oldestAt: at, newestAt: at };
    await rig.pass(130_000, 10_000);
    alerts.push(rig.volume().refill?.alertedAt);
  }
  assert.deepEqual(alerts, [undefined, 11, 11, 13, 13, 13]);
});

test('a volume that never had data is backed up', async () => {
  const rig = await VolumeRig.start({ backup: { to: 'offsite' } });
  rig.write('');
  for (const count of [1, 2]) {
    await rig.run({ kind: 'backup', name });
    assert.equal(rig.backups().length, count);
  }
});

async function refill(rig: VolumeRig, content: string): Promise<void> {
  const disk = rig.nodes.disk(N1);
  disk.files = { ...disk.files, oldestAt: rig.cluster.nowMs, newestAt: rig.cluster.nowMs };
  rig.write(content);
  await rig.pass(300_000, 10_000);
}

async function settled(count: number): Promise<VolumeRig> {
  const rig = await VolumeRig.start({ ...POLICIES.restore, ...POLICIES.failover });
  rig.nodes.disk(N1).files = { count, oldestAt: 1, newestAt: 1 };
  await rig.pass(180_000, 10_000);
  return rig;
}

for (const kind of ['restore', 'failover'] as const)
  test(`a refilled volume is backed up, and a ${kind} still brings its earlier data back`, async () => {
    const rig = await settled(100);
    await refill(rig, 'fresh');
    assert.deepEqual([saved(rig), reasons(rig)], ['one,fresh', ['Refilled']]);
    const backupId = /--backup (\w+)/.exec(rig.refusal({ kind: 'copy', name }))?.[1];
    await rig.run({ kind, name, backupId });
    assert.equal(rig.seen().slice(3), 'one one');
  });

test('a restore does not give up the copy of a refilled volume for a later backup, unless that is named', async () => {
  const rig = await settled(100);
  await refill(rig, 'fresh');
  assert.match(rig.refusal({ kind: 'restore', name }), /has its earlier files.*volume failover data/);
  const { notes } = await rig.run({ kind: 'restore', name, backupId: rig.backups()[0]?.id });
  assert.match(notes.join(), /may lack them too.*a restore deletes it/);
});

test('nor does it once that volume is emptied too', async () => {
  const rig = await settled(100);
  await refill(rig, 'fresh');
  await refill(rig, '');
  assert.deepEqual(reasons(rig), ['Emptied']);
  assert.match(rig.refusal({ kind: 'restore', name }), /has its earlier files/);
});

test('a backup of an emptied volume that has lost its policy accepts nothing', async () => {
  const rig = await settled(100);
  await refill(rig, '');
  const { volumePolicies, ...spec } = rig.cluster.service().spec;
  const setSpec = (next: typeof spec) =>
    rig.cluster.apply([put('service', { ...rig.cluster.service(), spec: next })]);
  setSpec(spec);
  rig.write('fresh');
  assert.equal((await rig.run({ kind: 'backup', name, target: 'offsite' })).error, '');
  await rig.pass(300_000, 10_000);
  assert.equal(rig.volume().copies.length, 1);
  setSpec({ ...spec, volumePolicies });
  await rig.pass(300_000, 10_000);
  const backupId = /--backup (\w+)/.exec(rig.refusal({ kind: 'copy', name }))?.[1];
  await rig.run({ kind: 'restore', name, backupId });
  assert.equal(rig.seen().slice(3), 'one one');
});

test('a volume whose files are all rewritten needs one acceptance, and none if they are few', async () => {
  for (const count of [1, 100]) {
    const rig = await settled(count);
    await refill(rig, 'two');
    if (count > 1) await rig.run({ kind: 'accept', name });
    await rig.pass(180_000, 10_000);
    await refill(rig, 'three');
    assert.deepEqual([saved(rig), reasons(rig)], ['two,three', []]);
    assert.match(rig.disk(N1), count > 1 ? /kept=two/ : /kept=one/);
  }
});

for (const [what, count, ageMs] of [
  ['few', 1, 180_000],
  ['young', 100, 10_000],
] as const)
  test(`the copy of a refilled volume with ${what} files is kept once, and copies go on`, async () => {
    const rig = await VolumeRig.start(POLICIES.failover, [name]);
    rig.nodes.disk(N1).files.count = count;
    await rig.pass(ageMs, 10_000);
    rig.nodes.disk(N1).files.count = 1;
    for (const content of ['two', 'three']) await refill(rig, content);
    assert.deepEqual(
      [saved(rig), reasons(rig), rig.disk(N1).match(/kept=\w+/g)],
      ['three', [], ['kept=one']],
    );
    rig.jump(31 * 86_400_000);
    await refill(rig, 'four');
    assert.deepEqual(rig.disk(N1).match(/kept=\w+/g), ['kept=one', 'kept=three']);
  });

test('a copy that cannot be kept is not replaced', async () => {
  const rig = await settled(1);
  rig.nodes.before = (_node, { step }) => assert.notEqual(step, 'keep', 'no room');
  await refill(rig, 'fresh');
  assert.deepEqual(reasons(rig), ['Refilled']);
  await rig.run({ kind: 'failover', name });
  assert.equal(rig.seen().slice(3), 'one one');
});

test('no backup begins while a volume is being deleted, and they resume if it stays', async () => {
  const rig = await VolumeRig.start(POLICIES.restore, ['data-{{.Task.Slot}}']);
  rig.cluster.scale(2);
  await rig.pass(90_000, 10_000);
  rig.cluster.scale(1);
  await rig.pass(10_000);
  const answer = Promise.withResolvers<boolean>();
  const propose = async (actions: Action[]): Promise<ProposeResult> => {
    rig.cluster.apply(actions);
    return { kind: 'applied', index: rig.view.index };
  };
  const context = {
    view: rig.view,
    caller: OWN_CALLER,
    nowMs: () => rig.cluster.nowMs,
    proposer: { propose },
    connectionOf: () => ({ call: () => answer.promise }),
  };
  const before = rig.backups('data-2');
  const removal = removeVolume(
    context as never,
    { name: 'data-2', node: rig.volume('data-2').nodeId },
    new AbortController().signal,
  );
  await rig.pass(180_000, 10_000);
  assert.deepEqual(rig.backups('data-2'), before);
  answer.resolve(false);
  await removal;
  await rig.pass(300_000, 10_000);
  assert.notDeepEqual(rig.backups('data-2'), before);
});
