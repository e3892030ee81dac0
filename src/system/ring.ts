/**
 * An io_uring: what is to be done with sockets goes to the kernel through a queue that both share, many things for one
 * call, and what came of it comes back through another.
 *
 * Owns the buffers that sockets are read into: one that came with a result belongs to who was told, until it is sent or
 * given back. Invariants: what is asked for is done in that order, so a descriptor that is closed here is not mistaken for
 * the next one of its number; everybody who asked is told how it ended; one turn of the event loop has a bounded number of rounds.
 *
 * @see io_uring(7), io_uring_setup(2), io_uring_enter(2)
 */
import { Slab } from '../base/slab.ts';
import { MSG_DONTWAIT, type Libc } from './libc.ts';
import { SOCKET_ADDRESS_BYTES } from './socket-address.ts';

// Read from the headers of Linux; the same on every processor that the library serves.
const IO_URING_SETUP = 425n;
const IO_URING_ENTER = 426n;
const IO_URING_REGISTER = 427n;
const IORING_SETUP_CQSIZE = 1 << 3;
const IORING_SETUP_SUBMIT_ALL = 1 << 7;
const IORING_SETUP_COOP_TASKRUN = 1 << 8;
/** Since Linux 6.0: a kernel that knows it has all that is used here. */
const IORING_SETUP_SINGLE_ISSUER = 1 << 12;
const IORING_ENTER_GETEVENTS = 1n;
const IORING_REGISTER_PBUF_RING = 22n;
const IORING_OFF_SQES = 0x1000_0000n;
const IORING_SQ_CQ_OVERFLOW = 1 << 1;
const IORING_OP_POLL_ADD = 6;
const IORING_OP_ASYNC_CANCEL = 14;
const IORING_OP_CONNECT = 16;
const IORING_OP_CLOSE = 19;
const IORING_OP_SEND = 26;
const IORING_OP_RECV = 27;
const IORING_POLL_ADD_MULTI = 1;
const IORING_RECVSEND_POLL_FIRST = 1;
const IOSQE_BUFFER_SELECT = 1 << 5;
const IOSQE_CQE_SKIP_SUCCESS = 1 << 6;
const IORING_CQE_F_BUFFER = 1 << 0;
const IORING_CQE_F_MORE = 1 << 1;
const IORING_CQE_F_SOCK_NONEMPTY = 1 << 2;
const MSG_NOSIGNAL = 0x4000;
const PROT_READ_WRITE = 3;
const MAP_SHARED_POPULATE = 0x8001;
const MAP_FAILED = 2n ** 64n - 1n;

/** Things to do that the kernel is told of at once, a power of two. */
const ASKED_MAX = 1024;
/** Results that wait here, a power of two; the kernel keeps further ones. */
const RESULTS_MAX = 4096;
/** Calls to the kernel in one turn of the event loop. */
const ROUNDS_MAX = 16;
/** Buffers that sockets are read into, a power of two. They take memory only as far as they were ever filled. */
const BUFFERS = 512;
/** Size of each buffer that sockets are read into by a ring. */
export const RING_BUFFER_BYTES = 16 * 1024;
const PAGE_BYTES = 4096;
const WORD_BYTES = 4;
/** Of `struct io_uring_params`, `io_uring_sqe`, `io_uring_cqe` and `io_uring_buf`. */
const PARAMS_WORDS = 30;
const ENTRY_WORDS = 16;
const RESULT_WORDS = 4;
const BUFFER_WORDS = 4;
const HIGH = 2 ** 32;

// Operations with their flags, the first word of an entry.
const QUIETLY = IOSQE_CQE_SKIP_SUCCESS << 8;
const RECEIVE_NOW = IORING_OP_RECV | (IOSQE_BUFFER_SELECT << 8);
const RECEIVE_LATER = RECEIVE_NOW | (IORING_RECVSEND_POLL_FIRST << 16);
const SEND_FLAGS = MSG_NOSIGNAL | MSG_DONTWAIT;

// What a result is of: the lower bits of its name, above which is the slot of who is told.
const RECEIVE = 0;
const SEND = 1;
const CONNECT = 2;
const HANG_UP = 3;
const KIND_BITS = 2;
/** Who hears of what is done for nobody: failures, as successes are not told. */
const NOBODY = -1;

