/** `volume cp` writes the files of a backup only inside its target. */
import assert from 'node:assert/strict';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pack } from 'tar-fs';
import { saveDirectory, saveFile } from '../../../../src/cli/commands/volume/save.ts';

test('the links of one backup lead no file of the next out of the target', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-save-'));
  t.after(() => rmSync(root, { recursive: true }));
  const at = (path: string): string => join(root, path);
  for (const path of ['first', 'second/dir', 'outside']) mkdirSync(at(path), { recursive: true });
  symlinkSync(at('outside'), at('first/dir'));
  symlinkSync('../outside/file', at('first/file'));
  const names = ['file', 'dir/a', '-a b\n\u001b[2J:ü'];
  for (const name of names) writeFileSync(at(`second/${name}`), name, { mode: 0o4755 });
  const entry = { path: '', type: 'dir', sizeBytes: 0, mode: 0o770, uid: 0, gid: 0, modifiedAt: 0 };
  await saveDirectory(at('to'), entry, pack(at('first')), () => {});
  assert.equal(statSync(at('to')).mode & 0o777, 0o770);
  assert.equal(readlinkSync(at('to/dir')), at('outside'));
  await assert.rejects(
    saveFile(at('to/file'), entry, [], () => {}),
    /not a regular file/,
  );
  await assert.rejects(
    saveDirectory(at('to/dir'), entry, [], () => {}),
    /a file or a link/,
  );
  await saveDirectory(at('to'), entry, pack(at('second')), () => {});
  assert.deepEqual(readdirSync(at('outside')), []);
  for (const name of names) assert.equal(readFileSync(at(`to/${name}`), 'utf8'), name);
  assert.equal(statSync(at('to/file')).mode & 0o6000, 0);
});
