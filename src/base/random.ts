/** The random number interface. Pure code takes a `Random` argument; production uses the kernel's generator. */
import { randomFillSync } from 'node:crypto';

/** A source of uniformly distributed 32-bit unsigned integers. */
export interface Random {
  /** 0 .. 2^32-1. */
  uint32(): number;
}

/** A cryptographically secure generator, for ids, secrets and jitter in production. */
export function systemRandom(): Random {
  const buffer = new Uint32Array(4_096);
  let used = buffer.length;
  return {
    uint32() {
      if (used === buffer.length) {
        randomFillSync(buffer);
        used = 0;
      }
      return buffer[used++] as number;
    },
  };
}

/** A uniform integer in 0 .. bound-1. `bound` is 1 .. 2^32. Free of modulo bias. */
export function randomBelow(random: Random, bound: number): number {
  // Above 2^31, `%` calls the C library. That took a twentieth of the planning of a new task.
  const limit = Math.floor(4_294_967_296 / bound) * bound;
  for (;;) {
    const value = random.uint32();
    if (value < limit) return value - Math.floor(value / bound) * bound;
  }
}

const BASE36 = '0123456789abcdefghijklmnopqrstuvwxyz';

/** `length` characters of 0-9a-z, uniform. */
export function randomBase36(random: Random, length: number): string {
  // Build the string in one call: concatenation produces a V8 rope, which slows every map lookup.
  const codes: number[] = [];
  for (let i = 0; i < length; i++) codes.push(BASE36.charCodeAt(randomBelow(random, 36)));
  return String.fromCharCode(...codes);
}