/** Who is told of results: bytes, or an error's number below 0. */
export interface RingSocket {
  onConnected(result: number): void;
  /** `buffer` has `result` bytes if those are more than 0. Whether there are more to read already is `hasMore`. */
  onReceived(result: number, buffer: number, hasMore: boolean): void;
  /** Something is new with the connection: `flags` of poll(2), or an error's number below 0. */
  onHangUp(flags: number, isLast: boolean): void;
  /** `buffer` was for this socket, and is given back after this. */
  onSent(result: number, buffer: number): void;
}

/** A new ring; null where the kernel has none, an older one, or does not let this process use it. */
export function openRing(library: Libc): Ring | null {
  const { syscall, mmap, close } = library.functions;
  const params = new Uint32Array(PARAMS_WORDS);
  params[1] = RESULTS_MAX;
  params[2] =
    IORING_SETUP_CQSIZE | IORING_SETUP_SUBMIT_ALL | IORING_SETUP_COOP_TASKRUN | IORING_SETUP_SINGLE_ISSUER;
  const fd = Number(syscall(IO_URING_SETUP, BigInt(ASKED_MAX), library.addressOf(params), 0n, 0n, 0n, 0n));
  if (fd < 0) return null;
  const layout = layoutOf(params);
  const buffers = new ReceiveBuffers(library);
  const registration = library.addressOf(buffers.registration);
  const maps: Map[] = [];
  const map = (words: number, offset: bigint): boolean => {
    const length = BigInt(words * WORD_BYTES);
    const at = mmap(0n, length, PROT_READ_WRITE, MAP_SHARED_POPULATE, fd, offset);
    if (at !== MAP_FAILED) maps.push({ at, length });
    return at !== MAP_FAILED;
  };
  const isWhole =
    syscall(IO_URING_REGISTER, BigInt(fd), IORING_REGISTER_PBUF_RING, registration, 1n, 0n, 0n) === 0n &&
    map(Math.max(layout.indices + ASKED_MAX, layout.results + RESULTS_MAX * RESULT_WORDS), 0n) &&
    map(ASKED_MAX * ENTRY_WORDS, IORING_OFF_SQES);
  if (isWhole) return new Ring(library, fd, layout, maps, buffers);
  unmap(library, maps);
  close(fd);
  return null;
}

/** Memory that is shared with the kernel. */
interface Map {
  readonly at: bigint;
  readonly length: bigint;
}

function unmap(library: Libc, maps: readonly Map[]): void {
  for (const { at, length } of maps) library.functions.munmap(at, length);
}

/** Where things are in the memory of both queues, in words. */
type Layout = ReturnType<typeof layoutOf>;

/** Reads `struct io_uring_params`. */
function layoutOf(params: Uint32Array) {
  const word = (index: number): number => (params[index] ?? 0) / WORD_BYTES;
  return {
    askedTail: word(11),
    askedFlags: word(14),
    indices: word(16),
    resultsHead: word(20),
    resultsTail: word(21),
    results: word(25),
  };
}

/** The buffers, and the queue by which the kernel gets them. */
class ReceiveBuffers {
  readonly #bytes = Buffer.allocUnsafeSlow(BUFFERS * RING_BUFFER_BYTES);
  readonly #at: number;
  /** An address, a length and a number for each. */
  readonly #queue: Uint32Array;
  /** In a part of the first entry that the kernel does not read. */
  readonly #tail: Uint16Array;
  /** `struct io_uring_buf_reg` */
  readonly registration = new BigUint64Array(5);

  constructor(library: Libc) {
    this.#at = Number(library.addressOf(this.#bytes));
    const memory = new ArrayBuffer(BUFFERS * BUFFER_WORDS * WORD_BYTES + PAGE_BYTES);
    const at = library.addressOf(memory);
    const offset = Number(-at & BigInt(PAGE_BYTES - 1));
    this.#queue = new Uint32Array(memory, offset, BUFFERS * BUFFER_WORDS);
    this.#tail = new Uint16Array(memory, offset + 14, 1);
    this.registration[0] = at + BigInt(offset);
    this.registration[1] = BigInt(BUFFERS);
    for (let buffer = 0; buffer < BUFFERS; buffer++) this.giveBack(buffer);
  }

  addressOf(buffer: number): number {
    return this.#at + buffer * RING_BUFFER_BYTES;
  }

  bytesOf(buffer: number, start: number, end: number): Buffer {
    const from = buffer * RING_BUFFER_BYTES;
    return this.#bytes.subarray(from + start, from + end);
  }

