/** Chooses the part of the default address pool that a new cluster uses, so that its networks shadow no host route. */
import {
  blockSize,
  formatBlock,
  type Ipv4Block,
  lowestFreeBlock,
  parseBlock,
  parseIpv4,
} from '../../manager/planning/allocator/ipv4.ts';

export { poolOverlaps } from '../../manager/planning/allocator/pool-checks.ts';

/** The smallest pool: 256 networks of 256 addresses. */
const PREFIX_MAX = 16;

/** The block of `prefixLength` that an address lies in. */
function blockAround(address: number, prefixLength: number): Ipv4Block {
  const size = blockSize({ first: 0, prefixLength });
  return { first: Math.floor(address / size) * size, prefixLength };
}

function parseInterfaces(
  interfaces: readonly string[],
): { readonly number: number; readonly length: number }[] {
  return interfaces.flatMap((text) => {
    const [address = '', length] = text.split('/', 2);
    const number = parseIpv4(address);
    return number === null ? [] : [{ number, length: Number(length ?? 32) }];
  });
}

/** The IPv4 networks of addresses in CIDR form, sorted and each once. */
export function networksOf(interfaces: readonly string[]): string[] {
  const blocks = parseInterfaces(interfaces).map(({ number, length }) => blockAround(number, length));
  return [...new Set(blocks.map(formatBlock))].sort();
}

/**
 * The largest block of `pool` that overlaps no network of this machine. Taking one large block also tends to avoid
 * nearby routed networks. If the machine's network covers the whole pool, only its own address is avoided.
 * @param interfaces addresses in CIDR form, such as 10.0.0.5/24. Only IPv4 ones count.
 */
export function nonOverlappingPool(pool: string, interfaces: readonly string[]): string {
  const whole = parseBlock(pool);
  if (!whole.ok) return pool;
  const own = parseInterfaces(interfaces);
  for (const isWholeNetwork of [true, false]) {
    const used = own.map(({ number, length }) => blockAround(number, isWholeNetwork ? length : 32));
    for (let length = whole.value.prefixLength; length <= PREFIX_MAX; length++) {
      const free = lowestFreeBlock(whole.value, length, used);
      if (free !== null) return formatBlock(free);
    }
  }
  return pool;
}
