import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { emulatedArchitectures } from '../../../src/daemon/emulators.ts';

test('only enabled emulators that work in containers count', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'binfmt-'));
  t.after(() => rmSync(directory, { recursive: true }));
  for (const [name, state, flags] of [
    ['qemu-aarch64', 'enabled', 'POF'],
    ['qemu-riscv64', 'disabled', 'F'],
    ['qemu-s390x', 'enabled', 'OC'],
    ['python3', 'enabled', 'F'],
  ] as const)
    writeFileSync(
      join(directory, name),
      `${state}\ninterpreter /usr/bin/${name}\nflags: ${flags}\noffset 0\n`,
    );
  assert.deepEqual(await emulatedArchitectures(directory), ['aarch64']);
  assert.deepEqual(await emulatedArchitectures(join(directory, 'missing')), []);
});
