/** Pauses of real processes, and the changes that timestamps hide. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { systemClock } from '../../../../src/base/clock.ts';
import { readBootId, readStat, sendSignal } from '../../../../src/worker/runtime/process/shim.ts';
import {
  type ProcessRecord,
  writeRecord,
  writeRun,
} from '../../../../src/worker/runtime/process/task-directory.ts';
import {
  markModified,
  timesShowAllChanges,
  wasWritten,
} from '../../../../src/worker/volumes/capture/changes.ts';
import { Pauses } from '../../../../src/worker/volumes/capture/pause.ts';
import { whileQuiet } from '../../../../src/worker/volumes/capture/quiet.ts';
import { NEVER } from '../../../../src/worker/volumes/disk.ts';
import { processStore } from '../../../../src/worker/volumes/stores/process.ts';
import { waitFor } from '../../../support/wait.ts';

function volume(t: TestContext): { root: string; directory: string } {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-capture-'));
  t.after(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, 'volumes/v'), { recursive: true });
  return { root, directory: join(root, 'volumes/v') };
}

/** A task of two processes, the second in a session of its own. */
async function runningTask(t: TestContext) {
  const { root, directory } = volume(t);
  const script = 'setsid sleep 600 & echo $! >child; wait';
  const { pid = Number.NaN } = spawn('sh', ['-c', script], { cwd: root, detached: true, stdio: 'ignore' });
  const child = await waitFor('the child', () => Number(readFileSync(join(root, 'child'), 'utf8')) || false);
  t.after(() => {
    for (const one of [pid, child]) sendSignal(one, 'SIGKILL');
  });
  const task = join(root, 'tasks', 't'.repeat(25));
  mkdirSync(task, { recursive: true });
  await writeRecord(task, { env: {}, linked: [directory] } as unknown as ProcessRecord);
  const startTicks = readStat(pid)?.startTicks ?? 0;
  await writeRun(task, { pid, startTicks, bootId: readBootId(), startedAtMs: 0, note: '' });
  const store = processStore(root);
  const pauses = (): Pauses => new Pauses(join(root, 'paused'), store, () => assert.fail('stuck'));
  const sets = [{ store, pauses: pauses(), volumes: [{ name: 'v', labels: {}, directory }] }];
  return {
    directory,
    child,
    pauses,
    entry: `${pid} ${startTicks}`,
    stopped: () => [pid, child].map((one) => readStat(one)?.state === 'T'),
    quiet: (read: () => Promise<unknown>) =>
      whileQuiet(
        sets,
        { mode: 'pause', maxPauseMs: 60_000 },
        { read, advice: '' },
        { clock: systemClock(), signal: NEVER },
      ),
  };
}

test('all processes of a task are paused, and one that was stopped stays so', async (t) => {
  const { quiet, stopped, child } = await runningTask(t);
  await quiet(async () => assert.deepEqual(stopped(), [true, true]));
  assert.deepEqual(stopped(), [false, false]);
  process.kill(child, 'SIGSTOP');
  await waitFor('the stop', () => stopped()[1]);
  await quiet(async () => assert.deepEqual(stopped(), [true, true]));
  assert.deepEqual(stopped(), [false, true]);
});

test('a write of any other program fails the capture', async (t) => {
  const { quiet, stopped, directory } = await runningTask(t);
  await assert.rejects(
    quiet(async () => writeFileSync(join(directory, 'f'), '')),
    /did not pause wrote volume v/,
  );
  assert.deepEqual(stopped(), [false, false]);
});

test('the watchdog resumes for a daemon that stalls, and so does the next daemon', async (t) => {
  const { pauses, entry, stopped } = await runningTask(t);
  await using long = await pauses().begin(600_000, NEVER);
  await long.add([entry]);
  await waitFor('the stop', () => stopped()[0]);
  await pauses().resumeAbandoned();
  assert.deepEqual(stopped(), [false, false]);
  await using short = await pauses().begin(1_000, NEVER);
  await short.add([entry]);
  await waitFor('the stop', () => stopped()[0]);
  await waitFor('the watchdog', () => !stopped()[0]);
});

test('only files that were modified during the last snapshot get a new ctime', async (t) => {
  const { directory } = volume(t);
  const files = [100, 200, 300].map((seconds) => {
    const path = join(directory, `-${seconds}`);
    writeFileSync(path, '');
    utimesSync(path, seconds, seconds);
    return { path, before: statSync(path).ctimeMs };
  });
  await waitFor('a later tick', () => files.every(({ before }) => Date.now() > before + 20));
  assert.equal(await markModified(directory, { fromMs: 150_000, toMs: 250_000 }, NEVER), true);
  assert.deepEqual(
    files.map(({ path, before }) => [statSync(path).mtimeMs, statSync(path).ctimeMs > before]),
    [
      [100_000, false],
      [200_000, true],
      [300_000, false],
    ],
  );
});

test('listings tell ordinary changes from directories that changed places', async (t) => {
  const { root, directory } = volume(t);
  const list = async (name: string): Promise<string> => {
    await wasWritten(directory, { fromMs: 0, toMs: 0 }, join(root, name), NEVER);
    return join(root, name);
  };
  for (const name of ['a', 'b']) {
    mkdirSync(join(directory, name));
    writeFileSync(join(directory, name, 'two words\n'), name);
    utimesSync(join(directory, name, 'two words\n'), 1, 1);
  }
  writeFileSync(join(directory, 'log'), '1');
  const first = await list('1');
  writeFileSync(join(directory, 'log'), '12');
  assert.equal(await timesShowAllChanges(first, await list('2'), NEVER), true);
  assert.equal(await timesShowAllChanges(join(root, 'lost'), first, NEVER), false);
  renameSync(join(directory, 'a'), join(directory, 'c'));
  renameSync(join(directory, 'b'), join(directory, 'a'));
  assert.equal(await timesShowAllChanges(first, await list('3'), NEVER), false);
});
