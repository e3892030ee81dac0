/**
 * All names of a routing state, built at once: what `NameTable` must answer after any changes that lead to that state.
 *
 * Where several tasks have one address, it has the name of the first of them by name.
 */
import { type IpPrefix, parseIpPrefix } from '../../src/model/network/ip-address.ts';
import type { NetworkAttachment } from '../../src/model/objects.ts';
import type { AssignedNetwork, EndpointRecord, ServiceRecord } from '../../src/model/session/messages.ts';
import { canonicalAddress, type NameTarget } from '../../src/dns/record-names.ts';
import { canonicalName } from '../../src/model/network/name-claims.ts';
import type { KnownClient, Names, NameScope } from '../../src/dns/table.ts';
import type { RoutingState } from '../../src/worker/types.ts';

type MutableScope = {
  readonly targets: Map<string, NameTarget[]>;
  readonly reverse: Map<string, string>;
  /** Absent in the host's scope. */
  readonly networkName?: string;
};

function addressesOf({ address, address6 = '' }: Pick<NetworkAttachment, 'address' | 'address6'>): string[] {
  // IPv4 texts are as they should be, and there are many.
  const four = address.split('/', 1)[0] as string;
  return [four, address6 === '' ? '' : canonicalAddress(address6)].filter((one) => one !== '');
}

/** Service name, and the short name within its stack. */
function serviceNames(service: ServiceRecord): string[] {
  const name = service.name.toLowerCase();
  const prefix = `${service.stack.toLowerCase()}_`;
  return service.stack !== '' && name.startsWith(prefix) ? [name, name.slice(prefix.length)] : [name];
}

/** The names of `routing`. */
export function buildNames(routing: RoutingState): Names {
  const networks = new Map<string, MutableScope>();
  for (const network of routing.networks.values()) {
    if (!network.ingress)
      networks.set(network.id, { targets: new Map(), reverse: new Map(), networkName: network.name });
  }
  for (const service of routing.services.values()) {
    for (const virtual of service.virtualIps) addVirtual(networks.get(virtual.networkId), service, virtual);
  }
  const askers = new Map<string, KnownClient>();
  const unattached: EndpointRecord[] = [];
  for (const endpoint of routing.endpoints.values()) {
    const service = routing.services.get(endpoint.serviceId);
    const asker = {
      networkIds: endpoint.networks.map(({ networkId }) => networkId),
      stack: service?.stack.toLowerCase() ?? '',
    };
    for (const attachment of endpoint.networks) {
      const own = addressesOf(attachment);
      for (const address of own) askers.set(address, asker);
      const scope = networks.get(attachment.networkId);
      const addresses = own.length === 0 ? [endpoint.nodeAddress] : own;
      if (scope !== undefined) addEndpoint(scope, endpoint, service, { addresses, ...attachment });
    }
    if (asker.networkIds.length === 0) unattached.push(endpoint);
  }
  // A task outside every network is reached at its node from all of them.
  for (const [networkId, scope] of networks) {
    for (const endpoint of unattached) {
      const service = routing.services.get(endpoint.serviceId);
      const place = { networkId, addresses: [endpoint.nodeAddress], aliases: [] };
      addEndpoint(scope, endpoint, service, place);
    }
  }
  const services = serviceStates(routing);
  const subnets: IpPrefix[] = [...routing.networks.values()].flatMap(({ subnet, subnet6 = '' }) =>
    [subnet, subnet6].flatMap((text) => parseIpPrefix(text) ?? []),
  );
  const scoped = (scope: MutableScope): NameScope => ({
    targets: (name) => scope.targets.get(name) ?? [],
    nameOf: (address) => scope.reverse.get(address),
  });
  return {
    scope: (id) => {
      const scope = networks.get(id);
      return scope === undefined ? undefined : scoped(scope);
    },
    host: scoped(hostScope(routing)),
    serviceState: (name) => services.get(name),
    clientAt: (address) => askers.get(address),
    subnets,
  };
}

function put(scope: MutableScope, name: string, target: NameTarget): void {
  const targets = scope.targets.get(name);
  if (targets === undefined) scope.targets.set(name, [target]);
  else targets.push(target);
}

/** Adds a service under its names, by its virtual address. */
function addVirtual(
  scope: MutableScope | undefined,
  service: ServiceRecord,
  virtual: NetworkAttachment,
): void {
  const addresses = addressesOf(virtual);
  if (scope === undefined || addresses.length === 0) return;
  const names = serviceNames(service);
  for (const name of names) put(scope, name, virtualTarget(service, addresses));
  for (const address of addresses) scope.reverse.set(address, names[0] as string);
}

/** Where a task is in one network. */
interface Place {
  readonly networkId: string;
  readonly addresses: readonly string[];
  readonly aliases: readonly string[];
}

