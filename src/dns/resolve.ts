/**
 * Resolves one question within the client's scope.
 *
 * - A name that does not exist in the client's scope is forwarded, unless it is under `cluster.local`.
 * - Negative responses have no SOA record, so resolvers do not cache them (RFC 2308 §5).
 * - A name without an address of the requested family gets an empty NOERROR, because NXDOMAIN for AAAA would make
 *   resolvers give up on A.
 * - If several stacks have a name, only those that hold it for the client answer (name-claims.ts).
 * - Records are returned in random order.
 */
import { isIP } from 'node:net';
import { type Random, randomBelow } from '../base/random.ts';
import { formatIpAddress, parseIpAddress, prefixContains } from '../model/network/ip-address.ts';
import { marathonTasksName } from '../model/network/endpoint-names.ts';
import {
  canonicalName,
  type ClaimScope,
  holdersOf,
  serviceOfTaskName,
} from '../model/network/name-claims.ts';
import type { NameTarget } from './record-names.ts';
import { mesosTargetName, readSrvTarget, srvTargetName } from './srv-targets.ts';
import type { Asker, KnownClient, NameScope, Names } from './table.ts';
import { placeOf } from '../model/slots/slot.ts';
import { NO_PORT, publishedFor } from '../model/network/entrances.ts';

/** TTL of cluster DNS records, seconds. It is short because an address disappears with its task. */
export const ANSWER_TTL_S = 1;

export const recordTypes = { A: 1, CNAME: 5, PTR: 12, MX: 15, AAAA: 28, SRV: 33, ANY: 255 } as const;

/** An alias or host name may be a real domain, whose other records are forwarded. An empty MX means "use the address". */
const SHADOWED_TYPES = new Set<number>([recordTypes.A, recordTypes.AAAA, recordTypes.MX, recordTypes.ANY]);

export interface Question {
  readonly name: string;
  readonly type: number;
}

/** The source of a query: a container that used a network's gateway, or a program on the host. */
export type QueryClient =
  | { readonly kind: 'host' }
  | {
      readonly kind: 'container';
      /** The network of the listener that received the query. */
      readonly networkId: string;
      readonly address: string;
      /** The local task or container with that address; null if the node does not know it. */
      readonly client: KnownClient | null;
    };

type ContainerClient = Extract<QueryClient, { kind: 'container' }>;

export type AnswerRecord =
  | { readonly type: 'A' | 'AAAA'; readonly name: string; readonly address: string }
  | { readonly type: 'PTR' | 'CNAME'; readonly name: string; readonly target: string }
  | { readonly type: 'SRV'; readonly name: string; readonly target: string; readonly port: number };

/** The outcome of a lookup. `forward`: the name is outside the cluster. */
export type Resolution =
  | {
      readonly kind: 'answer';
      readonly records: readonly AnswerRecord[];
      readonly extra: readonly AnswerRecord[];
    }
  | { readonly kind: 'unknown-name' }
  | { readonly kind: 'forward' }
  /** `records` are aliases that lead to `name`, which is outside the cluster. */
  | { readonly kind: 'forward-alias'; readonly records: readonly AnswerRecord[]; readonly name: string };

/** The domain of names that exist only in the cluster. Search lists try it first for every name. */
const CLUSTER_DOMAIN = /(?:^|\.)cluster\.local$/;
/** Aliases that are followed for one question; a longer chain is taken for a loop. */
export const ALIASES_MAX = 8;

const EMPTY: Resolution = { kind: 'answer', records: [], extra: [] };
const FORWARD: Resolution = { kind: 'forward' };

/** The targets of `name` for `client`. For an SRV name, the port and protocol are ignored. */
export function queriedTargets(names: Names, client: QueryClient, name: string): readonly NameTarget[] {
  const canonical = canonicalName(name);
  const service = serviceQuestion(canonical);
  if (service !== null) return tasksOf(names, client, service.base);
  const named = targetsOf(names, client, canonical);
  const task = named.length === 0 ? readSrvTarget(canonical) : null;
  if (task === null) return named;
  return tasksOf(names, client, task.base).filter(
    ({ endpoint }) => endpoint !== null && placeOf(endpoint) === task.place,
  );
}

