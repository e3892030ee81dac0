/**
 * A sorted index of schedulable nodes, per class, so that the best are found without scanning the rest (ADR 26).
 *
 * It keeps a copy of each node's sort key and updates lazily: `classes()` brings it up to date, and it then stays
 * unchanged until the next `classes()` or `forget`, whatever is placed meanwhile.
 */
import type { ResourceClaim } from '../../../model/placement/resource-claims.ts';
import type { PlacementStrategy } from '../../../model/spec.ts';
import { compareIds, loadScore, type NodeInfo, reservationScore } from './node-info.ts';

/** A block with more nodes is split in two. */
const BLOCK_NODES_MAX = 128;

type Room = Pick<ResourceClaim, 'nanoCpus' | 'memoryBytes'>;

/** A node with its sort key at the time it was inserted. */
interface Entry {
  readonly info: NodeInfo;
  className: string;
  pressure: number;
  first: number;
  second: number;
  isDirty: boolean;
  /** Null while the node is not in the index. */
  block: Block | null;
}

/** A non-empty run of consecutive entries. */
interface Block {
  readonly entries: Entry[];
  /** The maximum free resources of any entry, cached; null if stale. */
  room: Room | null;
}

function compare(a: Entry, b: Entry): number {
  return a.pressure - b.pressure || a.first - b.first || a.second - b.second || compareIds(a.info, b.info);
}

/** Binary search for the insertion index of `entry`. */
function insertionIndex(entries: readonly Entry[], entry: Entry): number {
  let low = 0;
  let high = entries.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (compare(entries[middle] as Entry, entry) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function blockOf(entries: Entry[]): Block {
  const block = { entries, room: null };
  for (const entry of entries) entry.block = block;
  return block;
}

function mayFit(block: Block, { nanoCpus, memoryBytes }: Room): boolean {
  if (nanoCpus === 0 && memoryBytes === 0) return true;
  // Each placement makes `room` stale, and the first node usually has enough.
  const { available } = (block.entries[0] as Entry).info;
  if (nanoCpus <= available.nanoCpus && memoryBytes <= available.memoryBytes) return true;
  block.room ??= {
    nanoCpus: block.entries.reduce((most, { info }) => Math.max(most, info.available.nanoCpus), 0),
    memoryBytes: block.entries.reduce((most, { info }) => Math.max(most, info.available.memoryBytes), 0),
  };
  return nanoCpus <= block.room.nanoCpus && memoryBytes <= block.room.memoryBytes;
}

/** The nodes of one class, sorted. */
export interface OrderedNodes {
  /** Yields nodes best first. Skips blocks without room for `needed`, which `binpack` sorts to the front. */
  ascending(needed: Room): Generator<NodeInfo, undefined>;
}

/** A sorted list split into blocks, so that an insertion or deletion shifts only one block. */
class BlockList implements OrderedNodes {
  readonly #blocks: Block[];
  /** Separator keys: an entry that sorts after bound `i` belongs to a block after `i`. */
  readonly #bounds: Entry[] = [];

  constructor(first: Entry) {
    this.#blocks = [blockOf([first])];
  }

  get isEmpty(): boolean {
    return this.#blocks.length === 0;
  }

  *ascending(needed: Room): Generator<NodeInfo, undefined> {
    for (const block of this.#blocks) {
      if (mayFit(block, needed)) for (const { info } of block.entries) yield info;
    }
    return undefined;
  }

  add(entry: Entry): void {
    const at = insertionIndex(this.#bounds, entry);
    const block = this.#blocks[at] as Block;
    const { entries } = block;
    // Fast path: nodes that were used in order are reinserted in order.
    if (compare(entries.at(-1) as Entry, entry) < 0) entries.push(entry);
    else entries.splice(insertionIndex(entries, entry), 0, entry);
    entry.block = block;
    block.room = null;
    if (entries.length <= BLOCK_NODES_MAX) return;
    this.#blocks.splice(at + 1, 0, blockOf(entries.splice(BLOCK_NODES_MAX / 2)));
    this.#bounds.splice(at, 0, { ...(entries.at(-1) as Entry) });
  }

  delete(entry: Entry, block: Block): void {
    const { entries } = block;
    if (entries[0] === entry) entries.shift();
    else entries.splice(entries.indexOf(entry), 1);
    entry.block = block.room = null;
    if (entries.length > 0) return;
    const at = this.#blocks.indexOf(block);
    this.#blocks.splice(at, 1);
    this.#bounds.splice(Math.max(0, at - 1), 1);
  }
}

/** The index for one strategy. */
export class NodeOrder {
  readonly #strategy: PlacementStrategy;
  readonly #classOf: (info: NodeInfo) => string;
  readonly #classes = new Map<string, BlockList>();
  readonly #entries = new Map<NodeInfo, Entry>();
  /**
   * Dirty entries. Sorting them lazily saves work, because a plan's placements are rolled back and then applied again.
   */
  #dirty: Entry[] = [];

  constructor(nodes: Iterable<NodeInfo>, strategy: PlacementStrategy, classOf: (info: NodeInfo) => string) {
    this.#strategy = strategy;
    this.#classOf = classOf;
    for (const info of nodes) this.markDirty(info);
  }

  /** Marks a node as new or changed. */
  markDirty(info: NodeInfo): void {
    let entry = this.#entries.get(info);
    if (entry === undefined) {
      entry = { info, className: '', pressure: 0, first: 0, second: 0, isDirty: false, block: null };
      this.#entries.set(info, entry);
    }
    if (!entry.isDirty) this.#dirty.push(entry);
    entry.isDirty = true;
  }

  /** Removes a node that left the cluster. */
  forget(info: NodeInfo): void {
    this.#flush();
    this.#unlist(this.#entries.get(info) as Entry);
    this.#entries.delete(info);
  }

  /** The non-empty classes, by name. Invalidates iterators from earlier calls. */
  classes(): ReadonlyMap<string, OrderedNodes> {
    this.#flush();
    return this.#classes;
  }

  #flush(): void {
    for (const entry of this.#dirty) this.#reinsert(entry);
    this.#dirty = [];
  }

  #reinsert(entry: Entry): void {
    const { info, block } = entry;
    entry.isDirty = false;
    if (!info.takesTasks) return this.#unlist(entry);
    const className = this.#classOf(info);
    const first = reservationScore(info, this.#strategy);
    const second = loadScore(info, this.#strategy);
    const hasSameKey = entry.pressure === info.pressure && entry.first === first && entry.second === second;
    if (block !== null && hasSameKey && entry.className === className) {
      block.room = null;
      return;
    }
    this.#unlist(entry);
    entry.className = className;
    entry.pressure = info.pressure;
    entry.first = first;
    entry.second = second;
    const list = this.#classes.get(className);
    if (list === undefined) this.#classes.set(className, new BlockList(entry));
    else list.add(entry);
  }

  #unlist(entry: Entry): void {
    if (entry.block === null) return;
    const list = this.#classes.get(entry.className) as BlockList;
    list.delete(entry, entry.block);
    if (list.isEmpty) this.#classes.delete(entry.className);
  }
}
