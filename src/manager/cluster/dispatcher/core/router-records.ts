/** Computes the records that the nodes which serve routes get. */
import { Buffer } from 'node:buffer';
import { compact } from '../../../../base/compact.ts';
import { type Service, STACK_LABEL, type Task } from '../../../../model/objects.ts';
import { followsHostTls, setsHostTls } from '../../../../model/routes/host-tls.ts';
import type { RoutedService, RouteRecord, RouterRecord } from '../../../../model/routes/records.ts';
import type { RouteConfig } from '../../../../model/routes/route.ts';
import { routerDefaults } from '../../../../model/routes/settings.ts';
import { hasRoutes } from '../../../../model/routes/task-ports.ts';
import { isBetweenRuns } from '../../../../model/status/restarts.ts';
import { isDesired, isServing, isUnreachable } from '../../../../model/task-state.ts';
import { acmeThumbprintOf, challengeOf, servedIdOf } from '../../../state/certificates/sources.ts';
import { authNamesOf, authTargetOf, routeWorldOf } from '../../../state/auth-targets.ts';
import { routerConfigOf } from '../../../state/ingress-nodes.ts';
import { selectedTasks, selectorsOfTask } from '../../../state/selector-index.ts';
import { callerNodesOf } from '../../../state/router-access.ts';
import type { StateView } from '../../../state/view.ts';
import { canaryWeightOf } from '../../../../model/canary/status.ts';
import { routeIndex } from '../../../state/route-index.ts';
import { DASHBOARD_ID, dashboardRoute } from '../../../../model/routes/dashboard.ts';
import { managerNodes } from './manager-nodes.ts';

export function routerRecordOf(view: StateView): RouterRecord {
  const {
    httpPort,
    httpsPort,
    trustedProxies = [],
    proxyProtocolFrom,
    healthPath,
    threadsMax,
  } = routerConfigOf(view);
  const acmeThumbprint = acmeThumbprintOf(view);
  const callerNodes = callerNodesOf(view);
  return {
    httpPort: httpPort ?? routerDefaults.httpPort,
    httpsPort: httpsPort ?? routerDefaults.httpsPort,
    trustedProxies,
    ...(callerNodes.length > 0 && { callerNodes }),
    ...compact({ proxyProtocolFrom, healthPath, threadsMax }),
    ...(acmeThumbprint === undefined ? {} : { acmeThumbprint }),
  };
}

/** Null for a service without routes. A removed service releases its routes at once, like its name. */
export function routedServiceOf(view: StateView, service: Service): RoutedService | null {
  const { id, spec } = service;
  if (service.pendingDelete || !hasRoutes(spec)) return null;
  const canaryWeight = canaryWeightOf(service);
  const stack = spec.labels[STACK_LABEL] ?? '';
  const networkIds = spec.task.networks.map(({ target }) => target);
  const index = view.derived(routeIndex);
  // Admission cannot see an automatic rollback of the moment in which the dashboard gets its host.
  const reserved = routerConfigOf(view).dashboard?.host;
  return {
    id,
    name: spec.name,
    stack,
    routes: (spec.routes ?? [])
      .filter((route) => route.host !== reserved && index.at(route)[0]?.serviceId === id)
      .map((route) => routeRecordOf(view, stack, index.served(route))),
    ...(networkIds.length > 0 && { networkIds }),
    ...(spec.autoscale?.min === 0 ? { wakes: true } : {}),
    ...(canaryWeight === undefined ? {} : { canaryWeight }),
    ...awaitedStops(view, service),
  };
}

function isStopping(task: Task): boolean {
  const { spec, status } = task;
  return (
    (!isDesired(task) || isBetweenRuns(spec, status)) && status.state === 'running' && !isUnreachable(task)
  );
}

