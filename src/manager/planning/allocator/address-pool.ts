/**
 * Address allocation within one network, for the duration of one plan and on top of the leases in the view.
 * Invariants:
 * - An address that a task, node or service holds is not allocated.
 * - The network and broadcast addresses are never allocated.
 * - The address of a terminated task is reused only when no other is free, least recently freed first.
 *   The exception is the task that takes its container over.
 * - Tasks get addresses upward from the last one allocated; nodes and services get theirs from the top of the range.
 * - Only an explicitly requested address may lie outside the network's IP range, or be a reserved one.
 */
import { lastAddress, type Ipv4Block } from './ipv4.ts';
import { type AddressRange, isInRange, type NetworkLeases } from './leases.ts';

export class AddressPool {
  readonly #leases: NetworkLeases;
  readonly #subnet: Ipv4Block;
  /** The allocatable addresses. */
  readonly #range: AddressRange;
  readonly #taken = new Set<number>();
  readonly #reserved: ReadonlySet<number>;
  #free: number;
  /** The last address allocated to a task. */
  #cursor: number;
  /** Upper bound of the unused addresses. */
  #top: number;
  /** Addresses of terminated tasks, as a stack. Null until the unused addresses run out. */
  #reusable: number[] | null = null;

  /** `part` is the IP range within `subnet` to allocate from. */
  constructor(leases: NetworkLeases, subnet: Ipv4Block, part: Ipv4Block, reserved: ReadonlySet<number>) {
    const first = Math.max(subnet.first + 1, part.first);
    const last = Math.min(lastAddress(subnet) - 1, lastAddress(part));
    this.#leases = leases;
    this.#subnet = subnet;
    this.#range = { first, last };
    this.#free = last - first + 1 - leases.heldIn(this.#range);
    this.#reserved = reserved;
    for (const address of reserved)
      if (isInRange(address, this.#range) && !leases.isHeld(address)) this.#free--;
    this.#cursor = leases.lastAllocatedIn(this.#range) ?? last;
    this.#top = last;
  }

  /** The number of addresses that can still be allocated. */
  get free(): number {
    return this.#free;
  }

  /** Allocates an address for a task, `preferred` if that is free; null if none is free. */
  takeForTask(preferred: number | null = null): number | null {
    if (preferred !== null && !this.#isHeld(preferred) && this.#isDynamic(preferred))
      return this.#take(preferred);
    const { first, last } = this.#range;
    const count = last - first + 1;
    for (let step = 1; step <= count && this.#reusable === null; step++) {
      const address = first + ((this.#cursor - first + step) % count);
      if (!this.#isUnused(address)) continue;
      this.#cursor = address;
      return this.#take(address);
    }
    return this.#reuse();
  }

  /** Allocates a specific address anywhere in the subnet, or returns why it is unavailable. */
  takeExactly(address: number): 'taken' | 'held' | 'outside' {
    if (address <= this.#subnet.first || address >= lastAddress(this.#subnet)) return 'outside';
    if (this.#isHeld(address)) return 'held';
    this.#take(address);
    return 'taken';
  }

  /** Allocates a node's gateway or a service's VIP from the top of the range; null if none is free. */
  takeFromTop(): number | null {
    for (; this.#top >= this.#range.first; this.#top--)
      if (this.#isUnused(this.#top)) return this.#take(this.#top);
    return this.#reuse();
  }

  /** Releases an address that was allocated in this plan. */
  release(address: number): void {
    if (!this.#taken.delete(address) || !this.#isDynamic(address)) return;
    this.#free++;
    this.#top = Math.max(this.#top, address);
    this.#reusable?.push(address);
  }

  #isDynamic(address: number): boolean {
    return isInRange(address, this.#range) && !this.#reserved.has(address);
  }

  #isHeld(address: number): boolean {
    return this.#taken.has(address) || this.#leases.isHeld(address);
  }

  #isUnused(address: number): boolean {
    return !this.#isHeld(address) && !this.#leases.isFreed(address) && this.#isDynamic(address);
  }

  #take(address: number): number {
    this.#taken.add(address);
    if (this.#isDynamic(address)) this.#free--;
    return address;
  }

  #reuse(): number | null {
    this.#reusable ??= this.#leases.freedIn(this.#range);
    for (let address = this.#reusable.pop(); address !== undefined; address = this.#reusable.pop())
      if (!this.#isHeld(address) && this.#isDynamic(address)) return this.#take(address);
    return null;
  }
}
