/** What the search offers: the summaries that the app has, and lists that are read once when it opens. */
import { useMemo } from 'preact/hooks';
import type { ApiMethod, ApiParams, ApiResult } from '../../../model/api.ts';
import type { ServiceSummary, TaskSummary } from '../../../model/summary/api.ts';
import { call } from '../api/client.ts';
import { type Query, useQuery, useRead } from '../api/query.ts';
import { useMay } from '../api/session.ts';
import { type Cluster, useCluster } from '../app/cluster.ts';
import { useAt } from '../app/location.ts';
import { useSections } from '../app/sidebar.tsx';
import { isJob } from '../../../presentation/service-state.ts';
import type { Entry } from './ranking.ts';

function serviceEntry({ id, name, mode, work, severity }: ServiceSummary): Entry {
  return {
    kind: isJob({ mode }) ? 'job' : 'service',
    name,
    id,
    detail: work,
    severity,
    path: ['service', id],
  };
}

function taskEntry(
  { nodes, services }: Cluster,
  { id, serviceId, nodeId, slot, state, severity }: TaskSummary,
): Entry {
  const node = nodes.get(nodeId)?.name;
  const name = `${services.get(serviceId)?.name ?? serviceId}.${slot === 0 ? (node ?? nodeId) : slot}`;
  return {
    kind: 'task',
    name,
    id,
    detail: node === undefined ? state : `${state} on ${node}`,
    severity,
    path: ['task', id],
  };
}

function named(kind: 'network' | 'config' | 'secret') {
  return (objects: readonly { readonly id: string; readonly spec: { readonly name: string } }[]): Entry[] =>
    objects.map(({ id, spec }) => ({ kind, id, name: spec.name, path: [kind, id] }));
}

/** A list that the role may not read is empty. */
function useList<M extends ApiMethod, T>(
  method: M,
  params: ApiParams<M>,
  convert: (result: ApiResult<M>) => readonly T[],
): Query<readonly T[]> {
  const may = useMay(method);
  return useRead(method, async (signal) => (may ? convert(await call(method, params, { signal })) : []));
}

/** Tasks that have ended are too many to list, so an id that matches nothing else is looked up. */
export function useEndedTask(text: string | null): readonly Entry[] {
  const [ref, at] = [text?.trim() ?? '', useAt()];
  const task = useQuery(
    'task.inspect',
    /^(?:[0-9a-z]{12}|[0-9a-z]{25})$/.test(ref) ? { ref, ...at } : null,
  ).data;
  if (task === undefined) return [];
  const { id, slot, serviceAnnotations: service, status } = task;
  return [
    {
      kind: 'task',
      id,
      name: slot === 0 ? service.name : `${service.name}.${slot}`,
      detail: status.state,
      path: ['task', id],
    },
  ];
}

export interface Entries {
  readonly entries: readonly Entry[];
  readonly isLoading: boolean;
  /** Some lists could not be read. */
  readonly isPartial: boolean;
}

export function useEntries(): Entries {
  const [sections, cluster, at, mayDeploy] = [useSections(), useCluster(), useAt(), useMay('stack.apply')];
  const tasks = useList(
    'cluster.summary',
    { nodes: false, services: false, tasks: {}, ...at },
    (all) => all.tasks,
  );
  const lists = [
    useList('route.list', { stack: null, service: null, ...at }, (routes): Entry[] => [
      ...routes.map(
        ({ key, service }): Entry => ({
          kind: 'route',
          name: key.replace(/\/$/, ''),
          detail: service,
          path: ['route', key],
        }),
      ),
      ...Array.from(
        new Set(routes.filter(({ tls }) => tls !== undefined).map(({ host }) => host)),
        (name): Entry => ({
          kind: 'certificate',
          name,
          path: ['certificates'],
          parameters: { 'certificates.filter': name },
        }),
      ),
    ]),
    useList('network.list', { stack: null, ...at }, named('network')),
    useList('config.list', { stack: null, data: false }, named('config')),
    useList('secret.list', { stack: null }, named('secret')),
    useList('volume.list', { name: null }, ({ volumes }) =>
      volumes.map(({ name }): Entry => ({ kind: 'volume', name, path: ['volume', name] })),
    ),
    useList('identity.list', {}, (all) =>
      all.map(
        ({ id, name, role }): Entry => ({
          kind: 'token',
          id,
          name,
          detail: role,
          path: ['tokens'],
          parameters: { 'tokens.filter': name },
        }),
      ),
    ),
  ];
  const { data } = cluster;
  const entries = useMemo((): Entry[] => {
    const services = [...(data?.services.values() ?? [])];
    const deploying = [
      { path: 'deploy', title: 'Deploy a stack' },
      { path: 'follow', title: 'Deploy from git' },
      { path: 'install', title: 'Install a package' },
    ];
    return [
      ...[...sections, ...(mayDeploy ? deploying : [])].map(
        ({ path, title }): Entry => ({ kind: 'page', name: title, path: [path] }),
      ),
      ...Array.from(
        new Set(services.map(({ stack }) => stack).filter(Boolean)),
        (name): Entry => ({ kind: 'stack', name, path: ['stack', name] }),
      ),
      ...services.map(serviceEntry),
      ...Array.from(
        data?.nodes.values() ?? [],
        ({ id, name, role, severity }): Entry => ({
          kind: 'node',
          id,
          name,
          detail: role,
          severity,
          path: ['node', id],
        }),
      ),
      ...lists.flatMap((list) => list.data ?? []),
      ...(data === undefined ? [] : (tasks.data ?? []).map((task) => taskEntry(data, task))),
    ];
  }, [data?.nodes, data?.services, tasks.data, ...lists.map((list) => list.data)]);
  const queries = [cluster, tasks, ...lists];
  return {
    entries,
    isLoading: queries.some((query) => query.data === undefined && query.error === null),
    isPartial: queries.some(({ error }) => error !== null),
  };
}
