/** Downloads artifacts into a cache, one file per URL and digest. A file with a digest is verified before use. */
import { createHash, randomUUID } from 'node:crypto';
import { createWriteStream } from 'node:fs';
import { mkdir, readdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { unescape as percentDecoded } from 'node:querystring';
import { Readable, Transform } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { errorMessage, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import type { Clock } from '../../../base/clock.ts';
import { maskUrl } from '../../../model/access/masks.ts';
import type { Artifact, ContainerSpec } from '../../../model/spec.ts';
import { throttleProgress, downloadText } from '../pull-progress.ts';
import type { OnProgress, SingleFlight } from '../single-flight.ts';

export const isUrl = ({ source }: Artifact): boolean => /^https?:\/\//.test(source);

/** A download's cache key. Without a digest the content may change, so it is not shared between tasks. */
export function downloadName({ source, sha256 }: Artifact, taskId: string): string {
  const key = sha256 === undefined ? `${source}\n${taskId}` : `${source}\n${sha256.toLowerCase()}`;
  return createHash('sha256').update(key).digest('hex');
}

/** The cache keys of a task's downloads. */
export function downloadsOf(container: ContainerSpec, taskId: string): string[] {
  return (container.artifacts ?? []).filter(isUrl).map((artifact) => downloadName(artifact, taskId));
}

/** The download cache, and the downloads in progress. */
export interface Downloads {
  readonly directory: string;
  readonly fetches: SingleFlight<void>;
  readonly clock: Pick<Clock, 'setTimer'>;
}

/** Downloads missing artifacts; concurrent tasks share one download. UNAVAILABLE is retriable. */
export async function fetchArtifacts(
  { directory, fetches, clock }: Downloads,
  container: ContainerSpec,
  taskId: string,
  signal: AbortSignal,
  onProgress?: OnProgress,
): Promise<void> {
  for (const artifact of (container.artifacts ?? []).filter(isUrl)) {
    const path = join(directory, downloadName(artifact, taskId));
    const fetchOne = async (abort: AbortController, report: OnProgress): Promise<void> => {
      if ((await stat(path).catch(() => null)) !== null) return;
      await mkdir(directory, { recursive: true, mode: 0o700 });
      const partial = `${path}.${randomUUID()}`;
      try {
        await download(artifact, partial, clock, abort.signal, report);
        await rename(partial, path);
      } finally {
        await rm(partial, { force: true });
      }
    };
    await fetches.join(path, fetchOne, signal, onProgress);
  }
}

async function download(
  artifact: Artifact,
  path: string,
  clock: Downloads['clock'],
  signal: AbortSignal,
  report: OnProgress,
): Promise<void> {
  const { sha256 } = artifact;
  // Viewers read the status of a task.
  const source = maskUrl(artifact.source);
  const response = await fetch(requestOf(artifact), { signal }).catch((cause: unknown) => {
    signal.throwIfAborted();
    throw new SwarmdError('UNAVAILABLE', `${source} cannot be fetched: ${reasonOf(cause)}`, { cause });
  });
  if (!response.ok || response.body === null) {
    await response.body?.cancel();
    const code = response.status >= 500 || response.status === 429 ? 'UNAVAILABLE' : 'NOT_FOUND';
    throw new SwarmdError(code, `${source} cannot be fetched: its server answered ${response.status}`);
  }
  const hash = createHash('sha256');
  // With a content encoding, Content-Length is not the size of the decoded body.
  const isPlain = response.headers.get('content-encoding') === null;
  const total = isPlain ? Number(response.headers.get('content-length') ?? 0) : 0;
  let bytes = 0;
  const setTimer = clock.setTimer.bind(clock);
  const reporter = throttleProgress(setTimer, () => downloadText(source, bytes, total), report);
  const measure = new Transform({
    transform(chunk: Buffer, _encoding, done): void {
      hash.update(chunk);
      bytes += chunk.byteLength;
      reporter.changed();
      done(null, chunk);
    },
  });
  try {
    await pipeline(Readable.fromWeb(response.body), measure, createWriteStream(path, { mode: 0o600 }), {
      signal,
    });
  } catch (cause) {
    signal.throwIfAborted();
    throw new SwarmdError('UNAVAILABLE', `${source} was not fetched completely: ${errorMessage(cause)}`, {
      cause,
    });
  } finally {
    reporter.stop();
  }
  requireDigest(source, sha256, hash.digest('hex'));
}

/** `fetch` refuses a URL with credentials. It takes them as a header, which it drops at a redirect to another origin. */
function requestOf({ source }: Artifact): Request {
  const url = URL.parse(source);
  if (url === null)
    throw invalidArgument(
      `${maskUrl(source)} is not a valid URL; in a password, write / as %2F, ? as %3F and # as %23`,
    );
  if (url.username === '' && url.password === '') return new Request(url);
  const login = Buffer.from(percentDecoded(`${url.username}:${url.password}`)).toString('base64');
  url.username = '';
  url.password = '';
  return new Request(url, { headers: { authorization: `Basic ${login}` } });
}

/** The error's cause, since `fetch failed` alone is useless. */
function reasonOf(error: unknown): string {
  const cause = error instanceof Error ? error.cause : undefined;
  return errorMessage(cause ?? error);
}

export function requireDigest(source: string, expected: string | undefined, found: string): void {
  if (expected === undefined || expected.toLowerCase() === found) return;
  throw invalidArgument(
    `${source} has the digest ${found}, not ${expected}; it was changed, or the digest in the service is wrong`,
  );
}

/** Removes cached downloads that no task uses. */
export async function removeDownloads(directory: string, used: ReadonlySet<string>): Promise<void> {
  for (const name of await readdir(directory).catch(() => [])) {
    // A name with a suffix is a download in progress.
    if (!used.has(name) && !name.includes('.')) await rm(join(directory, name), { force: true });
  }
}
