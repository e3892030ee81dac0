/**
 * Chooses the node on which a task preempts. One pass over the nodes finds the priority that each would cost, and
 * victims are chosen only on the first few, so the search grows with the nodes and not with their tasks.
 */
import type { ServiceId } from '../../../model/ids.ts';
import { compareIds, type NodeInfo, tasksOf } from '../scheduler/node-info.ts';
import type { Pipeline } from '../scheduler/pipeline.ts';
import type { Eviction, VictimSearch } from './victims.ts';

/** Nodes whose victims are compared for each task. */
export const PREEMPTION_CANDIDATES_MAX = 100;

const ascending = (a: number, b: number): number => (a === b ? 0 : a - b);

/** The nodes on which tasks of one spec could preempt. */
export class Candidates {
  readonly #search: VictimSearch;
  readonly #pipeline: Pipeline;
  readonly #serviceId: ServiceId;
  /** The nodes that were not examined yet, the most promising last. */
  readonly #queue: NodeInfo[];
  #examined: Eviction[] = [];
  /** Nodes that a spread limit rules out until other domains have caught up. */
  #postponed: NodeInfo[] = [];

  constructor(search: VictimSearch, pipeline: Pipeline, serviceId: ServiceId, nodes: readonly NodeInfo[]) {
    this.#search = search;
    this.#pipeline = pipeline;
    this.#serviceId = serviceId;
    const found: { readonly info: NodeInfo; readonly floor: number; readonly own: number }[] = [];
    for (const info of nodes) {
      const floor = pipeline.isCoupled || pipeline.suits(info) ? search.floorOn(info) : null;
      if (floor !== null) found.push({ info, floor, own: tasksOf(info, serviceId) });
    }
    found.sort((a, b) => ascending(b.floor, a.floor) || b.own - a.own || compareIds(b.info, a.info));
    this.#queue = found.map(({ info }) => info);
  }

  /** The cheapest eviction; null if there is none. The caller commits it, then calls `reconsider`. */
  take(): Eviction | null {
    for (const info of this.#postponed.toReversed()) this.#queue.push(info);
    this.#postponed = [];
    for (;;) {
      while (this.#examined.length < PREEMPTION_CANDIDATES_MAX && this.#queue.length > 0) {
        const eviction = this.#examine(this.#queue.pop() as NodeInfo);
        if (eviction !== null) this.#examined.push(eviction);
      }
      if (this.#examined.length === 0) return null;
      const best = this.#examined.reduce((a, b) => (this.#compare(a, b) <= 0 ? a : b));
      this.#examined = this.#examined.filter((one) => one !== best);
      // Earlier choices may have spent a budget that it counted on.
      const current = this.#examine(best.info);
      if (current === null) continue;
      if (this.#compare(current, best) > 0) this.#examined.push(current);
      else return current;
    }
  }

  /** Examines these nodes next: they took a task, or lost victims. */
  reconsider(nodes: ReadonlySet<NodeInfo>): void {
    this.#examined = this.#examined.filter(({ info }) => !nodes.has(info));
    for (const info of nodes) this.#queue.push(info);
  }

  #examine(info: NodeInfo): Eviction | null {
    if (this.#pipeline.suits(info)) return this.#search.evictionOn(info);
    if (this.#pipeline.isCoupled) this.#postponed.push(info);
    return null;
  }

  #compare(a: Eviction, b: Eviction): number {
    const { unmet } = this.#pipeline;
    return (
      ascending(a.highest, b.highest) ||
      a.victims.length - b.victims.length ||
      a.sum - b.sum ||
      (unmet === null ? 0 : unmet(a.info) - unmet(b.info)) ||
      tasksOf(a.info, this.#serviceId) - tasksOf(b.info, this.#serviceId) ||
      compareIds(a.info, b.info)
    );
  }
}
