/** When the leader saves the cluster, and which saved state a recovery takes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { backupTargetHandlers } from '../../../../../src/manager/controllers/backup-targets/methods.ts';
import { ClusterSaver, LAST_LIST_MS } from '../../../../../src/manager/controllers/backup-targets/saver.ts';
import { COALESCE_MS, RETRY_MS } from '../../../../../src/manager/controllers/backup-targets/schedule.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import { LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { chooseBackup } from '../../../../../src/membership/recovery/saved-states.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { recordingLogger } from '../../../../support/fixtures/manager.ts';
import { backupCreation, targetCreation } from './fixtures.ts';

const { signal } = new AbortController();

async function leader() {
  const { store } = new FakeCluster();
  const clock = new ManualClock(Date.UTC(2030, 0, 1, 23));
  const target = { saves: 0, isFull: false, isDamaged: false, verifications: 0, prunings: 0 };
  const propose = async (actions: readonly Action[]) => {
    const { result, changes } = store.apply(store.index + 1, { at: clock.nowMs(), actions });
    assert.ok(result.ok);
    saver.changed(changes);
    return { kind: 'applied', index: store.index } as const;
  };
  const context = {
    caller: LOCAL_ADMIN,
    view: store,
    proposer: { propose },
    withLocks: (_claims, run) => run(),
    random: { uint32: () => 0 },
    nowMs: () => clock.nowMs(),
  };
  const saver = new ClusterSaver(context, {
    clock,
    log: recordingLogger([]),
    checkpoint: () => ({ clusterId: 'c', index: store.index, term: 1, members: [], state: [] }),
    archive: {
      open: async () => true,
      prune: async () => {
        target.prunings++;
      },
      async verify() {
        target.verifications++;
        if (target.isDamaged) throw new Error('damaged');
      },
      async save() {
        if (target.isFull) throw new Error('full');
        return { snapshot: String(++target.saves), missing: [] };
      },
    },
  });
  const savesAfter = async (ms: number): Promise<number> => {
    clock.advance(ms);
    await setImmediate();
    return target.saves;
  };
  await propose([targetCreation]);
  assert.equal(await savesAfter(1_000), 1);
  return { context: { ...context, saver }, target, propose, savesAfter };
}

test('backups of volumes share one save, and the schedule brings the next', async () => {
  const { propose, savesAfter } = await leader();
  await propose([backupCreation('a')]);
  assert.equal(await savesAfter(COALESCE_MS / 2), 1);
  await propose([backupCreation('b')]);
  assert.equal(await savesAfter(COALESCE_MS / 2), 2);
  assert.equal(await savesAfter(58 * 60_000), 2);
  assert.equal(await savesAfter(2 * 60_000), 3);
});

test('a save under a clock that was ahead holds up no later one', async () => {
  const { context, propose, savesAfter } = await leader();
  const stored = context.view.get('backupTarget', 'offsite');
  assert.ok(stored?.clusterBackup !== undefined);
  const object = { ...stored, clusterBackup: { ...stored.clusterBackup, at: Date.UTC(2040, 0, 1) } };
  await propose([{ kind: 'update', table: 'backupTarget', object, expect: stored.meta.version }]);
  assert.equal(await savesAfter(RETRY_MS), 2);
  assert.equal(await savesAfter(RETRY_MS), 2);
});

test('a flush warns while the target lacks a backup, and the save is repeated', async () => {
  const { context, target, propose, savesAfter } = await leader();
  const flush = () => backupTargetHandlers['backup-target.flush'].run(context, {}, signal);
  await propose([backupCreation('a')]);
  target.isFull = true;
  assert.match(String((await flush()).warnings), /would not find this backup yet.*full/);
  target.isFull = false;
  assert.equal(await savesAfter(COALESCE_MS), 1);
  assert.equal(await savesAfter(RETRY_MS), 2);
  assert.deepEqual([await flush(), target.saves], [{ warnings: [] }, 2]);
});

test('a deployer sees only names, and a target with backups goes only by force', async () => {
  const { context, propose } = await leader();
  const caller = { ...LOCAL_ADMIN, role: 'deployer' } as const;
  assert.deepEqual(backupTargetHandlers['backup-target.list'].run({ ...context, caller }), [
    { id: 'offsite' },
  ]);
  await propose([backupCreation('a')]);
  const remove = (force: boolean) =>
    backupTargetHandlers['backup-target.remove'].run(context, { name: 'offsite', force }, signal);
  await assert.rejects(remove(false), /has 1 backup of volumes/);
  await remove(true);
  assert.equal(context.view.count('volumeBackup'), 0);
});

test("a successor's state is chosen, but neither a drill's nor a stranger's", () => {
  const saved = (at: number, since: number, cluster = 'c') => ({
    id: '',
    at,
    tags: [`since=${since}`, `cluster=${cluster}`],
  });
  const chosen = (...args: Parameters<typeof chooseBackup>): number | null => {
    const result = chooseBackup(...args);
    return result.ok ? result.value.backup.at : null;
  };
  assert.equal(chosen([saved(10, 1), saved(30, 20)]), 30);
  const close = [saved(1_500, 1), saved(2_400, 1), saved(2_600, 1), saved(3_000, 1)];
  assert.deepEqual([chosen(close, 2_000), chosen(close, 2_400)], [2_600, 2_400]);
  assert.equal(chosen([saved(25, 1), saved(30, 20)]), null);
  assert.equal(chosen([saved(25, 1), saved(30, 20)], 25), 25);
  assert.equal(chosen([saved(40, 1), saved(30, 20)]), 40);
  assert.equal(chosen([saved(10, 1), saved(30, 20, 'other')]), null);
  assert.equal(chosen([saved(10, 1)], 9), null);
  const notes = (...all: ReturnType<typeof saved>[]): string => {
    const result = chooseBackup(all);
    return result.ok ? result.value.notes.join('\n') : assert.fail();
  };
  assert.match(
    notes(saved(10, 1), saved(30, 20), saved(50, 40)),
    /^this cluster .*Only if .*010Z, or .*030Z$/,
  );
  assert.match(notes(saved(40, 1), saved(30, 20)), /^another cluster/);
  const future = 1e12;
  assert.equal(chosen([saved(10, 1), saved(future, 1)], undefined, 20), 10);
  assert.equal(chosen([saved(10, 1), saved(future, 1)], future, 20), future);
  assert.equal(chosen([saved(future, 1)], undefined, 20), future);
});

test('the repository is verified weekly, and damage is a condition that suspends pruning', async () => {
  const { context, target, savesAfter } = await leader();
  const after = async (days: number) => {
    await savesAfter(days * 86_400_000);
    const [listed] = backupTargetHandlers['backup-target.list'].run(context);
    return [target.verifications, target.prunings, listed?.conditions?.[0]?.reason];
  };
  target.isDamaged = true;
  assert.deepEqual(await after(6), [1, 2, undefined]);
  assert.deepEqual(await after(1), [2, 2, 'VerificationFailed']);
  target.isDamaged = false;
  assert.deepEqual(await after(1), [3, 3, undefined]);
});

test("a target with only the cluster's backups goes only by force, also once it takes no more", async () => {
  const { context } = await leader();
  const name = 'offsite';
  const remove = (force: boolean) =>
    backupTargetHandlers['backup-target.remove'].run(context, { name, force }, signal);
  await assert.rejects(remove(false), /has backups of the cluster, which nothing can read without its key/);
  await backupTargetHandlers['backup-target.update'].run(context, { name, clusterSchedule: '' }, signal);
  await assert.rejects(remove(false), /has backups of the cluster/);
  await remove(true);
  assert.equal(context.view.count('backupTarget'), 0);
});

test('a new leader lists the backups at a target for volumes only, without waiting for another', async () => {
  const { context, propose } = await leader();
  await context.saver.stop();
  await backupTargetHandlers['backup-target.update'].run(
    context,
    { name: 'offsite', clusterSchedule: '' },
    signal,
  );
  await propose([backupCreation('a')]);
  const [clock, listed] = [new ManualClock(), [] as string[]];
  const writeCatalogue = async (_target, { backups }) => void listed.push(...backups.map(({ id }) => id));
  const saver = new ClusterSaver(context, { clock, log: recordingLogger([]), archive: { writeCatalogue } });
  clock.advance(1_000);
  await setImmediate();
  assert.deepEqual(listed, ['a']);
  await saver.stop();
});

for (const clusterSchedule of ['@daily', ''])
  for (const state of ['answers', 'fails', 'hangs'])
    test(`a target that ${state} gets its list before it goes, with the schedule "${clusterSchedule}"`, async () => {
      const { context, propose, savesAfter } = await leader();
      const [name, listed] = ['offsite', [] as number[]];
      await backupTargetHandlers['backup-target.update'].run(context, { name, clusterSchedule }, signal);
      context.saver.archive[clusterSchedule ? 'save' : 'writeCatalogue'] = async () => {
        listed.push(context.view.count('volumeBackup'));
        if (state === 'fails') throw new Error('full');
        if (state === 'hangs') await new Promise(() => {});
        return { snapshot: 'last', missing: [] };
      };
      await propose([backupCreation('a')]);
      const removal = backupTargetHandlers['backup-target.remove'].run(
        context,
        { name, force: true },
        signal,
      );
      await setImmediate();
      if (state === 'hangs') await savesAfter(LAST_LIST_MS);
      assert.match((await removal)?.warnings.join() ?? '', state === 'answers' ? /^$/ : /may not list/);
      assert.deepEqual([listed, context.view.count('backupTarget')], [[1], 0]);
    });
