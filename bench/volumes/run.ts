/**
 * Backups beside restic alone, and a move beside stop-rsync-start.
 *
 * `npm run bench -- volumes [--gigabytes 1] [--file-kilobytes 1000] [--only backup,backup-xfs,move] [--s3]
 * [--timeline]`. The target is a directory, or SeaweedFS with `--s3`. Each part takes up to 3.2 times the
 * size on disk, and frees it. It builds the executable, unless SWARMD_TEST_BINARY names one. Needs root, an
 * engine, restic, xfsprogs, rsync and sshd.
 */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { makeTestBed, type TestBed } from '../../test/e2e/lib/hosts.ts';
import { missingFor, type Need, thisMachine } from '../../test/support/needs.ts';
import { buildExecutable, endOnSignals } from '../lib/bed.ts';
import { printHeading } from '../lib/results.ts';
import { measureBackups } from './backup.ts';
import { measureMove } from './move.ts';
import type { Settings } from './scene.ts';

const PARTS: Record<string, { needs: Need[]; measure(bed: TestBed, settings: Settings): Promise<void> }> = {
  backup: { needs: [], measure: (bed, settings) => measureBackups(bed, settings, false) },
  'backup-xfs': { needs: ['xfs'], measure: (bed, settings) => measureBackups(bed, settings, true) },
  move: { needs: ['ssh'], measure: measureMove },
};

const { values } = parseArgs({
  options: {
    gigabytes: { type: 'string', default: '1' },
    'file-kilobytes': { type: 'string', default: '1000' },
    only: { type: 'string', default: Object.keys(PARTS).join() },
    s3: { type: 'boolean', default: false },
    timeline: { type: 'boolean', default: false },
  },
});
const fileBytes = Math.round(Number(values['file-kilobytes']) * 1e3);
const files = Math.round((Number(values.gigabytes) * 1e9) / fileBytes);
assert.ok(
  fileBytes > 0 && Number.isSafeInteger(files) && files >= 100,
  '--gigabytes and --file-kilobytes must give 100 files or more',
);
const parts = values.only
  .split(',')
  .map((name) => PARTS[name] ?? assert.fail(`--only takes ${Object.keys(PARTS).join()}`));
const needs: Need[] = ['hosts', 'docker', 'restic', ...parts.flatMap((part) => part.needs)];
if (values.s3) needs.push('s3');
assert.deepEqual(
  needs.flatMap((need) => missingFor(need, thisMachine)),
  [],
  'this machine lacks what the benchmark needs',
);

endOnSignals();
printHeading(
  `volumes: ${values.gigabytes} GB in ${files} files, backups to ${values.s3 ? 'S3' : 'a directory'}`,
);
using build = mkdtempDisposableSync(join(tmpdir(), 'bench-volumes-'));
const executable = process.env['SWARMD_TEST_BINARY'] || (await buildExecutable(build.path));
for (const part of parts) {
  const bed = await makeTestBed({ hosts: 2 });
  try {
    await part.measure(bed, {
      executable,
      files,
      fileBytes,
      usesS3: values.s3,
      printsTimeline: values.timeline,
    });
  } finally {
    bed.remove();
  }
}
