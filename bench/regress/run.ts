/**
 * Compares this checkout with releases in one run. With one release that takes about 20 minutes.
 *
 * `npm run bench -- regress [VERSION... | all] [SUITE...]`. The defaults are the last release and all suites. Builds
 * the executables first. If the checkout costs more than a release, both are measured up to twice more, since the
 * machine's speed varies. Exits with 1 if it still does, or if a suite cannot run.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { errorMessage } from '../../src/base/errors.ts';
import { shellQuote } from '../../src/base/shell-word.ts';
import { commandOf, isAtLeast, type Release, releases, releaseTree } from '../../test/support/release.ts';
import { projectRoot } from '../../tools/imports/check.ts';
import { buildExecutable } from '../lib/bed.ts';
import { numberText, print, printHeading, printTable } from '../lib/results.ts';
import { type Comparison, compare, RATIO_MAX } from './compare.ts';
import type { Figure, Subject, Suite } from './suite.ts';

const SUITES: readonly string[] = [
  'executable',
  'scheduler',
  'updates',
  'in-use',
  'requests',
  'scale',
  'status',
  'first-answer',
  'images',
  'kubernetes',
  'raft',
];
const REPEATS_MAX = 2;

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

/** For a release that had no executable: a script that starts its sources. */
function fromSources(name: Release, directory: string): Subject {
  const [tree, executable] = [releaseTree(name), join(directory, name)];
  const command = commandOf(tree).map(shellQuote);
  writeFileSync(executable, `#!/bin/sh\nexec ${command.join(' ')} "$@"\n`, { mode: 0o755 });
  return { name, tree, executable };
}

/** Prints the suite's table. Returns whether every cost is within the bound. */
async function run(name: string, all: ReadonlyMap<Release, Subject>, checkout: Subject): Promise<boolean> {
  const { suite } = (await import(`./${name}.ts`)) as { suite: Suite };
  const missing = suite.missing();
  if (missing.length > 0) throw new Error(`it needs ${missing.join('; ')}`);
  const subjects = [...all].flatMap(([release, subject]) => (isAtLeast(release, suite.since) ? subject : []));
  if (subjects.length === 0) {
    print(`-- ${name}: left out, since it needs ${suite.since} or later\n`);
    return true;
  }
  const figures = new Map<Subject, Figure[]>();
  const measureEach = async (some: readonly Subject[]): Promise<void> => {
    for (const subject of some) figures.getOrInsert(subject, []).push(...(await measure(name, subject)));
  };
  const beside = (...some: Subject[]): Comparison[] =>
    compare(
      some.flatMap((one) => figures.get(one) ?? []),
      figures.get(checkout) ?? [],
    );
  const better = (): Subject[] => subjects.filter((one) => beside(one).some(({ isWorse }) => isWorse));
  await measureEach([...subjects, checkout]);
  for (let repeat = 0; repeat < REPEATS_MAX && better().length > 0; repeat++)
    await measureEach([checkout, ...better()]);
  printTable([
    ['', ...subjects.map((one) => one.name), 'checkout', 'ratio to the best'],
    ...beside(...subjects).map(({ name: figure, unit, after, ratio, isWorse }, row) => [
      `${figure} (${unit})`,
      ...subjects.map((one) => numberText(beside(one)[row]?.before ?? Number.NaN)),
      numberText(after),
      `${ratio.toFixed(2)}${isWorse ? `  ABOVE ${RATIO_MAX}` : ''}`,
    ]),
  ]);
  print();
  return better().length === 0;
}

async function main(versions: readonly Release[], names: readonly string[]): Promise<boolean> {
  printHeading(`this checkout beside ${versions.join(', ')}`);
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-regress-'));
  process.on('exit', () => rmSync(directory, { recursive: true, force: true }));
  const build = async (name: string, tree: string): Promise<Subject> => ({
    name,
    tree,
    executable: await buildExecutable(join(directory, name), tree),
  });
  const subjects = new Map<Release, Subject>();
  for (const one of versions)
    subjects.set(
      one,
      one === '0.1.0' ? fromSources(one, directory) : await build(one, releaseTree(one, { withTools: true })),
    );
  const checkout = await build('checkout', projectRoot);
  const failed: string[] = [];
  for (const name of names)
    try {
      if (!(await run(name, subjects, checkout))) failed.push(name);
    } catch (error) {
      print(`NOT MEASURED: ${name}: ${errorMessage(error)}\n`);
      failed.push(name);
    }
  if (failed.length > 0) print(`failed: ${failed.join(', ')}`);
  return failed.length === 0;
}

const words = process.argv.slice(2);
const known = [...releases, 'all', ...SUITES];
const unknown = words.filter((word) => !known.includes(word));
if (unknown.length > 0) {
  process.stderr.write(`no release or suite ${unknown.join(', ')}; there are: ${known.join(', ')}\n`);
  process.exitCode = 2;
} else {
  const versions = releases.filter((one) => words.includes(one) || words.includes('all'));
  const names = words.filter((word) => SUITES.includes(word));
  const isWithin = await main(
    versions.length > 0 ? versions : releases.slice(-1),
    names.length > 0 ? names : SUITES,
  );
  process.exitCode = isWithin ? 0 : 1;
}