  giveBack(buffer: number): void {
    const tail = this.#tail[0] ?? 0;
    const entry = (tail & (BUFFERS - 1)) * BUFFER_WORDS;
    const address = this.addressOf(buffer);
    this.#queue[entry] = address;
    this.#queue[entry + 1] = address / HIGH;
    this.#queue[entry + 2] = RING_BUFFER_BYTES;
    this.#queue[entry + 3] = buffer;
    this.#tail[0] = tail + 1;
  }
}

/**
 * A ring of this thread. Results come in turns of its event loop.
 *
 * What can wait long has a name, for {@link Ring.cancel}; a descriptor is in use until that has ended, closed or not.
 */
export class Ring {
  readonly #library: Libc;
  readonly #fd: number;
  readonly #layout: Layout;
  readonly #maps: readonly Map[];
  readonly #queues: Int32Array;
  readonly #entries: Int32Array;
  readonly #buffers: ReceiveBuffers;
  readonly #users = new Slab<RingSocket>();
  readonly #leave: () => void;
  readonly #submitAll = (): void => {
    if (this.#asked > 0) this.#submit();
    // It had no memory for all: once more, when others had their turn.
    this.#willSubmit = this.#asked > 0;
    if (this.#willSubmit) setImmediate(this.#submitAll);
  };
  /** How many things were ever asked for, in 32 bits. */
  #tail = 0;
  /** Those that the kernel was not told yet. */
  #asked = 0;
  #willSubmit = false;
  #isOpen = true;
  /** One for each entry, until the kernel has read both. */
  readonly #addresses = Buffer.alloc(ASKED_MAX * SOCKET_ADDRESS_BYTES);
  readonly #addressesAt: number;

  constructor(library: Libc, fd: number, layout: Layout, maps: readonly Map[], buffers: ReceiveBuffers) {
    this.#library = library;
    this.#fd = fd;
    this.#layout = layout;
    this.#maps = maps;
    this.#buffers = buffers;
    const [queues, entries] = maps.map(({ at, length }) => library.memoryAt(at, Number(length)));
    this.#queues = new Int32Array(queues as ArrayBuffer);
    this.#entries = new Int32Array(entries as ArrayBuffer);
    for (let index = 0; index < ASKED_MAX; index++) this.#queues[layout.indices + index] = index;
    this.#addressesAt = Number(library.addressOf(this.#addresses));
    this.#leave = library.onReadable(fd, () => this.#turn());
  }

  /** Connects to an address of the system's form. */
  connect(fd: number, address: Uint8Array, user: RingSocket): number {
    const name = this.#name(user, CONNECT);
    const at = (this.#tail & (ASKED_MAX - 1)) * SOCKET_ADDRESS_BYTES;
    this.#addresses.set(address, at);
    this.#ask(IORING_OP_CONNECT, fd, address.length, this.#addressesAt + at, 0, 0, name);
    return name;
  }

  /** Reads once, when there is something; `isReady`: there is already. */
  receive(fd: number, isReady: boolean, user: RingSocket): number {
    const name = this.#name(user, RECEIVE);
    this.#ask(isReady ? RECEIVE_NOW : RECEIVE_LATER, fd, 0, 0, 0, 0, name);
    return name;
  }

  /** Sends the first `bytes` of `buffer`, or as many of them as are taken at once. */
  send(fd: number, buffer: number, bytes: number, user: RingSocket): void {
    const at = this.#buffers.addressOf(buffer);
    this.#ask(IORING_OP_SEND, fd, 0, at, bytes, SEND_FLAGS, this.#name(user, SEND), buffer);
  }

  /** Tells of ends and breaks, the first time of those that are there. */
  watchHangUps(fd: number, user: RingSocket): number {
    const name = this.#name(user, HANG_UP);
    this.#ask(IORING_OP_POLL_ADD, fd, 0, 0, IORING_POLL_ADD_MULTI, 0, name);
    return name;
  }

  /** Ends what waits under `name`: its user is told, of this or of a result that was there before. */
  cancel(name: number): void {
    this.#ask(IORING_OP_ASYNC_CANCEL | QUIETLY, -1, 0, name, 0, 0, NOBODY);
  }

  /** Closes the descriptor when all that was asked for before is done. */
  closeSocket(fd: number): void {
    this.#ask(IORING_OP_CLOSE | QUIETLY, fd, 0, 0, 0, 0, NOBODY);
  }

  bytesOf(buffer: number, start: number, end: number): Buffer {
    return this.#buffers.bytesOf(buffer, start, end);
  }

  giveBack(buffer: number): void {
    this.#buffers.giveBack(buffer);
  }

  /** Does what was asked for, and ends: nothing is done, and nobody told anything, any more. */
  close(): void {
    if (!this.#isOpen) return;
    this.#submit();
    this.#asked = 0;
    this.#isOpen = false;
    this.#leave();
    this.#library.functions.close(this.#fd);
    unmap(this.#library, this.#maps);
  }

  #name(user: RingSocket, kind: number): number {
    return (this.#users.add(user) << KIND_BITS) | kind;
  }

  /** Writes `struct io_uring_sqe`; the kernel reads it when this turn is over, or when there is no room for another. */
  #ask(
    operation: number,
    fd: number,
    offset: number,
    address: number,
    length: number,
    flags: number,
    name: number,
    buffer = 0,
  ): void {
    // The queues are gone with it.
    if (!this.#isOpen) return;
    if (!this.#willSubmit) {
      this.#willSubmit = true;
      queueMicrotask(this.#submitAll);
    }
    const entries = this.#entries;
    const at = (this.#tail & (ASKED_MAX - 1)) * ENTRY_WORDS;
    entries[at] = operation;
    entries[at + 1] = fd;
    entries[at + 2] = offset;
    entries[at + 4] = address;
    entries[at + 5] = address / HIGH;
    entries[at + 6] = length;
    entries[at + 7] = flags;
    entries[at + 8] = name;
    entries[at + 9] = buffer;
    this.#tail = (this.#tail + 1) | 0;
    this.#queues[this.#layout.askedTail] = this.#tail;
    this.#asked++;
    while (this.#asked === ASKED_MAX) this.#submit();
  }

  /** Tells the kernel, which does at once what it can. */
  #submit(): void {
    const { syscall } = this.#library.functions;
    const fd = BigInt(this.#fd);
    const taken = syscall(IO_URING_ENTER, fd, BigInt(this.#asked), 0n, IORING_ENTER_GETEVENTS, 0n, 0n);
    this.#asked -= Math.max(Number(taken), 0);
  }

  #turn(): void {
    this.#willSubmit = true;
    try {
      for (let round = 0; round < ROUNDS_MAX; round++) {
        this.#tell();
        if (!this.#isOpen) return;
        // Results for which there was no room come with a call, too.
        const isOverflowing = ((this.#queues[this.#layout.askedFlags] ?? 0) & IORING_SQ_CQ_OVERFLOW) !== 0;
        if (this.#asked === 0 && !isOverflowing) break;
        this.#submit();
      }
    } finally {
      this.#submitAll();
    }
  }

  /** Tells the results that are there. */
  #tell(): void {
    const queues = this.#queues;
    const { resultsHead, resultsTail, results } = this.#layout;
    const tail = Atomics.load(queues, resultsTail);
    for (let head = queues[resultsHead] ?? 0; head !== tail && this.#isOpen; head = (head + 1) | 0) {
      const at = results + (head & (RESULTS_MAX - 1)) * RESULT_WORDS;
      const name = queues[at] ?? NOBODY;
      const sent = queues[at + 1] ?? 0;
      const result = queues[at + 2] ?? 0;
      const flags = queues[at + 3] ?? 0;
      queues[resultsHead] = head + 1;
      const slot = name >> KIND_BITS;
      const user = this.#users.get(slot);
      if (user === undefined) continue;
      const isLast = (flags & IORING_CQE_F_MORE) === 0;
      if (isLast) this.#users.remove(slot);
      switch (name & (2 ** KIND_BITS - 1)) {
        case RECEIVE:
          if (result <= 0 && (flags & IORING_CQE_F_BUFFER) !== 0) this.#buffers.giveBack(flags >>> 16);
          user.onReceived(result, flags >>> 16, (flags & IORING_CQE_F_SOCK_NONEMPTY) !== 0);
          break;
        case SEND:
          user.onSent(result, sent);
          this.#buffers.giveBack(sent);
          break;
        case CONNECT:
          user.onConnected(result);
          break;
        default:
          user.onHangUp(result, isLast);
      }
    }
  }
}
