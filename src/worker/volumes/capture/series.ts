/**
 * The snapshots of one volume in one repository.
 * Invariant: restic skips files only by a parent whose record here shows that this misses no change.
 */
import { hash } from 'node:crypto';
import { mkdir, open, readdir, readFile, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import { writeFileAtomically } from '../../../base/durable-files.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import type { Captured, CaptureItem } from '../../../model/volumes/steps.ts';
import { usedBytes } from '../disk.ts';
import { dropCopies, ownRepository } from '../mirror.ts';
import { localSnapshots, type Restic } from '../restic/restic.ts';
import type { OnProgress } from '../step-server.ts';
import { markModified, type Period, timesShowAllChanges } from './changes.ts';

/** How often every file is read, and the node's repository checked. */
export const FULL_READ_INTERVAL_MS = 7 * 24 * 3_600_000;
/** A prune costs as much as a small backup, so backups leave up to this many snapshots, or about this share of the bytes. */
const UNPRUNED_MAX = { snapshots: 10, share: 0.1 };
const PARENT_FILE = 'parent.json';

interface Parent {
  readonly snapshot: string;
  readonly fullReadAt: number;
  /** From the flush to the snapshot's end. Null for a clone, whose listing is in a file named as the snapshot. */
  readonly taken: Period | null;
}

export interface SeriesContext {
  readonly restic: Restic;
  readonly clock: Clock;
  readonly onProgress: OnProgress;
  readonly onWarning?: (text: string) => void;
}

export class Series {
  /** The node's repository, whether or not this series is in it. */
  readonly local: { readonly directory: string; readonly password: string };
  /** The last snapshot, with the bytes that all passes added. */
  result: Omit<Captured, 'labels' | 'createdAt'> = { snapshot: '', sizeBytes: 0, addedBytes: 0 };
  readonly isLocal: boolean;
  readonly #item: CaptureItem;
  readonly #directory: string;
  readonly #context: SeriesContext;
  #parent: Parent | null = null;
  /** What passes added to earlier snapshots of the node's repository, and so about what they made obsolete. */
  #replacedBytes = 0;

  /** `home` has what the node keeps for the volume. `isDirect`: snapshots go straight to the target, if there is one. */
  constructor(item: CaptureItem, home: string, isDirect: boolean, context: SeriesContext) {
    const remote = isDirect ? item.remote : undefined;
    this.#item = item;
    this.#context = context;
    this.isLocal = remote === undefined;
    this.local = { directory: ownRepository(join(home, 'repositories')), password: item.key };
    this.#directory = join(
      home,
      'parents',
      remote ? hash('sha256', `${remote.url} ${remote.path}`) : 'local',
    );
  }

  /** Where the original's files are listed when it is cloned. */
  get listing(): string {
    return join(this.#directory, 'listing');
  }

  /** Finds the parent. Returns the damage of the node's repository, or ''. */
  async open(mayReadAll: boolean, signal: AbortSignal): Promise<string> {
    const { restic, clock } = this.#context;
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    await dropCopies(dirname(this.local.directory));
    const parent = await readFile(join(this.#directory, PARENT_FILE), 'utf8')
      .then((text) => JSON.parse(text) as Parent)
      .catch(() => null);
    if (parent === null) return '';
    if (this.isLocal && !(await localSnapshots(this.local.directory)).includes(parent.snapshot)) return '';
    if (mayReadAll && Math.abs(clock.nowMs() - parent.fullReadAt) > FULL_READ_INTERVAL_MS)
      return this.isLocal
        ? await restic.check(this.local, [parent.snapshot], { signal, isWriter: true })
        : '';
    this.#parent = parent;
    return '';
  }

  /** Must precede {@link addOriginal}. */
  async markChanges(directory: string, signal: AbortSignal): Promise<void> {
    const taken = this.#parent?.taken ?? null;
    if (taken === null || !(await markModified(directory, taken, signal))) this.#parent = null;
  }

  async addOriginal(
    directory: string,
    flushedAt: number,
    isLive: boolean,
    signal: AbortSignal,
  ): Promise<void> {
    await this.#backup(directory, { isLive, signal });
    await this.#record({ fromMs: flushedAt, toMs: this.#context.clock.nowMs() });
  }

  async addClone(directory: string, isIntact: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    const before = this.#parent?.taken === null ? join(this.#directory, this.#parent.snapshot) : null;
    if (before === null || !(await timesShowAllChanges(before, this.listing, signal))) this.#parent = null;
    await this.#backup(directory, { ignoresInodes: true, signal });
    if (!(await isIntact())) {
      const { volume, remote = this.local } = this.#item;
      await this.#context.restic.forget(remote, [this.result.snapshot], { isWriter: true, signal });
      throw failedPrecondition(`another program removed the clone of volume ${volume.name}; try again`);
    }
    await using listing = await open(this.listing);
    await listing.sync();
    await rename(this.listing, join(this.#directory, this.result.snapshot));
    await this.#record(null);
  }

  /** Removes the snapshots of the node's repository that neither a copy nor the next capture needs. */
  async prune(hasSucceeded: boolean, signal: AbortSignal): Promise<void> {
    if (!this.isLocal) return;
    const kept = [...this.#item.keep, this.#parent?.snapshot];
    const unneeded = (await localSnapshots(this.local.directory)).filter((id) => !kept.includes(id));
    if (unneeded.length === 0) return;
    if (hasSucceeded && this.#item.remote !== undefined && unneeded.length <= UNPRUNED_MAX.snapshots) {
      const allBytes = await usedBytes(this.local.directory, signal);
      if (unneeded.length * this.#replacedBytes < UNPRUNED_MAX.share * allBytes) return;
    }
    await this.#context.restic.forget(this.local, unneeded, { prunes: true, isWriter: true, signal });
  }

  async #backup(
    directory: string,
    options: { readonly isLive?: boolean; readonly ignoresInodes?: boolean; readonly signal: AbortSignal },
  ): Promise<void> {
    const { restic, onProgress, onWarning } = this.#context;
    const { remote, exclude } = this.#item;
    const direct = this.isLocal ? undefined : remote;
    const isFirst = (await localSnapshots(this.local.directory)).length === 0;
    const { snapshot, sizeBytes, addedBytes } = await restic.backup(direct ?? this.local, directory, {
      ...options,
      exclude,
      ...(this.#parent === null ? { readsAll: true } : { parent: this.#parent.snapshot }),
      // With the target's way of splitting files, a new repository uploads only what the target lacks.
      ...(this.isLocal && remote?.mayCreate === false && { like: remote }),
      mayCreate: direct?.mayCreate ?? true,
      isWriter: true,
      onProgress,
      onWarning,
    });
    if (!isFirst) this.#replacedBytes += addedBytes;
    this.result = { snapshot, sizeBytes, addedBytes: this.result.addedBytes + addedBytes };
  }

  async #record(taken: Period | null): Promise<void> {
    const { snapshot } = this.result;
    this.#parent = { snapshot, taken, fullReadAt: this.#parent?.fullReadAt ?? this.#context.clock.nowMs() };
    await writeFileAtomically(join(this.#directory, PARENT_FILE), JSON.stringify(this.#parent));
    for (const name of await readdir(this.#directory))
      if (name !== PARENT_FILE && name !== snapshot) await rm(join(this.#directory, name), { force: true });
  }
}
