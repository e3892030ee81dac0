/**
 * Reads and changes volumes through a container that never starts. The engine resolves every path inside that container,
 * so a link in a volume leads nowhere on the host, and it translates ids where it remaps users.
 */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type Dockerode from 'dockerode';
import { SwarmdError } from '../../../../base/errors.ts';
import type { TaskId } from '../../../../model/ids.ts';
import {
  type Chunks,
  type Entry,
  firstOwner,
  type Owner,
  tarEntries,
  tarOf,
} from '../../artifacts/entries.ts';
import { NODE_LABEL } from '../container-options.ts';
import { DockerContainers } from '../containers.ts';
import { type DockerEngine, ENGINE_SLOW_CALL_MS } from '../engine.ts';
import { statusOf } from '../errors.ts';
import type { StoredFile } from './bundles.ts';
import { TASK_LABEL } from '../../../../model/slots/kept-container.ts';
import { imageUser, isRootUser, numericUser, type UserIds } from './users.ts';

/** On task volumes and helpers: the id of the container with which they are removed. */
export const OWNER_LABEL = 'swarmd.owner';
const REMOVAL_MS = 30_000;
const USERS_BYTES_MAX = 2 ** 20;

export type Permissions = Owner & { readonly mode: number };

export interface HelperJob {
  readonly engine: DockerEngine;
  readonly nodeId: string;
  readonly taskId: TaskId;
  /** The task's own. */
  readonly image: string;
  readonly signal: AbortSignal;
}

export function engineStatus(error: unknown): number | undefined {
  return statusOf(error instanceof SwarmdError ? error.cause : error) ?? undefined;
}

export function removeHelper(engine: DockerEngine, taskId: TaskId, signal: AbortSignal): Promise<void> {
  return new DockerContainers(engine).delete(helperName(taskId), signal);
}

const helperName = (taskId: TaskId): string => `swarmd-volumes-${taskId}`;
const pathOf = (volume: string): string => `/swarmd-volume-${volume}`;

export function volumeMounts(volumes: Iterable<string>): Dockerode.MountSettings[] {
  return Array.from(new Set(volumes), (Source) => ({
    Type: 'volume',
    Source,
    Target: pathOf(Source),
    VolumeOptions: { NoCopy: true },
  })) as Dockerode.MountSettings[];
}

export async function withHelper<T>(
  job: HelperJob,
  Mounts: Dockerode.MountSettings[],
  work: (helper: VolumeHelper) => Promise<T>,
): Promise<T> {
  const { engine, nodeId, taskId, image, signal } = job;
  // Without a task's id, it is never taken for the task's container.
  const Labels = { [TASK_LABEL]: '', [NODE_LABEL]: nodeId, [OWNER_LABEL]: taskId };
  const body = { Image: image, Cmd: ['true'], Labels, HostConfig: { Mounts, NetworkMode: 'none' } };
  const request = { path: '/containers/create', query: { name: helperName(taskId) }, body };
  const create = (): Promise<{ Id: string }> =>
    engine.post(`prepare the volumes of task ${taskId}`, signal, request, ENGINE_SLOW_CALL_MS);
  const { Id } = await create().catch(async (error: unknown) => {
    if (engineStatus(error) !== 409) throw error;
    // A daemon that was killed left it.
    await removeHelper(engine, taskId, signal);
    return await create();
  });
  try {
    return await work(new VolumeHelper(job, Id));
  } finally {
    await removeHelper(engine, taskId, AbortSignal.timeout(REMOVAL_MS));
  }
}

export class VolumeHelper {
  readonly #job: HelperJob;
  readonly #container: Dockerode.Container;

  constructor(job: HelperJob, id: string) {
    this.#job = job;
    this.#container = job.engine.changes.getContainer(id);
  }

