/**
 * An epoll instance of our own, which the event loop watches: for many descriptors at little cost each.
 *
 * Owns what it watches: {@link Epoll.release} alone closes a descriptor, once. Events name a slot and
 * who had it, so one that was on its way when its descriptor was closed, and perhaps opened again for another, finds
 * nobody. One turn takes a bounded number of events.
 */
import { Slab } from '../base/slab.ts';
import type { Libc } from './libc.ts';

// Read from the headers of Linux; the same on every processor that the library serves.
export const EPOLLIN = 0x1;
export const EPOLLOUT = 0x4;
export const EPOLLERR = 0x8;
export const EPOLLHUP = 0x10;
export const EPOLLRDHUP = 0x2000;
export const EPOLLET = 0x8000_0000;
const EPOLL_CLOEXEC = 0o2000000;
const EPOLL_CTL_ADD = 1;
const EPOLL_CTL_DEL = 2;
const EPOLL_CTL_MOD = 3;

/** `struct epoll_event` in words of 32 bits: what happened, then two of ours. Packed on one processor only. */
const EVENT_WORDS = process.arch === 'x64' ? 3 : 4;
const SLOT_AT = EVENT_WORDS - 2;
const NUMBER_AT = EVENT_WORDS - 1;
const NUMBER_MAX = 2 ** 31 - 1;
/** Events taken in one turn of the event loop. */
const EVENTS_MAX = 64;

/** A descriptor with who wants to know of it. */
export interface EpollTarget {
  /** -1 once it is closed; only the watcher says so. */
  fd: number;
  /** The watcher's own: where it is, and a number that the next one there has not; 0 while it is not watched. */
  watchSlot: number;
  watchNumber: number;
  onEvent(flags: number): void;
}

/** Watches descriptors, and closes them. */
export class Epoll {
  readonly #library: Libc;
  readonly #watched = new Slab<EpollTarget>();
  readonly #events = new Uint32Array(EVENTS_MAX * EVENT_WORDS);
  readonly #eventsAt: bigint;
  /** For what is said to the kernel. */
  readonly #event = new Uint32Array(EVENT_WORDS);
  readonly #eventAt: bigint;
  #epoll = -1;
  #leave: (() => void) | null = null;
  #lastNumber = 0;

  constructor(library: Libc) {
    this.#library = library;
    this.#eventsAt = library.addressOf(this.#events);
    this.#eventAt = library.addressOf(this.#event);
  }

  /** Tells `watched` of events from now on; false where the kernel cannot. */
  add(watched: EpollTarget, flags: number): boolean {
    if (this.#epoll < 0 && !this.#open()) return false;
    this.#lastNumber = (this.#lastNumber % NUMBER_MAX) + 1;
    watched.watchNumber = this.#lastNumber;
    watched.watchSlot = this.#watched.add(watched);
    if (this.#control(EPOLL_CTL_ADD, watched, flags)) return true;
    this.#forget(watched);
    return false;
  }

  /** Has `flags` told from now on, and once more those that hold already. */
  again(watched: EpollTarget, flags: number): void {
    this.#control(EPOLL_CTL_MOD, watched, flags);
  }

  /** Closes the descriptor; no event of it is told any more. */
  release(watched: EpollTarget): void {
    const { fd } = watched;
    if (fd < 0) return;
    watched.fd = -1;
    this.#forget(watched);
    this.#library.functions.close(fd);
  }

  /** As {@link release}, for a descriptor that another process may share: closing alone leaves that one in the epoll set. */
  releaseShared(watched: EpollTarget): void {
    if (watched.fd >= 0 && watched.watchNumber > 0) this.#control(EPOLL_CTL_DEL, watched, 0);
    this.release(watched);
  }

  /** Closes everything. */
  close(): void {
    for (const watched of this.#watched.all()) this.release(watched);
    if (this.#epoll < 0) return;
    this.#leave?.();
    this.#library.functions.close(this.#epoll);
    this.#epoll = -1;
  }

  #forget(watched: EpollTarget): void {
    if (watched.watchNumber > 0) this.#watched.remove(watched.watchSlot);
    watched.watchNumber = 0;
  }

  #open(): boolean {
    const epoll = this.#library.functions.epoll_create1(EPOLL_CLOEXEC);
    if (epoll < 0) return false;
    this.#epoll = epoll;
    this.#leave = this.#library.onReadable(epoll, () => this.#turn());
    return true;
  }

  #control(operation: number, watched: EpollTarget, flags: number): boolean {
    this.#event[0] = flags;
    this.#event[SLOT_AT] = watched.watchSlot;
    this.#event[NUMBER_AT] = watched.watchNumber;
    return this.#library.functions.epoll_ctl(this.#epoll, operation, watched.fd, this.#eventAt) === 0;
  }

  #turn(): void {
    const count = this.#library.functions.epoll_wait(this.#epoll, this.#eventsAt, EVENTS_MAX, 0);
    for (let at = 0; at < count * EVENT_WORDS; at += EVENT_WORDS) {
      const watched = this.#watched.get(this.#events[at + SLOT_AT] ?? 0);
      if (watched !== undefined && watched.watchNumber === this.#events[at + NUMBER_AT]) {
        watched.onEvent(this.#events[at] ?? 0);
      }
    }
  }
}
