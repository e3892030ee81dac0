/**
 * Caches encoded responses for cluster names: clients repeat their queries, and copying a response costs a tenth of
 * building it.
 *
 * Entries last no longer than the records' TTL, and `clear` drops them when names change. A response with several
 * records is cached in several orders, so that clients still spread their load.
 */
import type { Clock } from '../base/clock.ts';
import { type Random, randomBelow } from '../base/random.ts';
import { copyForCache } from './upstream-cache.ts';
import { ANSWER_TTL_S } from './resolve.ts';

/** Cached DNS responses for cluster names; the cache is emptied when it is full. */
export const CACHED_RESPONSES_MAX = 8_192;
const ORDERS = 8;
const QUESTION_BYTES_MAX = 300;

interface Recent {
  readonly orders: Buffer[];
  readonly untilMs: number;
}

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

  /** The cached response to an identical query from `scope`, with the id of `message`; null on a miss. */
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
