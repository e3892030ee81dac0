import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { emulatedArchitectures } from '../../../src/system/emulators.ts';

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
  const magic = '7f454c4602010100000000000000000002003e00';
  writeFileSync(
    join(directory, 'rosetta'),
    `enabled\ninterpreter /r\nflags: OCF\noffset 0\nmagic ${magic}\n`,
  );
  writeFileSync(join(directory, 'z'), `enabled\nflags: F\nmagic 7f454c4602020100000000000000000000020016\n`);
  assert.deepEqual(await emulatedArchitectures(directory), ['aarch64', 's390x', 'x86_64'], 'under any name');
  assert.deepEqual(await emulatedArchitectures(join(directory, 'missing')), []);
});
