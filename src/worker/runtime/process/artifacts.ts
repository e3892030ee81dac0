/**
 * Fetches the artifacts of a process task (local paths, configs or URLs) and unpacks them into its directory. Downloads
 * are cached in `<dataDir>/downloads/`, one file per URL and digest.
 *
 * A file with a digest is verified before use. Archives are extracted as the task's user, so that their entries can
 * reach nothing that the task could not.
 */
import { createHash, randomUUID } from 'node:crypto';
import { createReadStream, createWriteStream } from 'node:fs';
import { chmod, chown, copyFile, mkdir, open, readdir, rename, rm, stat, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { Readable, Transform } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { fileURLToPath } from 'node:url';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import type { Clock } from '../../../base/clock.ts';
import { maskUrl } from '../../../model/access/masks.ts';
import type { Artifact, ContainerSpec } from '../../../model/spec.ts';
import { type Command, exitCodeOf, keepOutput, startCommand } from './command.ts';
import { pathBelow } from './files.ts';
import type { ProcessUser } from './sandbox/user.ts';
import { throttleProgress, downloadText } from '../pull-progress.ts';
import type { OnProgress, SingleFlight } from '../single-flight.ts';
import { requireInside } from './safe-paths.ts';
import type { TaskSetup } from '../../types.ts';

const isUrl = ({ source }: Artifact): boolean => /^https?:\/\//.test(source);

/** A download's cache key. Without a digest the content may change, so it is not shared between tasks. */
function downloadName({ source, sha256 }: Artifact, taskId: string): string {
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
  const response = await fetch(artifact.source, { signal }).catch((cause: unknown) => {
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

/** The error's cause, since `fetch failed` alone is useless. */
function reasonOf(error: unknown): string {
  const cause = error instanceof Error ? error.cause : undefined;
  return errorMessage(cause ?? error);
}

function requireDigest(source: string, expected: string | undefined, found: string): void {
  if (expected === undefined || expected.toLowerCase() === found) return;
  throw new SwarmdError(
    'INVALID_ARGUMENT',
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

/** Unpacks every artifact into the task's working directory. */
export async function unpackArtifacts(
  downloads: string,
  work: string,
  task: { readonly id: string; readonly container: ContainerSpec },
  setup: TaskSetup,
  user: ProcessUser | null,
): Promise<void> {
  for (const artifact of task.container.artifacts ?? []) {
    const path = await localPath(artifact, downloads, task, setup, work);
    const found = await stat(path).catch(() => null);
    if (found === null) {
      throw new SwarmdError(
        'INVALID_ARGUMENT',
        `${artifact.source} is not on this node; the task needs it as an artifact`,
      );
    }
    if (found.isDirectory()) await copyDirectory(path, work, artifact, user);
    else await placeFile(path, work, artifact, user);
    if (artifact.source.startsWith('config:')) await rm(path, { force: true });
  }
}

/** The local path of an artifact's content. A config is written to a temporary file first. */
async function localPath(
  artifact: Artifact,
  downloads: string,
  { id, container }: { readonly id: string; readonly container: ContainerSpec },
  setup: TaskSetup,
  work: string,
): Promise<string> {
  const { source } = artifact;
  if (isUrl(artifact)) return join(downloads, downloadName(artifact, id));
  if (source.startsWith('file://')) return fileURLToPath(source);
  if (!source.startsWith('config:')) return source;
  const name = source.slice('config:'.length);
  const config = container.configs.find((candidate) => candidate.name === name);
  const path = `${work}.config`;
  await writeFile(path, setup.configs.get(config?.id ?? '') ?? new Uint8Array(), { mode: 0o600 });
  return path;
}

async function placeFile(
  path: string,
  work: string,
  artifact: Artifact,
  user: ProcessUser | null,
): Promise<void> {
  const { target = '', unpack, sha256 } = artifact;
  const source = maskUrl(artifact.source);
  if (sha256 !== undefined && !isUrl(artifact)) {
    const hash = createHash('sha256');
    await pipeline(createReadStream(path), hash);
    requireDigest(source, sha256, hash.digest('hex'));
  }
  const kind = unpack === false ? null : await archiveKind(path);
  if (kind !== null) {
    const directory = await createDirectoryIn(work, target, user);
    await extract(directory, createReadStream(path), { source, compressed: kind === 'gzip' }, user);
    return;
  }
  const name = target === '' || target.endsWith('/') ? join(target, fileName(artifact.source)) : target;
  const place = join(work, pathBelow(name));
  await createDirectoryIn(work, join(pathBelow(name), '..'), user);
  // Remove first, so that a symlink of that name is replaced instead of followed.
  await rm(place, { force: true });
  await copyFile(path, place);
  // Downloads and configs have no mode of their own, and may be the task's executable.
  await chmod(
    place,
    isUrl(artifact) || source.startsWith('config:') ? 0o755 : (await stat(path)).mode & 0o777,
  );
  if (user !== null) await chown(place, user.uid, user.gid);
}

function fileName(source: string): string {
  return (
    basename(/^https?:/.test(source) ? new URL(source).pathname : source.replace(/^config:/, '')) || 'file'
  );
}

async function createDirectoryIn(work: string, target: string, user: ProcessUser | null): Promise<string> {
  let directory = work;
  const parts = target === '' || target === '.' || target === './' ? [] : pathBelow(target).split('/');
  for (const part of parts) {
    directory = join(directory, part);
    await mkdir(directory, { recursive: true, mode: 0o755 });
    await requireInside(work, directory);
    if (user !== null) await chown(directory, user.uid, user.gid);
  }
  return directory;
}

/** Detects tar and gzip by their magic bytes, not by file name. */
async function archiveKind(path: string): Promise<'tar' | 'gzip' | null> {
  const file = await open(path, 'r');
  try {
    const head = Buffer.alloc(262);
    await file.read(head, 0, head.length, 0);
    if (head[0] === 0x1f && head[1] === 0x8b) return 'gzip';
    return head.toString('latin1', 257, 262) === 'ustar' ? 'tar' : null;
  } finally {
    await file.close();
  }
}

async function copyDirectory(
  path: string,
  work: string,
  { source, target = '' }: Artifact,
  user: ProcessUser | null,
): Promise<void> {
  const argv = ['--create', '--file=-', `--directory=${path}`, '.'];
  const child = await startCommand(tar(argv, null), ['ignore', 'pipe', 'ignore']);
  const [exit, archive] = [exitCodeOf(child), keepOutput(child.stdout as Readable)];
  const directory = await createDirectoryIn(work, target, user);
  // Wrap it in an iterator: a stream held by `keepOutput` does not flow when piped.
  await extract(directory, Readable.from(archive), { source, compressed: false }, user);
  if ((await exit) !== 0) throw new SwarmdError('RUNTIME', `${source} could not be read completely`);
}

function tar(args: readonly string[], user: ProcessUser | null): Command {
  const env = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' };
  return { file: 'tar', args, cwd: '/', env, uid: user?.uid ?? null, gid: user?.gid ?? null };
}

async function extract(
  directory: string,
  archive: Readable,
  { source, compressed }: { readonly source: string; readonly compressed: boolean },
  user: ProcessUser | null,
): Promise<void> {
  const args = ['--extract', '--file=-', '--no-same-owner', `--directory=${directory}`];
  const child = await startCommand(tar(compressed ? [...args, '--gzip'] : args, user), [
    'pipe',
    'ignore',
    'pipe',
  ]);
  const exit = exitCodeOf(child);
  let stderr = '';
  child.stderr?.on('data', (bytes: Buffer) => {
    if (stderr.length < 500) stderr += bytes.toString('utf8');
  });
  // Ignore pipe errors: if tar fails, its stderr has the reason.
  if (child.stdin !== null) await pipeline(archive, child.stdin).catch(() => {});
  const code = await exit;
  if (code === 0) return;
  const reason = stderr.trim() || `tar ended with ${code}`;
  throw new SwarmdError(
    'INVALID_ARGUMENT',
    `${source} cannot be unpacked (${reason}); give \`unpack: false\` if it is not a tar archive`,
  );
}
