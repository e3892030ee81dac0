/**
 * An incrementally maintained index of the addresses that tasks, nodes and services use on each network. It keeps the
 * cost of an allocation independent of the number of addresses in use.
 * Invariants:
 * - The index equals one rebuilt from the view, whatever the order of changes.
 * - A task holds its addresses until it terminates. Gateways and VIPs are held as long as their node or service lists
 *   them.
 */
import { tally, tallyIn } from '../../../base/tally.ts';
import type { ClusterNode, Network, NetworkAttachment, Service, Task } from '../../../model/objects.ts';
import { hasEnded } from '../../../model/task-state.ts';
import type { Change } from '../../state/actions.ts';
import type { DerivedState, StateView } from '../../state/view.ts';
import { parseAttachmentAddress } from './ipv4.ts';

/** An inclusive range of addresses. */
export interface AddressRange {
  readonly first: number;
  readonly last: number;
}

const ALL_ADDRESSES: AddressRange = { first: 0, last: 2 ** 32 - 1 };

export function isInRange(address: number, { first, last }: AddressRange): boolean {
  return address >= first && address <= last;
}

/** The leases of one network. In the `count…` methods, `by` is 1 to add a lease and -1 to remove it. */
export class NetworkLeases {
  /** Number of unscheduled tasks with an address on this network. */
  unplaced = 0;
  /** Nodes with a gateway on this network. */
  readonly gateways = new Map<string, number>();
  /** Nodes with tasks on this network but no gateway yet. */
  readonly nodesNeedingGateway = new Set<string>();
  /** The addresses, of either family, that the specs of services ask for. */
  readonly fixed = new Map<string, number>();
  readonly #tasksByNode = new Map<string, number>();
  readonly #held = new Map<number, number>();
  /** Address -> termination times of the terminated tasks that still list it. */
  readonly #freed = new Map<number, Map<number, number>>();
  /** Task creation time -> addresses of those tasks. */
  readonly #byCreationTime = new Map<number, Map<number, number>>();
  /** No task is newer, and none of that age has a higher address. The task itself may be gone. */
  #last = { createdAt: Number.NEGATIVE_INFINITY, address: -1 };
  /** Cache for `heldIn`: the last range queried, and the number of held addresses in it. */
  #counted = { first: 1, last: 0, held: 0 };

  get isEmpty(): boolean {
    return this.#held.size + this.#freed.size + this.fixed.size === 0;
  }

  isHeld(address: number): boolean {
    return this.#held.has(address);
  }

  /** Whether a terminated task still lists the address, or the network does for a removed service. */
  isFreed(address: number): boolean {
    return this.#freed.has(address);
  }

