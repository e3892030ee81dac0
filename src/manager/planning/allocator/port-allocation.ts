/**
 * Allocates the published ports of services. Host-mode ports are checked by the scheduler instead.
 * Invariants:
 * - An ingress port belongs to one service at a time, per protocol.
 * - A service keeps a dynamic port as long as the port's name, protocol, target and mode are unchanged.
 * - The current owner keeps a port, so a conflict always fails the newcomer.
 */
import { DYNAMIC_PORT_FIRST, DYNAMIC_PORT_LAST } from '../../../model/defaults.ts';
import type { Service } from '../../../model/objects.ts';
import type { PortConfig, PortProtocol } from '../../../model/spec.ts';
import type { StateView } from '../../state/view.ts';
import { ok, refuse, type Result } from '../../../base/result.ts';
import { connectedServices } from './connected-services.ts';
import { routerDefaults } from '../../../model/routes/settings.ts';

/** The dirty services after this plan: each with its ports, or with the reason why it has none. */
export interface PortPlan {
  /** Services whose ports agree with their spec, by id. */
  readonly services: ReadonlyMap<string, Service>;
  /** Service id -> why its ports could not be allocated. */
  readonly reasons: ReadonlyMap<string, string>;
  /** Whether any service is reached through the ingress network. */
  readonly usesIngress: boolean;
}

/** Owner of each ingress port in the cluster. */
type PortOwners = Map<string, Service>;

function portKey(protocol: PortProtocol, port: number): string {
  return `${protocol}/${port}`;
}

/** Whether the allocated port satisfies the requested one. Any number satisfies a dynamic port. */
function satisfies(allocated: PortConfig, requested: PortConfig): boolean {
  const sameNumber = allocated.publishedPort === requested.publishedPort;
  const numberFits =
    requested.publishMode === 'host' || requested.publishedPort !== 0
      ? sameNumber
      : allocated.publishedPort !== 0;
  return (
    numberFits &&
    allocated.name === requested.name &&
    allocated.protocol === requested.protocol &&
    allocated.targetPort === requested.targetPort &&
    allocated.publishMode === requested.publishMode
  );
}

/** Whether the service's allocated ports agree with its spec. */
export function portsAgree(service: Service): boolean {
  const requested = service.spec.endpoint.ports;
  const allocated = service.endpoint.ports;
  return (
    requested.length === allocated.length &&
    requested.every((port, index) => agrees(allocated[index] as PortConfig, port))
  );
}

/** Also compares the settings that must be updated but do not cost a dynamic port its number. */
function agrees(allocated: PortConfig, requested: PortConfig): boolean {
  return (
    satisfies(allocated, requested) &&
    allocated.hostIps?.join() === requested.hostIps?.join() &&
    allocated.dynamic === requested.dynamic &&
    allocated.proxyProtocol === requested.proxyProtocol
  );
}

/** Allocates the ports in each service's spec. Services with only fixed ports go before those with dynamic ones. */
export function planPorts(view: StateView): PortPlan {
  const connected = view.derived(connectedServices);
  const { dirty, withPorts, usesIngress } = connected;
  const services = new Map<string, Service>();
  const waiting: Service[] = [];
  for (const service of [...dirty.values()].sort(oldestFirst)) {
    if (portsAgree(service)) services.set(service.id, service);
    else waiting.push(service);
  }
  if (waiting.length === 0) return { services, reasons: new Map(), usesIngress };
  const agreeing = [...withPorts.values()].filter(portsAgree);
  const dynamic = (service: Service): number =>
    service.spec.endpoint.ports.some((port) => port.publishMode === 'ingress' && port.publishedPort === 0)
      ? 1
      : 0;
  const ordered = waiting.toSorted((a, b) => dynamic(a) - dynamic(b));
  // A port that its owner is about to release counts as free, so that two services can swap ports. If the owner then
  // fails to move, it keeps its ports and the rest is planned again.
  const stuck = new Set<string>();
  for (;;) {
    const plan = attempt(agreeing, ordered, stuck, routerPorts(view));
    const before = stuck.size;
    for (const id of plan.reasons.keys()) stuck.add(id);
    if (stuck.size > before) continue;
    return {
      services: new Map([...services, ...plan.services]),
      reasons: plan.reasons,
      usesIngress: connected.usesIngressAfter(plan.services),
    };
  }
}

/** No dynamic port gets these, even before the first route exists. */
function routerPorts(view: StateView): ReadonlySet<string> {
  const [cluster] = view.all('cluster');
  const { httpPort, httpsPort } = { ...routerDefaults, ...cluster?.spec.router };
  return new Set([portKey('tcp', httpPort), portKey('tcp', httpsPort)]);
}

function oldestFirst(a: Service, b: Service): number {
  return a.meta.createdAt - b.meta.createdAt || (a.id < b.id ? -1 : 1);
}

