/**
 * PURE: the answer to one question, within the scope of whoever asks.
 *
 * Invariants: a name that does not exist in the client's scope is forwarded; a name that exists without an address of the
 * requested family gives an empty NOERROR (an NXDOMAIN for AAAA would make resolvers give up on A); where several services have a name, those of
 * the asker's stack go first; answers come in random order.
 */
import { isIP } from 'node:net';
import { type Random, randomBelow } from '../base/random.ts';
import { formatIpAddress, parseIpAddress, prefixContains } from '../model/network/ip-address.ts';
import { canonicalName, type KnownClient, type NameScope, type Names, type NameTarget } from './table.ts';

/** Seconds a client may keep an answer: short, because an address is gone as soon as its task is. */
export const ANSWER_TTL_S = 1;

export const recordTypes = { A: 1, PTR: 12, MX: 15, AAAA: 28, SRV: 33, ANY: 255 } as const;

/** An alias or host name may be a real domain, whose other records are forwarded. An empty MX means "use the address". */
const SHADOWED_TYPES = new Set<number>([recordTypes.A, recordTypes.AAAA, recordTypes.MX, recordTypes.ANY]);

export interface Question {
  readonly name: string;
  readonly type: number;
}

/** Who asks: a container, seen on the gateway address of a network, or a program on the host. */
export type QueryClient =
  | { readonly kind: 'host' }
  | {
      readonly kind: 'container';
      /** Network of the listener it asked. */
      readonly networkId: string;
      readonly address: string;
      /** The local task or container with that address; null if the node does not know it. */
      readonly client: KnownClient | null;
    };

export type AnswerRecord =
  | { readonly type: 'A' | 'AAAA'; readonly name: string; readonly address: string }
  | { readonly type: 'PTR'; readonly name: string; readonly target: string }
  | { readonly type: 'SRV'; readonly name: string; readonly target: string; readonly port: number };

/** What to say. `forward`: the name is not ours. */
export type Resolution =
  | {
      readonly kind: 'answer';
      readonly records: readonly AnswerRecord[];
      readonly extra: readonly AnswerRecord[];
    }
  | { readonly kind: 'unknown-name' }
  | { readonly kind: 'forward' };

const EMPTY: Resolution = { kind: 'answer', records: [], extra: [] };
const FORWARD: Resolution = { kind: 'forward' };

/** What the name of a question leads to for `asker`, the port of a SRV question left out. */
export function queriedTargets(names: Names, asker: QueryClient, name: string): readonly NameTarget[] {
  const canonical = canonicalName(name);
  const service = serviceQuestion(canonical);
  return service === null ? targetsOf(names, asker, canonical) : tasksOf(names, asker, service.base);
}

/** Answers `question` for `asker`; targets that are gone are left out. */
export function resolveName(
  names: Names,
  asker: QueryClient,
  question: Question,
  random: Random,
  isGone: (target: NameTarget) => boolean = () => false,
): Resolution {
  const name = canonicalName(question.name);
  const address = reverseAddress(name);
  if (address !== null) return resolveReverse(names, scopesOf(names, asker), address, question);
  const service = serviceQuestion(name);
  const all = queriedTargets(names, asker, name);
  if (all.length === 0) return resolveMissing(names, asker, service?.base ?? name);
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
  readonly port: string;
  readonly protocol: string;
  readonly base: string;
}

/** The parts of `_http._tcp.web`. */
function serviceQuestion(name: string): ServiceQuestion | null {
  if (!name.startsWith('_')) return null;
  const [, port, protocol, base] = /^_([^.]+)\._(tcp|udp|sctp)\.(.+)$/.exec(name) ?? [];
  return port === undefined || protocol === undefined || base === undefined ? null : { port, protocol, base };
}

/** A node may be known by an IPv6 address; by a name it cannot be answered. */
function addressRecord(name: string, address: string): AnswerRecord[] {
  const version = isIP(address);
  return version === 0 ? [] : [{ type: version === 4 ? 'A' : 'AAAA', name, address }];
}

function scopesOf(names: Names, asker: QueryClient): readonly NameScope[] {
  if (asker.kind === 'host') return [names.host];
  const known = (asker.client ?? names.asker(asker.address))?.networkIds ?? [asker.networkId];
  return [...new Set(known)].flatMap((id) => names.scope(id) ?? []);
}

