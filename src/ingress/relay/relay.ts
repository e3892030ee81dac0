/**
 * TCP connections relayed by the system's own means: Node's sockets cost more to make than most connections to carry.
 */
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
  endOf,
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

/** No descriptor, no memory: this node's shortages, which do not end by trying again at once. */
const SHORTAGES: ReadonlySet<number> = new Set([12, 23, 24, 105]);
/** A connection that is still there after this time, or is used again, is given the options for a longer life. */
const SETTLED_MS = 15_000;
/** Connections accepted in one turn of the event loop for each port. */
const ACCEPTED_MAX = 64;
/** Time a port does not accept after a shortage, milliseconds. */
const SHORTAGE_MS = 100;

/** What {@link Relay} works with. */
export interface RelayDependencies {
  readonly library: Libc;
  readonly clock: Clock;
}

/** Relays TCP connections by itself. */
export class Relay implements TcpSockets {
  readonly #kit: RelayContext;
  readonly #addresses = new WeakMap<Target, SystemAddress>();
  #sweep: Timer | null = null;

  constructor({ library, clock }: RelayDependencies) {
    this.#kit = createRelayContext(library, clock);
  }

  async listen(at: SocketEndpoint, onClient: (client: TcpSocket) => void): Promise<TcpListener> {
    return new RelayListener(this.#kit, at, onClient);
  }

  connect(to: Target, onOutcome: (outcome: DialOutcome) => void): TcpSocket {
    const socket = new RelaySocket(this.#kit, -1, onOutcome);
    const address = this.#addresses.get(to) ?? this.#find(to);
    if (address !== null) {
      socket.dial(address);
    } else {
      lookup(to.host, (error, found) => {
        const known =
          error === null ? systemAddress(this.#kit.library, { address: found, port: to.port }) : null;
        if (known === null) socket.refuse('failed');
        else socket.dial(known);
      });
    }
    this.#sweep ??= this.#kit.clock.setTimer(SETTLED_MS, () => {
      this.#sweep = null;
      for (const socket of this.#kit.sockets.all()) socket.stay();
    });
    return socket;
  }

  /** The address that `to` is, kept as long as `to` is; null where it is a name. */
  #find(to: Target): SystemAddress | null {
    const address = systemAddress(this.#kit.library, { address: to.host, port: to.port });
    if (address !== null) this.#addresses.set(to, address);
    return address;
  }

  close(): void {
    this.#sweep?.cancel();
    this.#sweep = null;
    for (const socket of this.#kit.sockets.all()) socket.reset();
    this.#kit.watcher.close();
  }
}

function systemError(call: string, number: number): Error {
  const code = getSystemErrorName(-number);
  return Object.assign(new Error(`${call} ${code}`), { code, syscall: call });
}

function listeningSocket(kit: RelayContext, at: SocketEndpoint): number {
  const { library } = kit;
  const { functions } = library;
  const address = systemAddress(library, at);
  if (address === null) throw new Error(`${at.address} is no address to listen on`);
  const { family } = address;
  const fd = functions.socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) throw systemError('socket', library.errno());
  const demand = (call: string, succeeded: boolean): void => {
    if (succeeded) return;
    const error = systemError(call, library.errno());
    functions.close(fd);
    throw error;
  };
  setOption(kit, fd, SOL_SOCKET, SO_REUSEADDR, 1);
  if (family === AF_INET6) setOption(kit, fd, IPPROTO_IPV6, IPV6_V6ONLY, 0);
  // Accepted sockets have these from their listener.
  setOption(kit, fd, IPPROTO_TCP, TCP_NODELAY, 1);
  keepAlive(kit, fd);
  demand('bind', functions.bind(fd, address.at, socketAddressBytes(family)) === 0);
  demand('listen', functions.listen(fd, BACKLOG) === 0);
  return fd;
}

class RelayListener implements TcpListener, EpollTarget {
  readonly #kit: RelayContext;
  readonly #onClient: (client: TcpSocket) => void;
  readonly #withdraw: () => void;
  #pause: Timer | null = null;
  fd: number;
  watchSlot = 0;
  watchNumber = 0;
  readonly port: number;

  constructor(kit: RelayContext, at: SocketEndpoint, onClient: (client: TcpSocket) => void) {
    this.#kit = kit;
    this.#onClient = onClient;
    const name = listenerName(at);
    this.fd = inherit(name) ?? listeningSocket(kit, at);
    if (!kit.watcher.add(this, EPOLLIN)) {
      const error = systemError('epoll_ctl', kit.library.errno());
      kit.watcher.release(this);
      throw error;
    }
    this.port = endOf(kit, this.fd, 'getsockname').port;
    this.#withdraw = offer(name, this.fd, () => void this.close());
  }

  close(): Promise<void> {
    this.#pause?.cancel();
    this.#withdraw();
    this.#kit.watcher.releaseShared(this);
    return Promise.resolve();
  }

  onEvent(): void {
    const { library, watcher, clock } = this.#kit;
    for (let accepted = 0; accepted < ACCEPTED_MAX && this.fd >= 0; accepted++) {
      const fd = library.functions.accept4(this.fd, 0n, 0n, SOCK_NONBLOCK | SOCK_CLOEXEC);
      if (fd >= 0) {
        this.#onClient(new RelaySocket(this.#kit, fd, null));
        continue;
      }
      const error = library.errno();
      if (error === EAGAIN) return;
      if (SHORTAGES.has(error)) {
        watcher.again(this, 0);
        this.#pause = clock.setTimer(SHORTAGE_MS, () => watcher.again(this, EPOLLIN));
        return;
      }
      // Else that one connection broke before it was accepted.
    }
  }
}
