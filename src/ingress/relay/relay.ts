/** The native TCP relay, built on epoll and FFI: creating a Node socket costs more than relaying most connections. */
import { lookup } from 'node:dns';
import { getSystemErrorName } from 'node:util';
import type { Clock, Timer } from '../../base/clock.ts';
import { inherit, offer } from '../../system/inherited-fds.ts';
import {
  AF_INET6,
  EAGAIN,
  SOCK_CLOEXEC,
  SOCK_NONBLOCK,
  SOCK_STREAM,
  SOL_SOCKET,
  type Libc,
} from '../../system/libc.ts';
import { socketAddressBytes } from '../../system/socket-address.ts';
import { EPOLLIN, type EpollTarget } from '../../system/epoll.ts';
import type { SocketEndpoint } from '../proxy-protocol.ts';
import {
  createRelayContext,
  endpointOf,
  IPPROTO_IPV6,
  IPPROTO_TCP,
  IPV6_V6ONLY,
  keepAlive,
  type RelayContext,
  setOption,
  SO_REUSEADDR,
  systemAddress,
  type SystemAddress,
  TCP_NODELAY,
} from './context.ts';
import { RelaySocket } from './socket.ts';
import {
  BACKLOG,
  type DialOutcome,
  listenerName,
  type Target,
  type TcpListener,
  type TcpSocket,
  type TcpSockets,
} from '../tcp-sockets.ts';

/** ENOMEM, ENFILE, EMFILE and ENOBUFS: resource shortages, which an immediate retry does not fix. */
const SHORTAGES: ReadonlySet<number> = new Set([12, 23, 24, 105]);
/** Interval of the sweep that sets the options for long-lived connections on those still open. */
const SWEEP_MS = 15_000;
/** Connections accepted per port and event loop iteration. */
const ACCEPTED_MAX = 64;
/** How long a port pauses accepting after a resource shortage. */
const SHORTAGE_MS = 100;

export interface RelayDependencies {
  readonly library: Libc;
  readonly clock: Clock;
}

export class Relay implements TcpSockets {
  readonly #context: RelayContext;
  readonly #addresses = new WeakMap<Target, SystemAddress>();
  #sweep: Timer | null = null;

  constructor({ library, clock }: RelayDependencies) {
    this.#context = createRelayContext(library, clock);
  }

  async listen(at: SocketEndpoint, onClient: (client: TcpSocket) => void): Promise<TcpListener> {
    return new RelayListener(this.#context, at, onClient);
  }

  connect(to: Target, onOutcome: (outcome: DialOutcome) => void): TcpSocket {
    const socket = new RelaySocket(this.#context, -1, onOutcome);
    const address = this.#addresses.get(to) ?? this.#find(to);
    if (address !== null) {
      socket.dial(address);
    } else {
      lookup(to.host, (error, found) => {
        const known =
          error === null ? systemAddress(this.#context.library, { address: found, port: to.port }) : null;
        if (known === null) socket.failConnect('failed');
        else socket.dial(known);
      });
    }
    this.#sweep ??= this.#context.clock.setTimer(SWEEP_MS, () => {
      this.#sweep = null;
      for (const socket of this.#context.sockets.all()) socket.markLongLived();
    });
    return socket;
  }

  /** Converts `to` to a `sockaddr`, cached for the lifetime of `to`; null if it is a host name. */
  #find(to: Target): SystemAddress | null {
    const address = systemAddress(this.#context.library, { address: to.host, port: to.port });
    if (address !== null) this.#addresses.set(to, address);
    return address;
  }

  close(): void {
    this.#sweep?.cancel();
    this.#sweep = null;
    for (const socket of this.#context.sockets.all()) socket.reset();
    this.#context.epoll.close();
  }
}

function systemError(call: string, number: number): Error {
  const code = getSystemErrorName(-number);
  return Object.assign(new Error(`${call} ${code}`), { code, syscall: call });
}

function listeningSocket(context: RelayContext, at: SocketEndpoint): number {
  const { library } = context;
  const { functions } = library;
  const address = systemAddress(library, at);
  if (address === null) throw new Error(`invalid listen address '${at.address}'`);
  const { family } = address;
  const fd = functions.socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) throw systemError('socket', library.errno());
  const check = (call: string, succeeded: boolean): void => {
    if (succeeded) return;
    const error = systemError(call, library.errno());
    functions.close(fd);
    throw error;
  };
  setOption(context, fd, SOL_SOCKET, SO_REUSEADDR, 1);
  if (family === AF_INET6) setOption(context, fd, IPPROTO_IPV6, IPV6_V6ONLY, 0);
  // Accepted sockets inherit these options from the listener.
  setOption(context, fd, IPPROTO_TCP, TCP_NODELAY, 1);
  keepAlive(context, fd);
  check('bind', functions.bind(fd, address.at, socketAddressBytes(family)) === 0);
  check('listen', functions.listen(fd, BACKLOG) === 0);
  return fd;
}

class RelayListener implements TcpListener, EpollTarget {
  readonly #context: RelayContext;
  readonly #onClient: (client: TcpSocket) => void;
  readonly #withdraw: () => void;
  #pause: Timer | null = null;
  fd: number;
  slot = 0;
  generation = 0;
  readonly port: number;

  constructor(context: RelayContext, at: SocketEndpoint, onClient: (client: TcpSocket) => void) {
    this.#context = context;
    this.#onClient = onClient;
    const name = listenerName(at);
    this.fd = inherit(name) ?? listeningSocket(context, at);
    if (!context.epoll.add(this, EPOLLIN)) {
      const error = systemError('epoll_ctl', context.library.errno());
      context.epoll.release(this);
      throw error;
    }
    this.port = endpointOf(context, this.fd, 'getsockname').port;
    this.#withdraw = offer(name, this.fd, () => void this.close());
  }

  close(): Promise<void> {
    this.#pause?.cancel();
    this.#withdraw();
    this.#context.epoll.releaseShared(this);
    return Promise.resolve();
  }

  onEvent(): void {
    const { library, epoll, clock } = this.#context;
    for (let accepted = 0; accepted < ACCEPTED_MAX && this.fd >= 0; accepted++) {
      const fd = library.functions.accept4(this.fd, 0n, 0n, SOCK_NONBLOCK | SOCK_CLOEXEC);
      if (fd >= 0) {
        this.#onClient(new RelaySocket(this.#context, fd, null));
        continue;
      }
      const error = library.errno();
      if (error === EAGAIN) return;
      if (SHORTAGES.has(error)) {
        epoll.modify(this, 0);
        this.#pause = clock.setTimer(SHORTAGE_MS, () => epoll.modify(this, EPOLLIN));
        return;
      }
      // Any other error concerns only the one connection, which failed before it was accepted.
    }
  }
}
