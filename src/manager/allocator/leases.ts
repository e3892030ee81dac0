/**
 * PURE: the addresses that tasks, nodes and services show, by network; kept up with every change, so that giving one costs
 * the same however many are given.
 *
 * Invariants: every answer is that of leases computed from the view anew, in whatever order; what a task shows it holds
 * until it has ended, a node's gateway and a service's virtual address are held while they are shown.
 */
import { tally, tallyIn } from '../../base/tally.ts';
import type { ClusterNode, NetworkAttachment, Service, Task } from '../../model/objects.ts';
import { isTerminalState } from '../../model/task-state.ts';
import type { Change } from '../state/actions.ts';
import type { Follower, StateView } from '../state/view.ts';
import { parseAttachmentAddress } from './ipv4.ts';

/** Addresses as numbers, both ends included. */
export interface AddressRange {
  readonly first: number;
  readonly last: number;
}

export function isInRange(address: number, { first, last }: AddressRange): boolean {
  return address >= first && address <= last;
}

/** The leases of one network. `by` is 1 for what comes and -1 for what goes. */
export class NetworkLeases {
  /** Tasks with an address here that have no node yet. */
  unplaced = 0;
  /** Nodes that have a gateway here. */
  readonly gateways = new Map<string, number>();
  /** Nodes that have tasks here and no gateway yet. */
  readonly bare = new Set<string>();
  readonly #tasksByNode = new Map<string, number>();
  readonly #held = new Map<number, number>();
  /** Address -> when the ended tasks that show it did end. */
  readonly #freed = new Map<number, Map<number, number>>();
  /** When tasks were made -> their addresses. */
  readonly #given = new Map<number, Map<number, number>>();
  /** No task here was made later. */
  #newestAt = Number.NEGATIVE_INFINITY;
  /** The range that was asked about last, and how much of it is held. */
  #counted = { first: 1, last: 0, held: 0 };

  get isEmpty(): boolean {
    return this.#held.size + this.#freed.size === 0;
  }

  isHeld(address: number): boolean {
    return this.#held.has(address);
  }

  /** Whether an ended task shows the address. */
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

  /** The addresses of ended tasks, the longest-free last. */
  freedIn(range: AddressRange): number[] {
    return [...this.#freed]
      .filter(([address]) => isInRange(address, range))
      .map(([address, ends]) => ({ address, endedAt: Math.max(...ends.keys()) }))
      .sort((a, b) => b.endedAt - a.endedAt || b.address - a.address)
      .map(({ address }) => address);
  }

  /** The highest address of the newest tasks that have one in the range; null: none has. */
  lastGivenIn(range: AddressRange): number | null {
    const newest = this.#highestOf(this.#newestAt, range);
    if (newest !== null) return newest;
    const times = Float64Array.from(this.#given.keys()).sort().reverse();
    this.#newestAt = times[0] ?? Number.NEGATIVE_INFINITY;
    for (const at of times) {
      const highest = this.#highestOf(at, range);
      if (highest !== null) return highest;
    }
    return null;
  }

  #highestOf(madeAt: number, range: AddressRange): number | null {
    let highest = -1;
    for (const address of this.#given.get(madeAt)?.keys() ?? [])
      if (address > highest && isInRange(address, range)) highest = address;
    return highest < 0 ? null : highest;
  }

  countTask({ meta, status, nodeId }: Task, address: number, by: 1 | -1): void {
    tallyIn(this.#given, meta.createdAt, address, by);
    this.#newestAt = Math.max(this.#newestAt, meta.createdAt);
    if (isTerminalState(status.state)) {
      tallyIn(this.#freed, address, status.at, by);
      return;
    }
    this.countHeld(address, by);
    if (nodeId === '') this.unplaced += by;
    else this.#countOnNode(this.#tasksByNode, nodeId, by);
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
    if (this.#tasksByNode.has(nodeId) && !this.gateways.has(nodeId)) this.bare.add(nodeId);
    else this.bare.delete(nodeId);
  }
}

/** Whether the change is one of a live task that stays where it is: most are. */
function holdsSame(before: Task | null, after: Task | null): boolean {
  if (before === null || after === null) return false;
  if (isTerminalState(before.status.state) || isTerminalState(after.status.state)) return false;
  return before.networks === after.networks && before.nodeId === after.nodeId;
}

/** The leases of all networks. Get them by `view.derived(leasesOf)`. */
export class Leases implements Follower {
  readonly #networks = new Map<string, NetworkLeases>();

  constructor(view: StateView) {
    for (const node of view.all('node')) this.#countNode(node, 1);
    for (const task of view.all('task')) this.#countTask(task, 1);
    for (const service of view.all('service')) this.#countService(service, 1);
  }

  /** Good until the view changes. */
  on(networkId: string): NetworkLeases {
    return this.#networks.get(networkId) ?? new NetworkLeases();
  }

  changed({ table, before, after }: Change): void {
    if (table === 'task' && !holdsSame(before, after)) {
      this.#countTask(after, 1);
      this.#countTask(before, -1);
    } else if (table === 'node') {
      this.#countNode(after, 1);
      this.#countNode(before, -1);
    } else if (table === 'service') {
      this.#countService(after, 1);
      this.#countService(before, -1);
    }
  }

  #countTask(task: Task | null, by: 1 | -1): void {
    if (task === null || task.networks.length === 0) return;
    this.#each(task.networks, (leases, address) => leases.countTask(task, address, by));
  }

  #countNode(node: ClusterNode | null, by: 1 | -1): void {
    if (node === null) return;
    this.#each(node.attachments, (leases, address) => leases.countGateway(node.id, address, by));
    this.#each(node.containers ?? [], (leases, address) => leases.countHeld(address, by));
  }

  #countService(service: Service | null, by: 1 | -1): void {
    this.#each(service?.endpoint.virtualIps ?? [], (leases, address) => leases.countHeld(address, by));
  }

  #each(shown: readonly NetworkAttachment[], count: (leases: NetworkLeases, address: number) => void): void {
    for (const { networkId, address } of shown) {
      const number = parseAttachmentAddress(address);
      if (number === null) continue;
      const leases = this.on(networkId);
      count(leases, number);
      if (leases.isEmpty) this.#networks.delete(networkId);
      else this.#networks.set(networkId, leases);
    }
  }
}

/** Computes the leases of a view: for `view.derived`. */
export function leasesOf(view: StateView): Leases {
  return new Leases(view);
}
