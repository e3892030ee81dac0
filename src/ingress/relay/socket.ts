/**
 * One socket of the relay, and the data transfer between a joined pair. Both directions work alike:
 *
 * | source | destination | action |
 * |---|---|---|
 * | has data | accepts all of it | keep reading |
 * | has data | accepts a part | buffer the rest, and pause reading until it is written |
 * | reached EOF | has nothing pending | half-close the destination; close both once both directions have ended |
 * | failed | | close both, and reset the destination |
 *
 * Pending output is the only reason to pause reading. Only `Epoll` closes socket descriptors, and a socket's pipe is
 * closed with it. The work per event is bounded.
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
  endpointOf,
  IPPROTO_TCP,
  keepAlive,
  type RelayContext,
  setOption,
  SO_LINGER,
  type SystemAddress,
  TCP_NODELAY,
} from './context.ts';
import { type DialOutcome, outcomeOf, type TcpSocket } from '../tcp-sockets.ts';

// From the Linux headers; the same on x86-64 and arm64.
const EINPROGRESS = 115;
const SHUT_WR = 1;
const SPLICE_F_NONBLOCK = 2;
const F_SETPIPE_SZ = 1031;
const O_NONBLOCK = SOCK_NONBLOCK;
const O_CLOEXEC = SOCK_CLOEXEC;

/** Bytes moved per event before yielding to other sockets. */
const EVENT_BYTES = 512 * 1024;
/** Capacity of a splice pipe. */
const PIPE_BYTES = 512 * 1024;
/** Open splice pipes at a time; data that slow readers leave in them is kernel memory. */
const PIPES_MAX = 128;
/** Full reads after which a direction switches to splice, which keeps the data in the kernel. */
const FULL_BUFFERS_MAX = 8;

const ALL_EVENTS = EPOLLIN + EPOLLOUT + EPOLLRDHUP + EPOLLET;
const CLOSE_EVENTS = EPOLLRDHUP | EPOLLHUP | EPOLLERR;

const BUFFER_SIZE = BigInt(BUFFER_BYTES);
const SPLICED_SIZE = BigInt(EVENT_BYTES);
const NONE = -1;

/** A pipe's read end (`output`), its write end (`input`), and the bytes in it. */
interface Pipe {
  readonly output: number;
  readonly input: number;
  bytes: number;
}

/** A connection from a client or to a backend. */
export class RelaySocket implements TcpSocket, EpollTarget {
  readonly #context: RelayContext;
  /** Index in the context's sockets; NONE once released. */
  #slot: number;
  /** Set while the socket is connecting. */
  #onOutcome: ((outcome: DialOutcome) => void) | null;
  #peer: RelaySocket | null = null;
  /** Output that this socket has not accepted yet. */
  #pending: Buffer | null = null;
  /** The splice pipe for output to this socket, opened once it carries bulk data. */
  #pipe: Pipe | null = null;
  #fullBuffers = 0;
  #written = false;
  /** Whether the options for long-lived connections are set. A client inherits them from its listener. */
  #isLongLived: boolean;
  /** Whether EOF was read from this socket. */
  #ended = false;
  fd: number;
  slot = 0;
  generation = 0;
  onClose: (() => void) | null = null;

  constructor(context: RelayContext, fd: number, onOutcome: ((outcome: DialOutcome) => void) | null) {
    this.#context = context;
    this.fd = fd;
    this.#onOutcome = onOutcome;
    this.#isLongLived = onOutcome === null;
    this.#slot = context.sockets.add(this);
  }

