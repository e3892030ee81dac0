/**
 * What the dashboard knows of the cluster, and when to ask again.
 *
 * Data owned: the last lists of nodes, services and tasks. Invariants: they are asked for only when the manager's log went
 * on, once for all who look, and never more than a tenth of the time: a large cluster that changes all the time is seen
 * a little late rather than slowed down.
 */
import type { Clock } from '../../base/clock.ts';
import type { ApiClient } from '../../model/api.ts';
import type { ClusterLists } from './findings.ts';

/** Texts such as "3 minutes ago" are made anew this often, milliseconds. */
export const REWORD_MS = 10_000;
/** Rest after the lists were read, as a multiple of the time that took. */
const REST = 9;

interface Copy {
  readonly index: number;
  /** The {@link REWORD_MS} period in which the services were read. */
  readonly period: number;
  readonly lists: ClusterLists;
  readonly restUntilMs: number;
}

export class ClusterCache {
  readonly #api: ApiClient;
  readonly #clock: Clock;
  /** Ends with the dashboard: several pages may wait for the same answer. */
  readonly #signal: AbortSignal;
  #copy: Copy | null = null;
  #reading: Promise<Copy> | null = null;

  constructor(api: ApiClient, clock: Clock, signal: AbortSignal) {
    this.#api = api;
    this.#clock = clock;
    this.#signal = signal;
  }

  /** A text that changes when the cluster did, or what is told of it by the clock. Cheap. */
  async moment(): Promise<string> {
    return `${await this.#index()}.${this.#period()}`;
  }

  /** The lists, and the moment they are of. */
  async lists(): Promise<{ readonly seen: string; readonly lists: ClusterLists }> {
    this.#reading ??= this.#read().finally(() => {
      this.#reading = null;
    });
    const { index, period, lists } = await this.#reading;
    return { seen: `${index}.${period}`, lists };
  }

  #period(): number {
    return Math.floor(this.#clock.nowMs() / REWORD_MS);
  }

  async #index(): Promise<number> {
    const { raft } = await this.#api.call('info', {}, { signal: this.#signal });
    return raft?.appliedIndex ?? 0;
  }

  async #read(): Promise<Copy> {
    const begunMs = this.#clock.monotonicMs();
    if (this.#copy !== null && begunMs < this.#copy.restUntilMs) return this.#copy;
    // Asked for first: the lists are at least as new.
    const index = await this.#index();
    const period = this.#period();
    const known = index === this.#copy?.index ? this.#copy : null;
    if (known?.period === period) return known;
    const options = { signal: this.#signal };
    const [nodes, services, tasks] = await Promise.all([
      known?.lists.nodes ?? this.#api.call('node.list', {}, options),
      // Service conditions change with time, too.
      this.#api.call('service.list', { stack: null }, options),
      known?.lists.tasks ?? this.#api.call('task.list', { service: null, node: null, stack: null }, options),
    ]);
    const endMs = this.#clock.monotonicMs();
    this.#copy = {
      index,
      period,
      lists: { nodes, services, tasks },
      restUntilMs: endMs + REST * (endMs - begunMs),
    };
    return this.#copy;
  }
}
