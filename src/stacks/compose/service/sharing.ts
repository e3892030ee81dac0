/**
 * Reads `network_mode`, `ipc` and `pid: service:NAME`, and `volumes_from` (ADR 48). They relate services to each other,
 * so they are read after all services are.
 */
import { ok, refuse, type Result } from '../../../base/result.ts';
import { didYouMean } from '../../../base/nearest-name.ts';
import { predefinedNetwork } from '../../../model/network/predefined-networks.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import {
  needsRunning,
  networkOwner,
  networkProvider,
  type Share,
  SHARES_MAX,
} from '../../../model/placement/sharing.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { composeError } from '../compose-error.ts';
import type { LoadContext } from '../load-context.ts';
import { get, itemsOf, optional, text, warn } from '../yaml/reader.ts';
import type { MappingNode, Mark } from '../yaml/tree.ts';

/** A service of the file with its spec so far. */
export interface ReadService {
  readonly key: string;
  readonly node: MappingNode;
  spec: ServiceSpec;
}

/** A share as the file writes it. */
interface Link {
  readonly kind: Share['kind'];
  readonly readOnly: boolean;
  readonly provider: ReadService;
  readonly mark: Mark;
  readonly path: string;
}

type Links = ReadonlyMap<ReadService, readonly Link[]>;

const namespaceKeys = { network: 'network_mode', ipc: 'ipc', pid: 'pid' } as const;

/** Whether a value of `network_mode`, `ipc` or `pid` names another container. */
export function isSharedMode(mode: string): boolean {
  return /^(service|container):/.test(mode);
}

/** The service without the values of `ipc` and `pid` that are read here. */
export function withoutSharedModes(service: MappingNode): MappingNode {
  const isShared = (key: string): boolean => {
    const value = service.entries.get(key)?.value;
    return (key === 'ipc' || key === 'pid') && value?.kind === 'scalar' && isSharedMode(value.text);
  };
  if (!isShared('ipc') && !isShared('pid')) return service;
  return { ...service, entries: new Map([...service.entries].filter(([key]) => !isShared(key))) };
}

/** The `container_name` of a service. */
export function containerNameOf({ key, node }: ReadService): string | undefined {
  return optional(node, `services.${key}`, 'container_name', text);
}

/** Adds the shares to the specs of the sharers, and what they need to the specs of their providers. */
export function linkSharingServices(services: readonly ReadService[], context: LoadContext): void {
  const byKey = new Map(services.map((service) => [service.key, service]));
  const links: Links = new Map(services.map((service) => [service, readLinks(service, byKey, context)]));
  for (const sharer of providersFirst(links)) {
    const own = links.get(sharer) ?? [];
    if (own.length === 0) continue;
    if (own.length > SHARES_MAX)
      throw composeError(
        sharer.node.mark,
        `services.${sharer.key} shares more than ${SHARES_MAX} namespaces and lists of volumes`,
      );
    const shares = own.map(({ kind, provider, readOnly }) => ({
      kind,
      service: provider.spec.name,
      ...(readOnly ? { readOnly } : {}),
    }));
    setTask(sharer, { shares });
    for (const link of own) {
      if (link.kind === 'network') joinNetwork(sharer, link.provider, context);
      if (link.kind === 'ipc') openIpc(link);
      if (isGlobal(sharer)) inheritConstraints(sharer, link.provider);
    }
  }
  const uses = [...links].flatMap(([{ spec }, own]) => own.map(({ provider }) => ({ spec, provider })));
  for (const [provider, all] of Map.groupBy(uses, (use) => use.provider))
    if (!all.some(({ spec }) => needsRunning(spec.task, provider.spec.name))) allowExit(provider);
}

function setTask(service: ReadService, change: Partial<ServiceSpec['task']>): void {
  service.spec = { ...service.spec, task: { ...service.spec.task, ...change } };
}

function readLinks(
  sharer: ReadService,
  byKey: ReadonlyMap<string, ReadService>,
  context: LoadContext,
): Link[] {
  const { key, node } = sharer;
  const links: Link[] = [];
  for (const kind of ['network', 'ipc', 'pid'] as const) {
    const value = get(node, namespaceKeys[kind]);
    const path = `services.${key}.${namespaceKeys[kind]}`;
    if (value === undefined || !isSharedMode(text(value, path))) continue;
    const provider = findProvider(sharer, text(value, path), byKey, value.mark, path);
    // Compose accepts such a file, and so did 0.1.0.
    if (!provider.ok) warn(context.warnings, value.mark, path, `ignored: ${provider.reason}`);
    else links.push({ kind, readOnly: false, provider: provider.value, mark: value.mark, path });
  }
  const list = get(node, 'volumes_from');
  for (const [item, path] of list === undefined ? [] : itemsOf(list, `services.${key}.volumes_from`)) {
    const [, name = '', mode = 'rw'] =
      /^((?:container:|service:)?[^:]*)(?::(.*))?$/s.exec(text(item, path)) ?? [];
    if (mode !== 'ro' && mode !== 'rw')
      throw composeError(item.mark, `${path}: invalid mode "${mode}"; must be ro or rw`);
    const found = findProvider(sharer, name, byKey, item.mark, path);
    if (!found.ok) throw composeError(item.mark, `${path}: ${found.reason}`);
    const provider = found.value;
    if (links.some((link) => link.kind === 'volumes' && link.provider === provider))
      throw composeError(item.mark, `${path}: "${provider.key}" is listed twice`);
    links.push({ kind: 'volumes', readOnly: mode === 'ro', provider, mark: item.mark, path });
  }
  return links;
}