function targetsOf(names: Names, asker: QueryClient, name: string): readonly NameTarget[] {
  const scopes = scopesOf(names, asker);
  const [only] = scopes;
  if (only === undefined) return [];
  const found = scopes.length === 1 ? only.targets(name) : scopes.flatMap((scope) => scope.targets(name));
  const stack = asker.kind === 'host' ? '' : ((asker.client ?? names.asker(asker.address))?.stack ?? '');
  if (stack === '' || found.every((target) => target.stack === stack)) return found;
  const own = found.filter((target) => target.stack === stack);
  return own.length > 0 ? own : found;
}

/** The tasks behind a name, also where the name itself leads to a virtual address. */
function tasksOf(names: Names, asker: QueryClient, base: string): readonly NameTarget[] {
  const tasks = targetsOf(names, asker, `tasks.${base}`);
  return tasks.length > 0 ? tasks : targetsOf(names, asker, base);
}

/** The response for a name without a target in the client's scope. */
function resolveMissing(names: Names, asker: QueryClient, name: string): Resolution {
  const state = names.serviceState(name.replace(/^tasks\./, ''));
  // A service without tasks exists all the same.
  if (state === 'empty') return EMPTY;
  // No top-level domain looks like a slot or a node id.
  const [, ofTask] = /^(.+)\.(?:\d+|[0-9a-z]{25})$/.exec(name) ?? [];
  if (ofTask !== undefined && names.serviceState(ofTask) !== undefined) return { kind: 'unknown-name' };
  // The host's own resolver may delegate these to this server, and would send them back.
  const isDelegated = asker.kind === 'host' && (state !== undefined || /^tasks\.[^.]+$/.test(name));
  return isDelegated ? { kind: 'unknown-name' } : FORWARD;
}

function resolveService(
  targets: readonly NameTarget[],
  question: Question,
  asked: ServiceQuestion,
  random: Random,
): Resolution {
  const records: AnswerRecord[] = [];
  const extra: AnswerRecord[] = [];
  const places = new Set<string>();
  for (const { endpoint, ports, addresses } of shuffle(targets, random)) {
    const config = ports.find(
      ({ name, protocol, targetPort }) =>
        protocol === asked.protocol &&
        (name?.toLowerCase() === asked.port || String(targetPort) === asked.port),
    );
    if (config === undefined || endpoint === null) continue;
    const suffix = endpoint.slot > 0 ? String(endpoint.slot) : endpoint.nodeId;
    const target = `${asked.base}.${suffix}`;
    // A task that is reached at its node is reached at the port the node has for it.
    const mapped = addresses.includes(endpoint.nodeAddress)
      ? endpoint.ports.find(
          (port) => port.targetPort === config.targetPort && port.protocol === config.protocol,
        )
      : undefined;
    const port = mapped?.hostPort ?? config.targetPort;
    // While a task is replaced its slot has two, under one name: that is said once.
    const place = `${target} ${port}`;
    if (!places.has(place)) records.push({ type: 'SRV', name: question.name, target, port });
    places.add(place);
    extra.push(...addresses.flatMap((address) => addressRecord(target, address)));
  }
  if (records.length === 0) return asked.base.includes('.') ? FORWARD : { kind: 'unknown-name' };
  const wanted = question.type === recordTypes.SRV || question.type === recordTypes.ANY;
  return wanted ? { kind: 'answer', records, extra } : EMPTY;
}

const REVERSE_4 = '.in-addr.arpa';
const REVERSE_6 = '.ip6.arpa';

/** The address a reverse name asks about; '' for a part of one or nonsense; null: no reverse name. */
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
    const wanted = question.type === recordTypes.PTR || question.type === recordTypes.ANY;
    return wanted
      ? { kind: 'answer', records: [{ type: 'PTR', name: question.name, target }], extra: [] }
      : EMPTY;
  }
  const parsed = parseIpAddress(address);
  const ours = parsed !== null && names.subnets.some((subnet) => prefixContains(subnet, parsed));
  return ours ? { kind: 'unknown-name' } : FORWARD;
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
