/**
 * Plans the rules that deliver queries for a gateway's port 53 to the DNS server's own bridge port
 * (`dns/bridge-port.ts`).
 *
 * Only the frame's destination changes, so a query is bridged like traffic between two containers and never enters the
 * host's INPUT chain. Only frames from this node's own containers are redirected.
 *
 * Tasks on the node's own network send no frames. Their queries go to another port of the gateway, over loopback, which
 * firewalls leave open.
 */
import type { AssignedNetwork } from '../../model/session/messages.ts';
import { familyNetworks, gatewayMac } from './family.ts';
import type { NftChain } from './nft.ts';

const TRANSPORTS = 'meta l4proto { tcp, udp }';
/** Before connection tracking, and before `br_netfilter` shows bridged packets to the IP rules. */
const HOOK = 'type filter hook prerouting priority -300';

/** The gateway's port at which the DNS server answers tasks on the node's own network. Port 53 stays free. */
export const NODE_DNS_PORT = 7953;

/** The MAC address of the DNS server's bridge port: `02:5e:` and the gateway's four octets. */
export function resolverMac(gateway: string): string {
  return `02:5e${gatewayMac(gateway).slice('02:5d'.length)}`;
}

/** The chains to add to swarmd's table of `family`. */
export function dnsChains(
  networks: Iterable<AssignedNetwork>,
  family: 'ip' | 'bridge',
): [string, NftChain][] {
  const overlays = familyNetworks(networks, 'ip');
  const chains = (hookRules: string[], rules: string[]): [string, NftChain][] => [
    ['dns_gateways', { hook: '', rules }],
    ['dns', { hook: HOOK, rules: hookRules.map((match) => `${match} jump dns_gateways`) }],
  ];
  if (family === 'bridge') {
    return chains(
      [`ether type ip ${TRANSPORTS} th dport 53 iifname != "vx*"`],
      overlays.map(
        ({ subnet, gateway }) =>
          `ip daddr ${gateway} ip saddr ${subnet} ether daddr set ${resolverMac(gateway)}`,
      ),
    );
  }
  // The gateway is a local address, so the engine's DNAT of a published port 53 would capture tracked queries.
  const ofContainers = chains(
    [`${TRANSPORTS} th dport 53`, `${TRANSPORTS} th sport 53`],
    overlays.flatMap(({ subnet, gateway }) => [
      `ip daddr ${gateway} ip saddr ${subnet} ${TRANSPORTS} th dport 53 notrack`,
      `ip saddr ${gateway} ip daddr ${subnet} ${TRANSPORTS} th sport 53 notrack`,
    ]),
  );
  const rules = overlays.map(
    ({ gateway }) => `ip daddr ${gateway} ${TRANSPORTS} th dport 53 dnat to ${gateway}:${NODE_DNS_PORT}`,
  );
  // The source identifies the client. Translating it to itself forestalls the masquerading of the network's subnet.
  const sources = overlays.map(
    ({ gateway }) =>
      `ip saddr ${gateway} ip daddr ${gateway} ${TRANSPORTS} th dport ${NODE_DNS_PORT} snat to ${gateway}`,
  );
  return [
    ...ofContainers,
    ['dns_node', { hook: 'type nat hook output priority -120', rules }],
    ['dns_node_source', { hook: 'type nat hook postrouting priority 80', rules: sources }],
  ];
}
