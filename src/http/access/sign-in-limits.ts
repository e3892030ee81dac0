/** Bounds the calls of clients without credentials, who may only sign in: in size, and in rate by token buckets. */
import type { IncomingHttpHeaders } from 'node:http';
import type { Clock } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';

export const SIGN_IN_BYTES_MAX = 32 * 1024;
export const SIGN_IN_CALLS_PER_ADDRESS = { perSecond: 2, burst: 60 } as const;
export const SIGN_IN_CALLS = { perSecond: 50, burst: 200 } as const;
/** More than the overall rate admits while one address's bucket fills again. */
const ADDRESSES_MAX = 2_048;

interface Rate {
  readonly perSecond: number;
  readonly burst: number;
}

interface Bucket {
  readonly tokens: number;
  readonly atMs: number;
}

/** The bucket after one call; null if it is empty. */
function drawn(bucket: Bucket | undefined, { perSecond, burst }: Rate, nowMs: number): Bucket | null {
  const refilled = bucket === undefined ? burst : bucket.tokens + ((nowMs - bucket.atMs) * perSecond) / 1_000;
  return refilled < 1 ? null : { tokens: Math.min(burst, refilled) - 1, atMs: nowMs };
}

export class SignInLimits {
  readonly #clock: Clock;
  /** Least recently used first. */
  readonly #byAddress = new Map<string, Bucket>();
  #overall: Bucket | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts a call. Throws RESOURCE_EXHAUSTED if it is over a limit. */
  admit(from: string, headers: IncomingHttpHeaders): void {
    if (!(Number(headers['content-length']) <= SIGN_IN_BYTES_MAX)) {
      const message = `a sign-in request needs a Content-Length of at most ${SIGN_IN_BYTES_MAX} bytes`;
      throw new SwarmdError('RESOURCE_EXHAUSTED', message);
    }
    const nowMs = this.#clock.monotonicMs();
    const own = drawn(this.#byAddress.get(from), SIGN_IN_CALLS_PER_ADDRESS, nowMs);
    const overall = drawn(this.#overall, SIGN_IN_CALLS, nowMs);
    if (own === null || overall === null)
      throw new SwarmdError('RESOURCE_EXHAUSTED', 'too many sign-in requests; try again in a minute');
    this.#overall = overall;
    this.#byAddress.delete(from);
    this.#byAddress.set(from, own);
    const [oldest] = this.#byAddress.keys();
    if (oldest !== undefined && this.#byAddress.size > ADDRESSES_MAX) this.#byAddress.delete(oldest);
  }
}