/** The service that `reference` names, or why a cluster cannot share with it. Throws for an unknown service. */
function findProvider(
  sharer: ReadService,
  reference: string,
  byKey: ReadonlyMap<string, ReadService>,
  mark: Mark,
  path: string,
): Result<ReadService> {
  const name = reference.replace(/^(service|container):/, '');
  const isContainer = reference.startsWith('container:');
  const provider = isContainer
    ? byKey.values().find((service) => containerNameOf(service) === name)
    : byKey.get(name);
  if (provider === undefined && isContainer)
    return refuse(
      `no service of this file has \`container_name: ${name}\`, and a task cannot share with a container outside its stack; add it as a service`,
    );
  if (provider === undefined)
    throw composeError(
      mark,
      `${path}: the service "${name}" is not in this file.${didYouMean(name, byKey.keys())}`,
    );
  const process = [sharer, provider].find(({ spec }) => spec.task.runtime !== 'docker');
  if (process !== undefined) return refuse(`only containers can share, and "${process.key}" is a process`);
  if (isGlobal(sharer) && !isGlobal(provider))
    return refuse(`a global service needs "${provider.key}" on every node; make both global, or neither`);
  return ok(provider);
}

/** Orders the services so that each follows its providers. Throws on a cycle. */
function providersFirst(links: Links): ReadonlySet<ReadService> {
  const ordered = new Set<ReadService>();
  const trail: ReadService[] = [];
  const visit = (service: ReadService): void => {
    if (ordered.has(service)) return;
    trail.push(service);
    for (const { provider, mark, path } of links.get(service) ?? []) {
      if (trail.includes(provider)) {
        const cycle = [...trail.slice(trail.indexOf(provider)), provider].map(({ key }) => key).join(' -> ');
        throw composeError(mark, `${path}: services cannot share in a cycle: ${cycle}`);
      }
      visit(provider);
    }
    trail.pop();
    ordered.add(service);
  };
  for (const service of links.keys()) visit(service);
  return ordered;
}

/** A global sharer runs where its provider does. */
function inheritConstraints(sharer: ReadService, provider: ReadService): void {
  const { placement } = sharer.spec.task;
  const constraints = [...new Set([...placement.constraints, ...provider.spec.task.placement.constraints])];
  setTask(sharer, { placement: { ...placement, constraints } });
}

/** Removes what only the provider can set. Until {@link withNamesAtOwners}, the sharer has the provider's networks. */
function joinNetwork(sharer: ReadService, provider: ReadService, context: LoadContext): void {
  const { key, node, spec } = sharer;
  const reason = `the service uses the network of "${provider.key}"`;
  for (const name of ['networks', 'ports']) {
    const value = get(node, name);
    if (value === undefined || (value.kind === 'sequence' && value.items.length === 0)) continue;
    const mark = node.entries.get(name)?.mark ?? value.mark;
    throw composeError(mark, `services.${key}.${name}: ${reason}; move \`${name}\` to that service`);
  }
  for (const name of [
    'hostname',
    'domainname',
    'x-domainname',
    'extra_hosts',
    'dns',
    'dns_search',
    'dns_opt',
  ]) {
    const mark = get(node, name)?.mark;
    if (mark !== undefined)
      warn(context.warnings, mark, `services.${key}.${name}`, `ignored: ${reason}; set it there`);
  }
  const {
    hostname: _hostname,
    domainname: _domain,
    hosts: _hosts,
    dns: _dns,
    ...container
  } = spec.task.container;
  const networks = provider.spec.task.networks.map(({ target }) => ({ target, aliases: [key] }));
  setTask(sharer, { container, networks });
}

/** Moves the names of each service that shares a network to the service that has the addresses. */
export function withNamesAtOwners(specs: readonly ServiceSpec[]): ServiceSpec[] {
  const byName = new Map(specs.map((spec) => [spec.name, spec]));
  const sharers = Map.groupBy(
    specs.filter(({ task }) => networkProvider(task) !== undefined),
    (spec) => networkOwner(spec, byName),
  );
  return specs.map((spec) => {
    if (networkProvider(spec.task) !== undefined) return { ...spec, task: { ...spec.task, networks: [] } };
    const own = sharers.get(spec);
    if (own === undefined) return spec;
    const networks = spec.task.networks.map((network, index) => {
      if (predefinedNetwork(network.target) !== null) return network;
      const names = own.flatMap(({ name, task }) => [name, ...(task.networks[index]?.aliases ?? [])]);
      return { ...network, aliases: [...new Set([...names.sort(), ...network.aliases])] };
    });
    return { ...spec, task: { ...spec.task, networks } };
  });
}

/** The engine lets other containers join an IPC namespace only if it was created as shareable. */
function openIpc({ provider, mark, path }: Link): void {
  const { container, shares = [] } = provider.spec.task;
  if (container.ipc === 'none' || container.ipc === 'private')
    throw composeError(
      mark,
      `${path}: "${provider.key}" has \`ipc: ${container.ipc}\`; make it \`shareable\``,
    );
  if (container.ipc === undefined && !shares.some(({ kind }) => kind === 'ipc'))
    setTask(provider, { container: { ...container, ipc: 'shareable' } });
}

/**
 * A data container exits at once. Restarting it, as services are by default, would replace its anonymous volumes and
 * its sharers every few seconds.
 */
function allowExit(provider: ReadService): void {
  const { node, spec } = provider;
  const deploy = get(node, 'deploy');
  const policy =
    get(node, 'restart') ?? (deploy?.kind === 'mapping' ? get(deploy, 'restart_policy') : undefined);
  if (policy === undefined && spec.task.restart.condition === 'any')
    setTask(provider, { restart: { ...spec.task.restart, condition: 'on-failure' } });
}
