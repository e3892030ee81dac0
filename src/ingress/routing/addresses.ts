/** Client addresses, and sets of address ranges. */
import {
  formatIpAddress,
  type IpAddress,
  parseIpAddress,
  parseIpPrefix,
} from '../../model/network/ip-address.ts';

export interface ClientAddress {
  /** Canonical; an IPv4-mapped address is written as IPv4. */
  readonly text: string;
  /** Null if the address is unknown. No set contains it. */
  readonly ip: IpAddress | null;
}

/** RFC 7239 has this name for a client that cannot be identified. */
const UNKNOWN_ADDRESS: ClientAddress = { text: 'unknown', ip: null };

/** Reads an address as sockets and proxies write it, with or without brackets, zone and port. */
export function readAddress(text: string): ClientAddress {
  const bare = /^\[([^\]]*)\](?::\d+)?$/.exec(text)?.[1] ?? /^([\d.]+):\d+$/.exec(text)?.[1] ?? text;
  const ip = parseIpAddress(bare.split('%', 1)[0] as string);
  return ip === null ? UNKNOWN_ADDRESS : { text: formatIpAddress(ip), ip };
}

/** What limits count as one client. A subscriber has a whole /64 of IPv6 addresses. */
export function clientKey({ text, ip }: ClientAddress): string {
  return ip?.version === 6 ? (ip.value >> 64n).toString(16) : text;
}

/** A lookup costs one step for each distinct prefix length, however many ranges there are. */
export class AddressSet {
  /** By version and number of host bits: the network parts of the ranges. */
  readonly #networks = { 4: new Map<bigint, Set<bigint>>(), 6: new Map<bigint, Set<bigint>>() };

  /** `ranges` are addresses and CIDR ranges. A malformed one contains nothing. */
  constructor(ranges: readonly string[]) {
    for (const range of ranges) {
      const prefix = parseIpPrefix(range);
      const address = prefix ?? parseIpAddress(range);
      if (address === null) continue;
      const hostBits = BigInt(prefix === null ? 0 : (prefix.version === 4 ? 32 : 128) - prefix.length);
      const byHostBits = this.#networks[address.version];
      byHostBits.set(
        hostBits,
        (byHostBits.get(hostBits) ?? new Set<bigint>()).add(address.value >> hostBits),
      );
    }
  }

  has({ ip }: ClientAddress): boolean {
    if (ip === null) return false;
    for (const [hostBits, networks] of this.#networks[ip.version]) {
      if (networks.has(ip.value >> hostBits)) return true;
    }
    return false;
  }
}
