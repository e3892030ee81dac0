/**
 * Plays a team's everyday acts on real hosts: `npm run test:slow -- workday [FLAG...]`.
 * docs/internals/workday.md has the flags. It exits with 1 on a fault that is not in known-faults.ts.
 */
import { randomInt } from 'node:crypto';
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { InvalidArgumentError, Option, program } from 'commander';
import { buildExecutable } from '../../bench/lib/bed.ts';
import { missingFor, thisMachine } from '../support/needs.ts';
import { type Release, releases, releaseTree } from '../support/release.ts';
import { type Day, playDay } from './day.ts';
import { ACTS, drawPlan, parseScript, type Plan, replayPlan, type Script, type Selection } from './plan.ts';
import { shrink } from './shrink.ts';
import { describeFault, summaryOf, titleOf } from './summary.ts';
import { NEEDS } from './world/world.ts';

function atLeast(min: number): (text: string) => number {
  return (text) => {
    if (!/^\d+$/.test(text) || Number(text) < min)
      throw new InvalidArgumentError(`It must be a whole number from ${min}.`);
    return Number(text);
  };
}

const optionalActs = Object.keys(ACTS).filter((name) => !ACTS[name]?.isBasic);
const options = program
  .name('npm run test:slow -- workday')
  .option('--seeds <count>', 'days to play', atLeast(1), 1)
  .option('--from <seed>', 'the first seed (default: a new one)', atLeast(0))
  .option('--minutes <count>', 'begin no act after this time', atLeast(1))
  .option('--acts <count>', 'acts of a day', atLeast(1), 25)
  .option('--jobs <count>', 'days at a time', atLeast(1), 3 * availableParallelism())
  .option('--shrink <tries>', 'days to spend on shrinking each new kind of fault', atLeast(0), 12)
  .option('--play <script>', 'play these acts instead of a seed, and show all output', parseScript)
  .option('--focus <script>', 'fix these parts, and draw only these acts and the basic ones', parseScript)
  .option('--logs <directory>', "write each day's commands and their output there")
  .addOption(
    new Option('--release <version>', 'test a release instead of the checkout').choices(
      releases.slice(releases.indexOf('0.4.0')),
    ),
  )
  .addOption(
    new Option('--without <act...>', 'leave out acts, such as those whose known faults end the day').choices(
      optionalActs,
    ),
  )
  .parse()
  .opts<
    Selection &
      Record<'seeds' | 'acts' | 'jobs' | 'shrink', number> & {
        from?: number;
        play?: Script;
        logs?: string;
        minutes?: number;
        release?: Release;
      }
  >();

async function inParallel<T>(items: Iterable<T>, work: (item: T) => Promise<void>): Promise<void> {
  const queue = Iterator.from(items);
  await Promise.all(
    Array.from({ length: options.jobs }, async () => {
      for (const item of queue) await work(item);
    }),
  );
}

/** Returns null if the test itself has failed. */
async function play(name: string, plan: Plan, watch?: (text: string) => void): Promise<Day | null> {
  try {
    return await playDay(plan, watch);
  } catch (error) {
    console.log(`${name}: the test itself failed:`, error);
    process.exitCode = 1;
    return null;
  }
}

function logOf(seed: number): ((text: string) => void) | undefined {
  if (options.logs === undefined) return options.play && console.log;
  const path = join(options.logs, `${seed}.log`);
  mkdirSync(options.logs, { recursive: true });
  writeFileSync(path, '');
  return (text) => appendFileSync(path, `${new Date().toISOString().slice(11, 19)} ${text.trimStart()}\n`);
}

const needs =
  (options.play ?? options.focus)?.parts.database === 'postgres' ? [...NEEDS, 'postgres' as const] : NEEDS;
const missing = new Set(needs.flatMap((need) => missingFor(need, thisMachine)));
if (missing.size > 0) program.error(`the workday test needs\n  ${[...missing].join('\n  ')}`);
// Exiting removes the machines.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
process.setMaxListeners(options.jobs + 10);
if (options.release !== undefined || !process.env['SWARMD_TEST_BINARY']) {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-workday-'));
  process.once('exit', () => rmSync(directory, { recursive: true }));
  const tree = options.release && releaseTree(options.release, { withTools: true });
  process.env['SWARMD_TEST_BINARY'] = await buildExecutable(directory, tree);
}

const from = options.from ?? randomInt(1e6, 1e9);
const days: Day[] = [];
const startedMs = performance.now();
const hasTime = (): boolean => performance.now() - startedMs < (options.minutes ?? Infinity) * 60_000;

function planOf(seed: number): Plan {
  const { parts, steps } = options.play ? replayPlan(options.play) : drawPlan(seed, options.acts, options);
  return { parts, steps: (model) => Iterator.from(steps(model)).filter(hasTime) };
}

await inParallel(
  Array.from({ length: options.seeds }, (_, at) => from + at)
    .values()
    .filter(hasTime),
  async (seed) => {
    const name = options.play ? 'script' : `seed ${seed}`;
    const day = await play(name, planOf(seed), logOf(seed));
    if (day === null) return;
    days.push(day);
    console.log(`${name}: ${[`${day.steps.length} acts`, ...day.faults.map(titleOf)].join('; ')}`);
  },
);
const summary = summaryOf(days, performance.now() - startedMs);

const unknown = days.flatMap(({ faults }) => faults).filter(({ known }) => known === undefined);
// A map keeps the last of each kind, which is the shortest.
const kinds = new Map(
  unknown
    .toSorted((a, b) => b.script.steps.length - a.script.steps.length)
    .map((fault) => [titleOf(fault), fault]),
);
await inParallel(kinds, async ([title, fault]) => {
  process.exitCode = 1;
  const replay = async (script: Script): Promise<Day['faults']> =>
    (await play('shrinking', replayPlan(script)))?.faults ?? [];
  console.log(`\n== ${title}\n${describeFault(await shrink(fault, replay, options.shrink))}`);
});
console.log(`\n${summary}`);