  /** The paths that the engine hides in a container unless others are given. */
  async maskedPaths(): Promise<readonly string[]> {
    const { HostConfig } = await this.#call('inspect', (abortSignal) =>
      this.#container.inspect({ abortSignal } as object),
    );
    return HostConfig.MaskedPaths ?? [];
  }

  /** The engine tells an owner only in an archive. */
  permissions(volume: string): Promise<Permissions> {
    return this.#call(`read the owner of volume ${volume}`, async (abortSignal) => {
      const archive = await this.#container.getArchive({ path: pathOf(volume), abortSignal });
      try {
        return await firstOwner(archive as Chunks);
      } finally {
        (archive as Readable).destroy();
      }
    });
  }

  /** Changes the volume's own directory, not what it holds. */
  setPermissions(volume: string, permissions: Permissions): Promise<void> {
    return this.#put(volume, '/', [{ name: pathOf(volume).slice(1), type: 'directory', ...permissions }]);
  }

  /** Null if there is nothing at `path`. */
  read(volume: string, path: string, bytesMax: number): Promise<StoredFile | null> {
    return this.#read(`${path} of volume ${volume}`, `${pathOf(volume)}/${path}`, bytesMax);
  }

  /** The ids of `given`, or else of the image's `USER`. Null for root, and for a name that the image lacks. */
  async user(given = ''): Promise<UserIds | null> {
    const inspect = (abortSignal: AbortSignal): Promise<Dockerode.ContainerInspectInfo> =>
      this.#container.inspect({ abortSignal } as object);
    const user = given || ((await this.#call('inspect', inspect)).Config.User ?? '');
    if (isRootUser(user)) return null;
    const text = async (path: string): Promise<string> =>
      (await this.#read(`${path} of the image`, path, USERS_BYTES_MAX))?.content.toString() ?? '';
    return numericUser(user) ?? imageUser(user, await text('/etc/passwd'), await text('/etc/group'));
  }

  #read(what: string, path: string, bytesMax: number): Promise<StoredFile | null> {
    return this.#call(`read ${what}`, async (abortSignal): Promise<StoredFile | null> => {
      const archive = await this.#container
        .getArchive({ path, abortSignal })
        .catch((error: unknown) => (statusOf(error) === 404 ? null : Promise.reject(error as Error)));
      if (archive === null) return null;
      try {
        for await (const { type, content, linkname = '' } of tarEntries(archive as Chunks)) {
          if (content === undefined) return { type, content: Buffer.from(linkname) };
          if (content.size > bytesMax) break;
          return { type, content: await buffer(content.chunks) };
        }
        return { type: 'other', content: Buffer.alloc(0) };
      } finally {
        (archive as Readable).destroy();
      }
    });
  }

  write(volume: string, entries: AsyncIterable<Entry> | Iterable<Entry>): Promise<void> {
    return this.#put(volume, pathOf(volume), entries);
  }

  /** Creates the missing directories of `subpath` with the volume's own permissions. */
  async createSubpath(volume: string, subpath: string): Promise<void> {
    const parts = subpath.split('/').filter((part) => part !== '' && part !== '.');
    const pathTo = (count: number): string => [pathOf(volume), ...parts.slice(0, count)].join('/');
    let existing = parts.length;
    while (existing > 0 && !(await this.#exists(pathTo(existing)))) existing--;
    if (existing === parts.length) return;
    const permissions = await this.permissions(volume);
    const directories = parts.slice(existing).map((_, index, missing): Entry => {
      return { name: missing.slice(0, index + 1).join('/'), type: 'directory', ...permissions };
    });
    await this.#put(volume, pathTo(existing), directories);
  }

  #exists(path: string): Promise<boolean> {
    return this.#call('look up a subpath', (abortSignal) =>
      this.#container.infoArchive({ path, abortSignal }).then(
        (response: Readable) => Boolean(response.resume()),
        (error: unknown) => (statusOf(error) === 404 ? false : Promise.reject(error as Error)),
      ),
    );
  }

  async #put(volume: string, path: string, entries: AsyncIterable<Entry> | Iterable<Entry>): Promise<void> {
    let failure: unknown;
    const archive = Readable.from(tarOf(entries)).on('error', (error) => (failure = error));
    try {
      await this.#call(`write to volume ${volume}`, (abortSignal) =>
        this.#container.putArchive(archive, { path, noOverwriteDirNonDir: true, abortSignal }),
      );
    } catch (error) {
      // The broken connection would look like an outage of the engine.
      throw failure ?? error;
    } finally {
      archive.destroy();
    }
  }

  #call<T>(what: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return this.#job.engine.call(what, this.#job.signal, work, ENGINE_SLOW_CALL_MS);
  }
}
