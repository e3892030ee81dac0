/**
 * IP addresses and prefixes as numbers: parsing, printing and containment, for IPv4 and IPv6.
 *
 * Invariant: `value` is 0 .. 2^32-1 for version 4 and 0 .. 2^128-1 for version 6.
 */

/** An address with its version. */
export interface IpAddress {
  readonly version: 4 | 6;
  readonly value: bigint;
}

/** A CIDR block. */
export interface IpPrefix {
  readonly version: 4 | 6;
  /** Address as written; its host bits may be set. */
  readonly value: bigint;
  readonly length: number;
}

const OCTET = '(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])';
const DOTTED_DECIMAL = new RegExp(`^${OCTET}\\.${OCTET}\\.${OCTET}\\.${OCTET}$`);

const [DOT, ZERO] = [46, 48];

/** The four octets of an address in dotted decimal; none if it is malformed. */
export function ipv4Octets(text: string): number[] {
  return DOTTED_DECIMAL.exec(text)?.slice(1).map(Number) ?? [];
}

/** The value of an address in dotted decimal; null if it is malformed. A leader asks at every change of a task. */
export function ipv4Value(text: string): number | null {
  if (!DOTTED_DECIMAL.test(text)) return null;
  let value = 0;
  let octet = 0;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === DOT) value = (value + octet) * 256;
    octet = code === DOT ? 0 : octet * 10 + code - ZERO;
  }
  return value + octet;
}

/** Formats an address in dotted decimal. */
export function formatIpv4(value: number): string {
  return `${value >>> 24}.${(value >>> 16) & 255}.${(value >>> 8) & 255}.${value & 255}`;
}

function parseIpv4(text: string): bigint | null {
  const value = ipv4Value(text);
  return value === null ? null : BigInt(value);
}

/** The 16-bit groups of one side of `::`; the last may be dotted IPv4. */
function parseGroups(text: string): number[] | null {
  if (text === '') return [];
  const groups: number[] = [];
  const parts = text.split(':');
  for (const [index, part] of parts.entries()) {
    if (part.includes('.')) {
      const tail = index === parts.length - 1 ? parseIpv4(part) : null;
      if (tail === null) return null;
      groups.push(Number(tail >> 16n), Number(tail & 0xffffn));
    } else if (/^[0-9a-fA-F]{1,4}$/.test(part)) {
      groups.push(Number.parseInt(part, 16));
    } else {
      return null;
    }
  }
  return groups;
}

function parseIpv6(text: string): bigint | null {
  const halves = text.split('::');
  if (halves.length > 2) return null;
  const head = parseGroups(halves[0] ?? '');
  const tail = parseGroups(halves[1] ?? '');
  if (head === null || tail === null) return null;
  const missing = 8 - head.length - tail.length;
  if (halves.length === 1 ? missing !== 0 : missing < 1) return null;
  const groups = [...head, ...Array<number>(missing).fill(0), ...tail];
  return groups.reduce((value, group) => value * 65_536n + BigInt(group), 0n);
}

/** Parses `10.0.0.1` or `2001:db8::2`; null when it is neither. An IPv4-mapped IPv6 address counts as IPv4. */
export function parseIpAddress(text: string): IpAddress | null {
  if (!text.includes(':')) {
    const value = parseIpv4(text);
    return value === null ? null : { version: 4, value };
  }
  const value = parseIpv6(text);
  if (value === null) return null;
  if (value >> 32n === 0xffffn) return { version: 4, value: value & 0xffff_ffffn };
  return { version: 6, value };
}

/** Parses `10.0.0.0/24` or `2001:db8::/32`; null when malformed. */
export function parseIpPrefix(text: string): IpPrefix | null {
  const slash = text.indexOf('/');
  if (slash < 0) return null;
  const address = parseIpAddress(text.slice(0, slash));
  const lengthText = text.slice(slash + 1);
  if (address === null || !/^(0|[1-9][0-9]{0,2})$/.test(lengthText)) return null;
  const length = Number(lengthText);
  return length > (address.version === 4 ? 32 : 128) ? null : { ...address, length };
}

/** Whether `address` lies in `prefix`. Different versions never do. */
export function prefixContains(prefix: IpPrefix, address: IpAddress): boolean {
  if (prefix.version !== address.version) return false;
  const hostBits = BigInt((prefix.version === 4 ? 32 : 128) - prefix.length);
  return prefix.value >> hostBits === address.value >> hostBits;
}

/** Formats an address: dotted decimal, or IPv6 as in RFC 5952. */
export function formatIpAddress({ version, value }: IpAddress): string {
  if (version === 4) return formatIpv4(Number(value));
  const groups = Array.from({ length: 8 }, (_, index) =>
    ((value >> BigInt(16 * (7 - index))) & 0xffffn).toString(16),
  );
  const [first, length] = longestZeros(groups);
  if (length < 2) return groups.join(':');
  return `${groups.slice(0, first).join(':')}::${groups.slice(first + length).join(':')}`;
}

/** Start and length of the first longest run of zero groups. */
function longestZeros(groups: readonly string[]): readonly [number, number] {
  let best: readonly [number, number] = [0, 0];
  let start = 0;
  for (const [index, group] of groups.entries()) {
    if (group !== '0') start = index + 1;
    else if (index + 1 - start > best[1]) best = [start, index + 1 - start];
  }
  return best;
}

/** The first address of the block that `prefix` lies in. */
export function prefixStart(prefix: IpPrefix): bigint {
  const hostBits = BigInt((prefix.version === 4 ? 32 : 128) - prefix.length);
  return (prefix.value >> hostBits) << hostBits;
}

/** Whether two blocks share an address. Different versions never do. */
export function prefixesOverlap(a: IpPrefix, b: IpPrefix): boolean {
  return a.length <= b.length ? prefixContains(a, b) : prefixContains(b, a);
}

/** Whether an address in canonical form is a loopback address. */
export function isLoopback(address: string): boolean {
  return address === '::1' || (address.startsWith('127.') && parseIpAddress(address) !== null);
}

/** Whether a listener with this host binds every address of the machine. */
export function isWildcard(host: string): boolean {
  return host === '' || host === '0.0.0.0' || host === '::';
}

/** An IPv4 peer of a socket that takes both families, without its prefix `::ffff:`. */
export function unmapped(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)/, '');
}
