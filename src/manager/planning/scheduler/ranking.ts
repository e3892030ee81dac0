/**
 * Ranks nodes for a group of tasks: a tree with one level per spread preference and a heap in each branch.
 *
 * The tree is built once per group and updated after each placement, in O(log nodes). A branch's `tasks` counts the
 * service's tasks on all its nodes, including rejected ones. Nodes compare by:
 * 1. whether the node has the files that the tasks bind, of which the others get a copy;
 * 2. recent failures of this version, from {@link FAILURES_MIN} on;
 * 3. pressure;
 * 4. unmet preferences;
 * 5. the strategy's scores;
 * 6. id.
 */
import { spreadValue } from '../../../model/placement/constraint.ts';
import type { ServiceId } from '../../../model/ids.ts';
import type { PlacementStrategy } from '../../../model/spec.ts';
import {
  compareIds,
  loadScore,
  recentFailures,
  reservationScore,
  tasksOf,
  type NodeInfo,
} from './node-info.ts';
import { type Home, isHome } from '../../../model/volumes/directories.ts';

/** With this many recent failures of a service version, a node is ranked last for it. */
export const FAILURES_MIN = 5;

/** The inputs of a ranking. */
export interface RankedGroup {
  readonly serviceId: ServiceId;
  readonly version: string;
  /** Spread keys, outermost first. */
  readonly keys: readonly string[];
  readonly strategy: PlacementStrategy;
  readonly nowMs: number;
  readonly accepts: (info: NodeInfo) => boolean;
  /** A further check, made when a node is the best one, whose result changes with placements on other nodes. */
  readonly admits?: ((info: NodeInfo) => boolean) | undefined;
  /** Counts the preferred constraints and affinities that a node does not meet. Null if there are none. */
  readonly unmet: ((info: NodeInfo) => number) | null;
  /** The machine whose files the tasks bind, if other nodes can take them too. */
  readonly home?: Home | undefined;
  /** Tasks of the service to ignore, counted by node id (see replaced.ts). */
  readonly replaced?: ReadonlyMap<string, number>;
}

/** Chooses the node for each next task of a group. */
export interface Ranking {
  /** The best node left, or null when none has room. */
  best(): NodeInfo | null;
  /** Records that a task was placed on the `best` node. `fits`: whether that node accepts another. */
  placed(fits: boolean): void;
  /** Rebuilds the ranking after a placement that affected other nodes, through an affinity. */
  othersChanged(): void;
}

/** The nodes that a ranking has to compare. */
export interface Shortlist {
  /** Includes every node with tasks of the service. */
  readonly nodes: readonly NodeInfo[];
  /**
   * The next candidate after a node that was just used: accepted, in the same branch, and no better than that node was.
   */
  successor(used: NodeInfo): NodeInfo | undefined;
}

/** It has a copy of each part of its key, so that a comparison reads no other object. */
interface Candidate {
  readonly info: NodeInfo;
  readonly away: number;
  readonly faults: number;
  readonly pressure: number;
  readonly idPrefix: number;
  unmet: number;
  first: number;
  second: number;
}

interface Branch {
  /** Active tasks of the service in this subtree. */
  tasks: number;
  best: Candidate | null;
  /** Branches that still have room; null at a leaf. */
  readonly children: Branch[] | null;
  readonly candidates: Candidate[];
}

function compare(a: Candidate, b: Candidate): number {
  return (
    a.away - b.away ||
    a.faults - b.faults ||
    a.pressure - b.pressure ||
    a.unmet - b.unmet ||
    a.first - b.first ||
    a.second - b.second ||
    a.idPrefix - b.idPrefix ||
    compareIds(a.info, b.info)
  );
}

/** Prefers the branch with less pressure, then fewer tasks, then the better node, so that load evens out. */
function compareBranches(a: Branch, b: Branch): number {
  const ofA = a.best as Candidate;
  const ofB = b.best as Candidate;
  return ofA.pressure - ofB.pressure || a.tasks - b.tasks || compare(ofA, ofB);
}

function replacedOn(info: NodeInfo, { replaced }: RankedGroup): number {
  return replaced === undefined || replaced.size === 0 ? 0 : (replaced.get(info.node.id) ?? 0);
}

/** Recomputes the candidate's sort key. */
function measure(candidate: Candidate, group: RankedGroup): Candidate {
  const { serviceId, strategy, unmet } = group;
  const { info } = candidate;
  const replaced = replacedOn(info, group);
  if (unmet !== null) candidate.unmet = unmet(info);
  candidate.first =
    strategy === 'spread' ? tasksOf(info, serviceId) - replaced : reservationScore(info, strategy);
  candidate.second = loadScore(info, strategy, replaced);
  return candidate;
}

function candidateOf(info: NodeInfo, group: RankedGroup): Candidate {
  const failures = recentFailures(info, group.version, group.nowMs);
  const faults = failures >= FAILURES_MIN ? failures : 0;
  const away = isHome(group.home, info.node) ? 0 : 1;
  const { pressure, idPrefix } = info;
  return measure({ info, away, faults, pressure, idPrefix, unmet: 0, first: 0, second: 0 }, group);
}