/** Resolves `question` for `client`, omitting the targets for which `isGone` is true. */
export function resolveName(
  names: Names,
  client: QueryClient,
  question: Question,
  random: Random,
  isGone: (target: NameTarget) => boolean = () => false,
): Resolution {
  const aliases: AnswerRecord[] = [];
  for (let { name } = question; aliases.length <= ALIASES_MAX;) {
    const canonical = canonicalName(name);
    const all = queriedTargets(names, client, name);
    const target = canonical.startsWith('_') ? undefined : all[0]?.selected?.externalName;
    if (target !== undefined) {
      aliases.push({ type: 'CNAME', name, target });
      if (question.type === recordTypes.CNAME) return { kind: 'answer', records: aliases, extra: [] };
      name = target;
      continue;
    }
    const found = resolveTargets(names, client, { name, type: question.type }, all, random, isGone);
    if (found.kind === 'answer')
      return aliases.length === 0 ? found : { ...found, records: [...aliases, ...found.records] };
    if (found.kind !== 'forward') return found;
    if (CLUSTER_DOMAIN.test(canonical)) return all.length > 0 ? EMPTY : { kind: 'unknown-name' };
    return aliases.length === 0 ? FORWARD : { kind: 'forward-alias', records: aliases, name };
  }
  return { kind: 'unknown-name' };
}

/** Answers for a name that is no alias, from its targets. */
function resolveTargets(
  names: Names,
  client: QueryClient,
  question: Question,
  all: readonly NameTarget[],
  random: Random,
  isGone: (target: NameTarget) => boolean,
): Resolution {
  const name = canonicalName(question.name);
  const address = reverseAddress(name);
  if (address !== null) return resolveReverse(names, scopesOf(names, client), address, question);
  const service = serviceQuestion(name);
  if (all.length === 0) return resolveMissing(names, client, service?.base ?? name);
  const isSelected = all.some(({ selected }) => selected !== undefined);
  if (isSelected && (service !== null || question.type === recordTypes.SRV))
    return resolveSelected(
      shuffle(
        all.filter((target) => !isGone(target)),
        random,
      ),
      question,
      service,
    );
  if (service === null && name.includes('.') && !SHADOWED_TYPES.has(question.type)) return FORWARD;
  const targets = all.filter((target) => !isGone(target));
  if (targets.length === 0) return EMPTY;
  if (service !== null) return resolveService(targets, question, service, random);
  const addresses = [...new Set(targets.flatMap((target) => target.addresses))];
  const records = shuffle(addresses, random)
    .flatMap((one) => addressRecord(question.name, one))
    .filter(({ type }) => question.type === recordTypes.ANY || question.type === recordTypes[type]);
  return records.length === 0 ? EMPTY : { kind: 'answer', records, extra: [] };
}

interface ServiceQuestion {
  /** Null: all ports. */
  readonly port: string | null;
  readonly protocol: string;
  readonly base: string;
  /** The label of a Marathon app, in a question for Mesos-DNS. */
  readonly app?: string;
}

/** Mesos-DNS puts the app before the protocol, and the port's name, if any, before that. */
const MESOS_SERVICE = /^(?:_([^.]+)\.)?_([^.]+)\._(tcp|udp)\.marathon\.(?:slave\.)?mesos$/;

/** The parts of `_http._tcp.web`. */
function serviceQuestion(name: string): ServiceQuestion | null {
  if (!name.startsWith('_')) return null;
  const [, portName = null, app, transport] = MESOS_SERVICE.exec(name) ?? [];
  if (app !== undefined && transport !== undefined)
    return { port: portName, protocol: transport, base: marathonTasksName(app), app };
  const [, port, protocol, base] = /^_([^.]+)\._(tcp|udp|sctp)\.(.+)$/.exec(name) ?? [];
  return port === undefined || protocol === undefined || base === undefined ? null : { port, protocol, base };
}

/** A node's address may be IPv4, IPv6, or a host name, which yields no record. */
function addressRecord(name: string, address: string): AnswerRecord[] {
  const version = isIP(address);
  return version === 0 ? [] : [{ type: version === 4 ? 'A' : 'AAAA', name, address }];
}

function networkIdsOf(names: Names, client: ContainerClient): readonly string[] {
  return (client.client ?? names.clientAt(client.address))?.networkIds ?? [client.networkId];
}

function networksOf(names: Names, client: ContainerClient): readonly (NameScope & ClaimScope)[] {
  return [...new Set(networkIdsOf(names, client))].flatMap((id) => names.scope(id) ?? []);
}

function scopesOf(names: Names, client: QueryClient): readonly NameScope[] {
  return client.kind === 'host' ? [names.host] : networksOf(names, client);
}

function askerOf(names: Names, client: ContainerClient, name: string): Asker {
  const { stack = '', namespace } = client.client ?? names.clientAt(client.address) ?? {};
  const isBare = !CLUSTER_DOMAIN.test(name) && !name.replace(/^tasks\./, '').startsWith(`${stack}_`);
  const holders = holdersOf(name, stack, networksOf(names, client));
  return { stack, holders, namespace: isBare ? namespace : undefined };
}

