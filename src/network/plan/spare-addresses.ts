/**
 * Plans what a spare address needs besides the DNAT of a virtual IP (ADR 141). Unlike a virtual IP, it may
 * belong to a task that is starting or stopping, whose own connections must work. So it is not local to the
 * host, and the host's own connections, such as probes, are not forwarded.
 */
import type { FamilyNetwork } from './family.ts';
import type { TablePart } from './filter.ts';
import { plainSet } from './nft.ts';

const FROM_PEER = '0x5a000000';

/** Only the caller's node forwards. If the next node did so too, the reply would bypass that node. */
export const SKIP_FORWARDED = `meta mark ${FROM_PEER} accept`;

/**
 * Turns a task's ARP request into the reply that the gateway has the address, which hairpin mode returns to
 * the task. The kernel's proxy ARP does not answer for an address on the same link.
 */
function arpReply(address: string, mac: string): string {
  return [
    `arp operation request arp saddr ip != { 0.0.0.0, ${address} }`,
    'arp operation set reply',
    'arp daddr ether set arp saddr ether',
    'arp daddr ip set arp saddr ip',
    `arp saddr ether set ${mac}`,
    `arp saddr ip set ${address}`,
    'ether daddr set ether saddr',
  ].join(' ');
}

/** What the addresses add to the bridge table. For IPv6, proxy NDP answers. */
export function spareAddressPart(
  spares: readonly { readonly network: FamilyNetwork; readonly address: string }[],
): TablePart {
  const family = spares[0]?.network.family;
  if (family === undefined) return { sets: [], chains: [] };
  const name = `spare_${family}`;
  const hook = 'type filter hook prerouting priority -250';
  const mark = `iifname "vx*" ${family} daddr @${name} meta mark set ${FROM_PEER}`;
  const addresses = spares.map(({ address }) => address);
  if (family === 'ip6')
    return { sets: [[name, plainSet('ipv6_addr', addresses)]], chains: [[name, { hook, rules: [mark] }]] };
  const chainOf = (address: string): string => `arp_${address.replaceAll('.', '_')}`;
  const elements = new Map(addresses.map((address) => [address, `goto ${chainOf(address)}`]));
  return {
    sets: [
      [name, plainSet('ipv4_addr', addresses)],
      ['spare_arp', { kind: 'map', options: ['type ipv4_addr : verdict'], elements }],
    ],
    chains: [
      ...spares.map(
        ({ network, address }) =>
          [chainOf(address), { hook: '', rules: [arpReply(address, network.mac)] }] as const,
      ),
      [name, { hook, rules: [mark, 'iifname != "vx*" arp daddr ip vmap @spare_arp'] }],
    ],
  };
}
