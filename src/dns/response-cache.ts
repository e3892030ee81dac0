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
const QUERY_BYTES_MAX = 300;

interface CacheEntry {
  readonly orders: Buffer[];
  readonly untilMs: number;
}

export class ResponseCache {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #entries = new Map<string, CacheEntry>();

  constructor(deps: { readonly clock: Clock; readonly random: Random }) {
    this.#clock = deps.clock;
    this.#random = deps.random;
  }

  clear(): void {
    this.#entries.clear();
  }

  /** The cached response to an identical query from `scope`, with the id of `message`; null on a miss. */
  find(scope: string, message: Buffer): Buffer | null {
    const entry = this.#entries.get(scope + message.toString('latin1', 2));
    if (entry === undefined || this.#clock.monotonicMs() >= entry.untilMs) return null;
    const { orders } = entry;
    const [first] = orders;
    if (first === undefined || (orders.length < ORDERS && recordsOf(first) > 1)) return null;
    const chosen = orders.length === 1 ? first : (orders[randomBelow(this.#random, orders.length)] ?? first);
    const response = Buffer.from(chosen);
    response[0] = message[0] ?? 0;
    response[1] = message[1] ?? 0;
    return response;
  }

  store(scope: string, message: Buffer, response: Buffer): void {
    if (message.length > QUERY_BYTES_MAX) return;
    const key = scope + message.toString('latin1', 2);
    const nowMs = this.#clock.monotonicMs();
    const entry = this.#entries.get(key);
    if (entry !== undefined && nowMs < entry.untilMs) {
      entry.orders.push(copyForCache(response));
      return;
    }
    if (this.#entries.size >= CACHED_RESPONSES_MAX) this.#entries.clear();
    this.#entries.set(key, { orders: [copyForCache(response)], untilMs: nowMs + ANSWER_TTL_S * 1_000 });
  }
}

function recordsOf(response: Buffer): number {
  return response.readUInt16BE(6);
}
