import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { projectRoot } from '../../../tools/imports/check.ts';

for (const name of ['swarmd.cjs', 'swarmd.ts'])
  test(`bin/${name}: the file of --env-file is for containers, Node itself takes nothing from it`, (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'swarmd-env-'));
    t.after(() => rmSync(directory, { recursive: true }));
    const file = join(directory, 'app.env');
    writeFileSync(file, 'NODE_OPTIONS=--no-such-option\nSWARMD_HOST=unix:///from-the-file\n');
    const program = join(projectRoot, 'bin', name);
    const args = ['service', 'create', '--data-dir', directory, '--env-file', file, 'image'];
    const env = { PATH: `${dirname(process.execPath)}:${process.env['PATH']}`, HOME: directory };
    const { stderr } = spawnSync(program, args, { env, encoding: 'utf8' });
    assert.match(
      stderr,
      new RegExp(`cannot connect to the swarmd daemon at unix://${directory}/swarmd\\.sock`),
    );
  });

test('bin/swarmd: linked into a directory of PATH, it runs anywhere, whatever Node the machine has', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-link-'));
  t.after(() => rmSync(directory, { recursive: true }));
  symlinkSync(join(projectRoot, 'bin', 'swarmd'), join(directory, 'swarmd'));
  const options = {
    cwd: directory,
    env: { PATH: `${directory}:/usr/bin:/bin`, HOME: directory },
    encoding: 'utf8',
  } as const;
  writeFileSync(join(directory, 'node'), '#!/bin/sh\necho the old Node of the machine\n', { mode: 0o755 });
  const { stdout, stderr, status } = spawnSync('swarmd', ['--version'], options);
  assert.deepEqual([status, stderr], [0, '']);
  assert.match(stdout, /^swarmd \d+\.\d+\.\d+/);
});
