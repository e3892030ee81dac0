/**
 * Removes the images that swarmd pulled and the named volumes of deleted services, after a retention period.
 *
 * A file lists each of them with the time it was last needed. Nothing that is not listed, or that a container uses, is
 * ever removed. What a rollback would need counts as needed.
 */
import { readFile } from 'node:fs/promises';
import { writeFileAtomically } from '../../../base/durable-files.ts';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { NEEDS_NAMES_MAX } from '../../../model/session/needs.ts';
import { keptFrom } from '../../../model/volumes/kept.ts';
import type { DockerEngine } from './engine.ts';
import { statusOf } from './errors.ts';
import type { Needs } from '../../types.ts';

/** Retention periods after the last use; null means forever. */
export interface KeepTimes {
  readonly imageMs: number | null;
  readonly volumeMs: number | null;
}

/** An image can be pulled again; a volume's data cannot. */
export const defaultKeepTimes: KeepTimes = { imageMs: 7 * 24 * 3_600_000, volumeMs: null };

/** An image or volume that is tracked for garbage collection. */
export interface Leftover {
  readonly kind: 'image' | 'volume';
  readonly name: string;
  /** For a volume, the service whose tasks use it. */
  readonly serviceId: string;
  /** Wall-clock milliseconds. */
  readonly neededAt: number;
}

/** Refreshes the last-use times, and splits the entries into kept and expired. */
export function sweep(
  leftovers: readonly Leftover[],
  needs: Needs,
  keep: KeepTimes,
  nowMs: number,
): { readonly kept: readonly Leftover[]; readonly expired: readonly Leftover[] } {
  const kept: Leftover[] = [];
  const expired: Leftover[] = [];
  for (const one of leftovers) {
    const keepMs = one.kind === 'image' ? keep.imageMs : keep.volumeMs;
    // Clamp, so that a clock that was set back does not keep entries forever.
    const neededAt = isNeeded(one, needs) ? nowMs : Math.min(one.neededAt, nowMs);
    if (keepMs !== null && nowMs - neededAt > keepMs) expired.push(one);
    else kept.push({ ...one, neededAt });
  }
  // A volume shared by several services stays as long as one of them keeps it.
  const shared = new Set(kept.map(({ kind, name }) => `${kind} ${name}`));
  const isShared = ({ kind, name }: Leftover): boolean => shared.has(`${kind} ${name}`);
  return { kept: [...kept, ...expired.filter(isShared)], expired: expired.filter((one) => !isShared(one)) };
}

/** Adds what the cluster still needs of the leftovers that this node has no use for itself. */
async function withClusterNeeds(leftovers: readonly Leftover[], needs: Needs): Promise<Needs> {
  if (needs.neededAmong === undefined) return needs;
  const [images, services] = [new Set(needs.images), new Set(needs.services)];
  const unused = leftovers.filter((one) => !isNeeded(one, needs));
  for (let at = 0; at < unused.length; at += NEEDS_NAMES_MAX) {
    const some = unused.slice(at, at + NEEDS_NAMES_MAX);
    const needed = await needs.neededAmong({
      images: some.flatMap(({ kind, name }) => (kind === 'image' ? name : [])),
      services: some.flatMap(({ kind, serviceId }) => (kind === 'volume' ? serviceId : [])),
      volumes: some.flatMap(({ kind, name }) => (kind === 'volume' ? name : [])),
    });
    for (const image of needed.images) images.add(image);
    for (const id of needed.services) services.add(id);
    // A service that was created again has a new id, and may not have had a task here since.
    const volumes = new Set(needed.volumes);
    for (const { kind, name, serviceId } of some)
      if (kind === 'volume' && volumes.has(name)) services.add(serviceId);
  }
  return { ...needs, images, services };
}

function isNeeded({ kind, name, serviceId }: Leftover, { images, services }: Needs): boolean {
  return kind === 'image' ? images.has(name) : services.has(serviceId);
}

/** A volume has an entry for each service that uses it. */
function keyOf({ kind, name, serviceId }: Leftover): string {
  return kind === 'volume' ? `${kind} ${name} ${serviceId}` : `${kind} ${name}`;
}

