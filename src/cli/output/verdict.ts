/** Formats the scheduler's evaluation of a node. */
import type { NodeExplanation } from '../../model/forecast.ts';

/** Why a node cannot take a task, or how well it fits. */
export function verdictText({ refusals, avoided, unmetWishes }: NodeExplanation): string {
  if (refusals.length > 0) return refusals.map(({ filter, reason }) => `${filter}: ${reason}`).join('; ');
  if (avoided) return 'fits, used last: too many failures';
  return unmetWishes === 0 ? 'fits' : `fits, ${unmetWishes} of the preferences not met`;
}
