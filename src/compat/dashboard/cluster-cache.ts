/**
 * Caches the lists of nodes, services and tasks for all of the dashboard's viewers.
 *
 * They are read again when the manager's applied index advances, with a duty cycle of at most 10%: a large, busy
 * cluster is shown slightly late rather than slowed down.
 */
import type { Clock } from '../../base/clock.ts';
import type { ApiClient } from '../../model/api.ts';
import type { ClusterLists } from '../../model/summary/lists.ts';

/** Refresh interval for what depends on time: service conditions, and texts such as "3 minutes ago". */
export const REFRESH_MS = 10_000;
/** The pause after a read, as a multiple of its duration. */
const REST = 9;

interface Snapshot {
  readonly index: number;
  /** The {@link REFRESH_MS} period in which the services were read. */
  readonly period: number;
  readonly lists: ClusterLists;
  readonly restUntilMs: number;
}

export class ClusterCache {
  readonly #api: ApiClient;
  readonly #clock: Clock;
  /** The dashboard's own signal, not a request's: several requests may share one read. */
  readonly #signal: AbortSignal;
  #snapshot: Snapshot | null = null;
  #reading: Promise<Snapshot> | null = null;

  constructor(api: ApiClient, clock: Clock, signal: AbortSignal) {
    this.#api = api;
    this.#clock = clock;
    this.#signal = signal;
  }

  /** A cheap version string that changes with the applied index and every {@link REFRESH_MS}. */
  async version(): Promise<string> {
    return `${await this.#index()}.${this.#period()}`;
  }

  /** The lists and their version string. */
  async lists(): Promise<{ readonly seen: string; readonly lists: ClusterLists }> {
    this.#reading ??= this.#read().finally(() => {
      this.#reading = null;
    });
    const { index, period, lists } = await this.#reading;
    return { seen: `${index}.${period}`, lists };
  }

  #period(): number {
    return Math.floor(this.#clock.nowMs() / REFRESH_MS);
  }

  async #index(): Promise<number> {
    const { raft } = await this.#api.call('info', {}, { signal: this.#signal });
    return raft?.appliedIndex ?? 0;
  }

  async #read(): Promise<Snapshot> {
    const begunMs = this.#clock.monotonicMs();
    if (this.#snapshot !== null && begunMs < this.#snapshot.restUntilMs) return this.#snapshot;
    // Read first, so that the lists are at least as new.
    const index = await this.#index();
    const period = this.#period();
    const known = index === this.#snapshot?.index ? this.#snapshot : null;
    if (known?.period === period) return known;
    const options = { signal: this.#signal };
    const [nodes, services, tasks] = await Promise.all([
      known?.lists.nodes ?? this.#api.call('node.list', {}, options),
      // Service conditions change with time, too.
      this.#api.call('service.list', { stack: null }, options),
      known?.lists.tasks ?? this.#api.call('task.list', { service: null, node: null, stack: null }, options),
    ]);
    const endMs = this.#clock.monotonicMs();
    this.#snapshot = {
      index,
      period,
      lists: { nodes, services, tasks },
      restUntilMs: endMs + REST * (endMs - begunMs),
    };
    return this.#snapshot;
  }
}