  get remote(): SocketEndpoint {
    return endpointOf(this.#context, this.fd, 'getpeername');
  }

  get local(): SocketEndpoint {
    return endpointOf(this.#context, this.fd, 'getsockname');
  }

  /** Starts connecting to the address, unless the socket was reset in the meantime. */
  dial({ family, at }: SystemAddress): void {
    if (this.#onOutcome === null) return;
    const { library, epoll } = this.#context;
    const { functions } = library;
    this.fd = functions.socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    const begun =
      this.fd >= 0 &&
      (functions.connect(this.fd, at, socketAddressBytes(family)) === 0 || library.errno() === EINPROGRESS);
    if (!begun) {
      this.failConnect(outcomeOf(getSystemErrorName(-library.errno())));
      return;
    }
    if (!epoll.add(this, ALL_EVENTS)) this.failConnect('own-failure');
  }

  /**
   * Sets TCP_NODELAY and keepalive. Short connections skip these calls, since Nagle's algorithm never delays the first
   * write.
   */
  markLongLived(): void {
    if (this.#isLongLived || this.fd < 0) return;
    this.#isLongLived = true;
    setOption(this.#context, this.fd, IPPROTO_TCP, TCP_NODELAY, 1);
    keepAlive(this.#context, this.fd);
  }

  /** Reports a failed connect asynchronously. */
  failConnect(outcome: DialOutcome): void {
    setImmediate(() => this.#settle(outcome));
  }

  join(upstream: RelaySocket, first: Buffer | null): void {
    this.#peer = upstream;
    upstream.#peer = this;
    if (first !== null) {
      first.copy(this.#context.buffer);
      upstream.#write(first.length);
    }
    if (this.fd < 0 || !this.#context.epoll.add(this, ALL_EVENTS)) this.reset();
  }

  reset(): void {
    this.#onOutcome = null;
    this.#abort(true);
  }

  /** Closes this socket, with a reset if `isReset`, and resets its peer. */
  #abort(isReset = false): void {
    const peer = this.#peer;
    this.#release(isReset);
    if (peer !== null) peer.#release(true);
  }

  onEvent(flags: number): void {
    if (this.#onOutcome !== null)
      this.#settle((flags & (EPOLLERR | EPOLLHUP)) === 0 ? 'connected' : 'failed');
    const peer = this.#peer;
    if (peer === null) return;
    // An error normally surfaces in a read; a socket that is not being read must handle it here.
    if ((flags & EPOLLERR) !== 0 && (this.#ended || peer.#hasPending)) {
      this.#abort();
      return;
    }
    if ((flags & EPOLLOUT) !== 0 && this.#hasPending) this.#flush();
    if ((flags & (EPOLLIN | CLOSE_EVENTS)) !== 0) this.#forward((flags & CLOSE_EVENTS) !== 0);
  }

  get #hasPending(): boolean {
    return this.#pending !== null || (this.#pipe !== null && this.#pipe.bytes > 0);
  }

  #settle(outcome: DialOutcome): void {
    const onOutcome = this.#onOutcome;
    this.#onOutcome = null;
    if (outcome !== 'connected') this.#release(false);
    onOutcome?.(outcome);
  }

  /**
   * Forwards the readable data to the peer. A short read means that the socket is drained, unless an EOF may follow
   * (`toTheEnd`), for which edge-triggered epoll would send no further event.
   */
  #forward(toTheEnd: boolean): void {
    const peer = this.#peer;
    if (peer === null || this.#ended) return;
    for (let moved = 0; moved < EVENT_BYTES;) {
      if (peer.#hasPending) return;
      const bytes = peer.#pipe === null ? this.#read() : this.#readInto(peer.#pipe);
      if (bytes <= 0) {
        if (bytes === 0) this.#propagateEof(peer);
        else if (this.#context.library.errno() !== EAGAIN) this.#abort();
        return;
      }
      const isAll = peer.#pipe === null && bytes < BUFFER_BYTES && !toTheEnd;
      if (!peer.#write(bytes) || isAll) return;
      moved += bytes;
    }
    this.#context.epoll.modify(this, ALL_EVENTS);
  }

  #read(): number {
    const { library, bufferAt } = this.#context;
    return library.functions.read(this.fd, bufferAt, BUFFER_SIZE);
  }

  #readInto(pipe: Pipe): number {
    const { functions } = this.#context.library;
    return functions.splice(this.fd, 0n, pipe.input, 0n, SPLICED_SIZE, SPLICE_F_NONBLOCK);
  }

  /** Writes the `bytes` just read from the peer, and keeps the rest as pending. Returns whether all were written. */
  #write(bytes: number): boolean {
    if (this.#written) this.markLongLived();
    this.#written = true;
    if (this.#pipe !== null) {
      this.#pipe.bytes = bytes;
      return this.#drain(this.#pipe);
    }
    const { library, buffer, bufferAt } = this.#context;
    const sent = library.functions.write(this.fd, bufferAt, BigInt(bytes));
    if (sent < 0 && library.errno() !== EAGAIN) {
      this.#abort();
      return false;
    }
    if (sent < bytes) this.#pending = Buffer.from(buffer.subarray(Math.max(sent, 0), bytes));
    if (bytes === BUFFER_BYTES && ++this.#fullBuffers >= FULL_BUFFERS_MAX && sent === bytes) this.#openPipe();
    return sent === bytes;
  }

  /** Writes pending output, and resumes reading from the peer once none is left. */
  #flush(): void {
    const { library } = this.#context;
    if (this.#pending !== null) {
      const sent = library.functions.write(this.fd, this.#pending, BigInt(this.#pending.length));
      if (sent < 0 && library.errno() !== EAGAIN) {
        this.#abort();
        return;
      }
      this.#pending = sent === this.#pending.length ? null : this.#pending.subarray(Math.max(sent, 0));
    }
    if (this.#pipe !== null) this.#drain(this.#pipe);
    if (this.#peer !== null && !this.#hasPending) this.#peer.#forward(true);
  }

  /** Splices `pipe` into this socket. Returns whether it was emptied. */
  #drain(pipe: Pipe): boolean {
    const { library } = this.#context;
    while (pipe.bytes > 0) {
      const bytes = BigInt(pipe.bytes);
      const sent = library.functions.splice(pipe.output, 0n, this.fd, 0n, bytes, SPLICE_F_NONBLOCK);
      if (sent > 0) {
        pipe.bytes -= sent;
        continue;
      }
      if (library.errno() !== EAGAIN) this.#abort();
      return false;
    }
    return true;
  }

  #openPipe(): void {
    const ends = new Int32Array(2);
    const { functions } = this.#context.library;
    if (this.#context.openPipes >= PIPES_MAX || functions.pipe2(ends, O_NONBLOCK | O_CLOEXEC) !== 0) return;
    this.#context.openPipes++;
    const [output = -1, input = -1] = ends;
    // This fails if the user's pipe memory limit is reached; the pipe then keeps its default size.
    functions.fcntl(output, F_SETPIPE_SZ, PIPE_BYTES);
    this.#pipe = { output, input, bytes: 0 };
  }

  /** Propagates EOF to `peer`. EOF is only read when `peer` has no pending output. */
  #propagateEof(peer: RelaySocket): void {
    this.#ended = true;
    if (peer.#ended) {
      this.#release(false);
      peer.#release(false);
    } else {
      this.#context.library.functions.shutdown(peer.fd, SHUT_WR);
    }
  }

  /** Closes the socket, with a TCP reset if `isReset`. */
  #release(isReset: boolean): void {
    if (this.#slot === NONE) return;
    const { library, epoll, sockets } = this.#context;
    sockets.remove(this.#slot);
    this.#slot = NONE;
    if (isReset && this.fd >= 0) setOption(this.#context, this.fd, SOL_SOCKET, SO_LINGER, 1, 0);
    epoll.release(this);
    if (this.#pipe !== null) {
      library.functions.close(this.#pipe.output);
      library.functions.close(this.#pipe.input);
      this.#context.openPipes--;
    }
    this.#pipe = null;
    this.#pending = null;
    this.#peer = null;
    const { onClose } = this;
    this.onClose = null;
    onClose?.();
  }
}
