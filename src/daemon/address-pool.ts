/** PURE: which part of the default address pool a new cluster takes, so that its networks hide nothing of its machines. */
import {
  blockSize,
  formatBlock,
  type Ipv4Block,
  lowestFreeBlock,
  parseBlock,
  parseIpv4,
} from '../manager/allocator/ipv4.ts';

/** A pool is never made smaller than this: 256 networks of 256 addresses. */
const PREFIX_MAX = 16;

/** The block of `prefixLength` that an address lies in. */
function blockAround(address: number, prefixLength: number): Ipv4Block {
  const size = blockSize({ first: 0, prefixLength });
  return { first: Math.floor(address / size) * size, prefixLength };
}

/**
 * The largest part of `pool` in which no interface of the machine is, so also none of the neighbours that it reaches
 * through routers. `interfaces`: addresses with the length of their network, as 10.0.0.5/24; others than IPv4 are
 * ignored. A machine whose network is the whole pool keeps clear of its own address at least.
 */
export function nonOverlappingPool(pool: string, interfaces: readonly string[]): string {
  const whole = parseBlock(pool);
  if (!whole.ok) return pool;
  const own = interfaces.flatMap((text) => {
    const [address = '', length] = text.split('/', 2);
    const number = parseIpv4(address);
    return number === null ? [] : [{ number, length: Number(length ?? 32) }];
  });
  for (const isWholeNetwork of [true, false]) {
    const used = own.map(({ number, length }) => blockAround(number, isWholeNetwork ? length : 32));
    for (let length = whole.value.prefixLength; length <= PREFIX_MAX; length++) {
      const free = lowestFreeBlock(whole.value, length, used);
      if (free !== null) return formatBlock(free);
    }
  }
  return pool;
}
