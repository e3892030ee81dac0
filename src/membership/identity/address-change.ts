/**
 * Chooses a node's addresses, and changes them on request or when their source has changed (ADR 103).
 * Invariant: by itself, an address never moves to another interface or family, where traffic might lose its protection.
 */
import { isIP } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { compact } from '../../base/compact.ts';
import { familyOf } from '../../model/network/node-families.ts';
import { resolveAdvertiseHost } from '../addresses/addresses.ts';
import {
  candidates,
  deviceWith,
  type HostAddress,
  hostAddresses,
  usableOn,
} from '../addresses/host-addresses.ts';
import type { AddressChange, NodeOptions } from '../options.ts';
import type { AddressSource, Identity } from './identity.ts';
import { isLoopback, isWildcard } from '../../model/network/ip-address.ts';

/** The part of an identity that says where the node is. */
export type Addresses = Pick<Identity, 'listen' | 'advertise' | 'dataPathAddress' | 'sources'>;

/** What the sources of addresses say now. */
export interface AddressFacts {
  readonly host: readonly HostAddress[];
  /** The addresses of {@link dataPathName}, if it was looked up. */
  readonly named?: readonly string[];
  /** The address at which the managers see this node, if they were asked. */
  readonly observed?: string;
}

interface Chosen {
  readonly address: string;
  readonly source: AddressSource | undefined;
}

/**
 * The addresses of a new node that listens on `port`. `observed` takes the place of detection. A data path address that is
 * a host name stays one until {@link followed} has its addresses.
 */
export function firstAddresses(
  options: Pick<NodeOptions, 'listen' | 'advertise' | 'dataPathAddress'>,
  port: number,
  host: readonly HostAddress[],
  observed?: string,
): Addresses {
  const listen = { host: options.listen.host, port };
  const given = options.advertise.host || (isWildcard(listen.host) ? '' : listen.host);
  const advertise =
    options.advertise.host === '' && observed !== undefined
      ? found(observed, host)
      : given === ''
        ? found(resolveAdvertiseHost('', listen.host, host), host)
        : chosen(given, host);
  const dataPath = options.dataPathAddress === '' ? null : chosen(options.dataPathAddress, host);
  const base = { listen, advertise: { host: '', port: options.advertise.port || port }, dataPathAddress: '' };
  return placed(base, advertise, dataPath);
}

/** The addresses that a joining node offers for a cluster of another family than its own address: one of each, if it is plain which. */
export function offeredAddresses(advertised: string, host: readonly HostAddress[]): string[] {
  return ([4, 6] as const).flatMap((family) => {
    const all = candidates(family, host);
    const beside = all.find(({ device }) => device === deviceWith(advertised, host));
    return (beside ?? (all.length === 1 ? all[0] : undefined))?.address ?? [];
  });
}

/** `addresses` with a data path on one of the {@link offeredAddresses}. */
export function withDataPath(addresses: Addresses, address: string, host: readonly HostAddress[]): Addresses {
  return placed(addresses, advertisedOf(addresses), found(address, host));
}

/**
 * `identity` with the given addresses, or the same object if nothing changes. Port 0 keeps the recorded port. A value
 * that tracked another keeps doing so: the advertised port follows the listen port, and the data path address follows
 * the advertised address.
 */
export function movedIdentity(
  identity: Identity,
  move: AddressChange,
  host: readonly HostAddress[] = hostAddresses(),
): Identity {
  const listen =
    move.listen === undefined
      ? identity.listen
      : { host: move.listen.host, port: move.listen.port || identity.listen.port };
  const followsPort = identity.advertise.port === identity.listen.port;
  const port = (move.advertise?.port ?? 0) || (followsPort ? listen.port : identity.advertise.port);
  const followsHost =
    identity.advertise.host === identity.listen.host && listen.host !== identity.listen.host;
  const given = move.advertise?.host || (followsHost && !isWildcard(listen.host) ? listen.host : '');
  const advertise = rechosen(advertisedOf(identity), given, host);
  const before = dataPathOf(identity);
  const isApart = before !== null || (move.dataPathAddress ?? '') !== '';
  const kept = before ?? { address: identity.dataPathAddress, source: undefined };
  const dataPath = isApart ? rechosen(kept, move.dataPathAddress ?? '', host) : null;
  const managers = [...new Set([...(move.managers ?? []), ...identity.managers])];
  const next = { ...identity, listen, advertise: { ...identity.advertise, port }, managers };
  return unlessSame(identity, placed(next, advertise, dataPath));
}

/** `addresses` after their sources have changed, or the same object. An address stays while its source has no better one. */
export function followed<T extends Addresses>(addresses: T, facts: AddressFacts): T {
  const [before, dataPath] = [advertisedOf(addresses), dataPathOf(addresses)];
  const advertise = { ...before, address: current(before, facts) };
  const listen =
    addresses.listen.host === before.address
      ? { ...addresses.listen, host: advertise.address }
      : addresses.listen;
  const next = placed(
    { ...addresses, listen },
    advertise,
    dataPath && { ...dataPath, address: current(dataPath, facts) },
  );
  if (dataPathName(next) === null) return unlessSame(addresses, next);
  return unlessSame(addresses, { ...next, dataPathAddress: ofName(next.dataPathAddress, facts) });
}

/** The host name that the data path address is looked up by; null if there is none. */
export function dataPathName({ sources }: Addresses): string | null {
  return sources?.dataPath?.kind === 'name' ? sources.dataPath.name : null;
}

