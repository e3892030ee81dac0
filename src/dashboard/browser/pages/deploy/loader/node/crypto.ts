/** `node:crypto` for the loaders, which shorten long names by their SHA-256. The browser's own is asynchronous. */

export function randomFillSync(buffer: Uint32Array<ArrayBuffer>): void {
  crypto.getRandomValues(buffer);
}

interface Hash {
  update(text: string): { digest(encoding: 'hex'): string };
}

export function createHash(_algorithm: 'sha256'): Hash {
  return { update: (text) => ({ digest: () => sha256(new TextEncoder().encode(text)) }) };
}

const PRIMES = Array.from({ length: 310 }, (_, i) => i + 2).filter((n, _, all) =>
  all.every((divisor) => divisor >= n || n % divisor !== 0),
);
const fractionOf = (root: number): number => ((root % 1) * 2 ** 32) >>> 0;
const rotate = (word: number, bits: number): number => (word >>> bits) | (word << (32 - bits));

type State = [number, number, number, number, number, number, number, number];

/** FIPS 180-4, section 6.2. */
function sha256(message: Uint8Array): string {
  const padded = new Uint8Array(64 * Math.ceil((message.length + 9) / 64));
  padded.set(message);
  padded[message.length] = 0x80;
  const view = new DataView(padded.buffer);
  view.setBigUint64(padded.length - 8, BigInt(8 * message.length));
  let hash = PRIMES.slice(0, 8).map((prime) => fractionOf(Math.sqrt(prime))) as State;
  for (let block = 0; block < padded.length; block += 64) {
    const words: number[] = [];
    const back = (count: number): number => words.at(-count) ?? 0;
    let state = hash;
    for (const [t, prime] of PRIMES.entries()) {
      const [x, y] = [back(15), back(2)];
      const mixed = (rotate(x, 7) ^ rotate(x, 18) ^ (x >>> 3)) + (rotate(y, 17) ^ rotate(y, 19) ^ (y >>> 10));
      words.push(t < 16 ? view.getUint32(block + 4 * t) : (mixed + back(7) + back(16)) >>> 0);
      const [a, b, c, d, e, f, g, h] = state;
      const added = fractionOf(Math.cbrt(prime)) + back(1);
      const t1 = h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + ((e & f) ^ (~e & g)) + added;
      const t2 = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
      state = [(t1 + t2) >>> 0, a, b, c, (d + t1) >>> 0, e, f, g];
    }
    hash = hash.map((word, i) => (word + (state[i] ?? 0)) >>> 0) as State;
  }
  return hash.map((word) => word.toString(16).padStart(8, '0')).join('');
}
