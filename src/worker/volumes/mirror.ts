/**
 * Mirrors a volume's repository from another node, without its password.
 *
 * Nothing here can tell which files a snapshot needs. So each pull makes a whole new repository, `copy-ID`, that shares
 * unchanged files with the earlier ones as hard links. It is built in `incoming`. The node captures into `repository`.
 * Invariants: a pull changes no repository, and deletes one only as a whole; a copy gets its name once it is on disk.
 */
import { hash, randomUUID } from 'node:crypto';
import { link, mkdir, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import type { Clock } from '../../base/clock.ts';
import { syncDirectory, writeFileAtomically } from '../../base/durable-files.ts';
import { hasCode, ignoreMissing, invalidArgument, SwarmdError, toSwarmdError } from '../../base/errors.ts';
import { MIRROR_METHOD, type StepProgress, type Steps } from '../../model/volumes/steps.ts';
import type { RpcConnection, RpcContext, RpcStream } from '../../rpc/types.ts';
import { fetchAll, fetchFile, messagesOf, readVerified, sendChunks } from '../verified-files.ts';
import { requireRoom } from './disk.ts';
import { localSnapshots } from './restic/restic.ts';

/** About this much of what a node already holds is verified again by each pull, chosen at random. */
const SCRUB_BYTES = 64 * 1024 * 1024;
const FILES_MAX = 1_000_000;
/** Each refers only to those before it. */
const PARTS = ['keys', 'data', 'index', 'snapshots'];
const FILE_PATH = /^(config|(keys|data\/[\da-f]{2}|index|snapshots)\/[\da-f]{64})$/;
/** In the node's own repository: the files that a pull must find. */
const MANIFEST = 'manifest';

type Pull = Steps['pull']['params'];

interface RepositoryFile {
  readonly path: string;
  readonly digest: string;
  readonly bytes: number;
}

export interface MirrorDependencies {
  readonly clock: Clock;
  connect(from: Pull['from'], signal: AbortSignal): Promise<RpcConnection>;
  /** Asks the leader; rejects unless the reader may pull the volume. */
  admit(request: { volumeId: string; reader: string }, signal: AbortSignal): Promise<unknown>;
  /** The parent of a volume's repositories. */
  directoryOf(volumeId: string): string;
}

export function ownRepository(directory: string): string {
  return join(directory, 'repository');
}

/** Makes the newest repository that has the snapshot the node's own, and returns its path. */
export async function adoptRepository(directory: string, snapshot: string): Promise<string> {
  const own = ownRepository(directory);
  const found = (await repositoriesIn(directory)).findLast(({ snapshots }) => snapshots.includes(snapshot));
  if (found === undefined)
    throw new SwarmdError('NOT_FOUND', `this node has no copy with the snapshot ${snapshot}`);
  if (found.path === own) return own;
  await rename(own, join(directory, `copy-${randomUUID()}`)).catch(ignoreMissing);
  await rename(found.path, own);
  await syncDirectory(directory);
  return own;
}

/** For the volume's owner: deletes every repository but its own. */
export async function dropCopies(directory: string): Promise<void> {
  for (const { path } of await repositoriesIn(directory))
    if (path !== ownRepository(directory)) await remove(path);
  await rm(join(directory, 'incoming'), { recursive: true, force: true });
}

/** Records a repository's files, so that a pull notices the loss of one. `isAddition`: none was pruned since the last time. */
export async function writeManifest(repository: string, isAddition: boolean): Promise<void> {
  const paths = new Set([
    ...(isAddition ? await readManifest(repository) : []),
    ...(await listPaths(repository)),
  ]);
  await writeFileAtomically(join(repository, MANIFEST), [...paths].join('\n'));
}

async function readManifest(repository: string): Promise<string[]> {
  return (await readFile(join(repository, MANIFEST), 'utf8').catch(ignoreMissing))?.match(/.+/g) ?? [];
}

export class Mirror {
  readonly #dependencies: MirrorDependencies;
  readonly #admitted = new WeakMap<RpcConnection, { volumeId: string; answer: Promise<unknown> }>();

  constructor(dependencies: MirrorDependencies) {
    this.#dependencies = dependencies;
  }

  /** Serves {@link MIRROR_METHOD}. */
  async serve(params: unknown, stream: RpcStream, { connection, signal }: RpcContext): Promise<void> {
    const { volumeId, path } = (params ?? {}) as Record<string, unknown>;
    if (connection.peer === null) throw new SwarmdError('UNAUTHENTICATED', 'a node certificate is needed');
    if (typeof volumeId !== 'string' || !/^[\w-]+$/.test(volumeId))
      throw invalidArgument('invalid id of a volume');
    let admitted = this.#admitted.get(connection);
    if (admitted?.volumeId !== volumeId || path === undefined) {
      const answer = this.#dependencies.admit({ volumeId, reader: connection.peer.nodeId }, signal);
      this.#admitted.set(connection, (admitted = { volumeId, answer }));
    }
    await admitted.answer;
    const own = ownRepository(this.#dependencies.directoryOf(volumeId));
    if (path === undefined) {
      for (const file of await listFiles(own)) await stream.write(file);
      return;
    }
    if (typeof path !== 'string' || !FILE_PATH.test(path))
      throw invalidArgument('invalid path in a repository');
    const { digest } = await describeFile(own, path);
    try {
      await sendChunks(stream, readVerified(join(own, path), digest));
    } catch (error) {
      // Later snapshots would build on the damaged file. Without a config, the next capture starts a new repository.
      if (hasCode(error, 'CORRUPT')) await rm(join(own, 'config'), { force: true });
      throw error;
    }
  }

  async pull(pull: Pull, signal: AbortSignal, onProgress: (progress: StepProgress) => void): Promise<null> {
    const directory = this.#dependencies.directoryOf(pull.volume.id);
    const earlier = await repositoriesIn(directory);
    let connection: RpcConnection | undefined;
    try {
      connection = await this.#dependencies.connect(pull.from, signal);
      await this.#fetch(
        pull,
        connection,
        earlier.map(({ path }) => path),
        signal,
        onProgress,
      );
    } catch (error) {
      signal.throwIfAborted();
      const { code, message } = toSwarmdError(error, 'RUNTIME');
      throw new SwarmdError(code, `cannot copy ${pull.volume.name} from ${pull.from.hostname}: ${message}`);
    } finally {
      connection?.close('the pull is over');
    }
    await rename(join(directory, 'incoming'), join(directory, `copy-${randomUUID()}`));
    await syncDirectory(directory);
    await syncDirectory(dirname(directory));
    const kept = pull.keep.map((id) => earlier.find(({ snapshots }) => snapshots.includes(id)));
    for (const repository of earlier) if (!kept.includes(repository)) await remove(repository.path);
    return null;
  }

  async #fetch(
    { volume, snapshot, isUrgent }: Pull,
    connection: RpcConnection,
    earlier: readonly string[],
    signal: AbortSignal,
    onProgress: (progress: StepProgress) => void,
  ): Promise<void> {
    const incoming = join(this.#dependencies.directoryOf(volume.id), 'incoming');
    const ask = (params: { path?: string }): AsyncIterable<unknown> =>
      messagesOf(
        connection.openStream(MIRROR_METHOD, { volumeId: volume.id, ...params }, { signal }),
        this.#dependencies.clock,
      );
    const files = await readListing(ask({}));
    const paths = new Set(files.map(({ path }) => path));
    if (!paths.has('config') || !paths.has(`snapshots/${snapshot}`))
      throw new SwarmdError('NOT_FOUND', `it has no snapshot ${snapshot}`);
    const folders = new Set([...PARTS, 'locks', ...paths.values().map(dirname)]);
    for (const folder of folders) await mkdir(join(incoming, folder), { recursive: true, mode: 0o700 });
    // An interrupted pull has left files, of which the source may no longer have some.
    for (const path of await readdir(incoming, { recursive: true }))
      if (!paths.has(path) && !folders.has(path))
        await rm(join(incoming, path), { recursive: true, force: true });
    const allBytes = sumBytes(files);
    const missing: RepositoryFile[] = [];
    for (const file of files) {
      signal.throwIfAborted();
      const scrubs = !isUrgent && Math.random() * allBytes < SCRUB_BYTES;
      if (file.path === 'config' || !(await reuse(file, earlier, incoming, scrubs))) missing.push(file);
    }
    const totalBytes = sumBytes(missing);
    await requireRoom(incoming, totalBytes, 'for the copy');
    let doneBytes = 0;
    const onBytes = (bytes: number): void => {
      if ((doneBytes += bytes) > totalBytes)
        throw new SwarmdError('CORRUPT', 'it sent more bytes than it listed');
    };
    await fetchAll(connection, missing, async ({ path, digest }) => {
      const file = await fetchFile(ask({ path }), digest, incoming, onBytes);
      await rename(file.path, join(incoming, path));
      onProgress({ activity: 'copying', doneBytes, totalBytes });
    });
    for (const folder of folders) await syncDirectory(join(incoming, folder));
  }
}

/** Oldest first: each pull rewrites the config. */
async function repositoriesIn(directory: string): Promise<{ path: string; snapshots: string[] }[]> {
  const names = (await readdir(directory).catch(ignoreMissing)) ?? [];
  const found = [];
  for (const name of names.filter((one) => one === 'repository' || one.startsWith('copy-'))) {
    const path = join(directory, name);
    const config = await stat(join(path, 'config')).catch(ignoreMissing);
    found.push({ path, at: config?.mtimeMs ?? 0, snapshots: await localSnapshots(path) });
  }
  return found.sort((a, b) => a.at - b.at);
}

/** The config goes first, so that what a crash leaves does not count as a repository. */
async function remove(repository: string): Promise<void> {
  await rm(join(repository, 'config'), { force: true });
  await syncDirectory(repository);
  await rm(repository, { recursive: true });
}

async function describeFile(repository: string, path: string): Promise<RepositoryFile> {
  const file = join(repository, path);
  const hex = path === 'config' ? hash('sha256', await readFile(file)) : basename(path);
  return { path, digest: `sha256:${hex}`, bytes: (await stat(file)).size };
}

async function listPaths(repository: string): Promise<string[]> {
  if ((await localSnapshots(repository)).length === 0) return [];
  const list = async (part: string): Promise<string[]> =>
    (await readdir(join(repository, part), { recursive: true }))
      .map((name) => join(part, name))
      .filter((path) => FILE_PATH.test(path));
  // In reverse, so that whatever a listed file refers to is listed too, even during a backup.
  let paths = ['config'];
  for (const part of PARTS.toReversed()) paths = [...(await list(part)), ...paths];
  return paths;
}

async function listFiles(repository: string): Promise<RepositoryFile[]> {
  const paths = new Set(await listPaths(repository));
  const lost = (await readManifest(repository)).find((path) => !paths.has(path));
  if (lost !== undefined) throw new SwarmdError('CORRUPT', `${join(repository, lost)} is missing`);
  const files: RepositoryFile[] = [];
  for (const path of paths) files.push(await describeFile(repository, path));
  return files;
}

async function readListing(messages: AsyncIterable<unknown>): Promise<RepositoryFile[]> {
  const files: RepositoryFile[] = [];
  for await (const message of messages) {
    const { path, digest = '', bytes = -1 } = (message ?? {}) as Partial<RepositoryFile>;
    const isNamed =
      typeof path === 'string' &&
      FILE_PATH.test(path) &&
      (path === 'config' || digest === `sha256:${basename(path)}`);
    if (!isNamed || !Number.isSafeInteger(bytes) || bytes < 0)
      throw new SwarmdError('CORRUPT', 'it sent an invalid list of files');
    if (files.push({ path, digest, bytes }) > FILES_MAX)
      throw new SwarmdError('RESOURCE_EXHAUSTED', `its repository has more than ${FILES_MAX} files`);
  }
  return files;
}

/** Links a file that the node has into `incoming`. False if it must be fetched. */
async function reuse(
  { path, digest, bytes }: RepositoryFile,
  earlier: readonly string[],
  incoming: string,
  scrubs: boolean,
): Promise<boolean> {
  for (const repository of [incoming, ...earlier.toReversed()]) {
    const held = join(repository, path);
    const stats = await stat(held).catch(ignoreMissing);
    if (stats === undefined) continue;
    if (stats.size !== bytes || (scrubs && !(await isIntact(held, digest)))) return false;
    if (repository !== incoming) await link(held, join(incoming, path));
    return true;
  }
  return false;
}

function isIntact(path: string, digest: string): Promise<boolean> {
  return finished(Readable.from(readVerified(path, digest)).resume()).then(
    () => true,
    () => false,
  );
}

function sumBytes(files: readonly RepositoryFile[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}