  heldIn(range: AddressRange): number {
    if (range.first !== this.#counted.first || range.last !== this.#counted.last) {
      const held = [...this.#held.keys()].filter((address) => isInRange(address, range)).length;
      this.#counted = { ...range, held };
    }
    return this.#counted.held;
  }

  /** The addresses of terminated tasks, the least recently freed last. */
  freedIn(range: AddressRange): number[] {
    return [...this.#freed]
      .filter(([address]) => isInRange(address, range))
      .map(([address, ends]) => ({ address, endedAt: Math.max(...ends.keys()) }))
      .sort((a, b) => b.endedAt - a.endedAt || b.address - a.address)
      .map(({ address }) => address);
  }

  /** The highest address of the newest tasks with an address in the range; null if there are none. */
  lastAllocatedIn(range: AddressRange): number | null {
    if (this.#byCreationTime.get(this.#last.createdAt)?.has(this.#last.address) !== true) {
      let createdAt = Number.NEGATIVE_INFINITY;
      for (const at of this.#byCreationTime.keys()) createdAt = Math.max(createdAt, at);
      this.#last = { createdAt, address: this.#highestOf(createdAt, ALL_ADDRESSES) ?? -1 };
    }
    if (isInRange(this.#last.address, range)) return this.#last.address;
    for (const at of Float64Array.from(this.#byCreationTime.keys()).sort().reverse()) {
      const highest = this.#highestOf(at, range);
      if (highest !== null) return highest;
    }
    return null;
  }

  #highestOf(createdAt: number, range: AddressRange): number | null {
    let highest = -1;
    for (const address of this.#byCreationTime.get(createdAt)?.keys() ?? [])
      if (address > highest && isInRange(address, range)) highest = address;
    return highest < 0 ? null : highest;
  }

  countTask(task: Task, address: number, by: 1 | -1): void {
    const { meta, status, nodeId } = task;
    const { createdAt } = meta;
    tallyIn(this.#byCreationTime, createdAt, address, by);
    if ((createdAt - this.#last.createdAt || address - this.#last.address) > 0)
      this.#last = { createdAt, address };
    if (hasEnded(task)) {
      tallyIn(this.#freed, address, status.at, by);
      return;
    }
    this.countHeld(address, by);
    this.countPlace(nodeId, by);
  }

  /** Counts a live task on its node, or as unscheduled. */
  countPlace(nodeId: string, by: 1 | -1): void {
    if (nodeId === '') this.unplaced += by;
    else this.#countOnNode(this.#tasksByNode, nodeId, by);
  }

  /** Callers may remember the address of a removed service, so it is reused last. */
  countFormer(address: number, by: 1 | -1): void {
    tallyIn(this.#freed, address, Number.MAX_SAFE_INTEGER, by);
  }

  countGateway(nodeId: string, address: number, by: 1 | -1): void {
    this.countHeld(address, by);
    this.#countOnNode(this.gateways, nodeId, by);
  }

  countHeld(address: number, by: 1 | -1): void {
    const before = this.#held.size;
    tally(this.#held, address, by);
    if (isInRange(address, this.#counted)) this.#counted.held += this.#held.size - before;
  }

  #countOnNode(counts: Map<string, number>, nodeId: string, by: 1 | -1): void {
    tally(counts, nodeId, by);
    if (this.#tasksByNode.has(nodeId) && !this.gateways.has(nodeId)) this.nodesNeedingGateway.add(nodeId);
    else this.nodesNeedingGateway.delete(nodeId);
  }
}

/** Whether a live task keeps its addresses, which is true of most changes. */
function holdsSame(before: Task, after: Task): boolean {
  return before.networks === after.networks && !hasEnded(before) && !hasEnded(after);
}

/** How many attachments at the start of two lists are the same. Most changes of a node add one, or none. */
function sharedStart(a: readonly NetworkAttachment[], b: readonly NetworkAttachment[]): number {
  const first = a.findIndex((one, at) => one.networkId !== b[at]?.networkId || one.address !== b[at].address);
  return first < 0 ? a.length : first;
}

/** The leases of all networks. Obtain with `view.derived(leasesOf)`. */
export class Leases implements DerivedState {
  readonly #networks = new Map<string, NetworkLeases>();
  /** By network, the tasks that were on it when this index was built. They are counted before its first use or change. */
  readonly #uncounted = new Map<string, Task[]>();

  constructor(view: StateView) {
    for (const node of view.all('node')) this.#countNode(node, 1);
    for (const service of view.all('service')) this.#countService(service, 1);
    for (const network of view.all('network')) this.#countNetwork(network, 1);
    for (const task of view.all('task')) {
      for (const { networkId } of task.networks) {
        const tasks = this.#uncounted.getOrInsertComputed(networkId, () => []);
        if (tasks.at(-1) !== task) tasks.push(task);
      }
    }
  }

  /** The result is valid until the view changes. */
  on(networkId: string): NetworkLeases {
    const tasks = this.#uncounted.get(networkId);
    if (tasks !== undefined) {
      this.#uncounted.delete(networkId);
      for (const task of tasks) {
        const attachments = task.networks.filter((one) => one.networkId === networkId);
        this.#each(attachments, (leases, address) => leases.countTask(task, address, 1));
      }
    }
    return this.#networks.get(networkId) ?? new NetworkLeases();
  }

  changed({ table, before, after }: Change): void {
    if (table === 'task') this.#taskChanged(before, after);
    else if (table === 'node') {
      const kept = sharedStart(before?.attachments ?? [], after?.attachments ?? []);
      this.#countNode(after, 1, kept);
      this.#countNode(before, -1, kept);
    } else if (table === 'service') {
      this.#countService(after, 1);
      this.#countService(before, -1);
    } else if (table === 'network') {
      this.#countNetwork(after, 1);
      this.#countNetwork(before, -1);
    }
  }

  #taskChanged(before: Task | null, after: Task | null): void {
    if (before === null || after === null || !holdsSame(before, after)) {
      this.#countTask(after, 1);
      this.#countTask(before, -1);
    } else if (before.nodeId !== after.nodeId)
      this.#each(after.networks, (leases) => {
        leases.countPlace(after.nodeId, 1);
        leases.countPlace(before.nodeId, -1);
      });
  }

  #countNetwork(network: Network | null, by: 1 | -1): void {
    this.#each(network?.formerAddresses ?? [], (leases, address) => leases.countFormer(address, by));
  }

  #countTask(task: Task | null, by: 1 | -1): void {
    if (task === null || task.networks.length === 0) return;
    this.#each(task.networks, (leases, address) => leases.countTask(task, address, by));
  }

  #countNode(node: ClusterNode | null, by: 1 | -1, skipped = 0): void {
    if (node === null) return;
    this.#each(node.attachments.slice(skipped), (leases, address) =>
      leases.countGateway(node.id, address, by),
    );
    this.#each(node.containers ?? [], (leases, address) => leases.countHeld(address, by));
  }

  #countService(service: Service | null, by: 1 | -1): void {
    this.#each(service?.endpoint.virtualIps ?? [], (leases, address) => leases.countHeld(address, by));
    this.#each(service?.lastingAddresses ?? [], (leases, address) => leases.countHeld(address, by));
    for (const { target, ipv4Address, ipv6Address } of service?.spec.task.networks ?? []) {
      const address = ipv4Address ?? ipv6Address;
      if (address !== undefined) this.#edit(target, (leases) => tally(leases.fixed, address, by));
    }
  }

  #each(
    attachments: readonly NetworkAttachment[],
    count: (leases: NetworkLeases, address: number) => void,
  ): void {
    for (const { networkId, address } of attachments) {
      const number = parseAttachmentAddress(address);
      if (number !== null) this.#edit(networkId, (leases) => count(leases, number));
    }
  }

  #edit(networkId: string, change: (leases: NetworkLeases) => void): void {
    const leases = this.on(networkId);
    change(leases);
    if (leases.isEmpty) this.#networks.delete(networkId);
    else this.#networks.set(networkId, leases);
  }
}

/** Factory for `view.derived`. */
export function leasesOf(view: StateView): Leases {
  return new Leases(view);
}