/** One allocation attempt for `waiting`. Services in `stuck` keep their current ports until they get the new ones. */
function attempt(
  agreeing: readonly Service[],
  waiting: readonly Service[],
  stuck: ReadonlySet<string>,
  reserved: ReadonlySet<string>,
): Omit<PortPlan, 'usesIngress'> {
  const owners: PortOwners = new Map();
  for (const service of [...agreeing, ...waiting]) {
    const leaves = !portsAgree(service) && !stuck.has(service.id);
    for (const port of service.endpoint.ports) {
      if (port.publishMode !== 'ingress') continue;
      if (leaves && !service.spec.endpoint.ports.some((requested) => satisfies(port, requested))) continue;
      owners.set(portKey(port.protocol, port.publishedPort), service);
    }
  }
  const services = new Map<string, Service>();
  const reasons = new Map<string, string>();
  // Failed services are retried after all others, so that the recorded reason is still true at the end of the plan.
  for (let served = -1; served < services.size;) {
    served = services.size;
    reasons.clear();
    for (const service of waiting.filter(({ id }) => !services.has(id))) {
      const ports = allocatePorts(service, owners, reserved);
      if (ports.ok)
        services.set(service.id, { ...service, endpoint: { ...service.endpoint, ports: ports.value } });
      else reasons.set(service.id, ports.reason);
    }
  }
  return { services, reasons };
}

/** Moves the service's entries in `owners` from its old ports to its new ones. On failure `owners` is unchanged. */
function allocatePorts(
  service: Service,
  owners: PortOwners,
  reserved: ReadonlySet<string>,
): Result<readonly PortConfig[]> {
  const taken = new Set<string>();
  const free = (key: string): boolean => {
    const owner = owners.get(key);
    return !taken.has(key) && (owner === undefined || owner.id === service.id);
  };
  const requested = service.spec.endpoint.ports;
  const fixed = requested.filter((port) => port.publishMode === 'ingress' && port.publishedPort !== 0);
  for (const port of fixed) {
    const key = portKey(port.protocol, port.publishedPort);
    if (!free(key)) return refuse(conflictReason(key, owners.get(key), service));
    taken.add(key);
  }
  const allocated: PortConfig[] = [];
  // Dynamic ports that already have a number are resolved first, so that a new port cannot take it.
  const numbers = new Map<PortConfig, number>();
  const dynamic = requested.filter((port) => port.publishMode === 'ingress' && port.publishedPort === 0);
  for (const choose of [stickyPort, lowestDynamicPort()]) {
    for (const port of dynamic) {
      if (numbers.has(port)) continue;
      const number = choose(service, port, (key) => free(key) && !reserved.has(key));
      if (number === null) continue;
      taken.add(portKey(port.protocol, number));
      numbers.set(port, number);
    }
  }
  for (const port of requested) {
    const isDynamic = port.publishMode === 'ingress' && port.publishedPort === 0;
    const number = isDynamic ? numbers.get(port) : port.publishedPort;
    if (number === undefined) {
      return refuse(
        `no free ${port.protocol} port in ${DYNAMIC_PORT_FIRST}-${DYNAMIC_PORT_LAST} for target port ${port.targetPort}`,
      );
    }
    allocated.push({ ...port, publishedPort: number });
  }
  for (const { protocol, publishedPort } of service.endpoint.ports) {
    const key = portKey(protocol, publishedPort);
    if (owners.get(key)?.id === service.id) owners.delete(key);
  }
  for (const key of taken) owners.set(key, service);
  return ok(allocated);
}

function conflictReason(key: string, owner: Service | undefined, service: Service): string {
  if (owner === undefined || owner.id === service.id) return `port ${key} is published twice by this service`;
  return `port ${key} is already published by service ${owner.spec.name}`;
}

type PortChoice = (service: Service, port: PortConfig, free: (key: string) => boolean) => number | null;

/** The number that the service already has for this port. */
const stickyPort: PortChoice = (service, port, free) => {
  const previous = service.endpoint.ports.find(
    (allocated) => satisfies(allocated, port) && free(portKey(allocated.protocol, allocated.publishedPort)),
  );
  return previous?.publishedPort ?? null;
};

/** Chooses the lowest free number. Nothing is freed meanwhile, so each search resumes from the last. */
function lowestDynamicPort(): PortChoice {
  const next = new Map<PortProtocol, number>();
  return (_service, { protocol }, free) => {
    for (let number = next.get(protocol) ?? DYNAMIC_PORT_FIRST; number <= DYNAMIC_PORT_LAST; number++) {
      if (!free(portKey(protocol, number))) continue;
      next.set(protocol, number + 1);
      return number;
    }
    next.set(protocol, DYNAMIC_PORT_LAST + 1);
    return null;
  };
}