/** Whether other nodes must learn something new. */
export function hasMoved(before: Addresses, after: Addresses): boolean {
  const where = ({ listen, advertise, dataPathAddress }: Addresses): unknown => [
    listen,
    advertise,
    dataPathAddress,
  ];
  return !isDeepStrictEqual(where(before), where(after));
}

/** One message for each address that this machine had and has no more. */
export function lostAddresses(addresses: Addresses, host: readonly HostAddress[]): string[] {
  const flags = [
    ['advertised', '--advertise-addr', advertisedOf(addresses)],
    ['data path', '--data-path-addr', dataPathOf(addresses)],
  ] as const;
  return flags.flatMap(([what, flag, one]) => {
    if (one?.source === undefined || deviceWith(one.address, host) !== undefined) return [];
    const { address, source } = one;
    if (source.kind !== 'own' && source.kind !== 'interface') return [];
    const cause =
      source.kind === 'interface'
        ? `${source.name} is down or has no IPv${isIP(address)} address`
        : 'no interface that is up has it';
    const [other] = [
      ...candidates(isIP(address) === 6 ? 6 : 4, host),
      ...candidates(4, host),
      ...candidates(6, host),
    ];
    const example = other === undefined ? 'INTERFACE' : `${other.device} (now ${other.address})`;
    return `other nodes cannot reach its ${what} address ${address}: ${cause}; restore the address, or restart the daemon with ${flag} ${example}, whose changes it then follows`;
  });
}

function advertisedOf({ advertise, sources }: Addresses): Chosen {
  return { address: advertise.host, source: sources?.advertise };
}

/** Null while it tracks the advertised address. */
function dataPathOf(addresses: Addresses): Chosen | null {
  const { advertise, dataPathAddress, sources } = addresses;
  const name = dataPathName(addresses);
  const tracks =
    name === null
      ? sources?.dataPath === undefined && dataPathAddress === advertise.host
      : name === advertise.host;
  return tracks ? null : { address: dataPathAddress, source: sources?.dataPath };
}

function placed<T extends Addresses>(addresses: T, advertise: Chosen, apart: Chosen | null): T {
  const isNamed = isIP(advertise.address) === 0;
  const known = dataPathName(addresses) === advertise.address ? addresses.dataPathAddress : advertise.address;
  const isAlike = apart?.address === advertise.address && apart.source?.kind === 'own';
  const dataPath: Chosen = (isAlike ? null : apart) ?? {
    address: known,
    source: isNamed ? { kind: 'name', name: advertise.address } : undefined,
  };
  const sources = compact({ advertise: isNamed ? undefined : advertise.source, dataPath: dataPath.source });
  const { sources: _before, ...rest } = addresses;
  return {
    ...rest,
    advertise: { ...addresses.advertise, host: advertise.address },
    dataPathAddress: dataPath.address,
    ...(Object.keys(sources).length === 0 ? {} : { sources }),
  } as T;
}

/** An address, an interface or a host name, as the operator gave it. */
function chosen(given: string, host: readonly HostAddress[]): Chosen {
  const address = resolveAdvertiseHost(given, '', host);
  if (isLoopback(address)) return { address, source: undefined };
  if (isIP(address) === 0) return { address, source: { kind: 'name', name: address } };
  if (isIP(given) === 0) return { address, source: { kind: 'interface', name: given } };
  return { address, source: (deviceWith(address, host) ?? 'lo') === 'lo' ? undefined : { kind: 'own' } };
}

/** A configuration file repeats its value at every start, also while the interface is down or the address gone. */
function rechosen(before: Chosen, given: string, host: readonly HostAddress[]): Chosen {
  const { source } = before;
  if (source === undefined) return chosen(given || before.address, host);
  if (given === '' || ('name' in source && source.name === given)) return before;
  const next = chosen(given, host);
  return next.address === before.address && source.kind === 'own' && next.source === undefined
    ? before
    : next;
}

/** An address that was detected, or that a manager saw. Connections leave from a temporary address, which is of no use. */
function found(address: string, host: readonly HostAddress[]): Chosen {
  if (isLoopback(address)) return { address, source: undefined };
  const name = deviceWith(address, host);
  if (name === undefined) return { address, source: { kind: 'observed' } };
  const source = { kind: 'interface', name } as const;
  return { address: current({ address, source }, { host }), source };
}

function current({ address, source }: Chosen, { host, observed = '' }: AddressFacts): string {
  if (source?.kind === 'observed') {
    // A manager on the node's own network sees its private address, which is no news of the public one.
    const isPublic = familyOf(observed) === familyOf(address) && deviceWith(observed, host) === undefined;
    return isPublic ? observed : address;
  }
  if (source?.kind !== 'interface') return address;
  const usable = usableOn(source.name, host).filter((one) => isIP(one) === isIP(address));
  return usable.includes(address) ? address : (usable[0] ?? address);
}

/** Debian resolves a machine's own name to 127.0.1.1; its only address is then meant. */
function ofName(address: string, { host, named = [] }: AddressFacts): string {
  const isOwnName = named.length > 0 && named.every((one) => one === '127.0.1.1');
  const all = isOwnName ? offeredAddresses(address, host) : named;
  if (all.includes(address)) return address;
  const rank = (one: string): number =>
    (isLoopback(one) ? 4 : 0) + (deviceWith(one, host) === undefined ? 2 : 0) + (isIP(one) === 4 ? 0 : 1);
  const family = familyOf(address);
  const usable = all.filter((one) => family === null || familyOf(one) === family);
  return usable.sort((a, b) => rank(a) - rank(b))[0] ?? address;
}

function unlessSame<T>(before: T, after: T): T {
  return isDeepStrictEqual(before, after) ? before : after;
}
