/** Provides what every page needs and an older daemon lacks: `whoami`, `problem.list`, and `cluster.summary` and `cluster.watch` from its lists. */
import { type Clock, sleep } from '../../base/clock.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { hasCode } from '../../base/errors.ts';
import { withAutoscaling } from '../../presentation/autoscale.ts';
import { LOCAL_ADMIN } from '../../model/access/caller.ts';
import type { ApiClient, ApiMethod, ApiParams, ApiResult, WatchingClient } from '../../model/api.ts';
import {
  type ClusterSummary,
  type SummarySelection,
  topics,
  wantsTopics,
  WATCH_HEARTBEAT_MS,
  type WatchMessage,
} from '../../model/summary/api.ts';
import { summaryOfLists } from '../../model/summary/lists.ts';
import { unsupportedPart } from '../../model/unsupported.ts';
import { ClusterCache } from './cluster-cache.ts';
import type { Read as ReadMethod } from '../../problems/list.ts';
import { listOfOlderManager } from './problem-fallback.ts';

/** How often a watch asks for the applied index. */
export const POLL_MS = 500;

const NO_ROWS: ClusterSummary = { nodes: [], services: [], tasks: [] };

/** Each call tries the daemon's own method first, so an upgrade takes effect. `stop` ends the reads that callers share. */
export function withSummaries(api: ApiClient, clock: Clock, stop: AbortSignal): WatchingClient {
  const fallback = new Fallback(api, clock, stop);
  const client: WatchingClient = {
    async call<M extends ApiMethod>(method: M, params: ApiParams<M>, options: { signal: AbortSignal }) {
      try {
        return await api.call(method, params, options);
      } catch (error) {
        if (unsupportedPart(error) !== 'method') throw error;
        // A daemon without roles has only admins.
        if (method === 'whoami') return LOCAL_ADMIN as ApiResult<M>;
        if (method === 'problem.list') {
          const read: ReadMethod = (other, given) => client.call(other, given, options);
          return (await listOfOlderManager(read, () => clock.nowMs())) as ApiResult<M>;
        }
        if (method !== 'cluster.summary') throw error;
        const { at, ...selection } = params as ApiParams<'cluster.summary'>;
        // It has no history either.
        if (typeof at === 'number') throw error;
        return (await fallback.summary(selection, options.signal)) as ApiResult<M>;
      }
    },
    serviceLogs: (params, options) => api.serviceLogs(params, options),
    openChannel: (params, options) => api.openChannel(params, options),
    async *watch(selection, options) {
      try {
        if (api.watch !== undefined) return yield* api.watch(selection, options);
      } catch (error) {
        if (unsupportedPart(error) !== 'method') throw error;
      }
      return yield* fallback.watch(selection, options.signal);
    },
  };
  return client;
}

class Fallback {
  readonly #api: ApiClient;
  readonly #clock: Clock;
  readonly #cache: ClusterCache;

  constructor(api: ApiClient, clock: Clock, stop: AbortSignal) {
    this.#api = api;
    this.#clock = clock;
    this.#cache = new ClusterCache(api, clock, stop);
  }

  async summary(selection: SummarySelection, signal: AbortSignal): Promise<ClusterSummary> {
    return (await this.#read(selection, null, signal)).rows ?? NO_ROWS;
  }

  async *watch(selection: SummarySelection, signal: AbortSignal): AsyncGenerator<WatchMessage, void> {
    const clock = this.#clock;
    let { seen, rows: sent = NO_ROWS } = await this.#read(selection, null, signal);
    let hadLeader = true;
    yield { ...sent, reset: true, removed: [], changed: [], atMs: clock.nowMs(), hasLeader: true };
    let sentAtMs = clock.monotonicMs();
    while (true) {
      await sleep(clock, POLL_MS, signal);
      const read = await this.#readIfLed(selection, seen, signal);
      const hasLeader = read !== null;
      const isDue = hasLeader !== hadLeader || clock.monotonicMs() - sentAtMs >= WATCH_HEARTBEAT_MS - POLL_MS;
      if (read?.rows === undefined && !isDue) continue;
      const { seen: now = seen, rows = sent } = read ?? {};
      // The lists do not tell which other kinds of objects changed.
      const hasMoved = Number.parseInt(now, 10) !== Number.parseInt(seen, 10);
      const changed = hasMoved && wantsTopics(selection) ? topics : [];
      yield { ...difference(sent, rows), changed, atMs: clock.nowMs(), hasLeader };
      [seen, sent, hadLeader, sentAtMs] = [now, rows, hasLeader, clock.monotonicMs()];
    }
  }

  /** Null without a leader. */
  async #readIfLed(selection: SummarySelection, known: string, signal: AbortSignal): Promise<Read | null> {
    try {
      const { raft } = await this.#api.call('info', {}, { signal });
      return raft?.leaderNodeId === null ? null : await this.#read(selection, known, signal);
    } catch (error) {
      if (hasCode(error, 'NO_LEADER')) return null;
      throw error;
    }
  }

  async #read(selection: SummarySelection, known: string | null, signal: AbortSignal): Promise<Read> {
    const { seen, lists } = await this.#cache.lists();
    if (seen === known) return { seen };
    const services = selection.services
      ? await withAutoscaling(this.#api, lists.services, signal)
      : lists.services;
    return { seen, rows: summaryOfLists({ ...lists, services }, selection, this.#clock.nowMs()) };
  }
}

interface Read {
  /** The version of the lists, which begins with the applied index. */
  readonly seen: string;
  /** Absent if that version is known. */
  readonly rows?: ClusterSummary;
}

function difference(before: ClusterSummary, after: ClusterSummary): ClusterSummary & { removed: string[] } {
  const known = new Map<string, unknown>(
    [...before.nodes, ...before.services, ...before.tasks].map((row) => [row.id, row]),
  );
  const isNew = (row: { readonly id: string }): boolean => {
    const isSame = deepEqual(known.get(row.id), row);
    known.delete(row.id);
    return !isSame;
  };
  const { nodes, services, tasks } = after;
  const rows = { nodes: nodes.filter(isNew), services: services.filter(isNew), tasks: tasks.filter(isNew) };
  return { ...rows, removed: [...known.keys()] };
}
