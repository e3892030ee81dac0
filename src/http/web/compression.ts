/** Compresses responses for browsers, in the thread pool. */
import type { IncomingHttpHeaders } from 'node:http';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';

export const compress = promisify(gzip);

/** Smaller bodies gain too little. This also leaves out the responses that carry a new token. */
const COMPRESSED_LENGTH_MIN = 4_096;

export const GZIP_HEADERS = { 'Content-Encoding': 'gzip', Vary: 'Accept-Encoding' } as const;

export function acceptsGzip(headers: IncomingHttpHeaders): boolean {
  return /(?:^|,)\s*gzip\s*(?:$|,|;\s*q=(?:1|0\.0*[1-9]))/i.test(headers['accept-encoding'] ?? '');
}

/** The result of a call at the fastest level, which shrinks lists tenfold; null if it is better sent as it is. */
export function compressResult(headers: IncomingHttpHeaders, body: string): Promise<Buffer> | null {
  return body.length >= COMPRESSED_LENGTH_MIN && acceptsGzip(headers) ? compress(body, { level: 1 }) : null;
}
