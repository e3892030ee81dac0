/** The ways to look at the cluster whose cost the benchmark measures. */
import type { SummarySelection, WatchMessage } from '../../src/model/summary/api.ts';
import type { Bed } from './cluster.ts';

export const OVERVIEW: SummarySelection = { nodes: true, services: true, tasks: null };
export const ALL_TASKS: SummarySelection = { nodes: false, services: false, tasks: {} };

export interface Viewers {
  /** The flags that the leader needs for them. */
  readonly flags: readonly string[];
  /**
   * Resolves once all of them show the cluster, with the function that closes them.
   * @param onMessage gets the messages of one viewer that has the services.
   */
  open(bed: Bed, count: number, onMessage: (message: WatchMessage) => void): Promise<() => Promise<void>>;
}

/** Watches on the leader's socket. Every fifth has all tasks, as the map does; the others have the nodes and services. */
export const watches: Viewers = {
  flags: [],
  async open({ api }, count, onMessage) {
    const stop = new AbortController();
    const readers: Promise<void>[] = [];
    for (let i = 0; i < count; i++) {
      const loaded = Promise.withResolvers<void>();
      const read = async (): Promise<void> => {
        for await (const message of api.watch(i % 5 === 4 ? ALL_TASKS : OVERVIEW, { signal: stop.signal })) {
          loaded.resolve();
          if (i === 0) onMessage(message);
        }
      };
      const reader = read().catch((error: unknown) => {
        if (!stop.signal.aborted) throw error;
      });
      readers.push(reader);
      await Promise.race([loaded.promise, reader]);
    }
    return async () => {
      stop.abort();
      await Promise.all(readers);
    };
  },
};
