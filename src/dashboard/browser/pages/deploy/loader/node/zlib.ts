/** `node:zlib` for the planner, which packs bound files. The browser's own compression is asynchronous. */
import { gzip } from 'pako';
import { Buffer } from './buffer.ts';

export const constants = { Z_DEFAULT_COMPRESSION: -1 } as const;

export function gzipSync(content: Uint8Array, options: Parameters<typeof gzip>[1]): Buffer {
  return Buffer.from(gzip(content, options));
}

/** pako does not export its checksum, but writes it into the last eight bytes, before the length. */
export function crc32(text: string): number {
  const packed = gzipSync(new TextEncoder().encode(text), { level: 0, windowBits: 9, memLevel: 1 });
  return packed.readUInt32LE(packed.length - 8);
}
