/**
 * `npm run sim -- [--from N | --seed N] [--seeds K] [--events M] [--jobs J] [--broken VARIANT] [--faults A,B]
 * [--mix] [--stake MUTANT] [--coverage] [--managers N] [--workers N] [--keep-going] [--verbose] [--trace]`
 *
 * Simulates K seeds, starting at N, in J processes. A failure is printed with the command that reproduces it, and ends
 * the run with status 1 (with `--keep-going`, after all seeds). The summary gives the clean seeds, the speed and the
 * faults.
 *
 * `npm run sim -- --hunt [--from N] [--seeds K] [--broken MUTANT]` hunts the mutants of the mix instead, and
 * prints the seeds that each needed. It ends with status 1 if one escapes K seeds.
 */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { systemRandom } from '../../src/base/random.ts';
import { brokenVariants } from './broken.ts';
import { faultKinds } from './draws.ts';
import { hunt, seedsMaxOf } from './hunt.ts';
import { MIX_EVENTS } from './mix/mix.ts';
import { type MutantName, mutantNames } from './mix/mutants/all.ts';
import { OCCASIONS } from './mix/occasions.ts';
import { describeFailure } from './report.ts';
import { optionsOf, runSeeds, type SeedJob } from './seed-pool.ts';
import { freshSeed, simulate, type SimulationResult } from './simulation.ts';
import { Totals } from './totals.ts';

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    from: { type: 'string' },
    events: { type: 'string' },
    mix: { type: 'boolean', default: false },
    hunt: { type: 'boolean', default: false },
    coverage: { type: 'boolean', default: false },
    stake: { type: 'string' },
    seeds: { type: 'string' },
    jobs: { type: 'string' },
    broken: { type: 'string' },
    faults: { type: 'string' },
    managers: { type: 'string' },
    workers: { type: 'string' },
    trace: { type: 'boolean', default: false },
    'keep-going': { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false },
  },
});

/** Exits with a usage error. */
function usage(what: string): never {
  process.stderr.write(`${what}\n`);
  process.exit(2);
}

function count(name: string, text: string): number {
  const value = Number(text);
  return Number.isSafeInteger(value) && value >= 0 ? value : usage(`--${name} takes a number, not ${text}`);
}

const start = values.from ?? values.seed;
const first = start === undefined ? freshSeed(systemRandom()) : count('seed', start);
const seeds = count('seeds', values.seeds ?? '1');
const broken = brokenVariants.find((variant) => variant === values.broken) ?? null;
if (values.broken !== undefined && broken === null)
  usage(`--broken takes one of ${brokenVariants.join(', ')}`);
const named = values.faults?.split(',');
const unknown = named?.find((name) => !faultKinds.some((kind) => kind === name));
if (unknown !== undefined) usage(`there is no fault ${unknown}; --faults takes ${faultKinds.join(', ')}`);
const mutant = mutantNames.find((name) => name === broken);
const stake = mutantNames.find((name) => name === values.stake) ?? null;
if (values.stake !== undefined && stake === null) usage(`--stake takes one of ${mutantNames.join(', ')}`);
if (values.hunt && broken !== null && mutant === undefined)
  usage(`--hunt takes a mutant of the mix, not ${broken}`);
const mix = values.mix || mutant !== undefined || stake !== null;
const job: SeedJob = {
  events: count('events', values.events ?? String(mix ? MIX_EVENTS : 20_000)),
  mix,
  broken,
  stake,
  faults: named === undefined ? null : faultKinds.filter((kind) => named.includes(kind)),
  managers: values.managers === undefined ? null : count('managers', values.managers),
  workers: values.workers === undefined ? null : count('workers', values.workers),
};
const jobs = values.jobs === undefined ? availableParallelism() : Math.max(1, count('jobs', values.jobs));
const startedMs = performance.now();
const totals = new Totals();
let isInterrupted = false;
// Finish the seeds in progress, and print the summary.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => (isInterrupted = true));

/** Reports one seed, and returns whether to continue. */
function take(result: SimulationResult): boolean {
  totals.add(result);
  const isClean = result.problems.length === 0;
  if (!isClean) process.stdout.write(`${describeFailure(result, job)}\n`);
  else if (values.verbose || seeds === 1) {
    const trail = (result.trail >>> 0).toString(16);
    const facts = JSON.stringify(result.facts);
    process.stdout.write(
      `seed ${result.seed}: ${result.events} events, ${result.virtualMs} ms, trail ${trail}, ${facts}\n`,
    );
  }
  return !isInterrupted && (isClean || values['keep-going']);
}

/** Returns whether every seed was clean. */
async function simulateSeeds(): Promise<boolean> {
  if (values.trace) {
    const trace = (line: string): void => void process.stdout.write(`${line}\n`);
    take(await simulate({ ...optionsOf(first, job), trace }));
  } else await runSeeds(first, seeds, job, Math.min(jobs, seeds), take);
  process.stdout.write(`${totals.describe((performance.now() - startedMs) / 1_000)}\n`);
  const missed = values.coverage ? OCCASIONS.filter((name) => !totals.hasSeen(`check.${name}`)) : [];
  if (missed.length > 0) process.stdout.write(`never at stake: ${missed.join(', ')}\n`);
  return totals.failed === 0 && missed.length === 0;
}

/** Returns whether every mutant was caught. */
async function huntMutants(names: readonly MutantName[]): Promise<boolean> {
  let caught = 0;
  for (const name of names) {
    if (isInterrupted) break;
    const seedsMax = values.seeds === undefined ? seedsMaxOf(name) : seeds;
    const found = await hunt(name, first, seedsMax);
    const outcome = found
      ? `${String(found.seed - first + 1).padStart(2)} seeds, caught by ${found.seed}: ${found.violation}`
      : `ESCAPED ${seedsMax} seeds from ${first}`;
    process.stdout.write(`${name.padEnd(28)} ${outcome}\n`);
    if (found?.controlFailure === null) caught += 1;
    else if (found) process.stdout.write(`${found.controlFailure}\n`);
  }
  process.stdout.write(`${caught} of ${names.length} mutants caught\n`);
  return caught === names.length;
}

const isGood = await (values.hunt ? huntMutants(mutant ? [mutant] : mutantNames) : simulateSeeds());
process.exitCode = isGood ? 0 : 1;
