/** Hunts a mutant of the mix: tries seeds in turn, until one catches it. */
import { MIX_EVENTS } from './mix/mix.ts';
import { type MutantName, mutants } from './mix/mutants/all.ts';
import { describeFailure } from './report.ts';
import { simulate } from './simulation.ts';

/**
 * A mutant's stake should let at least every fourth seed catch it. It then escapes this many seeds once in
 * 100,000 hunts, so a change of the draws needs no new choice of seeds.
 */
export const HUNT_SEEDS_MAX = 40;

/** Without a stake, one seed in 14 must catch the mutant for the same odds. */
const PLAIN_SEEDS_MAX = 160;

export function seedsMaxOf(name: MutantName): number {
  return 'stake' in mutants[name] ? HUNT_SEEDS_MAX : PLAIN_SEEDS_MAX;
}

export interface Catch {
  readonly seed: number;
  readonly violation: string;
  /** How the same seed fails without the defect, which voids the catch; null if it is clean. */
  readonly controlFailure: string | null;
}

/** Returns null if none of the seeds catches it. */
export async function hunt(
  name: MutantName,
  first: number,
  seedsMax = seedsMaxOf(name),
): Promise<Catch | null> {
  for (let seed = first; seed < first + seedsMax; seed++) {
    const { problems, failedAt } = await simulate({ seed, broken: name, mix: true, events: MIX_EVENTS });
    const [violation] = problems.flatMap((one) => mutants[name].violation.exec(one)?.[0] ?? []);
    if (violation !== undefined)
      return { seed, violation, controlFailure: await control(name, seed, failedAt ?? MIX_EVENTS) };
  }
  return null;
}

/** Runs the seed without the defect. If the catch came before the healing, it stops at the same event. */
async function control(stake: MutantName, seed: number, caughtAt: number): Promise<string | null> {
  const options = { stake, mix: true, events: Math.min(caughtAt, MIX_EVENTS) };
  const result = await simulate({ seed, ...options, skipsHealing: caughtAt < MIX_EVENTS });
  return result.problems.length === 0 ? null : describeFailure(result, options);
}
