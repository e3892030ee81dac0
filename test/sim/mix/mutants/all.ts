/** The mutants of the mix, by the name that `--broken` takes. */
import { dataMutants } from './data.ts';
import { exclusiveMutants } from './exclusive.ts';
import { lifecycleMutants } from './lifecycle.ts';
import { updateMutants } from './updates.ts';
import type { Mutant } from './mutant.ts';
import { ordinaryMutants } from './ordinary.ts';
import { progressMutants } from './progress.ts';

export const mutants = {
  ...exclusiveMutants,
  ...updateMutants,
  ...lifecycleMutants,
  ...dataMutants,
  ...progressMutants,
  ...ordinaryMutants,
};

export type MutantName = keyof typeof mutants;
export const mutantNames = Object.keys(mutants) as readonly MutantName[];

export function mutantNamed(name: string | null | undefined): Mutant | undefined {
  return (mutants as Record<string, Mutant>)[name ?? ''];
}
