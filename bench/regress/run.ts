/**
 * Compares this checkout with the last release in one run, at sizes that take about 15 minutes in all.
 *
 * `npm run bench -- regress [SUITE...]`. Builds both executables first. A suite in which the checkout costs
 * clearly more is measured once more in the other order, since the machine's speed varies. Exits with 1 if it
 * still does, or if a suite cannot run.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { errorMessage } from '../../src/base/errors.ts';
import { type Release, releases, releaseTree } from '../../test/support/release.ts';
import { projectRoot } from '../../tools/imports/check.ts';
import { buildExecutable } from '../lib/bed.ts';
import { numberText, print, printHeading, printTable } from '../lib/results.ts';
import { type Comparison, compare, RATIO_MAX } from './compare.ts';
import type { Figure, Subject, Suite } from './suite.ts';

const SUITES: readonly string[] = [
  'executable',
  'in-use',
  'requests',
  'scale',
  'status',
  'first-answer',
  'images',
  'kubernetes',
  'raft',
];

/** Each measurement has a process of its own, so that none inherits the heap or the timers of another. */
async function measure(name: string, subject: Subject): Promise<readonly Figure[]> {
  print(`-- ${name}: ${subject.name}`);
  const child = fork(new URL('measure.ts', import.meta.url), [name, JSON.stringify(subject)]);
  const received: Figure[][] = [];
  child.on('message', (figures: Figure[]) => received.push(figures));
  await once(child, 'close');
  if (received[0] === undefined) throw new Error(`${subject.name} was not measured`);
  return received[0];
}

async function run(name: string, release: Subject, checkout: Subject): Promise<Comparison[]> {
  const { suite } = (await import(`./${name}.ts`)) as { suite: Suite };
  const missing = suite.missing();
  if (missing.length > 0) throw new Error(`it needs ${missing.join('; ')}`);
  const before = [...(await measure(name, release))];
  const after = [...(await measure(name, checkout))];
  if (compare(before, after).some(({ isWorse }) => isWorse)) {
    after.push(...(await measure(name, checkout)));
    before.push(...(await measure(name, release)));
  }
  return compare(before, after);
}

async function main(names: readonly string[]): Promise<boolean> {
  const last = releases.at(-1) as Release;
  printHeading(`this checkout beside ${last}`);
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-regress-'));
  process.on('exit', () => rmSync(directory, { recursive: true, force: true }));
  const build = async (name: string, tree: string): Promise<Subject> => ({
    name,
    tree,
    executable: await buildExecutable(join(directory, name), tree),
  });
  const release = await build(last, releaseTree(last, { withTools: true }));
  const checkout = await build('checkout', projectRoot);
  const rows: Comparison[] = [];
  const failures: string[] = [];
  for (const name of names)
    try {
      rows.push(...(await run(name, release, checkout)));
    } catch (error) {
      failures.push(`NOT MEASURED: ${name}: ${errorMessage(error)}`);
    }
  print();
  printTable([
    ['', last, 'checkout', 'ratio'],
    ...rows.map(({ name, unit, before, after, ratio, isWorse }) => [
      name,
      `${numberText(before)} ${unit}`,
      `${numberText(after)} ${unit}`,
      `${ratio.toFixed(2)}${isWorse ? `  ABOVE ${RATIO_MAX}` : ''}`,
    ]),
  ]);
  for (const failure of failures) print(failure);
  return failures.length === 0 && !rows.some(({ isWorse }) => isWorse);
}

const wanted = process.argv.slice(2);
const unknown = wanted.filter((name) => !SUITES.includes(name));
if (unknown.length > 0) {
  process.stderr.write(`no suite ${unknown.join(', ')}; there are: ${SUITES.join(', ')}\n`);
  process.exitCode = 2;
} else process.exitCode = (await main(wanted.length > 0 ? wanted : SUITES)) ? 0 : 1;
