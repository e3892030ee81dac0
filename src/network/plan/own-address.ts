/**
 * Under Compose a container has one address for its peers and its published ports, and many programs listen only there.
 * A project's task has a second one on the ingress network. Rules in its own network namespace pass a TCP connection
 * that nothing would accept at one address to the other (ADR 96).
 */
import type { Task } from '../../model/objects.ts';
import { isPod } from '../../model/pod.ts';
import type { AssignedNetwork } from '../../model/session/messages.ts';
import { isOfProject } from '../../model/stack/project.ts';
import { bareAddress } from './family.ts';

export interface AddressPair {
  readonly own: string;
  readonly ingress: string;
}

/** Null unless the task is a project's container with both addresses. */
export function addressPairOf(
  task: Task,
  networks: ReadonlyMap<string, AssignedNetwork>,
): AddressPair | null {
  if (!isOfProject(task.serviceAnnotations) || task.spec.runtime !== 'docker' || isPod(task.spec))
    return null;
  const [first] = task.networks;
  const ingress = task.networks.find(({ networkId }) => networks.get(networkId)?.ingress === true);
  if (first === undefined || ingress === undefined || first === ingress || first.address === '') return null;
  return { own: bareAddress(first.address), ingress: bareAddress(ingress.address) };
}

/**
 * The script for `nft -f`. It runs after the container's own DNAT rules. `socket` does not match where a client reuses
 * the port of a connection in TIME_WAIT, so `served` remembers the listeners.
 */
export function addressPairRules({ own, ingress }: AddressPair): string {
  return `add table ip swarmd_task
flush table ip swarmd_task
table ip swarmd_task {
  set served { type ipv4_addr . inet_service; flags dynamic; size 65535; }
  chain prerouting {
    type nat hook prerouting priority -90
    meta l4proto != tcp accept
    ip daddr != { ${own}, ${ingress} } accept
    socket transparent <= 1 add @served { ip daddr . tcp dport }
    ip daddr . tcp dport @served accept
    ip daddr ${ingress} dnat to ${own}
    ip daddr ${own} dnat to ${ingress}
  }
}
`;
}
