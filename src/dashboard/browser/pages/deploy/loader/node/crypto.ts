/** `node:crypto` for the loaders, which shorten long names by their SHA-256. The browser's own is asynchronous. */
import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';

export function randomFillSync(buffer: Uint32Array<ArrayBuffer>): void {
  crypto.getRandomValues(buffer);
}

interface Hash {
  update(text: string): { digest(encoding: 'hex'): string };
}

export function hash(_algorithm: 'sha256', text: string): string {
  return bytesToHex(sha256(new TextEncoder().encode(text)));
}

export function createHash(algorithm: 'sha256'): Hash {
  return { update: (text) => ({ digest: () => hash(algorithm, text) }) };
}
