/** A GET that follows redirects, and the decoding of its body. */
import type { IncomingMessage } from 'node:http';
import { pipeline, type Readable } from 'node:stream';
import { isHttp, proxyNote } from './proxy.ts';
import { failureText, send } from './request.ts';

const REDIRECTS_MAX = 20;
const REDIRECTS = [301, 302, 303, 307, 308];
const CODINGS_MAX = 5;
const DECODERS = new Map(
  Object.entries({
    gzip: 'createUnzip',
    'x-gzip': 'createUnzip',
    deflate: 'createUnzip',
    br: 'createBrotliDecompress',
    zstd: 'createZstdDecompress',
  } as const),
);

/** A response with neither content nor a redirect. */
export class StatusError extends Error {
  readonly status: number;

  constructor(url: URL, status: number) {
    super(`its server answered ${status}${proxyNote(url)}`);
    this.status = status;
  }
}

/** The credentials in a URL go only to its origin. `check` sees each URL before it is requested, and may throw. */
export async function openDownload(
  first: URL,
  signal: AbortSignal,
  check?: (url: URL) => void,
): Promise<IncomingMessage> {
  let url = first;
  for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
    check?.(url);
    const response = await get(url, signal);
    const { statusCode = 0, headers } = response;
    if (statusCode >= 200 && statusCode < 204) return response;
    response.destroy();
    if (!REDIRECTS.includes(statusCode) || headers.location === undefined)
      throw new StatusError(url, statusCode);
    // Node reads a header as Latin-1, and some servers leave UTF-8 unescaped.
    const next = URL.parse(Buffer.from(headers.location, 'latin1').toString(), url.href);
    if (next === null || !isHttp(next)) throw new Error('its server redirects to an invalid URL');
    if (next.origin === url.origin) [next.username, next.password] = [url.username, url.password];
    url = next;
  }
  throw new Error('too many redirects');
}

function get(url: URL, signal: AbortSignal): Promise<IncomingMessage> {
  return send(url, { signal, headers: { accept: '*/*' } }).catch((cause: unknown) => {
    throw new Error(failureText(cause) + proxyNote(url), { cause });
  });
}

/** No content coding is asked for, but object stores send a file as it was uploaded. An unknown one is left as it is. */
export function decoded(body: Readable, contentEncoding = ''): Readable {
  const zlib = process.getBuiltinModule('node:zlib');
  const decoders = contentEncoding
    .toLowerCase()
    .split(',')
    .map((coding) => DECODERS.get(coding.trim()));
  if (decoders.length > CODINGS_MAX || !decoders.every((name) => name !== undefined)) return body;
  // The error of any stream reaches the reader.
  return decoders.reduceRight<Readable>((stream, name) => pipeline(stream, zlib[name](), () => {}), body);
}
