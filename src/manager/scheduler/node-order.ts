/**
 * PURE: the nodes that take tasks, class by class in the order of a strategy, so that the best are found without a look
 * at the others (ADR 26).
 *
 * Data owned: a copy of what each node is ordered by. Invariant: after `classes()` it is what would be computed from the
 * nodes anew; until the next call, or `forget`, it stands still, whatever is placed meanwhile.
 */
import type { ResourceClaim } from '../../model/placement/resource-claims.ts';
import type { PlacementStrategy } from '../../model/spec.ts';
import { compareIds, loadScore, type NodeInfo, reservationScore } from './node-info.ts';

/** A block that grows beyond this many nodes is cut in two. */
const BLOCK_NODES_MAX = 128;

type Room = Pick<ResourceClaim, 'nanoCpus' | 'memoryBytes'>;

/** A node as it was when it was sorted in. */
interface Entry {
  readonly info: NodeInfo;
  className: string;
  first: number;
  second: number;
  isTouched: boolean;
  /** Null while it is in no list. */
  block: Block | null;
}

/** Neighbours in the order; never empty. */
interface Block {
  readonly entries: Entry[];
  /** The most that any of them has left; null: to be computed. */
  room: Room | null;
}

function compare(a: Entry, b: Entry): number {
  return a.first - b.first || a.second - b.second || compareIds(a.info, b.info);
}

/** Where `entry` belongs among sorted ones. */
function placeAmong(entries: readonly Entry[], entry: Entry): number {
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
  block.room ??= {
    nanoCpus: block.entries.reduce((most, { info }) => Math.max(most, info.available.nanoCpus), 0),
    memoryBytes: block.entries.reduce((most, { info }) => Math.max(most, info.available.memoryBytes), 0),
  };
  return nanoCpus <= block.room.nanoCpus && memoryBytes <= block.room.memoryBytes;
}

/** Nodes of one class. */
export interface OrderedNodes {
  /** Best first. Stretches of nodes without room for `needed` are left out, which binpack puts in front. */
  ascending(needed: Room): Generator<NodeInfo, undefined>;
}

/** A sorted list in blocks: a change moves the entries of one block only. */
class BlockList implements OrderedNodes {
  readonly #blocks: Block[];
  /** Copies of entries that part the blocks: what comes after bound `i` is in a later block than `i`. */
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
    const at = placeAmong(this.#bounds, entry);
    const block = this.#blocks[at] as Block;
    const { entries } = block;
    // Nodes that were used one after the other come back so.
    if (compare(entries.at(-1) as Entry, entry) < 0) entries.push(entry);
    else entries.splice(placeAmong(entries, entry), 0, entry);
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

/** One order of all nodes. */
export class NodeOrder {
  readonly #strategy: PlacementStrategy;
  readonly #classOf: (info: NodeInfo) => string;
  readonly #classes = new Map<string, BlockList>();
  readonly #entries = new Map<NodeInfo, Entry>();
  /** Sorted in when the order is next asked for: most of what a plan tries is taken back, and then done for good. */
  #touched: Entry[] = [];

  constructor(nodes: Iterable<NodeInfo>, strategy: PlacementStrategy, classOf: (info: NodeInfo) => string) {
    this.#strategy = strategy;
    this.#classOf = classOf;
    for (const info of nodes) this.touch(info);
  }

  /** To be called for a node that is new, or of which anything changed. */
  touch(info: NodeInfo): void {
    let entry = this.#entries.get(info);
    if (entry === undefined) {
      entry = { info, className: '', first: 0, second: 0, isTouched: false, block: null };
      this.#entries.set(info, entry);
    }
    if (!entry.isTouched) this.#touched.push(entry);
    entry.isTouched = true;
  }

  /** To be called for a node that is gone. */
  forget(info: NodeInfo): void {
    this.#catchUp();
    this.#unlist(this.#entries.get(info) as Entry);
    this.#entries.delete(info);
  }

  /** The classes that have nodes, by name. Iterators from before this call must not be used after it. */
  classes(): ReadonlyMap<string, OrderedNodes> {
    this.#catchUp();
    return this.#classes;
  }

  #catchUp(): void {
    for (const entry of this.#touched) this.#renew(entry);
    this.#touched = [];
  }

  #renew(entry: Entry): void {
    const { info, block } = entry;
    entry.isTouched = false;
    if (!info.takesTasks) return this.#unlist(entry);
    const className = this.#classOf(info);
    const first = reservationScore(info, this.#strategy);
    const second = loadScore(info, this.#strategy);
    if (block !== null && entry.first === first && entry.second === second && entry.className === className) {
      block.room = null;
      return;
    }
    this.#unlist(entry);
    entry.className = className;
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
