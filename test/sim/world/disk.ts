/**
 * The disk under one manager's Raft log. It can be slow, full, failing, hanging, lying, damaged or rolled back, and a
 * crash can interrupt any write.
 *
 * Invariants:
 * - A write is durable only once its event has run, and a dead process writes nothing.
 * - A broken variant acknowledges writes early, and a crash then loses them.
 * - Damage is detected when the log is opened.
 */
import { SwarmdError } from '../../../src/base/errors.ts';
import type { Snapshot } from '../../../src/raft/core/types.ts';
import { MemoryDisk, MemoryStorage, type StorageStep } from '../../support/fakes/memory-storage.ts';
import type { LogBatch, RaftStorage, StoredState } from '../../../src/raft/storage/interface.ts';
import type { BrokenVariant } from '../broken.ts';
import type { Dice } from '../draws.ts';
import { type Damage, loadDamaged } from '../faults/damaged-log.ts';
import type { Process, VirtualTime } from './virtual-time.ts';

/** A disk's current faults. */
export interface DiskState {
  delayMaxMs: number;
  /** Writes wait for a healed disk. */
  hangs: boolean;
  /** How the next write fails. */
  fails: 'fsync' | 'full' | null;
  /** Called before (`before`) and after each step that became durable; may crash the process. */
  onStep: (step: StorageStep, when: 'before' | 'after') => void;
}

/** An immutable snapshot of a disk's contents. */
export type DiskImage = Readonly<
  Pick<
    MemoryDisk,
    'memberId' | 'hardState' | 'compactedIndex' | 'compactedTerm' | 'entries' | 'snapshot' | 'snapshotState'
  >
>;

export function imageOf(disk: MemoryDisk): DiskImage {
  const { memberId, hardState, compactedIndex, compactedTerm, entries, snapshot, snapshotState } = disk;
  return { memberId, hardState, compactedIndex, compactedTerm, entries, snapshot, snapshotState };
}

/** The index of the last entry on a disk. */
export function lastIndexOf(disk: Pick<MemoryDisk, 'entries' | 'compactedIndex'>): number {
  return disk.entries.at(-1)?.index ?? disk.compactedIndex;
}

const HANG_CHECK_MS = 50;
/** Earlier images kept for rollbacks. */
const IMAGES_MAX = 100;

/** A disk and its faults. It outlives the processes that use it. */
export class SimDisk {
  memory = new MemoryDisk();
  readonly state: DiskState = { delayMaxMs: 0, hangs: false, fails: null, onStep: () => {} };
  /** Earlier contents, oldest first. */
  images: DiskImage[] = [];
  /**
   * The images since the disk began to lie about fsync, any of which a power loss may leave. Empty if it is not lying.
   */
  lied: DiskImage[] = [];
  /** Damage to apply when the log is next opened. */
  damage: Damage | null = null;
  /** The last entry that a rollback lost; 0 if there was none. */
  forgottenTo = 0;
  /** Called after each batch becomes durable. */
  onDurable: () => void = () => {};
  /** Called just before each batch becomes durable. */
  onBatch: (batch: LogBatch) => void = () => {};
  /** Called after each locally taken snapshot becomes durable. */
  onSnapshot: (snapshot: Snapshot, state: Uint8Array) => void = () => {};

  get lies(): boolean {
    return this.lied.length > 0;
  }

  /** Whether its member may be about to exit or be lost. */
  get isDoubtful(): boolean {
    return this.lies || this.damage !== null || lastIndexOf(this.memory) < this.forgottenTo;
  }

  /** Starts lying: later writes may be lost if power fails before the lie ends. */
  lie(): void {
    if (!this.lies) this.lied = [imageOf(this.memory)];
  }

  /** Rolls the disk back to `image`. */
  setBack(image: DiskImage): void {
    this.forgottenTo = Math.max(this.forgottenTo, lastIndexOf(this.memory));
    Object.assign(this.memory, image);
    this.images = this.images.filter((each) => each === image);
  }

