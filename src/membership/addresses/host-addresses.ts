/** The addresses of this machine, and which of them other nodes could use. */
import { lookup } from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { formatIpAddress, parseIpAddress } from '../../model/network/ip-address.ts';

export interface HostAddress {
  readonly device: string;
  readonly address: string;
  /** False for an IPv6 address that is temporary (RFC 8981), deprecated or not confirmed yet. */
  readonly isLasting: boolean;
}

/** Interfaces that never lead to other nodes: loopback, container bridges and tunnels of this machine. */
export const LOCAL_INTERFACES = /^(lo$|docker|br-|veth|sw\d|swwg$|vx\d|virbr|cni|flannel)/;
/** Link-local addresses, and those that 464XLAT gives a host without IPv4 (RFC 7335). */
const UNROUTABLE = /^(169\.254\.|192\.0\.0\.[0-7]$|fe[89ab].:)/;
/** IFA_F_TEMPORARY, IFA_F_DADFAILED, IFA_F_DEPRECATED and IFA_F_TENTATIVE. */
const PASSING_FLAGS = 0x01 | 0x08 | 0x20 | 0x40;

/** The addresses of the interfaces that have a link. */
export function hostAddresses(): HostAddress[] {
  let table = '';
  try {
    table = readFileSync('/proc/net/if_inet6', 'utf8');
  } catch {
    // The kernel has no IPv6.
  }
  const passing = passingAddresses(table);
  return Object.entries(networkInterfaces()).flatMap(([device, entries = []]) =>
    entries.map(({ address }) => ({ device, address: canonical(address), isLasting: !passing.has(address) })),
  );
}

/** The addresses in the text of `/proc/net/if_inet6` that will not last. */
export function passingAddresses(table: string): Set<string> {
  const rows = [...table.matchAll(/^([0-9a-f]{32}) \S+ \S+ \S+ ([0-9a-f]+) /gm)];
  return new Set(
    rows
      .filter(([, , flags = '']) => (Number.parseInt(flags, 16) & PASSING_FLAGS) !== 0)
      .map(([, digits]) => formatIpAddress({ version: 6, value: BigInt(`0x${digits}`) })),
  );
}

/** An IP address as the kernel prints it; any other text as it is. */
export function canonical(host: string): string {
  const parsed = parseIpAddress(host);
  return parsed === null ? host : formatIpAddress(parsed);
}

export function deviceWith(address: string, host: readonly HostAddress[]): string | undefined {
  return host.find((one) => one.address === address)?.device;
}

/** The addresses of `device` that other nodes could use, best first: IPv4, then global IPv6, then unique local. */
export function usableOn(device: string, host: readonly HostAddress[]): string[] {
  const rank = (address: string): number => (isIP(address) === 4 ? 0 : /^f[cd]..:/.test(address) ? 2 : 1);
  return host
    .filter((one) => one.device === device && one.isLasting && !UNROUTABLE.test(one.address))
    .map(({ address }) => address)
    .sort((a, b) => rank(a) - rank(b));
}

/** The addresses of one family that could be advertised. Several IPv6 addresses on an interface are normal, and count once. */
export function candidates(family: 4 | 6, host: readonly HostAddress[]): Omit<HostAddress, 'isLasting'>[] {
  const devices = new Set(host.map(({ device }) => device).filter((name) => !LOCAL_INTERFACES.test(name)));
  return [...devices].flatMap((device) =>
    usableOn(device, host)
      .filter((address) => isIP(address) === family)
      .slice(0, family === 6 ? 1 : undefined)
      .map((address) => ({ device, address })),
  );
}

/** Whether an interface that could lead to other nodes is up, if only with a link-local address. */
export function hasLink(host: readonly HostAddress[]): boolean {
  return host.some(({ device }) => !LOCAL_INTERFACES.test(device));
}

/** What a listener without a host binds. `::` takes both families, so it is kept for hosts that need it. */
export function everyAddress(host: readonly HostAddress[] = hostAddresses()): string {
  return candidates(4, host).length === 0 && candidates(6, host).length > 0 ? '::' : '0.0.0.0';
}

/** The addresses of a host name; none if the lookup fails. */
export async function addressesOfName(name: string): Promise<string[]> {
  const found = await lookup(name, { all: true }).catch(() => []);
  return found.map(({ address }) => canonical(address));
}