/** Adds the names of one endpoint to a scope: service, short name, aliases, each with `tasks.` and per task. */
function addEndpoint(
  scope: MutableScope,
  endpoint: EndpointRecord,
  service: ServiceRecord | undefined,
  { networkId, addresses, aliases }: Place,
): void {
  if (service === undefined) return;
  const target: NameTarget = {
    addresses,
    endpoint,
    ports: service.ports,
    stack: service.stack.toLowerCase(),
  };
  const own = serviceNames(service);
  const virtual = service.virtualIps.find((attachment) => attachment.networkId === networkId);
  const bases = new Set([...own, ...aliases.map((alias) => canonicalName(alias))]);
  for (const base of bases) {
    put(scope, `tasks.${base}`, target);
    put(scope, `${base}.${taskSuffix(endpoint)}`, target);
    if (virtual === undefined) put(scope, base, target);
    else if (!own.includes(base)) putAlias(scope, base, service, virtual);
  }
  const qualifier = scope.networkName === undefined ? '' : `.${endpoint.taskId}.${scope.networkName}`;
  const name = `${own[0]}.${taskSuffix(endpoint)}${qualifier}`;
  for (const address of addresses) {
    const known = scope.reverse.get(address);
    // Names of services have no dot, and go first.
    if (known === undefined || (known.includes('.') && name < known)) scope.reverse.set(address, name);
  }
}

function virtualTarget({ ports, stack }: ServiceRecord, addresses: readonly string[]): NameTarget {
  return { addresses, endpoint: null, ports, stack: stack.toLowerCase() };
}

/** An alias leads to the virtual address of its service, once however many tasks have it. */
function putAlias(
  scope: MutableScope,
  alias: string,
  service: ServiceRecord,
  virtual: NetworkAttachment,
): void {
  const addresses = addressesOf(virtual);
  const known = scope.targets.get(alias) ?? [];
  const isThere = known.some((one) => one.endpoint === null && one.addresses.join() === addresses.join());
  if (!isThere && addresses.length > 0) put(scope, alias, virtualTarget(service, addresses));
}

/** The slot, or for tasks of global services the node. */
function taskSuffix(endpoint: EndpointRecord): string {
  return endpoint.slot > 0 ? String(endpoint.slot) : endpoint.nodeId;
}

/** Every service under its name; an alias or short name only where one service alone has it. */
function hostScope(routing: RoutingState): MutableScope {
  const owners = new Map<string, Set<string>>();
  const own = (name: string, serviceId: string): void => {
    const ids = owners.get(name);
    if (ids === undefined) owners.set(name, new Set([serviceId]));
    else ids.add(serviceId);
  };
  const aliasesOf = (endpoint: EndpointRecord): string[] =>
    endpoint.networks.flatMap(({ aliases }) => aliases.map((alias) => canonicalName(alias)));
  for (const service of routing.services.values()) {
    for (const name of serviceNames(service)) own(name, service.id);
  }
  for (const endpoint of routing.endpoints.values()) {
    for (const alias of aliasesOf(endpoint)) own(alias, endpoint.serviceId);
  }
  const names = new Set([...routing.services.values()].map((service) => service.name.toLowerCase()));
  const scope: MutableScope = { targets: new Map(), reverse: new Map() };
  for (const endpoint of routing.endpoints.values()) {
    const service = routing.services.get(endpoint.serviceId);
    const extra = [...(service === undefined ? [] : serviceNames(service).slice(1)), ...aliasesOf(endpoint)];
    const clear = extra.filter((alias) => owners.get(alias)?.size === 1 && !names.has(alias));
    // The host asks for no stack, and finds tasks where it reaches them itself.
    const named = service === undefined ? undefined : { ...service, stack: '', virtualIps: [] };
    const addresses = hostAddresses(endpoint, routing.networks);
    addEndpoint(scope, endpoint, named, { networkId: '', addresses, aliases: clear });
  }
  return scope;
}

/** Where the host itself reaches the task: on a network the node has, else the task's node. */
function hostAddresses(
  endpoint: EndpointRecord,
  networks: ReadonlyMap<string, AssignedNetwork>,
): readonly string[] {
  const here = endpoint.networks.filter(
    ({ networkId, address }) => networks.has(networkId) && address !== '',
  );
  const chosen = here.find(({ networkId }) => networks.get(networkId)?.ingress === false) ?? here[0];
  return chosen === undefined ? [endpoint.nodeAddress] : addressesOf(chosen);
}

function serviceStates(routing: RoutingState): ReadonlyMap<string, 'reachable' | 'empty'> {
  const live = new Set<string>([...routing.endpoints.values()].map((endpoint) => endpoint.serviceId));
  const states = new Map<string, 'reachable' | 'empty'>();
  for (const service of routing.services.values()) {
    for (const name of serviceNames(service)) {
      if (live.has(service.id) || !states.has(name)) {
        states.set(name, live.has(service.id) ? 'reachable' : 'empty');
      }
    }
  }
  return states;
}
