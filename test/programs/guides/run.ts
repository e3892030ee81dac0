/**
 * Runs the commands of the manual's guides: `npm run test:slow -- guides [--show] [--list] [NAME...]`.
 * Each other file of this directory is the setup of one guide, and lib/page.ts says how a page is read.
 * `--show` prints every real output, and continues after a mismatch.
 */
import assert from 'node:assert/strict';
import { globSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { parseArgs } from 'node:util';
import { buildExecutable } from '../../../bench/lib/bed.ts';
import { errorMessage } from '../../../src/base/errors.ts';
import { missingFor, thisMachine } from '../../support/needs.ts';
import { type Guide, runGuide } from './lib/guide.ts';

const { values, positionals } = parseArgs({
  options: { show: { type: 'boolean' }, list: { type: 'boolean' } },
  allowPositionals: true,
});
const known = globSync('*.ts', { cwd: import.meta.dirname, exclude: ['run.ts'] })
  .map((file) => basename(file, '.ts'))
  .toSorted();
const unknown = positionals.find((name) => !known.includes(name));
if (unknown !== undefined) {
  process.stderr.write(`unknown guide "${unknown}"; must be one of ${known.join(', ')}\n`);
  process.exit(2);
}
if (values.list) {
  process.stdout.write(`${known.join('\n')}\n`);
  process.exit(0);
}

assert.deepEqual(missingFor('ssh', thisMachine), [], 'this machine lacks what the guides need');
// Exiting removes the servers.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
if (!process.env['SWARMD_TEST_BINARY']) {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-guides-'));
  process.once('exit', () => rmSync(directory, { recursive: true }));
  process.env['SWARMD_TEST_BINARY'] = await buildExecutable(directory);
}
for (const name of positionals.length > 0 ? positionals : known) {
  try {
    const { guide } = (await import(`./${name}.ts`)) as { guide: Guide };
    await runGuide(guide, values.show);
    process.stdout.write(`ok ${name}\n`);
  } catch (error) {
    process.stdout.write(`FAILED ${name}: ${errorMessage(error)}\n`);
    process.exitCode = 1;
  }
}