function awaitedStops(
  view: StateView,
  { id, spec }: Service,
): Pick<RoutedService, 'stopping' | 'hasSuccessor'> {
  const stopping: string[] = [];
  let hasSuccessor = false;
  for (const task of spec.selector === undefined ? view.tasksOfService(id) : selectedTasks(view, spec)) {
    if (isServing(task)) return {};
    if (isStopping(task)) stopping.push(task.id);
    hasSuccessor ||= isDesired(task);
  }
  return stopping.length === 0 ? {} : { stopping: stopping.sort(), ...(hasSuccessor && { hasSuccessor }) };
}

/** The services whose records may follow from this change of a task. */
export function servicesBehind(view: StateView, before: Task | null, after: Task | null): string[] {
  const differs = (is: (task: Task) => boolean): boolean =>
    (before !== null && is(before)) !== (after !== null && is(after));
  const task = after ?? before;
  if (task === null || ![isServing, isStopping, isDesired].some(differs)) return [];
  return [task.serviceId, ...selectorsOfTask(view, task).map(({ id }) => id)];
}

/** Null while the dashboard has no host. The key is empty, because each node gets its own. */
export function routedDashboardOf(view: StateView): RoutedService | null {
  const route = dashboardRoute(routerConfigOf(view));
  if (route === undefined) return null;
  const managers = managerNodes(view).filter(({ spec }) => spec.role === 'manager');
  const live = managers.filter(({ status }) => status.state !== 'down');
  const addresses = (live.length > 0 ? live : managers).flatMap(({ manager }) => manager?.address ?? []);
  return {
    id: DASHBOARD_ID,
    name: DASHBOARD_ID,
    stack: '',
    routes: [routeRecordOf(view, '', route)],
    managers: { addresses: addresses.sort(), key: '' },
  };
}

/** The services whose records depend on this one's: they claim one of its routes too, or follow the TLS that it sets. */
export function rivalsOf(view: StateView, service: Service | null): string[] {
  const index = view.derived(routeIndex);
  const routes = service?.spec.routes ?? [];
  const followers = [...new Set(routes.filter(setsHostTls).map(({ host }) => host))]
    .flatMap((host) => index.onHost(host))
    .filter(({ route }) => followsHostTls(route));
  return [...routes.flatMap((route) => index.at(route)), ...followers].map(({ serviceId }) => serviceId);
}

/** The services whose records depend on the choice of the host's certificate. */
export function servicesOn(view: StateView, host: string): string[] {
  if (routerConfigOf(view).dashboard?.host === host) return [DASHBOARD_ID];
  const claims = view.derived(routeIndex).onHost(host);
  return claims.flatMap(({ route, serviceId }) =>
    route.certificate?.kind === 'secret' || followsHostTls(route) ? serviceId : [],
  );
}

/** The names of services and the hosts that the forward authentication of a record depends on. */
export function authNamesUsedBy({ stack, routes }: RoutedService): string[] {
  return routes.flatMap(({ forwardAuth }) =>
    forwardAuth === undefined ? [] : authNamesOf(stack, forwardAuth),
  );
}

/** Those of them that the service has. */
export function authNamesOwnedBy(service: Service | null): string[] {
  if (service === null) return [];
  return [service.spec.name, ...(service.spec.routes ?? []).map(({ host }) => host)];
}

function routeRecordOf(view: StateView, stack: string, route: RouteConfig): RouteRecord {
  const { certificate: _, basicAuth, maintenance, ...rest } = route;
  const certificateId = servedIdOf(view, route);
  const page =
    maintenance?.page === undefined ? undefined : view.get('config', maintenance.page.id)?.spec.data;
  // Without its secret a protected route has no users, and admits nobody.
  const users = basicAuth === undefined ? undefined : (view.get('secret', basicAuth.id)?.spec.data ?? '');
  return {
    ...rest,
    ...(route.forwardAuth && { authTarget: authTargetOf(routeWorldOf(view), stack, route.forwardAuth) }),
    ...(certificateId === undefined ? {} : { certificateId }),
    ...(challengeOf(view, route) === 'http' ? { usesAcme: true } : {}),
    ...(users === undefined ? {} : { basicAuth: Buffer.from(users, 'base64').toString() }),
    ...(maintenance === undefined ? {} : { maintenance: page === undefined ? {} : { page } }),
  };
}
