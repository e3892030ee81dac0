/** The summaries that pages show: live, or as they were at the time machine's moment. */
import { useEffect, useMemo, useRef } from 'preact/hooks';
import type { ClusterSummary, SummarySelection, TaskFilter } from '../../../model/summary/api.ts';
import { call } from '../api/client.ts';
import { live, type Query, useReadAt } from '../api/query.ts';
import { session } from '../api/session.ts';
import { Store, useStore } from '../api/store.ts';
import { NOTHING_WATCHED, type Rows, watch, type Watched } from '../api/watch.ts';
import { useAt } from './location.ts';

export type Cluster = Pick<Rows, 'nodes' | 'services'>;

const NODES_AND_SERVICES: SummarySelection = { nodes: true, services: true, tasks: null };

/** The nodes and services of the time machine's moment, read once for all components. */
const past = new Store<Query<Rows>>({ data: undefined, error: null });

function rowsOf({ nodes, services, tasks }: ClusterSummary): Rows {
  const byId = <T extends { readonly id: string }>(rows: readonly T[]): Map<string, T> =>
    new Map(rows.map((row) => [row.id, row]));
  return { nodes: byId(nodes), services: byId(services), tasks: byId(tasks) };
}

/** Reads the selection at the time machine's moment. While the slider moves, the rows of the last moment stay. */
function usePast(selection: SummarySelection): Query<Rows> {
  const { at } = useAt();
  return useReadAt(at === undefined ? null : JSON.stringify(selection), at, async (signal) =>
    rowsOf(await call('cluster.summary', { ...selection, at: at ?? 0 }, { signal })),
  );
}

/** Keeps `store` up to date while someone is signed in and `isWanted`. */
function useWatch(store: Store<Watched>, selection: SummarySelection, isWanted: boolean): void {
  const isActive = useStore(session).status === 'active';
  useEffect(() => {
    if (!isActive || !isWanted) return undefined;
    const stop = new AbortController();
    void watch(selection, store.value, (watched) => store.set(watched), stop.signal);
    return () => stop.abort();
  }, [store, isActive, isWanted]);
}

/** Feeds {@link useCluster}. The app calls it once. */
export function useClusterSource(): void {
  useWatch(live, NODES_AND_SERVICES, true);
  const read = usePast(NODES_AND_SERVICES);
  useEffect(() => past.set(read), [read]);
}

function queryOf<T>(watched: Watched, data: T): Query<T> {
  // Once there are rows, the app's banner reports a lost connection.
  return watched.isLoaded ? { data, error: null } : { data: undefined, error: watched.error };
}

/** Between the present and the past, the last rows stay until the next arrive, so that the page stays mounted. */
function useBridged<T>(key: string, query: Query<T>): Query<T> {
  const last = useRef({ key, query });
  const isPending = query.data === undefined && query.error === null;
  if (!isPending || last.current.key !== key) last.current = { key, query };
  return last.current.query;
}

/** All nodes and services that the signed-in person may see. */
export function useCluster(): Query<Cluster> {
  const [watched, earlier] = [useStore(live), useStore(past)];
  return useBridged<Cluster>('', useAt().at === undefined ? queryOf(watched, watched) : earlier);
}

/** The tasks that match a filter, by id. Each use opens a stream. */
export function useTasks(filter: TaskFilter): Query<Rows['tasks']> {
  const selection = { nodes: false, services: false, tasks: filter };
  const isPast = useAt().at !== undefined;
  const store = useMemo(() => new Store(NOTHING_WATCHED), [JSON.stringify(filter), isPast]);
  useWatch(store, selection, !isPast);
  const [watched, earlier] = [useStore(store), usePast(selection)];
  const query = isPast ? { ...earlier, data: earlier.data?.tasks } : queryOf(watched, watched.tasks);
  return useBridged(JSON.stringify(filter), query);
}
