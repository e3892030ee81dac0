/** Optimistic concurrency: retries a read-modify-write whose object changed between the read and the write. */
import { SwarmdError } from '../base/errors.ts';

export const CONFLICT_RETRIES_MAX = 10;

/** Runs `change`, which reads and then writes, and retries it after a CONFLICT error. */
export async function retryOnConflict<T>(change: () => Promise<T>): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await change();
    } catch (error) {
      const isConflict = error instanceof SwarmdError && error.code === 'CONFLICT';
      if (!isConflict || retries === CONFLICT_RETRIES_MAX) throw error;
    }
  }
}

/** Throws if another client changed the service's spec. The progress of an update does not count as a change. */
export function requireSameSpec(
  name: string,
  before: { readonly specVersion: number },
  now: { readonly specVersion: number },
  retryAdvice: string,
): void {
  if (now.specVersion === before.specVersion) return;
  throw new SwarmdError(
    'FAILED_PRECONDITION',
    `update out of sequence: service ${name} was modified concurrently; ${retryAdvice}`,
  );
}
