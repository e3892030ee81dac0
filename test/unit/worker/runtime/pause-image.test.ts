/** The program of pause containers, on each architecture that this machine can run. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pauseProgram } from '../../../../src/worker/runtime/docker/pause-image.ts';
import { waitFor } from '../../../support/wait.ts';

const EMULATOR = '/usr/bin/qemu-aarch64-static';

for (const architecture of ['amd64', 'arm64'] as const) {
  const isNative = process.arch === (architecture === 'amd64' ? 'x64' : 'arm64');
  const skip = !isNative && !(architecture === 'arm64' && existsSync(EMULATOR)) && 'needs an emulator';
  test(`the pause program for ${architecture} ignores SIGCHLD and sleeps`, { skip }, async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'swarmd-pause-'));
    const path = join(directory, 'pause');
    writeFileSync(path, pauseProgram(architecture), { mode: 0o755 });
    const child = isNative ? spawn(path) : spawn(EMULATOR, [path]);
    t.after(() => {
      child.kill('SIGKILL');
      rmSync(directory, { recursive: true });
    });
    const exited = once(child, 'exit');
    await waitFor('its sleep', () => {
      const status = readFileSync(`/proc/${child.pid}/status`, 'utf8');
      const ignored = BigInt(`0x${/SigIgn:\s*(\w+)/.exec(status)?.[1]}`);
      return /State:\s*S/.test(status) && (ignored >> BigInt(constants.signals.SIGCHLD - 1)) % 2n === 1n;
    });
    child.kill('SIGKILL');
    assert.deepEqual(await exited, [null, 'SIGKILL']);
  });
}
