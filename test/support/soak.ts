/**
 * Runs the properties of the unit tests for a time instead of a number of cases: what fails once in 20,000 is found here, not by
 * somebody's unrelated change.
 *
 * `npm run test:slow -- soak [--seconds 10] [PATH-PART...]`. The seconds are each property's; there are about
 * a hundred.
 */
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { projectRoot } from '../../tools/imports/check.ts';

const { positionals: parts, values } = parseArgs({
  allowPositionals: true,
  options: { seconds: { type: 'string', default: '10' } },
});
const files = globSync('test/unit/**/*.test.ts', { cwd: projectRoot })
  .filter((path) => parts.length === 0 || parts.some((part) => path.includes(part)))
  .filter((path) => readFileSync(`${projectRoot}/${path}`, 'utf8').includes("from 'fast-check'"));
if (files.length === 0 || !(Number(values.seconds) > 0)) {
  process.stderr.write('give --seconds above 0, and parts of the paths of unit tests that use fast-check\n');
  process.exit(2);
}
const { status } = spawnSync(
  process.execPath,
  [
    ...['--import', import.meta.resolve('./soak-properties.ts')],
    ...['--test', '--test-reporter=spec', `--test-concurrency=${availableParallelism()}`, ...files],
  ],
  { cwd: projectRoot, stdio: 'inherit', env: { ...process.env, SWARMD_SOAK_SECONDS: values.seconds } },
);
process.exitCode = status ?? 1;