function targetsOf(names: Names, client: QueryClient, name: string): readonly NameTarget[] {
  if (client.kind === 'host') return names.host.targets(name);
  const { own, links, stack = '' } = client.client ?? {};
  if (own === undefined)
    return sharedTargets(names, client, links?.find(({ alias }) => alias === name)?.name ?? name);
  const self = own.find((one) => one.names.includes(name));
  if (self !== undefined) {
    // A server may bind to its name, or check its health by it, so a starting task gets nothing but itself.
    const tasks =
      names
        .scope(self.networkId)
        ?.targets(`tasks.${name}`)
        .filter((one) => one.stack === stack) ?? [];
    const isListed = tasks.some(({ addresses }) => addresses[0] === self.addresses[0]);
    return isListed ? tasks : [{ addresses: self.addresses, endpoint: null, ports: [], stack }];
  }
  const found = sharedTargets(names, client, name);
  if (found.length > 0 || !name.startsWith(`${stack}-`)) return found;
  // Compose calls a container PROJECT-SERVICE-NUMBER. Its network may follow, and both names may have dots and numbers.
  const rest = name.slice(stack.length + 1);
  for (const { index } of rest.matchAll(/-\d+(?=\.|$)/g)) {
    const task = sharedTargets(names, client, `${stack}_${rest.slice(0, index)}.${rest.slice(index + 1)}`);
    if (task.length > 0) return task;
  }
  return found;
}

function sharedTargets(names: Names, client: ContainerClient, name: string): readonly NameTarget[] {
  const asker = askerOf(names, client, name);
  const { stack } = asker;
  const found = networksOf(names, client).flatMap((scope) => scope.targets(name, asker));
  if (found.length === 0)
    return CLUSTER_DOMAIN.test(name)
      ? names.offered(name, networkIdsOf(names, client))
      : names.router(name, client.networkId);
  if (stack === '' || found.every((target) => target.stack === stack)) return found;
  const own = found.filter((target) => target.stack === stack);
  return own.length > 0 ? own : found;
}

/** The tasks behind a name, even if it resolves to a virtual IP. A selector service's has ports of its own, and stays. */
function tasksOf(names: Names, client: QueryClient, base: string): readonly NameTarget[] {
  const named = targetsOf(names, client, base);
  if (named.some(({ selected }) => selected !== undefined)) return named;
  const tasks = targetsOf(names, client, `tasks.${base}`);
  return tasks.length > 0 ? tasks : named;
}

/** The response for a name without a target in the client's scope. */
function resolveMissing(names: Names, client: QueryClient, name: string): Resolution {
  const service = name.replace(/^tasks\./, '');
  const stateOf = (base: string): ReturnType<Names['serviceState']> =>
    names.serviceState(base, client.kind === 'host' ? undefined : askerOf(names, client, name));
  // A name with a dot may be a real domain, which a service outside the client's scope must not hide.
  const state = service.includes('.') ? undefined : stateOf(service);
  // A service without tasks still exists.
  if (state === 'empty') return EMPTY;
  const ofTask = serviceOfTaskName(name) ?? readSrvTarget(name)?.base;
  if (ofTask !== undefined && stateOf(ofTask) !== undefined) return { kind: 'unknown-name' };
  // The host's own resolver may delegate these to this server, and would send them back.
  const isDelegated = client.kind === 'host' && (state !== undefined || /^tasks\.[^.]+$/.test(name));
  return isDelegated ? { kind: 'unknown-name' } : FORWARD;
}

function resolveService(
  targets: readonly NameTarget[],
  question: Question,
  service: ServiceQuestion,
  random: Random,
): Resolution {
  const records: AnswerRecord[] = [];
  const extra: AnswerRecord[] = [];
  const seen = new Set<string>();
  for (const { endpoint, ports, addresses } of shuffle(targets, random)) {
    if (endpoint === null) continue;
    const offered = ports.filter(({ protocol }) => protocol === service.protocol);
    const numbers = offered
      .filter(
        ({ name, targetPort }) =>
          service.port === null || [name?.toLowerCase(), String(targetPort)].includes(service.port),
      )
      .flatMap((config) => {
        const { targetPort } = publishedFor(endpoint, config);
        if (targetPort === NO_PORT) return [];
        const mapped = endpoint.ports.find(
          (port) => port.targetPort === targetPort && port.protocol === service.protocol,
        )?.hostPort;
        // The target of a dynamic port only identifies it.
        if (offered.some((one) => one.targetPort === targetPort && one.dynamic === true)) return mapped ?? [];
        // A task that is reached at its node's address uses the mapped host port.
        return addresses.includes(endpoint.nodeAddress) ? (mapped ?? targetPort) : targetPort;
      });
    if (numbers.length === 0) continue;
    const { base, app } = service;
    const place = placeOf(endpoint);
    const target = app === undefined ? srvTargetName({ base, place }) : mesosTargetName(app, place);
    for (const port of numbers) {
      // During a replacement a slot has two tasks with one name; return one record for both.
      const recordKey = `${target} ${port}`;
      if (!seen.has(recordKey)) records.push({ type: 'SRV', name: question.name, target, port });
      seen.add(recordKey);
    }
    extra.push(...addresses.flatMap((address) => addressRecord(target, address)));
  }
  if (records.length === 0) return service.base.includes('.') ? FORWARD : { kind: 'unknown-name' };
  const isTypeMatch = question.type === recordTypes.SRV || question.type === recordTypes.ANY;
  return isTypeMatch ? { kind: 'answer', records, extra } : EMPTY;
}

