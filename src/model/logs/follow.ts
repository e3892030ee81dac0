/** Tells a search from a request that only follows logs (ADR 186). */
import type { ServiceLogsParams } from '../api.ts';

/** Whether a request is a search. A tail of 0 asks for no past line, so it needs none unless it names a stack. */
export function needsSearch({ kept, tail, stack }: ServiceLogsParams): boolean {
  return kept === true && (tail !== 0 || stack !== undefined);
}
