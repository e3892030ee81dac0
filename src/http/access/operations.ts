/**
 * Names the operation of the table of permissions that a request asks for.
 * Invariant: it goes by the route that the router chose, never by a reading of the path of its own. Whatever reaches
 * the engine is for admins, except two requests in the one spelling that every server reads alike.
 */
import { normalize } from 'node:path/posix';
import type { Operation } from '../../model/access/permissions.ts';
import { SUBSCRIBE_METHOD } from '../../model/frameworks/api.ts';
import { pathOf } from '../docker/url.ts';
import { API_PREFIX, LOGS_METHOD, SNAPSHOT_METHOD, STACK_METHODS, WATCH_METHOD } from '../wire.ts';

/** The route of the methods that have none of their own. */
export const METHOD_ROUTE = `${API_PREFIX}/:method`;
/** The route of paths under the prefix that are no method. */
export const UNKNOWN_ROUTE = `${API_PREFIX}/*`;
/** The route of everything that swarmd does not serve itself. */
export const ENGINE_ROUTE = '/*';

/** The operation of each route. A route that calls further methods needs the permission of those too. */
export const routeOperations: Readonly<Record<string, Operation>> = {
  [`GET ${API_PREFIX}/openapi.json`]: 'openapi',
  ...Object.fromEntries(
    [LOGS_METHOD, WATCH_METHOD, SUBSCRIBE_METHOD, SNAPSHOT_METHOD, ...STACK_METHODS].map((name) => [
      `POST ${API_PREFIX}/${name}`,
      name as Operation,
    ]),
  ),
  'GET /metrics': 'metrics',

  'GET /_ping': 'info',
  'HEAD /_ping': 'info',
  'GET /version': 'info',
  'GET /info': 'info',
  'GET /events': 'docker.events',

  'GET /swarm': 'cluster.inspect',
  'POST /swarm/init': 'node.init',
  'POST /swarm/join': 'node.join',
  'POST /swarm/update': 'cluster.update',
  'POST /swarm/leave': 'node.leave',
  'GET /swarm/unlockkey': 'cluster.unlock-key',
  'POST /swarm/unlock': 'node.unlock',

  'GET /nodes': 'node.list',
  'GET /nodes/:id': 'node.inspect',
  'POST /nodes/:id/update': 'node.update',
  'DELETE /nodes/:id': 'node.remove',

  'GET /services': 'service.list',
  'GET /services/:id': 'service.inspect',
  'GET /services/:id/logs': 'service.logs',
  'POST /services/create': 'service.create',
  'POST /services/:id/update': 'service.update',
  'DELETE /services/:id': 'service.remove',

  'GET /tasks': 'task.list',
  'GET /tasks/:id': 'task.inspect',
  'GET /tasks/:id/logs': 'service.logs',

  'GET /secrets': 'secret.list',
  'GET /secrets/:id': 'secret.inspect',
  'POST /secrets/create': 'secret.create',
  'POST /secrets/:id/update': 'secret.update',
  'DELETE /secrets/:id': 'secret.remove',

  'GET /configs': 'config.list',
  'GET /configs/:id': 'config.inspect',
  'POST /configs/create': 'config.create',
  'POST /configs/:id/update': 'config.update',
  'DELETE /configs/:id': 'config.remove',

  'GET /networks': 'network.list',
  'GET /networks/:id': 'network.inspect',
  'POST /networks/create': 'network.create',
  'POST /networks/prune': 'engine.change',
  'DELETE /networks/:id': 'network.remove',
  'POST /networks/:id/connect': 'network.connect',
  'POST /networks/:id/disconnect': 'network.disconnect',

  'GET /containers/json': 'engine.read',
  'GET /containers/:container/json': 'engine.read',
  'POST /containers/create': 'engine.change',
  'DELETE /containers/:container': 'engine.change',
};

export interface RoutedRequest {
  readonly method: string;
  /** Without its version, and not decoded. */
  readonly url: string;
  /** The pattern of the route. */
  readonly route: string;
  readonly params: unknown;
}

/** The operation; for a route without one, a name that is not in the table. */
export function operationOf({ method, url, route, params }: RoutedRequest): string {
  if (route === METHOD_ROUTE) return (params as { readonly method: string }).method;
  if (route === ENGINE_ROUTE)
    return isRegistryRequest(method, url) ? 'engine.registry' : engineOperation(method, url);
  return routeOperations[`${method} ${route}`] ?? `${method} ${pathOf(url)}`;
}

/** No segment is empty or starts with a dot, and nothing is encoded. */
const DISTRIBUTION = /^\/distribution(?:\/[A-Za-z0-9][\w.:@+-]*)+\/json$/;

/** Whether the engine only asks a registry, as clients have it do to pin an image or to log in. */
function isRegistryRequest(method: string, url: string): boolean {
  return (method === 'GET' && DISTRIBUTION.test(url)) || (method === 'POST' && url === '/auth');
}

const OPENS_CONTAINER =
  /^\/(?:exec\/.+\/start|containers\/.+\/(?:exec|attach|attach\/ws|archive|export|copy))\/?$/;
const EXPORTS_IMAGE = /^\/images\/(?:.+\/)?get\/?$/;

/** The operation of a request that goes to the engine. All three are for admins; they differ in their effect. */
export function engineOperation(method: string, url: string): Operation {
  const path = enginePath(url);
  if (method !== 'PUT' && (OPENS_CONTAINER.test(path) || EXPORTS_IMAGE.test(path))) return 'engine.reveal';
  return method === 'GET' || method === 'HEAD' ? 'engine.read' : 'engine.change';
}

/** The path as the engine reads it: decoded, cleaned and without versions. */
export function enginePath(url: string): string {
  const decoded = pathOf(url)
    .replace(/^\w+:\/\/[^/]*/, '')
    .replaceAll(/%([0-7][\da-f])/gi, (_all, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  return normalize(`/${decoded}`).replace(/^(?:\/v[\d.]+)+(?=\/)/, '');
}
