/**
 * One connection of a relay, and what happens between two that are joined.
 *
 * Each pair of joined sockets is two directions of the same kind:
 *
 * | the source | the other side | then |
 * |---|---|---|
 * | has bytes | takes all | the source is read on |
 * | has bytes | takes a part | the rest is kept, and the source not read until it is gone |
 * | has ended | owes nothing | the other side is told; when both directions have ended, both are closed |
 * | is broken | | both are gone at once, the other side by a reset |
 *
 * Invariants: a side that owes bytes is the only reason not to read the other; descriptors are closed by the
 * watcher, the pipes of a socket with it; work for one event is bounded.
 */
import { getSystemErrorName } from 'node:util';
import { SOCK_CLOEXEC, SOCK_NONBLOCK, SOCK_STREAM, EAGAIN, SOL_SOCKET } from '../../system/libc.ts';
import { socketAddressBytes } from '../../system/socket-address.ts';
import {
  EPOLLERR,
  EPOLLET,
  EPOLLHUP,
  EPOLLIN,
  EPOLLOUT,
  EPOLLRDHUP,
  type EpollTarget,
} from '../../system/epoll.ts';
import type { SocketEndpoint } from '../proxy-protocol.ts';
import {
  BUFFER_BYTES,
  endOf,
  IPPROTO_TCP,
  keepAlive,
  type RelayContext,
  setOption,
  SO_LINGER,
  type SystemAddress,
  TCP_NODELAY,
} from './context.ts';
import { type DialOutcome, outcomeOf, type TcpSocket } from '../tcp-sockets.ts';

// Read from the headers of Linux; the same on every processor that the library serves.
const EINPROGRESS = 115;
const SHUT_WR = 1;
const SPLICE_F_NONBLOCK = 2;
const F_SETPIPE_SZ = 1031;
const O_NONBLOCK = SOCK_NONBLOCK;
const O_CLOEXEC = SOCK_CLOEXEC;

/** Bytes moved for one event; the rest has its turn after other events. */
const EVENT_BYTES = 512 * 1024;
/** Size of the pipe for a direction that carries much. */
const PIPE_BYTES = 512 * 1024;
/** Directions that have a pipe at a time: what slow readers leave in pipes is the kernel's memory. */
const PIPES_MAX = 128;
/** Full buffers after which a direction gets a pipe: bytes then stay in the kernel. */
const FULL_BUFFERS_MAX = 8;

const EVERYTHING = EPOLLIN + EPOLLOUT + EPOLLRDHUP + EPOLLET;
const LAST_WORDS = EPOLLRDHUP | EPOLLHUP | EPOLLERR;

const BUFFER_SIZE = BigInt(BUFFER_BYTES);
const SPLICED_SIZE = BigInt(EVENT_BYTES);
const NONE = -1;

/** Descriptors of a pipe, and how much is in it. */
interface Pipe {
  readonly output: number;
  readonly input: number;
  bytes: number;
}

/** A client's connection, or one to a task. */
export class RelaySocket implements TcpSocket, EpollTarget {
  readonly #kit: RelayContext;
  /** Its number among all sockets; none when it is gone. */
  #slot: number;
  /** Set while it is being connected. */
  #onOutcome: ((outcome: DialOutcome) => void) | null;
  #peer: RelaySocket | null = null;
  /** What it has not taken yet. */
  #kept: Buffer | null = null;
  /** The way to it, once it was sent much. */
  #pipe: Pipe | null = null;
  #fullBuffers = 0;
  #written = false;
  /** Whether it has the options of a lasting connection; a client's has them from its listener. */
  #stays: boolean;
  /** Whether it has said all. */
  #ended = false;
  fd: number;
  watchSlot = 0;
  watchNumber = 0;
  onGone: (() => void) | null = null;

  constructor(kit: RelayContext, fd: number, onOutcome: ((outcome: DialOutcome) => void) | null) {
    this.#kit = kit;
    this.fd = fd;
    this.#onOutcome = onOutcome;
    this.#stays = onOutcome === null;
    this.#slot = kit.sockets.add(this);
  }

