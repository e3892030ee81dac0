/** The live list of routes. */
import type { RouteView } from '../../../../model/routes/api.ts';
import { type Query, useQuery, useTopic } from '../../api/query.ts';
import { useAt } from '../../app/location.ts';

export interface RouteSelection {
  readonly serviceId?: string;
  readonly stack?: string;
}

export function useRoutes({ serviceId, stack }: RouteSelection): Query<readonly RouteView[]> {
  return useQuery('route.list', { stack: stack ?? null, service: serviceId ?? null, ...useAt() }, [
    useTopic('route'),
  ]);
}