export class GarbageCollector {
  readonly #engine: DockerEngine;
  readonly #path: string;
  readonly #keep: KeepTimes;
  readonly #log: Logger;
  #leftovers: Map<string, Leftover> | null = null;
  #lastWrite: Promise<void> = Promise.resolve();
  #isWriteQueued = false;

  constructor(engine: DockerEngine, path: string, keep: KeepTimes, log: Logger) {
    this.#engine = engine;
    this.#path = path;
    this.#keep = keep;
    this.#log = log;
  }

  /** Tracks images that were pulled and volumes that are about to be used. */
  async track(found: readonly Leftover[]): Promise<void> {
    const leftovers = await this.#load();
    let hasNew = false;
    for (const one of found) {
      if (one.kind === 'volume' && keptFrom(one.name) !== null) continue;
      const key = keyOf(one);
      hasNew ||= !leftovers.has(key);
      leftovers.set(key, one);
    }
    // Updated times alone need no write: the hourly sweep saves them.
    if (hasNew) await this.#save();
  }

  /** Removes expired entries. Those that cannot be removed now stay tracked. Without the leader's answer, all stay. */
  async collect(needs: Needs, nowMs: number, signal: AbortSignal): Promise<void> {
    const leftovers = await this.#load();
    const all = await withClusterNeeds([...leftovers.values()], needs).catch(async (error: unknown) => {
      // A volume's service may still exist, and the time for which its data is kept must not run meanwhile.
      for (const [key, one] of leftovers)
        if (one.kind === 'volume') leftovers.set(key, { ...one, neededAt: nowMs });
      await this.#save();
      throw error;
    });
    const { kept, expired } = sweep([...leftovers.values()], all, this.#keep, nowMs);
    for (const one of kept) leftovers.set(keyOf(one), one);
    for (const one of expired) {
      if (await this.#remove(one, signal)) leftovers.delete(keyOf(one));
    }
    await this.#save();
  }

  async #remove({ kind, name }: Leftover, signal: AbortSignal): Promise<boolean> {
    const { changes } = this.#engine;
    const work = (abortSignal: AbortSignal): Promise<unknown> =>
      kind === 'image'
        ? changes.getImage(name).remove({ abortSignal } as object)
        : changes.getVolume(name).remove({ abortSignal } as object);
    try {
      await this.#engine.call(`remove ${kind} ${name}`, signal, work);
      this.#log.info('removed an unused image or volume', { kind, name });
      return true;
    } catch (error) {
      const status = statusOf(error instanceof SwarmdError ? error.cause : error);
      // Probably in use by a container that is not swarmd's; the next sweep retries.
      if (status !== 404)
        this.#log.debug('cannot remove an unused image or volume yet', {
          kind,
          name,
          error: errorMessage(error),
        });
      return status === 404;
    }
  }

  async #load(): Promise<Map<string, Leftover>> {
    if (this.#leftovers !== null) return this.#leftovers;
    let found: unknown = [];
    try {
      found = JSON.parse(await readFile(this.#path, 'utf8'));
    } catch {
      // Without the file nothing was pulled by swarmd, as far as it knows, and nothing is removed.
    }
    const list = Array.isArray(found) ? (found as Leftover[]) : [];
    this.#leftovers ??= new Map(list.map((one) => [keyOf(one), one]));
    return this.#leftovers;
  }

  /** Writes share a temporary file, so they run one at a time. Changes made during one write share the next. */
  #save(): Promise<void> {
    if (!this.#isWriteQueued) {
      this.#isWriteQueued = true;
      this.#lastWrite = this.#lastWrite.then(() => this.#write());
    }
    return this.#lastWrite;
  }

  async #write(): Promise<void> {
    this.#isWriteQueued = false;
    try {
      await writeFileAtomically(this.#path, JSON.stringify([...(this.#leftovers?.values() ?? [])]));
    } catch (error) {
      this.#log.warn('the list of pulled images could not be written', { error: errorMessage(error) });
    }
  }
}