type Order<T> = (a: T, b: T) => number;

/** Descends to a leaf and climbs back. A node that got a task belongs near the leaves, so this halves the comparisons. */
function siftDown<T>(heap: T[], start: number, order: Order<T>): void {
  let at = start;
  const item = heap[at] as T;
  for (let child = 2 * at + 1; child < heap.length; child = 2 * at + 1) {
    if (child + 1 < heap.length && order(heap[child + 1] as T, heap[child] as T) < 0) child++;
    heap[at] = heap[child] as T;
    at = child;
  }
  siftUp(heap, item, at, start, order);
}

/** Puts `item` into the gap at `from`, or as far up towards `top` as it belongs. */
function siftUp<T>(heap: T[], item: T, from: number, top: number, order: Order<T>): void {
  let at = from;
  while (at > top) {
    const above = (at - 1) >> 1;
    if (order(heap[above] as T, item) <= 0) break;
    heap[at] = heap[above] as T;
    at = above;
  }
  heap[at] = item;
}

function heapify<T>(heap: T[], order: Order<T>): T[] {
  for (let at = (heap.length >> 1) - 1; at >= 0; at--) siftDown(heap, at, order);
  return heap;
}

function removeTop<T>(heap: T[], order: Order<T>): void {
  const last = heap.pop();
  if (heap.length === 0 || last === undefined) return;
  heap[0] = last;
  siftDown(heap, 0, order);
}

function insert<T>(heap: T[], item: T, order: Order<T>): void {
  siftUp(heap, item, heap.length, 0, order);
}

/** Builds the tree. Only accepted nodes become candidates, and branches without candidates are pruned. */
function buildTree(nodes: readonly NodeInfo[], keys: readonly string[], group: RankedGroup): Branch {
  let tasks = 0;
  const [key, ...rest] = keys;
  if (key === undefined) {
    const candidates: Candidate[] = [];
    for (const info of nodes) {
      tasks += tasksOf(info, group.serviceId) - replacedOn(info, group);
      if (group.accepts(info)) candidates.push(candidateOf(info, group));
    }
    heapify(candidates, compare);
    return { tasks, best: candidates[0] ?? null, children: null, candidates };
  }
  const children: Branch[] = [];
  for (const part of Map.groupBy(nodes, (info) => spreadValue(key, info.node)).values()) {
    const branch = buildTree(part, rest, group);
    tasks += branch.tasks;
    if (branch.best !== null) children.push(branch);
  }
  heapify(children, compareBranches);
  return { tasks, best: children[0]?.best ?? null, children, candidates: [] };
}

/** Updates the path to the best node after `added` tasks were placed on it. `next` is added to that node's leaf. */
function updatePath(
  branch: Branch,
  added: 0 | 1,
  fits: boolean,
  next: NodeInfo | undefined,
  group: RankedGroup,
): void {
  branch.tasks += added;
  const { children, candidates } = branch;
  if (children === null) {
    if (fits) {
      measure(candidates[0] as Candidate, group);
      siftDown(candidates, 0, compare);
    } else removeTop(candidates, compare);
    if (next !== undefined) insert(candidates, candidateOf(next, group), compare);
    branch.best = candidates[0] ?? null;
    return;
  }
  const child = children[0] as Branch;
  updatePath(child, added, fits, next, group);
  if (child.best === null) removeTop(children, compareBranches);
  else siftDown(children, 0, compareBranches);
  branch.best = children[0]?.best ?? null;
}

/** Ranks a shortlist that is extended on demand. `list` is called again after `othersChanged`. */
export function rankSome(list: () => Shortlist, group: RankedGroup): Ranking {
  let shortlist = list();
  let root = buildTree(shortlist.nodes, group.keys, group);
  /** Nodes that were not admitted leave the tree. `stale`: a task was placed since, so they may be admitted now. */
  let skipped: 'none' | 'some' | 'stale' = 'none';
  const rebuild = (): void => {
    shortlist = list();
    root = buildTree(shortlist.nodes, group.keys, group);
    skipped = 'none';
  };
  const best = (): NodeInfo | null => {
    for (let top = root.best; top !== null; top = root.best) {
      if (group.admits?.(top.info) !== false) return top.info;
      updatePath(root, 0, false, shortlist.successor(top.info), group);
      if (skipped === 'none') skipped = 'some';
    }
    if (skipped !== 'stale') return null;
    rebuild();
    return best();
  };
  return {
    best,
    placed(fits) {
      updatePath(root, 1, fits, shortlist.successor((root.best as Candidate).info), group);
      if (skipped === 'some') skipped = 'stale';
    },
    othersChanged: rebuild,
  };
}

/** Ranks all nodes at once. */
export function rankAll(nodes: readonly NodeInfo[], group: RankedGroup): Ranking {
  return rankSome(() => ({ nodes, successor: () => undefined }), group);
}
