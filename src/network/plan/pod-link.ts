/**
 * The commands that link a pod to the ingress network without the engine (ADR 111).
 *
 * - The link is only an entrance: what arrives there goes to the pod's own address, and only the replies leave by it.
 * - The pod's own connections keep their routes, so a running pod notices nothing.
 */
import type { IngressLink } from '../../worker/types.ts';
import { bareAddress } from './family.ts';

export const POD_DEVICE = 'ingress0';
const MARK = '0x5b000000';
const TABLE = 91;

/** The end on the node. Interface names have at most 15 characters. */
export function nodeDevice(taskId: string): string {
  return `swt${taskId.slice(-10)}i`;
}

/** For `ip` on the node. */
export function pairCommand(taskId: string, { mac, mtu }: IngressLink, namespacePath: string): string {
  const peer = `name ${POD_DEVICE} address ${mac} mtu ${mtu} netns ${namespacePath}`;
  return `link add ${nodeDevice(taskId)} mtu ${mtu} type veth peer ${peer}`;
}

export const REPLY_RULE = `fwmark ${MARK} lookup ${TABLE} priority ${TABLE}`;

/** For `ip` in the pod. The address comes last, and so shows that the link is complete. */
export function podCommands({ address, address6, subnet, gateway, gateway6 }: IngressLink): string[] {
  const device = `dev ${POD_DEVICE}`;
  return [
    `link set ${device} up`,
    `route replace ${subnet} ${device} table ${TABLE}`,
    `route replace default via ${gateway} ${device} onlink table ${TABLE}`,
    // A reply needs some route before it gets its mark, and an internal network has none.
    `route replace default via ${gateway} ${device} onlink metric 2048`,
    `rule add ${REPLY_RULE}`,
    ...(address6 === undefined ? [] : [`address add ${address6} ${device} nodad`]),
    ...(address6 === undefined || gateway6 === undefined
      ? []
      : [`route replace default via ${gateway6} ${device} metric 2048`]),
    `address add ${bareAddress(address)}/32 ${device}`,
  ];
}

/** The script for `nft -f` in the pod. */
export function podRules({ address, own }: IngressLink): string {
  return `add table ip swarmd_link
flush table ip swarmd_link
table ip swarmd_link {
  chain prerouting {
    type nat hook prerouting priority -110
    ip daddr ${bareAddress(address)} ct mark set ${MARK} dnat to ${own}
  }
  chain output {
    type route hook output priority -150
    ct mark ${MARK} meta mark set ${MARK}
  }
}
`;
}
