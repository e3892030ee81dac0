/**
 * Anonymous network namespaces, held by a file descriptor. The kernel removes one, with its devices, once the descriptor
 * and its sockets are closed, so a killed process leaves nothing behind.
 *
 * Invariant: the calling thread is in another namespace only during a synchronous callback.
 */
import { closeSync, openSync } from 'node:fs';
import { getSystemErrorName } from 'node:util';
import { AF_INET, AF_INET6, SOCK_CLOEXEC, SOCK_NONBLOCK, SOCK_STREAM, type Libc, loadLibc } from './libc.ts';

const CLONE_NEWNET = 0x4000_0000n;
const SYSCALLS = process.arch === 'arm64' ? { unshare: 97n, setns: 268n } : { unshare: 272n, setns: 308n };
const CURRENT = '/proc/thread-self/ns/net';
const SOCKADDR_IN_BYTES = 16;

/** One namespace; a new one starts with only a loopback device, which is down. */
export class NetworkNamespace {
  readonly #library: Libc;
  readonly #fd: number;

  /**
   * Creates a namespace, or opens the one at `path`. Throws an error with the system's `code` without FFI or
   * CAP_SYS_ADMIN.
   */
  constructor(path?: string) {
    const library = loadLibc();
    if (library === null) throw Object.assign(new Error('unshare ENOSYS'), { code: 'ENOSYS' });
    this.#library = library;
    this.#fd =
      path !== undefined
        ? openSync(path, 'r')
        : this.#runInside(
            () => this.#syscall('unshare', CLONE_NEWNET, 0n),
            () => openSync(CURRENT, 'r'),
          );
  }

  /** The path for other programs, as in `ip link set DEVICE netns PATH`. */
  get path(): string {
    return `/proc/${process.pid}/fd/${this.#fd}`;
  }

  /** Sockets that `work` creates and processes that it spawns, before any `await`, belong to the namespace. */
  run<Value>(work: () => Value): Value {
    return this.#runInside(() => this.#syscall('setns', BigInt(this.#fd), CLONE_NEWNET), work);
  }

  /** Descriptor of a TCP socket in the namespace, for `new Socket({ fd })`. */
  tcpSocket(family: 4 | 6): number {
    const domain = family === 4 ? AF_INET : AF_INET6;
    const fd = this.run(() =>
      this.#library.functions.socket(domain, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0),
    );
    if (fd < 0) throw this.#error('socket');
    return fd;
  }

  /** Descriptor of a TCP socket in the namespace, bound to an IPv4 address, for `server.listen({ fd })`. */
  bindTcp(host: string, port: number): number {
    const { functions } = this.#library;
    const fd = this.tcpSocket(4);
    const name = Buffer.alloc(SOCKADDR_IN_BYTES);
    functions.uv_ip4_addr(host, port, name);
    if (functions.bind(fd, name, name.length) === 0) return fd;
    const error = this.#error('bind');
    functions.close(fd);
    throw error;
  }

  close(): void {
    closeSync(this.#fd);
  }

  #runInside<Value>(enter: () => void, work: () => Value): Value {
    const original = openSync(CURRENT, 'r');
    try {
      // Fails here, before it is too late, if this process may leave its namespace but not return to it.
      this.#syscall('setns', BigInt(original), CLONE_NEWNET);
      enter();
      try {
        return work();
      } finally {
        this.#syscall('setns', BigInt(original), CLONE_NEWNET);
      }
    } finally {
      closeSync(original);
    }
  }

  #syscall(name: keyof typeof SYSCALLS, first: bigint, second: bigint): void {
    const result = this.#library.functions.syscall(SYSCALLS[name], first, second, 0n, 0n, 0n, 0n);
    if (result < 0) throw this.#error(name);
  }

  #error(call: string): Error {
    const code = getSystemErrorName(-this.#library.errno());
    return Object.assign(new Error(`${call} ${code}`), { code });
  }
}

/** Whether this process can create network namespaces. */
export function canCreateNetworkNamespace(): boolean {
  try {
    new NetworkNamespace().close();
    return true;
  } catch {
    return false;
  }
}

/** Index of a device in the current namespace; 0 if it does not exist. A device that was recreated has a new one. */
export function deviceIndex(name: string): number {
  return loadLibc()?.functions.if_nametoindex(name) ?? 0;
}
