/**
 * PURE: the nodes that take tasks, class by class in the order of a strategy, so that the best are found without a look
 * at the others (ADR 26).
 *
 * Data owned: a copy of what each node is ordered by. Invariant: after `classes()` it is what would be computed from the
 * nodes anew; until the next call it stands still, whatever is placed meanwhile.
 */
import type { ResourceClaim } from '../../model/resource-claims.ts';
import type { PlacementStrategy } from '../../model/spec.ts';
import { compareIds, loadScore, type NodeInfo, reservationScore } from './node-info.ts';

/** A block that grows beyond this many nodes is cut in two. */
const BLOCK_NODES_MAX = 128;

type Room = Pick<ResourceClaim, 'nanoCpus' | 'memoryBytes'>;

/** A node as it was when it was sorted in. */
interface Entry extends Room {
  readonly info: NodeInfo;
  readonly className: string;
  readonly first: number;
  readonly second: number;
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

function isSame(a: Entry, b: Entry): boolean {
  return (
    a.first === b.first &&
    a.second === b.second &&
    a.nanoCpus === b.nanoCpus &&
    a.memoryBytes === b.memoryBytes &&
    a.className === b.className
  );
}

/** The first place below `end` that is not before what is sought; else `end`. */
function bisect(end: number, isBefore: (at: number) => boolean): number {
  let low = 0;
  let high = end;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

function mayFit(block: Block, { nanoCpus, memoryBytes }: Room): boolean {
  if (nanoCpus === 0 && memoryBytes === 0) return true;
  block.room ??= {
    nanoCpus: block.entries.reduce((most, entry) => Math.max(most, entry.nanoCpus), 0),
    memoryBytes: block.entries.reduce((most, entry) => Math.max(most, entry.memoryBytes), 0),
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

  constructor(first: Entry) {
    this.#blocks = [{ entries: [first], room: null }];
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
    const at = this.#blockOf(entry);
    const block = this.#blocks[at] as Block;
    const { entries } = block;
    const place = bisect(entries.length, (index) => compare(entries[index] as Entry, entry) < 0);
    entries.splice(place, 0, entry);
    block.room = null;
    if (entries.length > BLOCK_NODES_MAX)
      this.#blocks.splice(at + 1, 0, { entries: entries.splice(BLOCK_NODES_MAX / 2), room: null });
  }

  delete(entry: Entry): void {
    const at = this.#blockOf(entry);
    const block = this.#blocks[at] as Block;
    block.entries.splice(block.entries.indexOf(entry), 1);
    block.room = null;
    if (block.entries.length === 0) this.#blocks.splice(at, 1);
  }

  #blockOf(entry: Entry): number {
    const blocks = this.#blocks;
    return bisect(
      blocks.length - 1,
      (at) => compare((blocks[at] as Block).entries.at(-1) as Entry, entry) < 0,
    );
  }
}

/** One order of all nodes. */
export class NodeOrder {
  readonly #strategy: PlacementStrategy;
  readonly #classOf: (info: NodeInfo) => string;
  readonly #classes = new Map<string, BlockList>();
  readonly #entries = new Map<NodeInfo, Entry>();
  /** Sorted in when the order is next asked for: most of what a plan tries is taken back, and then done for good. */
  readonly #touched = new Set<NodeInfo>();

  constructor(nodes: Iterable<NodeInfo>, strategy: PlacementStrategy, classOf: (info: NodeInfo) => string) {
    this.#strategy = strategy;
    this.#classOf = classOf;
    for (const info of nodes) this.#renew(info);
  }

  /** To be called for a node that is new, or of which anything changed. */
  touch(info: NodeInfo): void {
    this.#touched.add(info);
  }

  /** To be called for a node that is gone. */
  forget(info: NodeInfo): void {
    this.#touched.delete(info);
    this.#close(info);
  }

  /** The classes that have nodes, by name. Iterators from before this call must not be used after it. */
  classes(): ReadonlyMap<string, OrderedNodes> {
    for (const info of this.#touched) this.#renew(info);
    this.#touched.clear();
    return this.#classes;
  }

  #renew(info: NodeInfo): void {
    if (!info.takesTasks) return this.#close(info);
    const entry: Entry = {
      info,
      className: this.#classOf(info),
      first: reservationScore(info, this.#strategy),
      second: loadScore(info, this.#strategy),
      nanoCpus: info.available.nanoCpus,
      memoryBytes: info.available.memoryBytes,
    };
    const old = this.#entries.get(info);
    if (old !== undefined && isSame(old, entry)) return;
    if (old !== undefined) this.#unlist(old);
    this.#entries.set(info, entry);
    const list = this.#classes.get(entry.className);
    if (list === undefined) this.#classes.set(entry.className, new BlockList(entry));
    else list.add(entry);
  }

  #close(info: NodeInfo): void {
    const entry = this.#entries.get(info);
    if (entry !== undefined) this.#unlist(entry);
    this.#entries.delete(info);
  }

  #unlist(entry: Entry): void {
    const list = this.#classes.get(entry.className) as BlockList;
    list.delete(entry);
    if (list.isEmpty) this.#classes.delete(entry.className);
  }
}
