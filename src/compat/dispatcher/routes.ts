/** The routes for a node below feature level 9. None is served without a guard or an option that it has. */
import { supports } from '../../base/feature-level.ts';
import type { RouteRecord } from '../../model/routes/records.ts';
import { guardsOtherRoutes, hasNewerMatching, hasNewerOptions } from '../../model/routes/route.ts';
import type { AssignmentItem, AssignmentMessage } from '../../model/session/messages.ts';

export function withOlderRoutes(message: AssignmentMessage, level: number): AssignmentMessage {
  if (!message.put.some(({ kind }) => kind === 'routedService')) return message;
  const put = message.put.map((item): AssignmentItem => {
    if (item.kind !== 'routedService') return item;
    if (item.value.managers !== undefined) {
      // Such a router cannot reach the managers, and the dashboard's host must not fall to a wildcard.
      const { managers: _, ...value } = item.value;
      return {
        ...item,
        value: { ...value, routes: value.routes.map((one) => ({ ...one, maintenance: {} })) },
      };
    }
    if (supports(level, 'siteRoutes')) return item;
    const routes = olderRoutes(item.value.routes, level);
    return routes === item.value.routes ? item : { ...item, value: { ...item.value, routes } };
  });
  // Preserve the identity of shared lists, so that they are encoded only once.
  return put.every((item, index) => item === message.put[index]) ? message : { ...message, put };
}

/** A route is never merely left out: a shorter one would admit the requests that its guards keep out. */
function olderRoutes(routes: readonly RouteRecord[], level: number): readonly RouteRecord[] {
  // Such a router would take an exact path as a prefix.
  if (!supports(level, 'workloads') && routes.some(hasNewerMatching)) return [];
  if (!routes.some(hasNewerOptions)) return routes;
  const closesAll = routes.some(guardsOtherRoutes);
  return routes.map((route) => {
    // The host has no certificate there, and must neither fall to a wildcard nor lose its `http` route.
    if (route.scheme === 'tls') return { ...route, scheme: 'http', path: '/.swarmd-tls', maintenance: {} };
    return closesAll || hasNewerOptions(route) ? { ...route, maintenance: {} } : route;
  });
}
