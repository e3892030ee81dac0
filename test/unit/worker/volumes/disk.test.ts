/** The ages of a volume's files, on a real file system. */
import assert from 'node:assert/strict';
import { mkdir, mkdtempDisposable, stat, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileAges, NEVER } from '../../../../src/worker/volumes/disk.ts';

test('ages are the birth times of files, and not of directories', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'ages $x '));
  await mkdir(join(root.path, '18/docker'), { recursive: true });
  assert.deepEqual(await fileAges(root.path, NEVER), {});
  const times: number[] = [];
  for (const name of ['18/docker/PG_VERSION', 'a\nb']) {
    const path = join(root.path, name);
    await writeFile(path, '');
    await utimes(path, 1, 1);
    times.push(Number((await stat(path, { bigint: true })).birthtimeMs));
  }
  const [oldestAt, newestAt] = times;
  assert.deepEqual(
    await fileAges(root.path, NEVER),
    oldestAt === 0 ? {} : { files: { count: 2, oldestAt, newestAt } },
  );
});
