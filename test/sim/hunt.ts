/** Hunts a mutant of the mix: tries seeds in turn, until one catches it. */
import { MIX_EVENTS } from './mix/mix.ts';
import { type MutantName, mutants } from './mix/mutants/all.ts';
import { simulate } from './simulation.ts';

/**
 * A mutant's stake should let at least every fourth seed catch it. It then escapes this many seeds once in
 * 100,000 hunts, so a change of the draws needs no new choice of seeds.
 */
export const HUNT_SEEDS_MAX = 40;

export interface Catch {
  readonly seed: number;
  readonly violation: string;
}

/** Returns null if none of the seeds catches it. */
export async function hunt(
  name: MutantName,
  first: number,
  seedsMax = HUNT_SEEDS_MAX,
): Promise<Catch | null> {
  for (let seed = first; seed < first + seedsMax; seed++) {
    const { problems } = await simulate({ seed, broken: name, mix: true, events: MIX_EVENTS });
    const [violation] = problems.flatMap((one) => mutants[name].violation.exec(one)?.[0] ?? []);
    if (violation !== undefined) return { seed, violation };
  }
  return null;
}
