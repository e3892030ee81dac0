/** The live list of routes. */
import type { RouteView } from '../../../../model/routes/api.ts';
import { type Query, useQuery, useTopic } from '../../api/query.ts';
import { useServiceChanges } from '../../api/service-changes.ts';
import { useAt } from '../../app/location.ts';

export interface RouteSelection {
  readonly serviceId?: string;
  readonly stack?: string;
}

/** A single service's routes follow each of its changes; a longer list follows only what alters readiness. */
export function useRoutes({ serviceId, stack }: RouteSelection): Query<readonly RouteView[]> {
  const at = useAt();
  const changes = useServiceChanges(({ id, revision, running, desired, state }) => {
    if (id === serviceId) return revision;
    return query.data?.some((route) => route.serviceId === id) ? `${running} ${desired} ${state}` : null;
  });
  const params = { stack: stack ?? null, service: serviceId ?? null, ...at };
  const versions = [useTopic('route'), useTopic('cluster'), changes];
  const query: Query<readonly RouteView[]> = useQuery('route.list', params, versions);
  return query;
}
