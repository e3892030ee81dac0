/** Finds the data of a volume that is a path of this machine (ADR 144). */
import type { Stats } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { errorMessage, failedPrecondition, hasCode, ignoreMissing } from '../../../base/errors.ts';
import { volumeDeleted } from '../../../model/volumes/checks.ts';
import { isBindName, isHostName, movedNoteOf } from '../../../model/volumes/directories.ts';
import type { VolumeRef } from '../../../model/volumes/steps.ts';
import { everWrittenPaths } from '../../runtime/docker/bound-paths.ts';
import { inodeOf, isEmpty, NEVER } from '../disk.ts';
import type { Ledger } from '../ledger.ts';
import type { ReadableVolume, StoredVolume, StoreOf } from '../stores/types.ts';
import { idOf } from './identity.ts';
import { type Resolved, resolveLinks, withRealPaths } from './links.ts';
import { pin } from './pin.ts';
import { pathRefusal, type PathUse } from './refusal.ts';
import { DEFAULT_FILES, SOURCE_TREE_MARKS } from '../../../model/stack/file-names.ts';
import { lossAdvice, lossText } from '../../../model/volumes/loss-texts.ts';
import type { Whereabouts } from '../../../model/volumes/whereabouts.ts';
import type { Sightings } from './sightings.ts';

type Ref = Omit<VolumeRef, 'id' | 'epoch'>;

export interface Place extends ReadableVolume {
  readonly hostPath: string;
  readonly isFile: boolean;
  /** Undefined if nothing is there. */
  readonly stats: Stats | undefined;
}

/** Where the data is, or where it belongs. */
function placeOf(now: Whereabouts | null): string | null {
  return now && ('found' in now ? now.found : now.path);
}

export class HostPaths {
  readonly #dataDir: string;
  readonly #ledger: Ledger;
  readonly #storeOf: StoreOf;
  readonly #sightings: Sightings | undefined;

  constructor(dataDir: string, ledger: Ledger, storeOf: StoreOf, sightings?: Sightings) {
    this.#sightings = sightings;
    this.#dataDir = resolve(dataDir);
    this.#ledger = ledger;
    this.#storeOf = storeOf;
  }

  /** The path that tasks bind; null for a plain volume. An engine's volume keeps its first options. */
  async boundPath(volume: Ref, signal: AbortSignal): Promise<string | null> {
    return placeOf(await this.#whereabouts(volume, signal));
  }

  async #whereabouts({ name, runtime, path }: Ref, signal: AbortSignal): Promise<Whereabouts | null> {
    if (path === undefined) return null;
    const found =
      isBindName(name) || isHostName(name) ? null : await this.#storeOf(runtime).find(name, signal);
    const first = found === null ? path : found.device;
    if (first === undefined) return null;
    return this.#sightings?.has(name)
      ? await this.#sightings.inUse({ name, path })
      : { name, path: first, found: first };
  }

  /** Null for a plain volume. */
  async findReplaceable(volume: Ref, signal: AbortSignal): Promise<Place | null> {
    const now = await this.#whereabouts(volume, signal);
    // The restore would fill the disk below the mount point, and vanish with the next mount.
    if (now !== null && 'loss' in now && now.loss === 'unmounted')
      throw failedPrecondition(`${lossText(now)}; ${lossAdvice(now)}`);
    const path = placeOf(now);
    const place = path === null ? null : await this.#locate(volume, path, 'replace', signal);
    if (place !== null) await this.settleKind(volume, place);
    return place;
  }

