/**
 * Whether addresses of tasks still answer, for a node that hears nothing of the managers: their records would outlive
 * the tasks.
 *
 * A connection is begun and given up at once; a refusal counts as an answer, silence and "no route" do not. Invariants:
 * an address is asked at most once in {@link CHECK_TTL_MS}, whoever wants to know; a check ends within
 * {@link CHECK_WAIT_MS}; at most {@link CHECKS_MAX} results are kept, and at most that many checks run at a time.
 */
import { connect } from 'node:net';
import type { Clock } from '../base/clock.ts';
import { systemErrorCode } from '../base/errors.ts';

/** Where a task is asked: a port nobody listens on does for a task with an address of its own. */
export interface CheckTarget {
  readonly address: string;
  readonly port: number;
}

/** A result is used this long, milliseconds. */
export const CHECK_TTL_MS = 500;
/** Time an address has to answer, milliseconds. */
export const CHECK_WAIT_MS = 400;
export const CHECKS_MAX = 1_024;
/** Refusals by the task's own host: it is there. A process that is gone refuses, too. */
const REFUSED = 'ECONNREFUSED';

interface Check {
  readonly result: Promise<boolean>;
  readonly startedMs: number;
}

/** Asks a task's address; `isOwn`: the port is the task's own, so that a refusal means that it is gone. */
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

/** Results of checks. */
export class AddressChecks {
  readonly #clock: Clock;
  readonly #probe: Probe;
  readonly #checks = new Map<string, Check>();

  constructor(clock: Clock, probe: Probe = tcpProbe) {
    this.#clock = clock;
    this.#probe = probe;
  }

  /** Whether the task at `target` is there; `isOwnPort`: where it listens itself. */
  answers(target: CheckTarget, isOwnPort: boolean): Promise<boolean> {
    const key = `${target.address} ${target.port}`;
    const nowMs = this.#clock.monotonicMs();
    const known = this.#checks.get(key);
    if (known !== undefined && nowMs - known.startedMs < CHECK_TTL_MS) return known.result;
    for (const [old, { startedMs }] of this.#checks) {
      if (nowMs - startedMs < CHECK_TTL_MS) break;
      this.#checks.delete(old);
    }
    // Too many to look at: what the managers said last has to do.
    if (this.#checks.size >= CHECKS_MAX) return Promise.resolve(true);
    const result = this.#probe(target, CHECK_WAIT_MS).then(
      (outcome) => outcome === 'connected' || (outcome === 'refused' && !isOwnPort),
    );
    this.#checks.delete(key);
    this.#checks.set(key, { result, startedMs: nowMs });
    return result;
  }
}
