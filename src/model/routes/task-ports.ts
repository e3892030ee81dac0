/** What a service's routes require of its tasks: ports that routers can reach, and time to finish requests. */
import type { EndpointSpec, PortConfig, ServiceSpec } from '../spec.ts';
import { routeDefaults, targetPortsOf } from './route.ts';
import type { ExposedPort } from '../network/selector.ts';
import type { Entrances } from '../network/entrances.ts';

/** A service's endpoint as its tasks record it. */
export interface TaskEndpointSpec extends EndpointSpec {
  /** The target ports of the service's routes, in their order. Absent without routes. */
  readonly routedPorts?: readonly number[];
  /** Those of the last spec that the task suited, if it keeps its targets. From feature level 9. */
  readonly entrances?: Entrances;
  /** For the routes of selector services. Not stored: the dispatcher adds it to a stopping task. */
  readonly selectorDraining?: Draining;
}

/** How a routed service's tasks are drained before they stop. */
export interface Draining {
  readonly ports: readonly number[];
  readonly drainMs: number;
}

type Routed = Pick<ServiceSpec, 'routes'> & { readonly endpoint: TaskEndpointSpec };

/** Memoized, so that the tasks of a spec share one object. Specs are immutable. */
const endpoints = new WeakMap<Routed, TaskEndpointSpec>();

export function hasRoutes({ routes }: Pick<ServiceSpec, 'routes'>): boolean {
  return routes !== undefined && routes.length > 0;
}

function hasTargetPorts({ routes }: Pick<ServiceSpec, 'routes'>): boolean {
  return routes?.some(({ targetPort }) => targetPort !== 0) === true;
}

/** The endpoint that a new task of the spec records. */
export function taskEndpointSpec(spec: Routed): TaskEndpointSpec {
  if (!hasTargetPorts(spec)) return spec.endpoint;
  const known = endpoints.get(spec) ?? { ...spec.endpoint, routedPorts: targetPortsOf(spec.routes) };
  endpoints.set(spec, known);
  return known;
}

/** The ports at which routers and selector services reach a task from outside, without a published port of its own. */
export function unpublishedPorts({
  routedPorts = [],
  exposed = [],
}: TaskEndpointSpec): readonly ExposedPort[] {
  return [
    ...routedPorts.map((port) => ({ protocol: 'tcp' as const, port })),
    ...exposed.filter(({ ingress }) => ingress === true),
  ];
}

/** Whether a task that was created with `own` is reached at all the routed and exposed ingress ports of `desired`. */
export function reachesRoutedPorts(own: TaskEndpointSpec, desired: TaskEndpointSpec): boolean {
  return unpublishedPorts(desired).every((port) => isBehindIngress(withRoutedPorts(own.ports, own), port));
}

/**
 * The ports of a task: those that its service publishes, then the unpublished ones. Runtimes treat these like the
 * targets of ingress ports, but they have no published number.
 */
export function withRoutedPorts(
  published: readonly PortConfig[],
  endpoint: TaskEndpointSpec | undefined,
): readonly PortConfig[] {
  let ports = published;
  for (const { protocol, port } of endpoint === undefined ? [] : unpublishedPorts(endpoint)) {
    if (isBehindIngress(ports, { protocol, port })) continue;
    ports = [...ports, { protocol, targetPort: port, publishedPort: 0, publishMode: 'ingress' }];
  }
  return ports;
}

/** Whether a task has this port only for routes. */
export function isRoutedOnly({ publishMode, publishedPort }: PortConfig): boolean {
  return publishMode === 'ingress' && publishedPort === 0;
}

/** The longest drain time among the routes applies to the whole task. Null without routes. */
export function drainingOf(spec: Pick<ServiceSpec, 'routes'>): Draining | null {
  if (!hasTargetPorts(spec)) return null;
  const times = (spec.routes ?? []).map(({ drainMs }) => drainMs ?? routeDefaults.drainMs);
  return { ports: targetPortsOf(spec.routes), drainMs: Math.max(...times) };
}

/** How a task is drained, given its service's current `draining`. It may still serve routes that the service has lost. */
export function taskDraining(own: TaskEndpointSpec | undefined, draining: Draining | null): Draining | null {
  const drains = [draining, own?.selectorDraining].flatMap((one) => one ?? []);
  const ports = [...new Set([...(own?.routedPorts ?? []), ...drains.flatMap((one) => one.ports)])];
  const drainMs = drains.length === 0 ? routeDefaults.drainMs : Math.max(...drains.map((one) => one.drainMs));
  return ports.length === 0 ? null : { ports, drainMs };
}

/** Without overlay networks, the target of a port that is bound to an address is reachable from its own node only. */
function isBehindIngress(ports: readonly PortConfig[], target: ExposedPort): boolean {
  return ports.some(
    ({ protocol, targetPort, publishMode, hostIps }) =>
      protocol === target.protocol &&
      targetPort === target.port &&
      publishMode === 'ingress' &&
      hostIps === undefined,
  );
}
