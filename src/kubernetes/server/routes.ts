/** The routes for resources. Each names the operation of swarmd's table of permissions that it needs. */
import type { Operation } from '../../model/access/permissions.ts';
import {
  absentResources,
  metricsResources,
  otherVersions,
  type Resource,
  resources,
  reviews,
} from '../../manager/controllers/kubernetes/schema/resources.ts';
import {
  forbidden,
  methodNotAllowed,
  notFound,
  pathNotFound,
} from '../../manager/controllers/kubernetes/schema/status.ts';
import { readOperation } from '../../manager/controllers/kubernetes/views/reader.ts';
import { absentKinds, absentSubresources, NO_CUSTOM_RESOURCES } from './boundary.ts';
import type { Call } from './call.ts';
import { remove, removeAll } from './deletions.ts';
import { evict } from './evictions.ts';
import { nodeMetrics, podMetrics } from './metrics.ts';
import { changeNode } from './nodes.ts';
import { command, log, portForward } from './pod-streams.ts';
import { get, getScale, list, watch } from './reads.ts';
import type { Reply } from './replies.ts';
import { review, type Rule } from './reviews.ts';
import type { Target } from './target.ts';
import { create, derivedError, patch, update } from './writes.ts';

type Serve = (call: Call) => Promise<Reply>;

export interface Route extends Rule {
  readonly serve: Serve;
}

const WRITES: Readonly<Record<string, Serve>> = {
  create,
  update,
  patch,
  delete: remove,
  deletecollection: removeAll,
};

function routesOf(
  resource: Resource,
  subresource: string,
  operation: Operation,
  verbs: Readonly<Record<string, Serve>>,
): Route[] {
  return Object.entries(verbs).map(([verb, serve]) => ({ resource, subresource, verb, operation, serve }));
}

function servedRoutes(resource: Resource): Route[] {
  const read = readOperation(resource.kind);
  const writes = Object.fromEntries(Object.entries(WRITES).filter(([verb]) => resource.verbs.includes(verb)));
  const stream = (name: string, serve: Serve): Route[] =>
    routesOf(resource, name, 'task.channel', { get: serve, create: serve });
  return [
    ...routesOf(resource, '', read, { get, list, watch }),
    ...routesOf(resource, 'status', read, { get }),
    ...(resource.kind === 'Node'
      ? routesOf(resource, '', 'node.update', { update: changeNode, patch: changeNode })
      : routesOf(resource, '', 'kubernetes.write', writes)),
    ...(resource.subresources.includes('scale')
      ? [
          ...routesOf(resource, 'scale', read, { get: getScale }),
          ...routesOf(resource, 'scale', 'kubernetes.write', { update, patch }),
        ]
      : []),
    ...(resource.kind === 'Pod'
      ? [
          ...routesOf(resource, 'log', 'service.logs', { get: log }),
          ...routesOf(resource, 'eviction', 'kubernetes.evict', { create: evict }),
          ...stream('exec', command),
          ...stream('attach', command),
          ...stream('portforward', portForward),
        ]
      : []),
  ];
}

/** There are no objects of these kinds. */
function absentRoutes(resource: Resource): Route[] {
  const missing: Serve = ({ target }) => Promise.reject(notFound(resource, target.name));
  return [
    ...routesOf(resource, '', 'kubernetes.read', {
      get: missing,
      list: (call) => list({ ...call, reader: withoutObjects(call) }),
      watch: (call) => watch({ ...call, reader: withoutObjects(call) }),
    }),
    ...routesOf(resource, '', 'kubernetes.write', { delete: missing }),
  ];
}

function withoutObjects({ reader }: Call): Call['reader'] {
  const none = { kind: 'Namespace', namespace: null, fieldSelector: 'metadata.name=' };
  return {
    reaches: reader.reaches.bind(reader),
    findPod: reader.findPod.bind(reader),
    servicesOf: reader.servicesOf.bind(reader),
    list: (_query, ...rest) => reader.list(none, ...rest),
    watch: (_query, ...rest) => reader.watch(none, ...rest),
  };
}

export const routes: readonly Route[] = [
  ...[...resources, ...otherVersions].flatMap(servedRoutes),
  ...absentResources.flatMap(absentRoutes),
  ...metricsResources.flatMap((resource) =>
    resource.isNamespaced
      ? routesOf(resource, '', 'task.stats', { get: podMetrics, list: podMetrics })
      : routesOf(resource, '', 'node.usage', { get: nodeMetrics, list: nodeMetrics }),
  ),
  ...reviews.flatMap((resource) =>
    routesOf(resource, '', 'whoami', { create: (call) => review(call, routes) }),
  ),
];

const byResource = Map.groupBy(
  routes,
  ({ resource }) => `${resource.group}/${resource.version}/${resource.plural}`,
);

/** Throws a StatusError that says what swarmd lacks. */
export function routeOf(target: Target): Route {
  const { group, version, verb, subresource, namespace, name } = target;
  const all = byResource.get(`${group}/${version}/${target.resource}`) ?? [];
  const resource = all[0]?.resource;
  if (resource === undefined)
    throw unknownPath(`${target.resource} in ${group === '' ? '' : `${group}/`}${version}`);
  const isWellPlaced = resource.isNamespaced
    ? namespace !== '' || (name === '' && /^(?:list|watch)$/.test(verb))
    : namespace === '';
  if (!isWellPlaced) throw pathNotFound();
  const route = all.find((one) => one.verb === verb && one.subresource === subresource);
  const needsName = /^(?:update|patch)$/.test(verb);
  if (route !== undefined && (name === '' ? !needsName : verb !== 'create' || subresource !== ''))
    return route;
  const why = absentKinds[resource.kind];
  if (why !== undefined) throw forbidden(resource, name, why);
  if (Object.hasOwn(absentSubresources, subresource)) throw methodNotAllowed(absentSubresources[subresource]);
  if (subresource !== '' && !all.some((one) => one.subresource === subresource)) throw pathNotFound();
  if (resource.kind === 'Node')
    throw methodNotAllowed('add a node with "swarmd join", and remove it with "swarmd node rm"');
  throw resource.verbs.includes('create') ? methodNotAllowed() : derivedError(resource, name);
}

export function unknownPath(what: string): Error {
  return pathNotFound(
    `the server could not find the requested resource: it does not serve ${what}. ${NO_CUSTOM_RESOURCES}`,
  );
}
