/** Published ports: the short syntax `[ip:][published:]target[/protocol]` with ranges. */
import { ok, refuse, type Result } from '../../../base/result.ts';
import { canonicalHostIp } from '../../../model/network/port-addresses.ts';
import type { PortConfig, PortProtocol } from '../../../model/spec.ts';

interface Range {
  readonly first: number;
  readonly last: number;
}

/** Parses the short syntax. `8000-8002:80` publishes one target on several ports, `80-82:90-92` pairs them. */
export function parsePortShort(value: string): Result<readonly PortConfig[]> {
  const bad = (why: string): { ok: false; reason: string } =>
    refuse(
      `invalid port "${value}": ${why}; expected a value such as 8080:80, 127.0.0.1:8080:80, 53:53/udp or 8000-8002:80-82`,
    );
  const slash = value.lastIndexOf('/');
  const protocol = parseProtocol(slash < 0 ? 'tcp' : value.slice(slash + 1));
  if (protocol === null) return bad(`the protocol must be tcp, udp or sctp`);
  const sections = splitAddress(slash < 0 ? value : value.slice(0, slash));
  if (sections === null) return bad('it has too many colons');
  const address = parseHostIp(sections.address);
  if (!address.ok) return bad(address.reason);
  const target = parseRange(sections.target);
  if (target === null) return bad(`"${sections.target}" is not a port number or range`);
  const isDynamic = sections.published === '' || sections.published === '0';
  const published = isDynamic ? null : parseRange(sections.published);
  if (published === null && !isDynamic) return bad(`"${sections.published}" is not a port number or range`);
  const targets = target.last - target.first + 1;
  const publisheds = published === null ? 0 : published.last - published.first + 1;
  if (published !== null && targets !== publisheds && targets !== 1)
    return bad('the ranges differ in length');
  const count = Math.max(targets, publisheds);
  const ports = Array.from(
    { length: count },
    (_, i): PortConfig => ({
      protocol,
      targetPort: targets === 1 ? target.first : target.first + i,
      publishedPort: published === null ? 0 : published.first + i,
      publishMode: 'ingress',
      ...address.value,
    }),
  );
  return ok(ports);
}

/** Reads the address that a port is published on, with or without brackets. None, `0.0.0.0` and `::` mean all addresses. */
export function parseHostIp(text: string): Result<Pick<PortConfig, 'hostIps'>> {
  const address = text === '' ? '' : canonicalHostIp(text.replace(/^\[(.*)\]$/, '$1'));
  if (address === null) return refuse(`invalid IP address "${text}"`);
  return ok(address === '' ? {} : { hostIps: [address] });
}

/** Merges entries that publish the same port on different addresses, such as `127.0.0.1:80:80` and `[::1]:80:80`. */
export function mergeHostIps(ports: readonly PortConfig[]): PortConfig[] {
  const merged: PortConfig[] = [];
  for (const port of ports) {
    const index = merged.findIndex((other) => samePort(other, port) && (other.hostIps ?? port.hostIps));
    const other = merged[index];
    if (other === undefined) merged.push(port);
    else if (port.hostIps === undefined) merged[index] = port;
    else if (other.hostIps !== undefined) {
      merged[index] = { ...other, hostIps: [...new Set([...other.hostIps, ...port.hostIps])].sort() };
    }
  }
  return merged;
}

/** Whether two ports have the same published port, protocol, target and mode. */
export function samePort(a: PortConfig, b: PortConfig): boolean {
  return samePublishedPort(a, b) && a.targetPort === b.targetPort && a.publishMode === b.publishMode;
}

/** Reads `tcp`, `udp` or `sctp` in any case. */
export function parseProtocol(value: string): PortProtocol | null {
  const lower = value.toLowerCase();
  return lower === 'tcp' || lower === 'udp' || lower === 'sctp' ? lower : null;
}

/** Whether a number is a port, 1 .. 65535. */
export function isPort(port: number): boolean {
  return Number.isInteger(port) && port >= 1 && port <= 65_535;
}

/** The ports of a range such as `8000-8002`; null for other text. */
export function portsInRange(text: string): number[] | null {
  const range = text.includes('-') ? parseRange(text) : null;
  return range && Array.from({ length: range.last - range.first + 1 }, (_, i) => range.first + i);
}

function parseRange(text: string): Range | null {
  const match = /^([0-9]{1,5})(?:-([0-9]{1,5}))?$/.exec(text);
  if (match === null) return null;
  const first = Number(match[1]);
  const last = match[2] === undefined ? first : Number(match[2]);
  return isPort(first) && isPort(last) && first <= last ? { first, last } : null;
}

function splitAddress(text: string): { address: string; published: string; target: string } | null {
  const bracketed = /^\[([^\]]*)\]:(?:([^:]*):)?([^:]*)$/.exec(text);
  if (bracketed !== null) {
    return { address: bracketed[1] ?? '', published: bracketed[2] ?? '', target: bracketed[3] ?? '' };
  }
  // Compose also allows an IPv6 address without brackets: `::1:8080:80`.
  const [target = '', published = '', ...rest] = text.split(':').reverse();
  const address = rest.reverse().join(':');
  return rest.length > 1 && canonicalHostIp(address) === null ? null : { address, published, target };
}

/** Whether two ports claim the same published port and protocol; dynamically allocated ones never do. */
export function samePublishedPort(a: PortConfig, b: PortConfig): boolean {
  return a.publishedPort !== 0 && a.publishedPort === b.publishedPort && a.protocol === b.protocol;
}
