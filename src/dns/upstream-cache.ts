/**
 * An LRU cache of upstream DNS responses, stored as whole messages.
 *
 * A response expires with its shortest TTL, and is returned with its TTLs counted down. Negative responses are cached
 * according to RFC 2308; malformed ones are not cached. The cache holds at most {@link CACHED_ANSWERS_MAX} responses
 * and {@link CACHED_BYTES_MAX} bytes.
 */
import { Buffer } from 'node:buffer';

export const CACHED_ANSWERS_MAX = 4_096;
export const CACHED_BYTES_MAX = 4 * 1024 * 1024;
/** Maximum cache time of positive and of negative responses, seconds. */
const TTL_MAX_S = 3_600;
const NEGATIVE_TTL_MAX_S = 300;

const TYPE_SOA = 6;
const TYPE_OPT = 41;
const HEADER_BYTES = 12;
const RCODE_NXDOMAIN = 3;

interface CacheEntry {
  readonly message: Buffer;
  /** Offsets of the TTL fields. */
  readonly ttlsAt: readonly number[];
  readonly storedMs: number;
  readonly untilMs: number;
}

/** An unpooled copy: small buffers share a 64 KiB slab, which each cached one would keep alive. */
export function copyForCache(message: Buffer): Buffer {
  const copy = Buffer.allocUnsafeSlow(message.length);
  message.copy(copy);
  return copy;
}

/** The offset after the name at `at`; NaN if the message is truncated. */
function afterName(message: Buffer, at: number): number {
  for (let end = at; end < message.length;) {
    const length = message.readUInt8(end);
    if (length >= 0xc0) return end + 2;
    if (length === 0) return end + 1;
    end += length + 1;
  }
  return Number.NaN;
}

/** How long a response may be cached, in seconds, and the offsets of its TTLs; null if it is not cacheable. */
export function ttlOf(message: Buffer): { readonly ttlS: number; readonly ttlsAt: readonly number[] } | null {
  if (message.length < HEADER_BYTES) return null;
  const flags = message.readUInt16BE(2);
  const rcode = flags & 15;
  const isTruncated = (flags & 0x0200) !== 0;
  if (isTruncated || (rcode !== 0 && rcode !== RCODE_NXDOMAIN)) return null;
  const [questions = 0, answers = 0, authorities = 0, additionals = 0] = [4, 6, 8, 10].map((at) =>
    message.readUInt16BE(at),
  );
  let at = HEADER_BYTES;
  for (let i = 0; i < questions; i++) at = afterName(message, at) + 4;
  const ttlsAt: number[] = [];
  let ttlS = TTL_MAX_S;
  let negativeS: number | null = null;
  for (let i = 0; i < answers + authorities + additionals; i++) {
    at = afterName(message, at);
    if (Number.isNaN(at) || at + 10 > message.length) return null;
    const type = message.readUInt16BE(at);
    const end = at + 10 + message.readUInt16BE(at + 8);
    if (end > message.length) return null;
    if (type !== TYPE_OPT) {
      ttlsAt.push(at + 4);
      const own = message.readUInt32BE(at + 4);
      ttlS = Math.min(ttlS, own);
      // The last field of an SOA record is the negative TTL.
      if (type === TYPE_SOA && end - at >= 14) negativeS = Math.min(own, message.readUInt32BE(end - 4));
    }
    at = end;
  }
  if (rcode === 0 && answers > 0) return ttlS > 0 ? { ttlS, ttlsAt } : null;
  if (negativeS === null || negativeS === 0) return null;
  return { ttlS: Math.min(negativeS, ttlS, NEGATIVE_TTL_MAX_S), ttlsAt };
}

export class UpstreamCache {
  readonly #entries = new Map<string, CacheEntry>();
  #bytes = 0;

  get size(): number {
    return this.#entries.size;
  }

  /** A copy of the cached response with its remaining TTLs; null on a miss. */
  find(key: string, nowMs: number): Buffer | null {
    const entry = this.#entries.get(key);
    if (entry === undefined) return null;
    this.#drop(key, entry);
    if (nowMs >= entry.untilMs) return null;
    this.#put(key, entry);
    const response = Buffer.from(entry.message);
    const ageS = Math.floor((nowMs - entry.storedMs) / 1_000);
    for (const at of entry.ttlsAt) response.writeUInt32BE(Math.max(0, response.readUInt32BE(at) - ageS), at);
    return response;
  }

  store(key: string, message: Buffer, nowMs: number): void {
    const lifetime = ttlOf(message);
    if (lifetime === null || message.length > CACHED_BYTES_MAX) return;
    const old = this.#entries.get(key);
    if (old !== undefined) this.#drop(key, old);
    const untilMs = nowMs + lifetime.ttlS * 1_000;
    this.#put(key, { message: copyForCache(message), ttlsAt: lifetime.ttlsAt, storedMs: nowMs, untilMs });
    for (const [first, entry] of this.#entries) {
      if (this.#entries.size <= CACHED_ANSWERS_MAX && this.#bytes <= CACHED_BYTES_MAX) break;
      this.#drop(first, entry);
    }
  }

  #put(key: string, entry: CacheEntry): void {
    this.#entries.set(key, entry);
    this.#bytes += entry.message.length;
  }

  #drop(key: string, entry: CacheEntry): void {
    this.#entries.delete(key);
    this.#bytes -= entry.message.length;
  }
}
