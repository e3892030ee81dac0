/** The mutants of the mix, by the name that `--broken` takes. */
import { dataMutants } from './data.ts';
import type { Mutant } from './mutant.ts';
import { progressMutants } from './progress.ts';

export const mutants = { ...dataMutants, ...progressMutants };

export function mutantNamed(name: string | null | undefined): Mutant | undefined {
  return (mutants as Record<string, Mutant>)[name ?? ''];
}
