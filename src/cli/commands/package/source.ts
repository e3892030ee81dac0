/** Reads a package from a file, standard input or a URL. */
import { hash } from 'node:crypto';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import { decodeText } from '../../../base/text-file.ts';
import { type Package, PACKAGE_BYTES_MAX, readPackage } from '../../../compose/package/package.ts';
import type { CliEnv } from '../../context.ts';
import { readSourceBytes } from '../stack/compose-files.ts';

/** Timeout for a whole download, including redirects. */
export const FETCH_TIMEOUT_MS = 30_000;
const REDIRECTS_MAX = 5;

/**
 * Reads the package at `source` and verifies `sha256` (hexadecimal) if given; plain HTTP requires it. Throws
 * UNAVAILABLE, INVALID_ARGUMENT or COMPOSE.
 */
export async function fetchPackage(
  cli: CliEnv,
  source: string,
  sha256: string | undefined,
): Promise<Package> {
  const url = /^https?:\/\//.test(source) ? URL.parse(source) : null;
  // Credentials and the query may hold a token, so they are neither printed nor stored.
  const file = url === null ? source : `${url.origin}${url.pathname}`;
  const content =
    url === null
      ? await readSourceBytes(cli, source)
      : await download(url, file, sha256 !== undefined, cli.interrupt);
  const text = decodeText(content);
  if (Math.max(content.length, Buffer.byteLength(text)) > PACKAGE_BYTES_MAX)
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      `${file} has more than ${PACKAGE_BYTES_MAX} bytes; keep large files in images`,
    );
  const digest = hash('sha256', content);
  if (sha256 !== undefined && sha256.toLowerCase() !== digest)
    throw new SwarmdError('INVALID_ARGUMENT', `${file} does not match --sha256: its digest is ${digest}`);
  return readPackage(file, text);
}

/** Stops reading as soon as the body exceeds `PACKAGE_BYTES_MAX`. */
async function download(
  url: URL,
  file: string,
  isPinned: boolean,
  interrupt: AbortSignal,
): Promise<Uint8Array> {
  try {
    const response = await followRedirects(
      url,
      isPinned,
      AbortSignal.any([interrupt, AbortSignal.timeout(FETCH_TIMEOUT_MS)]),
    );
    let content = Buffer.alloc(0);
    for await (const chunk of response.body ?? []) {
      content = Buffer.concat([content, chunk]);
      if (content.length > PACKAGE_BYTES_MAX) break;
    }
    return content;
  } catch (cause) {
    interrupt.throwIfAborted();
    const reason = errorMessage((cause as Error).cause ?? cause);
    throw new SwarmdError('UNAVAILABLE', `cannot fetch ${file}: ${reason}`, { cause });
  }
}

async function followRedirects(first: URL, isPinned: boolean, signal: AbortSignal): Promise<Response> {
  let url = first;
  for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
    if (url.protocol !== 'https:' && !isPinned)
      throw new Error('plain HTTP can be tampered with; use https, or pass the digest with --sha256');
    const response = await fetch(url, { signal, redirect: 'manual' });
    if (response.ok) return response;
    await response.body?.cancel();
    const next = response.headers.get('location');
    if (next === null) throw new Error(`the server returned ${response.status} ${response.statusText}`);
    url = new URL(next, url);
  }
  throw new Error('too many redirects');
}
