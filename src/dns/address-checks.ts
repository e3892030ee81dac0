/**
 * Checks whether task addresses still respond, for a node that is partitioned from the managers and so has stale
 * records.
 *
 * A check opens a TCP connection and closes it at once. Results are shared for {@link CHECK_TTL_MS}, a check takes at
 * most {@link CHECK_WAIT_MS}, and at most {@link CHECKS_MAX} checks are running or cached.
 */
import { connect } from 'node:net';
import type { Clock } from '../base/clock.ts';
import { systemErrorCode } from '../base/errors.ts';

/** Where to probe a task. For a task with its own address, a closed port is enough. */
export interface CheckTarget {
  readonly address: string;
  readonly port: number;
}

/** How long the result of an address check is cached, milliseconds. */
export const CHECK_TTL_MS = 500;
/** Timeout of an address check, milliseconds. */
export const CHECK_WAIT_MS = 400;
export const CHECKS_MAX = 1_024;
const REFUSED = 'ECONNREFUSED';

interface Check {
  readonly result: Promise<boolean>;
  readonly startedMs: number;
}

/** Tries to connect. `silent` covers both a timeout and an unreachable host. */
export type Probe = (target: CheckTarget, waitMs: number) => Promise<'connected' | 'refused' | 'silent'>;

export const tcpProbe: Probe = ({ address, port }, waitMs) =>
  new Promise((resolve) => {
    const socket = connect({ host: address, port });
    const finish = (outcome: 'connected' | 'refused' | 'silent'): void => {
      socket.destroy();
      resolve(outcome);
    };
    socket.setTimeout(waitMs, () => finish('silent'));
    socket.once('connect', () => finish('connected'));
    socket.once('error', (error) => finish(systemErrorCode(error) === REFUSED ? 'refused' : 'silent'));
  });

/** A cache of check results. */
export class AddressChecks {
  readonly #clock: Clock;
  readonly #probe: Probe;
  readonly #checks = new Map<string, Check>();

  constructor(clock: Clock, probe: Probe = tcpProbe) {
    this.#clock = clock;
    this.#probe = probe;
  }

  /**
   * Whether the task at `target` is alive. A refused connection proves that its address exists, unless the task itself
   * should be listening on that port (`isOwnPort`).
   */
  isAlive(target: CheckTarget, isOwnPort: boolean): Promise<boolean> {
    const key = `${target.address} ${target.port}`;
    const nowMs = this.#clock.monotonicMs();
    const known = this.#checks.get(key);
    if (known !== undefined && nowMs - known.startedMs < CHECK_TTL_MS) return known.result;
    for (const [old, { startedMs }] of this.#checks) {
      if (nowMs - startedMs < CHECK_TTL_MS) break;
      this.#checks.delete(old);
    }
    // At the limit, trust the last known records.
    if (this.#checks.size >= CHECKS_MAX) return Promise.resolve(true);
    const result = this.#probe(target, CHECK_WAIT_MS).then(
      (outcome) => outcome === 'connected' || (outcome === 'refused' && !isOwnPort),
    );
    this.#checks.delete(key);
    this.#checks.set(key, { result, startedMs: nowMs });
    return result;
  }
}
