/**
 * Puts staged data in a volume's place, and sets data aside.
 * Invariants: nothing is overwritten or deleted before it is kept; an activation that is not committed is
 * undone, after a crash before the worker starts.
 */
import { mkdir, realpath, rename } from 'node:fs/promises';
import { dirname, isAbsolute, join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { syncDirectory } from '../../base/durable-files.ts';
import { errorMessage, failedPrecondition } from '../../base/errors.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Labels } from '../../model/meta.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import { keptName } from '../../model/volumes/kept.ts';
import type { Steps, VolumeRef } from '../../model/volumes/steps.ts';
import { ownerOf } from '../runtime/docker/volumes.ts';
import { copyTree, inodeOf, isEmpty, NEVER, requireRoom, syncFileSystem, usedBytes } from './disk.ts';
import type { Ledger, Rename, Swap } from './ledger.ts';
import type { ReadableVolume, StoredVolume, StoreOf } from './stores/types.ts';
import { pathInside } from '../../model/volumes/directories.ts';
import type { HostPaths, Place } from './paths/host-paths.ts';
import { pin } from './paths/pin.ts';
import { isExposed, removeWork, type Scratches, workDirectoryOf } from './paths/scratches.ts';
import { fill, planSwap, requireMounted, save, undoFill, undoSave } from './paths/swap.ts';

export interface StagedVolume {
  readonly volume: VolumeRef;
  /** Null if the snapshot is not staged. */
  readonly directory: string | null;
}

/** Tasks wait while replaced data is copied from another file system. More than this stays there. */
export const KEPT_COPY_BYTES_MAX = 1024 ** 3;

interface Plan {
  readonly volume: VolumeRef;
  readonly directory: string;
  readonly place: Place | null;
  /** What is replaced. */
  readonly found: ReadableVolume | null;
  /** What is created: a volume or a path for the replaced data, or else the volume itself. */
  readonly name: string;
}

async function move(from: string, to: string): Promise<void> {
  await rename(from, to);
  for (const path of [from, to]) await syncDirectory(dirname(path));
}

async function planRename(from: string, to: string): Promise<Rename> {
  return { from, to, inode: (await inodeOf(from)) ?? '' };
}

/** Without Compose's labels, by which its `down -v` would find the volume. */
function keptLabels(found: Pick<StoredVolume, 'labels'>, volume: VolumeRef): Labels {
  const stack = ownerOf({ Labels: found.labels }) || ownerOf({ Labels: volume.labels });
  return stack === '' ? {} : { [STACK_LABEL]: stack };
}

export class VolumeSwitch {
  readonly #ledger: Ledger;
  readonly #storeOf: StoreOf;
  readonly #clock: Clock;
  readonly #paths: HostPaths;
  readonly #scratches: Scratches;
  /** There is one journal. */
  readonly #turn = new Semaphore(1);

  constructor(ledger: Ledger, storeOf: StoreOf, clock: Clock, paths: HostPaths, scratches: Scratches) {
    this.#ledger = ledger;
    this.#storeOf = storeOf;
    this.#clock = clock;
    this.#paths = paths;
    this.#scratches = scratches;
  }

  /** Needs no engine, which may start after the daemon. */
  async undoRenames(): Promise<void> {
    for (const { from, to, inode } of this.#ledger.journal?.renames.toReversed() ?? []) {
      if ((await inodeOf(to)) !== inode) continue;
      await mkdir(dirname(from), { recursive: true, mode: 0o700 });
      await move(to, from);
    }
  }

  /** Needs no engine either, but fails while a disk is not mounted. */
  async undoSwaps(): Promise<void> {
    const { journal } = this.#ledger;
    if (!journal?.swaps?.length) return;
    for (const swap of journal.swaps) await requireMounted(swap);
    if (journal.isFilling) {
      for (const swap of journal.swaps) await undoFill(swap);
      await this.#ledger.write({ journal: { ...journal, isFilling: false } });
    }
    for (const swap of journal.swaps) await undoSave(swap);
    await this.#ledger.write({ journal: { ...journal, swaps: [] } });
  }

  recover(): Promise<void> {
    return this.#turn.run(NEVER, () => this.#undo());
  }

  async #undo(): Promise<void> {
    const { journal } = this.#ledger;
    if (journal === null) return;
    // Once the engine answers, its file system is mounted.
    for (const { runtime } of journal.created) await this.#storeOf(runtime).root(NEVER);
    await this.undoRenames();
    await this.undoSwaps();
    for (const { runtime, name } of journal.created) await this.#storeOf(runtime).removeIfEmpty(name);
    await this.#ledger.write({ journal: null });
  }

  activate(items: readonly StagedVolume[], signal: AbortSignal): Promise<Steps['activate']['result']> {
    return this.#turn.run(signal, async () => {
      await this.#undo();
      const due = (): StagedVolume[] =>
        items.filter(({ volume }) => this.#ledger.activated(volume) === undefined);
      try {
        if (due().length > 0) await this.#activate(due(), signal);
      } catch (error) {
        if (due().length < items.length) throw error;
        await this.#undo();
        return { refusal: errorMessage(error) };
      }
      // If this fails, the data stays where the ledger says.
      for (const { volume } of items)
        if (volume.path !== undefined) await this.#tidyKept(volume, signal).catch(() => {});
      return { keptAs: items.flatMap(({ volume }) => this.#ledger.activated(volume) ?? []) };
    });
  }

  async #plan({ volume, directory }: StagedVolume, signal: AbortSignal): Promise<Plan> {
    if (directory === null || (await inodeOf(directory)) === null)
      throw failedPrecondition(
        `the prepared data of volume ${volume.name} is gone, as after a restart of the node; try again`,
      );
    const place = await this.#paths.findReplaceable(volume, signal);
    if (place !== null) await this.#requireUnused(volume, place, signal);
    const found = place ?? (await this.#findUnused(volume, signal));
    const work = await workDirectoryOf(this.#storeOf(volume.runtime), place);
    const name = found === null ? volume.name : await this.#freeKeptName(volume, signal, work);
    return { volume, directory, place, found, name };
  }

  async #activate(items: readonly StagedVolume[], signal: AbortSignal): Promise<void> {
    const plans: Plan[] = [];
    for (const item of items) plans.push(await this.#plan(item, signal));
    requireApart(plans.flatMap(({ place }) => place ?? []));
    const created = plans.flatMap(({ name, volume: { runtime } }) =>
      isAbsolute(name) ? [] : { name, runtime },
    );
    await this.#ledger.write({ journal: { created, renames: [] } });
    const renames: Rename[] = [];
    const swaps: Swap[] = [];
    for (const { volume, directory, place, found, name } of plans) {
      const labels = found === null ? volume.labels : keptLabels(found, volume);
      const fresh = isAbsolute(name)
        ? name
        : await realpath(await this.#storeOf(volume.runtime).create(name, labels));
      if (place !== null) swaps.push(await planSwap(place, directory, fresh));
      else {
        if (found !== null) renames.push(await planRename(found.directory, fresh));
        renames.push(await planRename(directory, found?.directory ?? fresh));
      }
    }
    await this.#ledger.write({ journal: { created, renames, swaps } });
    signal.throwIfAborted();
    for (const { from, to } of renames) await move(from, to);
    for (const swap of swaps) await save(swap);
    if (swaps.length > 0) await this.#ledger.write({ journal: { created, renames, swaps, isFilling: true } });
    for (const swap of swaps) await fill(swap);
    // A removal that began before the rename goes on in the renamed directory.
    for (const { volume } of plans)
      if (!(await this.#scratches.has(this.#storeOf(volume.runtime), volume.id)))
        throw failedPrecondition(
          `another program removed the prepared data of volume ${volume.name}; try again`,
        );
    const entries = plans.map(
      ({ volume: { id, epoch }, found, name }) =>
        [id, { epoch, keptAs: found === null ? [] : [name] }] as const,
    );
    await this.#ledger.write({ journal: null, volumes: Object.fromEntries(entries) });
  }

  /** Drops what a host path had if that is nothing, and makes a volume of what is on another file system. */
  async #tidyKept(volume: VolumeRef, signal: AbortSignal): Promise<void> {
    const { id, epoch, runtime } = volume;
    const [store, [kept] = []] = [this.#storeOf(runtime), this.#ledger.activated(volume)];
    const record = (...keptAs: string[]): Promise<void> =>
      this.#ledger.write({ volumes: { [id]: { epoch, keptAs } } });
    if (kept === undefined) return;
    if (!isAbsolute(kept)) {
      await store.removeIfEmpty(kept);
      if ((await store.find(kept, signal)) === null) await record();
      return;
    }
    if (await isEmpty(kept)) await record();
    else {
      await using source = await pin(kept);
      const bytes = await usedBytes(source.path, signal);
      if (bytes > KEPT_COPY_BYTES_MAX || (await isExposed(store, kept))) return;
      try {
        const copy = join(await store.scratch(`${id}-kept`), 'data');
        await requireRoom(dirname(copy), bytes, 'for kept data');
        await copyTree(source.path, copy, signal);
        await syncFileSystem(copy, signal);
        await record(await this.keep(volume, copy, signal));
      } finally {
        await store.removeScratch(`${id}-kept`);
      }
    }
    await removeWork(kept);
  }

  /** It needs no journal: after a crash, the data is whole under one of its two names. */
  async setAside(volume: VolumeRef, signal: AbortSignal): Promise<readonly string[]> {
    const { id, name, runtime } = volume;
    const store = this.#storeOf(runtime);
    const path = await this.#paths.boundPath(volume, signal);
    if (path !== null) {
      // The user's files stay where they are.
      await store.host?.removeBound(name, signal);
      await this.#ledger.write({ volumes: { [id]: { epoch: this.#ledger.epochOf(id) } } });
      await this.#paths.markMoved(volume, path);
      return [];
    }
    const other = await store.find(name, signal);
    // Activation refuses another stack's volume, so that is not an outdated one.
    if (other === null || otherOwner(other, volume) !== null) return [];
    const found = await this.#findUnused(volume, signal);
    if (found === null) return [];
    await store.release(name, signal);
    await this.#ledger.write({ volumes: { [id]: { epoch: this.#ledger.epochOf(id) } } });
    const labels = keptLabels(found, volume);
    const kept = (await isEmpty(found.directory))
      ? []
      : [await this.keep({ ...volume, labels }, found.directory, signal)];
    await store.removeIfEmpty(name);
    return kept;
  }

  /** Turns a directory into kept data of the volume, and returns its name. */
  async keep(volume: VolumeRef, directory: string, signal: AbortSignal): Promise<string> {
    const name = await this.#freeKeptName(volume, signal);
    await move(directory, await this.#storeOf(volume.runtime).create(name, keptLabels(volume, volume)));
    return name;
  }

  /** Null if the node lacks the volume. Fails if its data cannot be replaced even when its tasks have stopped. */
  async findReplaceable(volume: VolumeRef, signal: AbortSignal): Promise<ReadableVolume | null> {
    const found = await this.#storeOf(volume.runtime).find(volume.name, signal);
    if (found === null) return null;
    const reason = found.unmovable ?? otherOwner(found, volume);
    if (reason === null && found.directory !== null) return { ...found, directory: found.directory };
    throw failedPrecondition(
      `the data of volume ${volume.name} cannot be replaced on this node: ${reason}; "swarmd volume restore --as" reads a backup into a new volume`,
    );
  }

  async #findUnused(volume: VolumeRef, signal: AbortSignal): Promise<ReadableVolume | null> {
    const found = await this.findReplaceable(volume, signal);
    if (found === null) return null;
    await this.#requireUnused(volume, found, signal);
    // An interrupted `setAside` leaves a volume without its directory.
    await mkdir(found.directory, { recursive: true });
    return found;
  }

  async #requireUnused(
    { name, runtime }: VolumeRef,
    found: StoredVolume,
    signal: AbortSignal,
  ): Promise<void> {
    const [user] = await this.#storeOf(runtime).users([found], signal);
    if (user !== undefined) throw failedPrecondition(`${user.title} runs on volume ${name}; stop it first`);
  }

  /** That of a volume, or a path in the directory `work`. */
  async #freeKeptName(
    { name, runtime }: VolumeRef,
    signal: AbortSignal,
    work: string | null = null,
  ): Promise<string> {
    for (let atMs = this.#clock.nowMs(); ; atMs += 1_000) {
      const kept = join(work ?? '', keptName(name, new Date(atMs).toISOString()));
      if ((await (work === null ? this.#storeOf(runtime).find(kept, signal) : inodeOf(kept))) === null)
        return kept;
    }
  }
}

/** Links can put one path inside another, whose swap would take it along. */
function requireApart(places: readonly Place[]): void {
  for (const outer of places) {
    const inner = places.find((one) => one !== outer && pathInside(outer.hostPath, one.hostPath) !== null);
    if (inner !== undefined)
      throw failedPrecondition(
        `the data of volume ${inner.name} is inside that of ${outer.name}, so they cannot be replaced together; "swarmd volume cp" fetches files from a backup`,
      );
  }
}

function otherOwner(found: StoredVolume, volume: VolumeRef): string | null {
  const [has, wanted] = [found, volume].map(({ labels }) => ownerOf({ Labels: labels }));
  return has === '' || wanted === '' || has === wanted ? null : `it was created for ${has}`;
}
