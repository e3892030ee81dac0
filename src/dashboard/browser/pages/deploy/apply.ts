/** Applies a reviewed plan at most once. */
import { type ErrorCode, SwarmdError, toSwarmdError } from '../../../../base/errors.ts';
import type { ApiParams } from '../../../../model/api.ts';
import type { StackChanges } from '../../../../model/stack/api.ts';

type Request = ApiParams<'stack.apply'> & { readonly once: string };

const PAUSES_MS = [250, 1_000, 2_000, 4_000];
/** After these, the change may have been made. */
const UNDECIDED: readonly ErrorCode[] = ['OUTCOME_UNKNOWN', 'UNAVAILABLE', 'TIMEOUT'];

/** An idempotency key. `randomUUID` would need HTTPS. */
export function newKey(): string {
  return crypto.getRandomValues(new BigUint64Array(2)).join('-');
}

/** Repeats the request with its key while its outcome is unknown. Throws OUTCOME_UNKNOWN if it stays so. */
export async function applyOnce(
  send: (request: Request) => Promise<StackChanges>,
  request: Request,
  pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms)),
): Promise<StackChanges> {
  for (let attempt = 0; ; attempt++) {
    try {
      return await send(request);
    } catch (cause) {
      const { code, message } = toSwarmdError(cause);
      // These say nothing about an earlier attempt.
      const isStillUnknown = attempt > 0 && (code === 'NO_LEADER' || code === 'UNAUTHENTICATED');
      if (!UNDECIDED.includes(code) && !isStillUnknown) throw cause;
      const ms = PAUSES_MS[attempt];
      if (ms === undefined) {
        const advice = 'The stack was deployed whole or not at all. Trying again cannot deploy it twice.';
        throw new SwarmdError('OUTCOME_UNKNOWN', `${message}\n${advice}`, { cause });
      }
      await pause(ms);
    }
  }
}
