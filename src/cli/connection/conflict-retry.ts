/** Changes that were overtaken: what is changed moved on between the reading and the writing of it. */
import { SwarmdError } from '../../base/errors.ts';

/** Times a change is made anew at most when each time somebody else was faster. */
export const CONFLICT_RETRIES_MAX = 10;

/** Runs `change`, which reads and then writes, until what it read is still the latest. */
export async function retryOnConflict<T>(change: () => Promise<T>): Promise<T> {
  for (let overtaken = 0; ; overtaken++) {
    try {
      return await change();
    } catch (error) {
      const isOvertaken = error instanceof SwarmdError && error.code === 'CONFLICT';
      if (!isOvertaken || overtaken === CONFLICT_RETRIES_MAX) throw error;
    }
  }
}

/** Refuses to go on where somebody else gave the service another spec; progress of an update is none. */
export function requireSameSpec(
  name: string,
  before: { readonly specVersion: number },
  now: { readonly specVersion: number },
  again: string,
): void {
  if (now.specVersion === before.specVersion) return;
  throw new SwarmdError(
    'FAILED_PRECONDITION',
    `update out of sequence: somebody else changed service ${name} at the same moment; ${again}`,
  );
}