  /** Finds a volume of any kind for reading. A path stays open until `held` is disposed. */
  async open(volume: Ref, held: AsyncDisposableStack, signal: AbortSignal): Promise<StoredVolume | null> {
    const { name, runtime } = volume;
    const found = await this.#storeOf(runtime).find(name, signal);
    const now = await this.#whereabouts(volume, signal);
    if (now !== null && 'loss' in now) {
      const message = `volume ${name} is not read: ${lossText(now)}`;
      throw now.loss === 'unmounted' ? failedPrecondition(message) : volumeDeleted(name, message);
    }
    const path = placeOf(now) ?? found?.device;
    if (path === undefined) return found;
    const isRequested = volume.path === undefined || isHostName(name);
    const place = await this.#locate(volume, path, isRequested ? 'read on request' : 'read', signal);
    const { hostPath, isFile, stats } = place;
    if (stats?.isFile() !== isFile) {
      const message = `the ${isFile ? 'file' : 'directory'} ${path} of volume ${name} does not exist on its node`;
      // Without a sighting or a parent, its disk may only be unmounted.
      const isDeleted = now !== null || (await idOf(dirname(hostPath))) !== null;
      throw isDeleted ? volumeDeleted(name, message) : failedPrecondition(message);
    }
    const opened = held.use(await pin(isFile ? dirname(hostPath) : hostPath));
    return {
      ...place,
      ...(volume.path === undefined && found),
      ...(found?.boundAt !== undefined && { boundAt: found.boundAt }),
      ...((await this.#sightings?.isPrefilled(name, hostPath)) && { isPrefilled: true }),
      directory: isFile ? join(opened.path, basename(hostPath)) : opened.path,
    };
  }

  /** Like {@link open}, with a refusal as the reason why the volume cannot move. */
  inspect(volume: Ref, held: AsyncDisposableStack, signal: AbortSignal): Promise<StoredVolume | null> {
    return this.open(volume, held, signal).catch((error: unknown) => {
      if (signal.aborted || hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
      const { name, labels } = volume;
      return hasCode(error, 'NOT_FOUND')
        ? null
        : { name, labels, directory: null, unmovable: errorMessage(error) };
    });
  }

  /** A file's snapshot looks like a directory's. The managers know which a path is only for a project. */
  async settleKind(volume: Ref, { name, hostPath, isFile = false }: StoredVolume): Promise<void> {
    if (hostPath === undefined) return;
    if (isHostName(name)) await this.#ledger.mark('files', hostPath, isFile);
    else if (isFile !== (volume.isFile ?? false))
      throw failedPrecondition(
        `${hostPath} has become a ${isFile ? 'file' : 'directory'} since it was deployed as volume ${name}; run "swarmd up" in its project`,
      );
  }

  /** Tells a person who finds the files that they are outdated. It never fails: the disk may be read-only. */
  async markMoved(volume: Ref, path: string): Promise<void> {
    try {
      await using parent = await pin((await this.#resolve(volume, dirname(path), NEVER)).real);
      const note = join(parent.path, movedNoteOf(basename(path)));
      const text = `${path} is out of date: swarmd has moved this data to another node.
To see where it is:  swarmd volume inspect ${volume.name}
To bring it back:    swarmd volume move ${volume.name} THIS_NODE\n`;
      if ((await inodeOf(path)) !== null) await writeFile(note, text, { flag: 'wx' });
    } catch {}
  }

  #resolve({ runtime }: Ref, path: string, signal: AbortSignal): Promise<Resolved> {
    const store = this.#storeOf(runtime);
    return resolveLinks(path, async () => [
      this.#dataDir,
      await store.root(signal),
      ...(await everWrittenPaths(this.#dataDir)),
      ...((await store.host?.writtenPaths(signal)) ?? []),
    ]);
  }

  async #locate(volume: Ref, path: string, use: PathUse, signal: AbortSignal): Promise<Place> {
    const { name, labels, runtime, targets = [] } = volume;
    const { host } = this.#storeOf(runtime);
    const own = [this.#dataDir, ...(host === undefined ? [] : [await host.dataRoot(signal)])];
    const { real, links } = await this.#resolve(volume, path, signal);
    await using opened = await pin(real).catch(ignoreMissing);
    const stats = opened?.stats;
    const directory = stats?.isDirectory() ? opened?.path : undefined;
    // `up` has taken a project's directory for data, and its program may have begun a repository since.
    const markNames = isHostName(name) ? SOURCE_TREE_MARKS : DEFAULT_FILES;
    const marks = directory === undefined ? [] : markNames.map((one) => inodeOf(join(directory, one)));
    const facts = {
      real,
      links,
      isSpecial: stats?.isFile() === false && directory === undefined,
      isSourceTree: (await Promise.all(marks)).some((one) => one !== null),
      own: await withRealPaths(own),
      targets: await withRealPaths(targets),
    };
    const refused = (reason: string): Error =>
      failedPrecondition(
        `volume ${name} is not ${use === 'replace' ? 'replaced' : 'read'}: ${real === path ? path : `${path}, which leads to ${real},`} ${reason}`,
      );
    const refusal = pathRefusal(facts, use);
    const advice =
      use === 'replace'
        ? '"swarmd volume cp" fetches files from a backup'
        : 'bind a directory that has only the data';
    if (refusal !== null) throw refused(`${refusal}; ${advice}`);
    const misled = links.length > 0 && stats?.isDirectory() && (await host?.userOfOther(path, stats, signal));
    if (misled)
      throw refused(
        `is not the directory that ${misled} has mounted; if you changed the link, restart that container`,
      );
    // The engine creates an empty directory in the place of a missing file.
    const isVacant = stats === undefined || (directory !== undefined && (await isEmpty(directory)));
    const wasFile = volume.isFile ?? this.#ledger.marked('files').includes(real);
    const isFile = isVacant ? wasFile : directory === undefined;
    return { name, labels, directory: real, hostPath: real, isFile, stats };
  }
}