  /** Opens the storage for one process. */
  open(time: VirtualTime, dice: Dice, owner: Process, broken: BrokenVariant | null): RaftStorage {
    const { memory } = this;
    // The previous process's lock died with it.
    memory.locked = false;
    const beforeStep = async (step: StorageStep): Promise<void> => {
      const { state } = this;
      state.onStep(step, 'before');
      const delayMs = state.delayMaxMs === 0 ? 0 : dice.below(state.delayMaxMs + 1);
      await time.sleep(delayMs, owner, `disk ${step}`);
      while (state.hangs) await time.sleep(HANG_CHECK_MS, owner, 'disk hangs');
      const { fails } = state;
      if (fails !== null) {
        state.fails = null;
        throw new SwarmdError(
          fails === 'full' ? 'RESOURCE_EXHAUSTED' : 'UNAVAILABLE',
          fails === 'full' ? 'the disk is full' : 'fsync failed',
        );
      }
      const { forgottenTo } = this;
      state.onStep(step, 'after');
      // Power failed and earlier writes were lost, so this one must not be applied on top of what remains.
      if (this.forgottenTo !== forgottenTo) throw new SwarmdError('UNAVAILABLE', 'the power went');
    };
    // Each process gets its own hook, so that a dead one's pending writes never reach the disk.
    const ownView = new Proxy(memory, {
      get: (disk, property) =>
        property === 'beforeStep' ? beforeStep : (Reflect.get(disk, property) as unknown),
    });
    return this.#watched(owner, lying(new MemoryStorage(ownView), broken), broken);
  }

  #watched(owner: Process, storage: RaftStorage, broken: BrokenVariant | null): RaftStorage {
    return {
      load: () => this.#load(storage, broken),
      initialise: async (memberId, batch) => {
        await storage.initialise(memberId, batch);
        this.#written();
      },
      append: async (batch) => {
        if (owner.alive) this.onBatch(batch);
        await storage.append(batch);
        this.#written();
      },
      saveSnapshot: async (snapshot, state, compacted) => {
        await storage.saveSnapshot(snapshot, state, compacted);
        this.#keepImage();
        if (owner.alive) this.onSnapshot(snapshot, Buffer.concat(state));
      },
      installSnapshot: async (snapshot, state, hardState) => {
        await storage.installSnapshot(snapshot, state, hardState);
        this.#written();
      },
      snapshotSize: (index, term) => storage.snapshotSize(index, term),
      readSnapshotChunk: (index, term, chunk) => storage.readSnapshotChunk(index, term, chunk),
      close: () => storage.close(),
    };
  }

  async #load(storage: RaftStorage, broken: BrokenVariant | null): Promise<StoredState> {
    const { damage } = this;
    if (damage === null) return await storage.load();
    return await loadDamaged(this.memory, damage, broken === 'trust-damaged-log');
  }

  #written(): void {
    this.#keepImage();
    this.onDurable();
  }

  #keepImage(): void {
    const image = imageOf(this.memory);
    this.images.push(image);
    if (this.images.length > IMAGES_MAX) this.images.shift();
    if (this.lies) this.lied.push(image);
  }
}

/** A mutant storage that acknowledges before a write is durable: votes only, or everything. */
function lying(storage: RaftStorage, broken: BrokenVariant | null): RaftStorage {
  if (broken !== 'vote-before-durable' && broken !== 'ack-before-durable') return storage;
  let tail: Promise<void> = Promise.resolve();
  const later = (write: () => Promise<void>): Promise<void> => {
    tail = tail.then(write);
    return tail;
  };
  return {
    load: () => storage.load(),
    initialise: (memberId, batch) => storage.initialise(memberId, batch),
    append: (batch) => {
      const written = later(() => storage.append(batch));
      const waits = broken === 'vote-before-durable' && batch.entries.length > 0;
      return waits ? written : Promise.resolve();
    },
    saveSnapshot: (snapshot, state, compacted) =>
      later(() => storage.saveSnapshot(snapshot, state, compacted)),
    installSnapshot: (snapshot, state, hardState) =>
      later(() => storage.installSnapshot(snapshot, state, hardState)),
    snapshotSize: (index, term) => storage.snapshotSize(index, term),
    readSnapshotChunk: (index, term, chunk) => storage.readSnapshotChunk(index, term, chunk),
    close: () => storage.close(),
  };
}
