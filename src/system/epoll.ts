/**
 * An epoll instance, nested in the event loop, for handling many descriptors cheaply.
 *
 * It owns its descriptors: only {@link Epoll.release} closes one. Each event carries a slot and a generation, so a
 * stale event for a descriptor that was closed, and perhaps reused, is ignored. Each event loop iteration handles a
 * bounded number of events.
 */
import { Slab } from '../base/slab.ts';
import type { Libc } from './libc.ts';

// From the Linux headers; the same on x86-64 and arm64.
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

/** `struct epoll_event` in 32-bit words: the flags, then slot and generation. It is packed only on x86-64. */
const EVENT_WORDS = process.arch === 'x64' ? 3 : 4;
const SLOT_AT = EVENT_WORDS - 2;
const GENERATION_AT = EVENT_WORDS - 1;
const GENERATION_MAX = 2 ** 31 - 1;
/** Events handled per event loop iteration. */
const EVENTS_MAX = 64;

/** A descriptor and its event handler. */
export interface EpollTarget {
  /** Set to -1 by {@link Epoll} when it closes the descriptor. */
  fd: number;
  /** Managed by {@link Epoll}: the slot, and a generation that is 0 while the target is not registered. */
  slot: number;
  generation: number;
  onEvent(flags: number): void;
}

export class Epoll {
  readonly #library: Libc;
  readonly #watched = new Slab<EpollTarget>();
  readonly #events = new Uint32Array(EVENTS_MAX * EVENT_WORDS);
  readonly #eventsAt: bigint;
  /** Scratch buffer for `epoll_ctl`. */
  readonly #event = new Uint32Array(EVENT_WORDS);
  readonly #eventAt: bigint;
  #epoll = -1;
  #stopPolling: (() => void) | null = null;
  #lastGeneration = 0;

  constructor(library: Libc) {
    this.#library = library;
    this.#eventsAt = library.addressOf(this.#events);
    this.#eventAt = library.addressOf(this.#event);
  }

  /** Registers `watched` for the events in `flags`. Returns false if the kernel rejects that. */
  add(watched: EpollTarget, flags: number): boolean {
    if (this.#epoll < 0 && !this.#open()) return false;
    this.#lastGeneration = (this.#lastGeneration % GENERATION_MAX) + 1;
    watched.generation = this.#lastGeneration;
    watched.slot = this.#watched.add(watched);
    if (this.#control(EPOLL_CTL_ADD, watched, flags)) return true;
    this.#forget(watched);
    return false;
  }

  /** Replaces the event mask. Conditions that already hold are reported again. */
  modify(watched: EpollTarget, flags: number): void {
    this.#control(EPOLL_CTL_MOD, watched, flags);
  }

  /** Closes the descriptor; no further events are delivered for it. */
  release(watched: EpollTarget): void {
    const { fd } = watched;
    if (fd < 0) return;
    watched.fd = -1;
    this.#forget(watched);
    this.#library.functions.close(fd);
  }

  /** As {@link release}, for a descriptor that another process may share: closing alone leaves that one in the epoll set. */
  releaseShared(watched: EpollTarget): void {
    if (watched.fd >= 0 && watched.generation > 0) this.#control(EPOLL_CTL_DEL, watched, 0);
    this.release(watched);
  }

  /** Closes all descriptors and the epoll instance. */
  close(): void {
    for (const watched of this.#watched.all()) this.release(watched);
    if (this.#epoll < 0) return;
    this.#stopPolling?.();
    this.#library.functions.close(this.#epoll);
    this.#epoll = -1;
  }

  #forget(watched: EpollTarget): void {
    if (watched.generation > 0) this.#watched.remove(watched.slot);
    watched.generation = 0;
  }

  #open(): boolean {
    const epoll = this.#library.functions.epoll_create1(EPOLL_CLOEXEC);
    if (epoll < 0) return false;
    this.#epoll = epoll;
    this.#stopPolling = this.#library.onReadable(epoll, () => this.#dispatch());
    return true;
  }

  #control(operation: number, watched: EpollTarget, flags: number): boolean {
    this.#event[0] = flags;
    this.#event[SLOT_AT] = watched.slot;
    this.#event[GENERATION_AT] = watched.generation;
    return this.#library.functions.epoll_ctl(this.#epoll, operation, watched.fd, this.#eventAt) === 0;
  }

  #dispatch(): void {
    const count = this.#library.functions.epoll_wait(this.#epoll, this.#eventsAt, EVENTS_MAX, 0);
    for (let at = 0; at < count * EVENT_WORDS; at += EVENT_WORDS) {
      const watched = this.#watched.get(this.#events[at + SLOT_AT] ?? 0);
      if (watched !== undefined && watched.generation === this.#events[at + GENERATION_AT]) {
        watched.onEvent(this.#events[at] ?? 0);
      }
    }
  }
}
