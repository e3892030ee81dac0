import assert from 'node:assert/strict';
import { test } from 'node:test';
import { volumeConditions } from '../../../../../src/manager/state/volume-conditions.ts';
import { owedHookWarning } from '../../../../../src/model/status/texts.ts';
import { N1, N2, type Policy, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';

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

const BACKUP = { kind: 'backup', name: 'data', target: 'offsite' } as const;
const outcomes = (rig: VolumeRig): string =>
  rig
    .backups()
    .map(({ preBackup = 'none' }) => preBackup)
    .join(' ');

async function withHook(policy: Policy): Promise<VolumeRig> {
  const rig = await VolumeRig.start(policy);
  const hooks = { preBackup: { kind: 'sleep', durationMs: 1 } } as const;
  rig.cluster.update((spec) => ({
    ...spec,
    task: { ...spec.task, container: { ...spec.task.container, hooks } },
  }));
  await rig.pass(60_000);
  rig.nodes.disk(N1).preparedTasks = rig.cluster.up().map(({ id }) => id);
  return rig;
}

const policy = { backup: { to: 'offsite', keep: { last: 2 } } };
const absences: Record<string, [(rig: VolumeRig) => void, string]> = {
  'a container that is not running': [() => {}, 'skipped skipped passed passed'],
  'no replicas': [(rig) => rig.cluster.scale(0), 'skipped skipped passed passed'],
  'a removed service': [(rig) => rig.cluster.remove(), 'skipped skipped skipped passed passed'],
  'only another service': [
    (rig) => {
      rig.deploy('other', ['data', 'wal'], policy);
      rig.cluster.remove();
    },
    'none none passed',
  ],
};
for (const [absence, [begin, kept]] of Object.entries(absences))
  test(`with ${absence}, a backup says that pre_backup did not run, and spares the last for which it did`, async () => {
    const rig = await withHook(policy);
    for (let i = 0; i < 3; i++) assert.doesNotMatch((await rig.run(BACKUP)).notes.join(), /pre_backup/);
    const note = new RegExp(`pre_backup did not run .* ran is ${rig.backups()[0]?.id.slice(0, 12)}`);
    begin(rig);
    rig.nodes.disk(N1).preparedTasks = [];
    await rig.pass(60_000);
    assert.match((await rig.run(BACKUP)).notes.join(), note);
    for (let i = 0; i < 2; i++) assert.equal((await rig.run(BACKUP)).error, '');
    assert.equal(outcomes(rig), kept);
    if (kept.startsWith('skipped'))
      assert.match((await rig.run({ kind: 'restore', name: 'data' })).notes.join(), note);
  });

test('scheduled backups without pre_backup keep their schedule, and are overdue until it runs', async () => {
  const rig = await withHook({ backup: { to: 'offsite', schedule: '0 * * * *' } });
  const reasons = (): string[] =>
    volumeConditions(rig.view, rig.volume(), rig.cluster.nowMs).map(({ reason }) => reason);
  rig.cluster.scale(0);
  rig.nodes.disk(N1).preparedTasks = [];
  await rig.pass(3 * 3_600_000);
  assert.equal(outcomes(rig), 'skipped skipped skipped');
  assert.deepEqual(reasons(), ['HookSkipped']);
  rig.cluster.scale(1);
  await rig.pass(10_000);
  rig.nodes.disk(N1).preparedTasks = rig.cluster.up().map(({ id }) => id);
  await rig.run(BACKUP);
  assert.deepEqual(reasons(), []);
});

test('a new leader knows that pre_backup ran before the tasks were stopped', async () => {
  const rig = await withHook({ ...policy, capture: { mode: 'stop', maxPauseMs: 1_000 } });
  const id = rig.request(BACKUP);
  rig.beforeWrite = () => {
    if (rig.operation(id).phase !== 'holding') return;
    rig.beforeWrite = () => {};
    rig.changeLeader();
  };
  await rig.run(id);
  assert.equal(outcomes(rig), 'passed');
});
