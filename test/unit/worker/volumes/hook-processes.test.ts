import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { test } from 'node:test';
import { systemClock } from '../../../../src/base/clock.ts';
import { readStat, sendSignal } from '../../../../src/worker/runtime/process/shim.ts';
import { hookVariable, killHook } from '../../../../src/worker/volumes/capture/hook-processes.ts';

test('orphans of a hook and children without its variables are killed, but no other run', async (t) => {
  const start = async (runId: string, script: string): Promise<number> => {
    const child = spawn('env', [hookVariable(runId), 'sh', '-c', script], { detached: true });
    t.after(() => sendSignal(-(child.pid as number), 'SIGKILL'));
    return Number(String(await once(child.stdout, 'data')));
  };
  const [runId, waits] = [randomUUID(), "/bin/sh -c 'echo $$; sleep 600; :'"];
  const pids = [
    await start(runId, `${waits} &`),
    await start(runId, `env -i ${waits}; :`),
    await start(randomUUID(), waits),
  ];
  await killHook(runId, systemClock(), t.signal);
  assert.deepEqual(
    pids.map((pid) => 'ZX'.includes(readStat(pid)?.state ?? 'X')),
    [true, true, false],
  );
});