/** The SRV records of a selector service for one port, or without `service` for all. They name its tasks or itself. */
function resolveSelected(
  targets: readonly NameTarget[],
  question: Question,
  service: ServiceQuestion | null,
): Resolution {
  const asked = service?.base ?? canonicalName(question.name);
  const base = asked.replace(/^tasks\./, '');
  // Without a target for the service itself, the name is that of one task.
  const isOneTask = targets.every(({ selected }) => selected?.label !== '');
  const records = new Map<string, AnswerRecord>();
  const extra: AnswerRecord[] = [];
  let exists = service === null;
  for (const { selected, addresses } of targets) {
    if (selected === undefined) continue;
    const ports = selected.ports.filter(
      ({ name, protocol, port }) =>
        service === null ||
        (protocol === service.protocol &&
          [name?.toLowerCase(), String(port)].includes(service.port ?? String(port))),
    );
    exists ||= ports.length > 0;
    // Peers list one another this way, also if their service has no port.
    const numbers = ports.length === 0 && service === null ? [0] : ports.map(({ number }) => number);
    if (numbers.length === 0 || addresses.length === 0) continue;
    const target = selected.label === '' || isOneTask ? asked : `${selected.label}.${base}`;
    for (const port of numbers)
      records.set(`${target} ${port}`, { type: 'SRV', name: question.name, target, port });
    extra.push(...addresses.flatMap((address) => addressRecord(target, address)));
  }
  if (!exists) return asked.includes('.') ? FORWARD : { kind: 'unknown-name' };
  const isTypeMatch = question.type === recordTypes.SRV || question.type === recordTypes.ANY;
  return isTypeMatch ? { kind: 'answer', records: [...records.values()], extra } : EMPTY;
}

const REVERSE_4 = '.in-addr.arpa';
const REVERSE_6 = '.ip6.arpa';

/** The address in a reverse lookup name; null for other names. A partial or malformed name yields no valid address. */
function reverseAddress(name: string): string | null {
  if (name.endsWith(REVERSE_4)) {
    return name.slice(0, -REVERSE_4.length).split('.').toReversed().join('.');
  }
  if (!name.endsWith(REVERSE_6)) return null;
  const digits = name.slice(0, -REVERSE_6.length).split('.').toReversed().join('');
  return /^[0-9a-f]{32}$/.test(digits) ? formatIpAddress({ version: 6, value: BigInt(`0x${digits}`) }) : '';
}

function resolveReverse(
  names: Names,
  scopes: readonly NameScope[],
  address: string,
  question: Question,
): Resolution {
  for (const scope of scopes) {
    const target = scope.nameOf(address);
    // The name of a container may be too long for DNS.
    if (target === undefined || target.length > 253 || /[^.]{64}/.test(target)) continue;
    const isTypeMatch = question.type === recordTypes.PTR || question.type === recordTypes.ANY;
    return isTypeMatch
      ? { kind: 'answer', records: [{ type: 'PTR', name: question.name, target }], extra: [] }
      : EMPTY;
  }
  const parsed = parseIpAddress(address);
  const isOverlayAddress = parsed !== null && names.subnets.some((subnet) => prefixContains(subnet, parsed));
  return isOverlayAddress ? { kind: 'unknown-name' } : FORWARD;
}

/** A shuffled copy. */
function shuffle<T>(items: readonly T[], random: Random): T[] {
  const copy = [...items];
  for (let last = copy.length - 1; last > 0; last--) {
    const other = randomBelow(random, last + 1);
    [copy[last], copy[other]] = [copy[other] as T, copy[last] as T];
  }
  return copy;
}
