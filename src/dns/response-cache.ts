/**
 * Answers about names of ours as they were sent: clients repeat themselves, and copying a message costs a tenth of making
 * it.
 *
 * Invariants: nothing is kept over a change of the names (`clear`) or longer than a client may keep it; an answer of
 * several records is kept in several orders, so that clients go on spreading over them.
 */
import type { Clock } from '../base/clock.ts';
import { type Random, randomBelow } from '../base/random.ts';
import { copyForCache } from './upstream-cache.ts';
import { ANSWER_TTL_S } from './resolve.ts';

/** Questions remembered; when there are more, all are forgotten. */
export const CACHED_RESPONSES_MAX = 8_192;
const ORDERS = 8;
const QUESTION_BYTES_MAX = 300;

interface Recent {
  readonly orders: Buffer[];
  readonly untilMs: number;
}

/** The answers of one server. */
export class ResponseCache {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #answers = new Map<string, Recent>();

  constructor(deps: { readonly clock: Clock; readonly random: Random }) {
    this.#clock = deps.clock;
    this.#random = deps.random;
  }

  clear(): void {
    this.#answers.clear();
  }

  /** The answer to a question like `message` asked from `scope`, or null. */
  find(scope: string, message: Buffer): Buffer | null {
    const recent = this.#answers.get(scope + message.toString('latin1', 2));
    if (recent === undefined || this.#clock.monotonicMs() >= recent.untilMs) return null;
    const { orders } = recent;
    const [first] = orders;
    if (first === undefined || (orders.length < ORDERS && recordsOf(first) > 1)) return null;
    const chosen = orders.length === 1 ? first : (orders[randomBelow(this.#random, orders.length)] ?? first);
    const answer = Buffer.from(chosen);
    answer[0] = message[0] ?? 0;
    answer[1] = message[1] ?? 0;
    return answer;
  }

  keep(scope: string, message: Buffer, answer: Buffer): void {
    if (message.length > QUESTION_BYTES_MAX) return;
    const key = scope + message.toString('latin1', 2);
    const nowMs = this.#clock.monotonicMs();
    const recent = this.#answers.get(key);
    if (recent !== undefined && nowMs < recent.untilMs) {
      recent.orders.push(copyForCache(answer));
      return;
    }
    if (this.#answers.size >= CACHED_RESPONSES_MAX) this.#answers.clear();
    this.#answers.set(key, { orders: [copyForCache(answer)], untilMs: nowMs + ANSWER_TTL_S * 1_000 });
  }
}

function recordsOf(answer: Buffer): number {
  return answer.readUInt16BE(6);
}
