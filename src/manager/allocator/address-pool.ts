/**
 * The addresses of one network: which to hand out next.
 *
 * Owns: what one plan has taken, on top of the leases of the view.
 * Invariants: an address is held by one task, node or service at a time; the network and broadcast addresses are
 * never handed out; an address that an ended task still shows is used only when no other is free, the longest-free
 * first; tasks take addresses upward from the last one given, nodes and services take theirs from the top; only an
 * address that was asked for by itself lies outside the network's range.
 */
import { lastAddress, type Ipv4Block } from './ipv4.ts';
import { type AddressRange, isInRange, type NetworkLeases } from './leases.ts';

/** Addresses of one network. */
export class AddressPool {
  readonly #leases: NetworkLeases;
  readonly #subnet: Ipv4Block;
  /** What is handed out. */
  readonly #range: AddressRange;
  readonly #taken = new Set<number>();
  #free: number;
  /** The last address given to a task. */
  #cursor: number;
  /** No address above it is unused. */
  #top: number;
  /** Once no address is unused: those of ended tasks, the next one last. */
  #reusable: number[] | null = null;

  /** `part`: what of `subnet` to hand out. */
  constructor(leases: NetworkLeases, subnet: Ipv4Block, part: Ipv4Block) {
    const first = Math.max(subnet.first + 1, part.first);
    const last = Math.min(lastAddress(subnet) - 1, lastAddress(part));
    this.#leases = leases;
    this.#subnet = subnet;
    this.#range = { first, last };
    this.#free = last - first + 1 - leases.heldIn(this.#range);
    this.#cursor = leases.lastGivenIn(this.#range) ?? last;
    this.#top = last;
  }

  /** Addresses that can still be handed out. */
  get free(): number {
    return this.#free;
  }

  /** An address for a task, or null when none is free. */
  takeForTask(): number | null {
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

  /** The address `address` itself, wherever it lies in the subnet; says why it cannot be had. */
  takeExactly(address: number): 'taken' | 'held' | 'outside' {
    if (address <= this.#subnet.first || address >= lastAddress(this.#subnet)) return 'outside';
    if (this.#isHeld(address)) return 'held';
    this.#take(address);
    return 'taken';
  }

  /** An address for a node (its gateway) or a service (its virtual address), from the top; null when none is free. */
  takeLasting(): number | null {
    for (; this.#top >= this.#range.first; this.#top--)
      if (this.#isUnused(this.#top)) return this.#take(this.#top);
    return this.#reuse();
  }

  /** Gives back an address taken in this plan. */
  release(address: number): void {
    if (!this.#taken.delete(address) || !isInRange(address, this.#range)) return;
    this.#free++;
    this.#top = Math.max(this.#top, address);
    this.#reusable?.push(address);
  }

  #isHeld(address: number): boolean {
    return this.#taken.has(address) || this.#leases.isHeld(address);
  }

  #isUnused(address: number): boolean {
    return !this.#isHeld(address) && !this.#leases.isFreed(address);
  }

  #take(address: number): number {
    this.#taken.add(address);
    if (isInRange(address, this.#range)) this.#free--;
    return address;
  }

  #reuse(): number | null {
    this.#reusable ??= this.#leases.freedIn(this.#range);
    for (let address = this.#reusable.pop(); address !== undefined; address = this.#reusable.pop())
      if (!this.#isHeld(address)) return this.#take(address);
    return null;
  }
}
