/** Reads a package from a file, standard input, a URL or a catalogue. */
import { hash } from 'node:crypto';
import { lstatSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import { didYouMean } from '../../../base/nearest-name.ts';
import { decodeText } from '../../../base/text-file.ts';
import {
  checkPackageSize,
  type Package,
  PACKAGE_BYTES_MAX,
  readPackage,
} from '../../../stacks/compose/package/package.ts';
import type { CliEnv } from '../../context.ts';
import { readSourceBytes } from '../../../projects/sources.ts';
import {
  type CatalogueEntry,
  checkRepositoryFlags,
  type RepositoryFlags,
  withCatalogue,
} from './catalogue.ts';
import { workspaceOf } from '../stack/compose-files.ts';

/** Timeout for a whole download, including redirects. */
export const FETCH_TIMEOUT_MS = 30_000;

export interface SourceFlags extends RepositoryFlags {
  /** Hexadecimal. */
  readonly sha256?: string;
}

/**
 * Reads the package at `source` and verifies `sha256` if given; plain HTTP requires it. Throws UNAVAILABLE,
 * RESOURCE_EXHAUSTED, INVALID_ARGUMENT or COMPOSE.
 */
export async function fetchPackage(cli: CliEnv, source: string, flags: SourceFlags): Promise<Package> {
  const { repository, sha256 } = flags;
  checkRepositoryFlags(flags);
  if (repository !== undefined || isName(cli, source))
    return await withCatalogue(cli, flags, (catalogue) => {
      const entry = catalogue.get(source);
      if (entry !== undefined) return readEntry(source, entry, sha256);
      const hint = didYouMean(source, catalogue.keys()) || ' See swarmd package search.';
      const problem =
        repository === undefined
          ? `no such file: ${source}, and no built-in package has that name.`
          : `the repository has no package "${source}".`;
      throw new SwarmdError('COMPOSE', `${problem}${hint}`);
    });
  const url = /^https?:\/\//.test(source) ? URL.parse(source) : null;
  // Credentials and the query may hold a token, so they are neither printed nor stored.
  const file = url === null ? source : `${url.origin}${url.pathname}`;
  const content =
    url === null
      ? await readSourceBytes(workspaceOf(cli), source)
      : await download(url, file, sha256 !== undefined, cli.interrupt);
  return verifiedPackage(file, content, sha256);
}

/** Reads a catalogue's package, which must have the name under which it is listed. */
export async function readEntry(name: string, entry: CatalogueEntry, sha256?: string): Promise<Package> {
  const found = verifiedPackage(entry.file, await entry.read(), sha256);
  if (found.name === name) return found;
  throw new SwarmdError('COMPOSE', `${entry.file} is the package ${found.name}; name the file after it`);
}

/** A file of that name wins, as it did before there was a catalogue. A directory does not. */
function isName(cli: CliEnv, source: string): boolean {
  if (!/^\w[\w-]*$/.test(source)) return false;
  const path = resolve(cli.cwd, source);
  try {
    // A dangling link is a file that is missing.
    return lstatSync(path, { throwIfNoEntry: false }) === undefined || statSync(path).isDirectory();
  } catch {
    return false;
  }
}

function verifiedPackage(file: string, content: Uint8Array, sha256: string | undefined): Package {
  const text = decodeText(content);
  checkPackageSize(file, Math.max(content.length, Buffer.byteLength(text)));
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
  // The errors of opening name the proxy themselves.
  let note = '';
  try {
    const signal = AbortSignal.any([interrupt, AbortSignal.timeout(FETCH_TIMEOUT_MS)]);
    const { decoded, openDownload } = await import('../../../outgoing/download.ts');
    const response = await openDownload(url, signal, ({ protocol }) => {
      if (protocol !== 'https:' && !isPinned)
        throw new Error('plain HTTP can be tampered with; use https, or pass the digest with --sha256');
    });
    note = (await import('../../../outgoing/proxy.ts')).proxyNote(url);
    let content = Buffer.alloc(0);
    for await (const chunk of decoded(
      response,
      response.headers['content-encoding'],
    ) as AsyncIterable<Buffer>) {
      content = Buffer.concat([content, chunk]);
      if (content.length > PACKAGE_BYTES_MAX) break;
    }
    return content;
  } catch (cause) {
    interrupt.throwIfAborted();
    throw new SwarmdError('UNAVAILABLE', `cannot fetch ${file}: ${errorMessage(cause)}${note}`, { cause });
  }
}
