/** The real watchdog, against sessions that the test starts. No agent runs, as with a dead daemon. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { systemClock } from '../../../../src/base/clock.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { ShellWatchdog } from '../../../../src/worker/fence/watchdog.ts';
import { readStat, sendSignal, sessionOf } from '../../../../src/worker/runtime/process/shim.ts';
import { makeTask } from '../../../support/fixtures/worker.ts';
import { waitFor } from '../../../support/wait.ts';

const clock = systemClock();
const HOUR_MS = 3_600_000;
const isEmpty = async (session: number): Promise<boolean> => (await sessionOf(session)).length === 0;

/** A guarded task of two processes, under a lease of an hour. */
async function guarded(t: TestContext, { setUp = ':', ticksOff = 0 } = {}) {
  const dataDir = mkdtempSync(join(tmpdir(), 'swarmd-fence-'));
  const directory = join(dataDir, 'worker', 'fence');
  const open = (): ShellWatchdog => new ShellWatchdog(dataDir, { clock, log: silentLogger });
  const task = makeTask({ spec: { whenCutOff: 'stop' }, container: { stopGraceMs: 0 } });
  const child = spawn('/bin/sh', ['-c', `${setUp}; sleep 60 & echo; wait`], { detached: true });
  const signal = once(child, 'exit').then(([, name]) => name as string);
  await once(child.stdout, 'data');
  const pid = child.pid as number;
  const startTicks = (readStat(pid)?.startTicks ?? 0) + ticksOff;
  const target = { kind: 'session', pid, startTicks, stopSignal: 'USR1' } as const;
  const watchdog = open();
  watchdog.renew(clock.monotonicMs() + HOUR_MS);
  watchdog.guard(task);
  watchdog.beforeStart(task.id, target);
  const shell = Number.parseInt(readFileSync(join(directory, task.id, 'process'), 'utf8'), 10);
  t.after(() => {
    watchdog.forget(task.id);
    sendSignal(-pid, 'SIGKILL');
    rmSync(dataDir, { recursive: true, force: true });
  });
  const expire = (): void => watchdog.renew(clock.monotonicMs());
  const exited = (): Promise<unknown> => waitFor('the exit of the watchdog', () => isEmpty(shell));
  return { directory, open, task, target, watchdog, shell, signal, expire, exited };
}

describe('the watchdog', { concurrency: true }, () => {
  test('sends the stop signal when the lease ends, and lets nothing of the task start again', async (t) => {
    const { task, target, watchdog, signal, expire } = await guarded(t);
    expire();
    assert.equal(await signal, 'SIGUSR1');
    watchdog.renew(clock.monotonicMs() + HOUR_MS);
    assert.throws(() => watchdog.beforeStart(task.id, target), /lost all managers/);
    assert.throws(() => watchdog.guard(task), /lost all managers/);
  });

  test('kills every process of a task that ignores the signal', async (t) => {
    const { target, signal, expire, exited } = await guarded(t, { setUp: "trap '' USR1" });
    expire();
    assert.equal(await signal, 'SIGKILL');
    await exited();
    assert.ok(await isEmpty(target.pid));
  });

  test('only kills a task that the daemon has begun to stop', async (t) => {
    const { task, watchdog, signal, expire } = await guarded(t);
    watchdog.stopping(task.id);
    expire();
    assert.equal(await signal, 'SIGKILL');
  });

  test('keeps one line for a container, however often it restarts', async (t) => {
    const { directory, task, watchdog } = await guarded(t);
    const [first = '', ...later] = ['a', 'b', 'c'].map((letter) => letter.repeat(64));
    const run = { kind: 'cgroup', stopSignal: '' } as const;
    watchdog.beforeStart(task.id, { ...run, containerId: first });
    for (const [index, containerId] of later.entries())
      watchdog.beforeStart(task.id, { ...run, containerId, replaces: later[index - 1] ?? first });
    const lines = readFileSync(join(directory, task.id, 'targets'), 'utf8').split('\n');
    assert.deepEqual(lines.slice(2), [`cgroup 15 ${later.at(-1)}`, '']);
  });

  test('spares a later user of the pid', async (t) => {
    const { target, expire, exited } = await guarded(t, { ticksOff: -1 });
    expire();
    await exited();
    assert.equal((await sessionOf(target.pid)).length, 2);
  });

  test('exits without a signal when it is released', async (t) => {
    const { task, target, watchdog, exited } = await guarded(t);
    watchdog.release(task.id);
    await exited();
    assert.equal((await sessionOf(target.pid)).length, 2);
  });

  test('is started again if it was killed, and then needs no data directory', async (t) => {
    const { directory, shell, signal, expire, exited } = await guarded(t);
    sendSignal(-shell, 'SIGKILL');
    await exited();
    expire();
    rmSync(directory, { recursive: true });
    assert.equal(await signal, 'SIGUSR1');
  });

  test('passes its lease on to the next daemon, but not to the next boot', async (t) => {
    const { directory, open, task } = await guarded(t);
    const laterMs = clock.monotonicMs() + 2 * HOUR_MS;
    assert.equal(Math.round((laterMs - open().adopt([task], laterMs)) / HOUR_MS), 1);
    writeFileSync(join(directory, 'lease'), '99999999999 99999999999 another-boot\n');
    assert.equal(open().adopt([task], laterMs), laterMs);
  });

  test("does not cover an older daemon's task until it knows its processes", async (t) => {
    const { task, target, watchdog } = await guarded(t);
    watchdog.forget(task.id);
    watchdog.adopt(
      [{ ...task, status: { ...task.status, state: 'running' } }],
      clock.monotonicMs() + HOUR_MS,
    );
    assert.equal(watchdog.covers(task.spec.runtime), false);
    watchdog.found(task.id, target);
    assert.equal(watchdog.covers(task.spec.runtime), true);
  });
});
