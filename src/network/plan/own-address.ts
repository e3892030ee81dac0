/**
 * A task's own address is the one on its first network. Its host name leads there, and many programs listen only there.
 * Rules in the task's network namespace pass on what would find no listener at its other addresses (ADR 111).
 *
 * - Only the destination changes, so the task sees its caller's address.
 * - A listener gets what is addressed to it, whichever address it has bound.
 * - A further network reaches the own address only at the ports that the service offers to everyone.
 */
import { usesNodeKernel } from '../../model/network/engine-runtimes.ts';
import { isBound } from '../../model/network/port-addresses.ts';
import type { Task } from '../../model/objects.ts';
import type { AssignedNetwork } from '../../model/session/messages.ts';
import type { PortConfig } from '../../model/spec.ts';
import { bareAddress } from './family.ts';

export interface TaskAddresses {
  /** '' if the engine chooses it. */
  readonly own: string;
  /** '' if the task is not on the ingress network. */
  readonly ingress: string;
  readonly further: readonly string[];
  readonly ports: readonly PortConfig[];
}

/** Null unless the task has several addresses, and rules can join them. A pod's link has rules of its own. */
export function taskAddresses(
  { spec, networks: attached, endpointPorts: ports }: Task,
  networks: ReadonlyMap<string, AssignedNetwork>,
  isLinked = false,
): TaskAddresses | null {
  if (!usesNodeKernel(spec.engineRuntime)) return null;
  const onIngress = attached.find(({ networkId }) => networks.get(networkId)?.ingress === true);
  const ingress = isLinked ? '' : bareAddress(onIngress?.address ?? '');
  const [own, ...rest] = attached.flatMap((one) => (one === onIngress ? [] : bareAddress(one.address)));
  const further = rest.filter((address) => address !== '');
  if (own === undefined || (ingress === '' && further.length === 0)) return null;
  return { own, ingress, further, ports };
}

/** From the text of a namespace's /proc/net/fib_trie. */
export function localAddresses(routes: string): Set<string> {
  return new Set(Array.from(routes.matchAll(/(\S+)\s+\/32 host LOCAL/g), ([, address = '']) => address));
}

/**
 * Completes `addresses` from the text of the namespace's /proc/net/fib_trie. Null if the namespace is not the task's, or
 * if the engine chose several of its addresses.
 */
export function foundIn(addresses: TaskAddresses, routes: string): TaskAddresses | null {
  const local = localAddresses(routes);
  const known = new Set([addresses.own, addresses.ingress, ...addresses.further].filter(Boolean));
  if (known.isDisjointFrom(local)) return null;
  if (addresses.own !== '') return addresses;
  const [own, ...more] = [...local.difference(known)].filter((address) => !address.startsWith('127.'));
  return own === undefined || more.length > 0 ? null : { ...addresses, own };
}

/** Whether anything is passed from one address to another. */
export function needsRules({ ingress, ports }: TaskAddresses): boolean {
  return ingress !== '' || ports.length > 0;
}

/** A rule for those of the ports that have the protocol; none if there is no such port. */
function atPorts(protocol: 'tcp' | 'udp', ports: readonly PortConfig[], rest: string): string[] {
  const numbers = new Set(ports.flatMap((port) => (port.protocol === protocol ? port.targetPort : [])));
  return numbers.size === 0 ? [] : [`${protocol} dport { ${[...numbers].join(', ')} } ${rest}`];
}

function chain(name: string, hook: string, rules: readonly string[]): string {
  return rules.length === 0 ? '' : `  chain ${name} {\n    ${[hook, ...rules].join('\n    ')}\n  }\n`;
}

/**
 * The script for `nft -f`. It runs after the container's own DNAT rules.
 *
 * - `socket` does not match where a client reuses the port of a connection in TIME_WAIT, so `served` remembers the
 *   listeners.
 * - A UDP flow keeps its translation for as long as the client sends. So a datagram that finds no socket at either
 *   address is dropped before its flow is recorded, and the next one is decided again.
 */
export function ownAddressRules({ own, ingress, further, ports }: TaskAddresses): string {
  const all = `{ ${[own, ingress, ...further].filter(Boolean).join(', ')} }`;
  const hasSocket = 'socket transparent <= 1';
  const between = (from: string, to: string): string[] => {
    const pass = `ip daddr ${from} dnat to ${to}`;
    return [`meta l4proto tcp ${pass}`, ...atPorts('udp', ports, pass)];
  };
  const open = ports.filter((port) => !isBound(port));
  const toOwn = `ip daddr != ${own} dnat to ${own}`;
  const prerouting = [
    `ip daddr != ${all} accept`,
    `meta l4proto tcp ${hasSocket} add @served { ip daddr . tcp dport }`,
    'ip daddr . tcp dport @served accept',
    ...atPorts('udp', ports, `${hasSocket} accept`),
    ...(ingress === '' ? [] : [...between(ingress, own), ...between(own, ingress)]),
    ...(further.length === 0 ? [] : [...atPorts('tcp', open, toOwn), ...atPorts('udp', open, toOwn)]),
  ];
  const passed = `ip daddr ${all} ct state new ct status dnat`;
  const input = [`${hasSocket} accept`, 'drop'].flatMap((end) => atPorts('udp', ports, `${passed} ${end}`));
  return `add table ip swarmd_task
flush table ip swarmd_task
table ip swarmd_task {
  set served { type ipv4_addr . inet_service; flags dynamic; size 65535; }
${chain('prerouting', 'type nat hook prerouting priority -90', prerouting)}${chain('input', 'type filter hook input priority 0', input)}}
`;
}