  get remote(): SocketEndpoint {
    return endOf(this.#kit, this.fd, 'getpeername');
  }

  get local(): SocketEndpoint {
    return endOf(this.#kit, this.fd, 'getsockname');
  }

  /** Begins to connect to `address`, unless it was reset meanwhile. */
  dial({ family, at }: SystemAddress): void {
    if (this.#onOutcome === null) return;
    const { library, watcher } = this.#kit;
    const { functions } = library;
    this.fd = functions.socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    const begun =
      this.fd >= 0 &&
      (functions.connect(this.fd, at, socketAddressBytes(family)) === 0 || library.errno() === EINPROGRESS);
    if (!begun) {
      this.refuse(outcomeOf(getSystemErrorName(-library.errno())));
      return;
    }
    if (!watcher.add(this, EVERYTHING)) this.refuse('own-failure');
  }

  /** Sets the options that matter only to a connection that lasts: the first bytes are never held back. */
  stay(): void {
    if (this.#stays || this.fd < 0) return;
    this.#stays = true;
    setOption(this.#kit, this.fd, IPPROTO_TCP, TCP_NODELAY, 1);
    keepAlive(this.#kit, this.fd);
  }

  /** Says in a later turn that it could not be connected. */
  refuse(outcome: DialOutcome): void {
    setImmediate(() => this.#settle(outcome));
  }

  join(upstream: RelaySocket, first: Buffer | null): void {
    this.#peer = upstream;
    upstream.#peer = this;
    if (first !== null) {
      first.copy(this.#kit.buffer);
      upstream.#take(first.length);
    }
    if (this.fd < 0 || !this.#kit.watcher.add(this, EVERYTHING)) this.reset();
  }

  reset(): void {
    this.#onOutcome = null;
    this.#break(true);
  }

  /** This connection broke, or is to be broken (`isReset`), which breaks the other. */
  #break(isReset = false): void {
    const peer = this.#peer;
    this.#release(isReset);
    if (peer !== null) peer.#release(true);
  }

  onEvent(flags: number): void {
    if (this.#onOutcome !== null)
      this.#settle((flags & (EPOLLERR | EPOLLHUP)) === 0 ? 'connected' : 'failed');
    const peer = this.#peer;
    if (peer === null) return;
    // A break shows when it is read; where nothing is to be read, only here.
    if ((flags & EPOLLERR) !== 0 && (this.#ended || peer.#owes)) {
      this.#break();
      return;
    }
    if ((flags & EPOLLOUT) !== 0 && this.#owes) this.#takeRest();
    if ((flags & (EPOLLIN | LAST_WORDS)) !== 0) this.#giveAll((flags & LAST_WORDS) !== 0);
  }

  get #owes(): boolean {
    return this.#kept !== null || (this.#pipe !== null && this.#pipe.bytes > 0);
  }

  #settle(outcome: DialOutcome): void {
    const onOutcome = this.#onOutcome;
    this.#onOutcome = null;
    if (outcome !== 'connected') this.#release(false);
    onOutcome?.(outcome);
  }

  /**
   * Gives the other side what there is to read. Fewer bytes than were asked for are the last for now, unless an end
   * may follow them (`toTheEnd`), of which no further event would tell.
   */
  #giveAll(toTheEnd: boolean): void {
    const peer = this.#peer;
    if (peer === null || this.#ended) return;
    for (let moved = 0; moved < EVENT_BYTES; ) {
      if (peer.#owes) return;
      const bytes = peer.#pipe === null ? this.#read() : this.#readInto(peer.#pipe);
      if (bytes <= 0) {
        if (bytes === 0) this.#end(peer);
        else if (this.#kit.library.errno() !== EAGAIN) this.#break();
        return;
      }
      const isAll = peer.#pipe === null && bytes < BUFFER_BYTES && !toTheEnd;
      if (!peer.#take(bytes) || isAll) return;
      moved += bytes;
    }
    this.#kit.watcher.again(this, EVERYTHING);
  }

  #read(): number {
    const { library, bufferAt } = this.#kit;
    return library.functions.read(this.fd, bufferAt, BUFFER_SIZE);
  }

  #readInto(pipe: Pipe): number {
    const { functions } = this.#kit.library;
    return functions.splice(this.fd, 0n, pipe.input, 0n, SPLICED_SIZE, SPLICE_F_NONBLOCK);
  }

  /** Takes the `bytes` that were read for it; whether all of them. */
  #take(bytes: number): boolean {
    if (this.#written) this.stay();
    this.#written = true;
    if (this.#pipe !== null) {
      this.#pipe.bytes = bytes;
      return this.#empty(this.#pipe);
    }
    const { library, buffer, bufferAt } = this.#kit;
    const sent = library.functions.write(this.fd, bufferAt, BigInt(bytes));
    if (sent < 0 && library.errno() !== EAGAIN) {
      this.#break();
      return false;
    }
    if (sent < bytes) this.#kept = Buffer.from(buffer.subarray(Math.max(sent, 0), bytes));
    if (bytes === BUFFER_BYTES && ++this.#fullBuffers >= FULL_BUFFERS_MAX && sent === bytes) this.#openPipe();
    return sent === bytes;
  }

  /** It can take more of what is kept for it; when that is gone, the other side is heard again. */
  #takeRest(): void {
    const { library } = this.#kit;
    if (this.#kept !== null) {
      const sent = library.functions.write(this.fd, this.#kept, BigInt(this.#kept.length));
      if (sent < 0 && library.errno() !== EAGAIN) {
        this.#break();
        return;
      }
      this.#kept = sent === this.#kept.length ? null : this.#kept.subarray(Math.max(sent, 0));
    }
    if (this.#pipe !== null) this.#empty(this.#pipe);
    if (this.#peer !== null && !this.#owes) this.#peer.#giveAll(true);
  }

  /** Whether everything in `pipe` was taken. */
  #empty(pipe: Pipe): boolean {
    const { library } = this.#kit;
    while (pipe.bytes > 0) {
      const bytes = BigInt(pipe.bytes);
      const sent = library.functions.splice(pipe.output, 0n, this.fd, 0n, bytes, SPLICE_F_NONBLOCK);
      if (sent > 0) {
        pipe.bytes -= sent;
        continue;
      }
      if (library.errno() !== EAGAIN) this.#break();
      return false;
    }
    return true;
  }

  #openPipe(): void {
    const ends = new Int32Array(2);
    const { functions } = this.#kit.library;
    if (this.#kit.pipes >= PIPES_MAX || functions.pipe2(ends, O_NONBLOCK | O_CLOEXEC) !== 0) return;
    this.#kit.pipes++;
    const [output = -1, input = -1] = ends;
    // Where the user has too many of these already, it stays as it is.
    functions.fcntl(output, F_SETPIPE_SZ, PIPE_BYTES);
    this.#pipe = { output, input, bytes: 0 };
  }

  /** This one has said all, and `peer` has taken it: an end is read only then. */
  #end(peer: RelaySocket): void {
    this.#ended = true;
    if (peer.#ended) {
      this.#release(false);
      peer.#release(false);
    } else {
      this.#kit.library.functions.shutdown(peer.fd, SHUT_WR);
    }
  }

  /** Closes it; the other end sees a reset if it `isReset`. */
  #release(isReset: boolean): void {
    if (this.#slot === NONE) return;
    const { library, watcher, sockets } = this.#kit;
    sockets.remove(this.#slot);
    this.#slot = NONE;
    if (isReset && this.fd >= 0) setOption(this.#kit, this.fd, SOL_SOCKET, SO_LINGER, 1, 0);
    watcher.release(this);
    if (this.#pipe !== null) {
      library.functions.close(this.#pipe.output);
      library.functions.close(this.#pipe.input);
      this.#kit.pipes--;
    }
    this.#pipe = null;
    this.#kept = null;
    this.#peer = null;
    const { onGone } = this;
    this.onGone = null;
    onGone?.();
  }
}
