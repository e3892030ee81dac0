/**
 * Puts staged data in a volume's place, and sets data aside.
 * Invariants: data only moves by renames, which replace nothing but empty directories; an activation that is not
 * committed is undone, after a crash before the worker starts.
 */
import { mkdir, rename } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { syncDirectory } from '../../base/durable-files.ts';
import { errorMessage, failedPrecondition } from '../../base/errors.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Labels } from '../../model/meta.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import { keptName } from '../../model/volumes/kept.ts';
import type { Steps, VolumeRef } from '../../model/volumes/steps.ts';
import { ownerOf } from '../runtime/docker/volumes.ts';
import { inodeOf, isEmpty, NEVER } from './disk.ts';
import type { Ledger, Rename } from './ledger.ts';
import type { ReadableVolume, StoredVolume, StoreOf } from './stores/types.ts';

export interface StagedVolume {
  readonly volume: VolumeRef;
  /** Null if the snapshot is not staged. */
  readonly directory: string | null;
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
  /** There is one journal. */
  readonly #turn = new Semaphore(1);

  constructor(ledger: Ledger, storeOf: StoreOf, clock: Clock) {
    this.#ledger = ledger;
    this.#storeOf = storeOf;
    this.#clock = clock;
  }

  /** Needs no engine, which may start after the daemon. */
  async undoRenames(): Promise<void> {
    for (const { from, to, inode } of this.#ledger.journal?.renames.toReversed() ?? []) {
      if ((await inodeOf(to)) !== inode) continue;
      await mkdir(dirname(from), { recursive: true, mode: 0o700 });
      await move(to, from);
    }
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
      return { keptAs: items.flatMap(({ volume }) => this.#ledger.activated(volume) ?? []) };
    });
  }

  async #activate(items: readonly StagedVolume[], signal: AbortSignal): Promise<void> {
    const plans = [];
    for (const { volume, directory } of items) {
      if (directory === null || (await inodeOf(directory)) === null)
        throw failedPrecondition(
          `the prepared data of volume ${volume.name} is gone, as after a restart of the node; try again`,
        );
      const found = await this.#findUnused(volume, signal);
      // The one volume that is created: that for the replaced data, or else the volume itself.
      const name = found === null ? volume.name : await this.#freeKeptName(volume, signal);
      plans.push({ volume, directory, found, name });
    }
    const created = plans.map(({ name, volume }) => ({ name, runtime: volume.runtime }));
    await this.#ledger.write({ journal: { created, renames: [] } });
    const renames: Rename[] = [];
    for (const { volume, directory, found, name } of plans) {
      const labels = found === null ? volume.labels : keptLabels(found, volume);
      const fresh = await this.#storeOf(volume.runtime).create(name, labels);
      if (found !== null) renames.push(await planRename(found.directory, fresh));
      renames.push(await planRename(directory, found?.directory ?? fresh));
    }
    await this.#ledger.write({ journal: { created, renames } });
    signal.throwIfAborted();
    for (const { from, to } of renames) await move(from, to);
    // A removal that began before the rename goes on in the renamed directory.
    for (const { volume } of plans)
      if (!(await this.#storeOf(volume.runtime).hasScratch(volume.id)))
        throw failedPrecondition(
          `another program removed the prepared data of volume ${volume.name}; try again`,
        );
    const entries = plans.map(
      ({ volume: { id, epoch }, found, name }) =>
        [id, { epoch, keptAs: found === null ? [] : [name] }] as const,
    );
    await this.#ledger.write({ journal: null, volumes: Object.fromEntries(entries) });
  }

  /** It needs no journal: after a crash, the data is whole under one of its two names. */
  async setAside(volume: VolumeRef, signal: AbortSignal): Promise<readonly string[]> {
    const { id, name, runtime } = volume;
    const store = this.#storeOf(runtime);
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
    const [user] = await this.#storeOf(volume.runtime).users([found], signal);
    if (user !== undefined)
      throw failedPrecondition(`${user.title} runs on volume ${volume.name}; stop it first`);
    // An interrupted `setAside` leaves a volume without its directory.
    await mkdir(found.directory, { recursive: true });
    return found;
  }

  async #freeKeptName({ name, runtime }: VolumeRef, signal: AbortSignal): Promise<string> {
    for (let atMs = this.#clock.nowMs(); ; atMs += 1_000) {
      const kept = keptName(name, new Date(atMs).toISOString());
      if ((await this.#storeOf(runtime).find(kept, signal)) === null) return kept;
    }
  }
}

function otherOwner(found: StoredVolume, volume: VolumeRef): string | null {
  const [has, wanted] = [found, volume].map(({ labels }) => ownerOf({ Labels: labels }));
  return has === '' || wanted === '' || has === wanted ? null : `it was created for ${has}`;
}
