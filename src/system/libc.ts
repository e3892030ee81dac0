/**
 * Functions of the system's C library and of libuv, for what Node has no API: messages in batches, netlink.
 *
 * Invariants: where they cannot be had, `loadLibc` gives null, and each caller has another way; every function here
 * returns at once (sockets are opened with {@link SOCK_NONBLOCK}); memory that the kernel is told of is kept by its caller.
 */
import type * as ForeignFunctions from 'node:ffi';
import type { DynamicLibrary, WrappedFunctionsFromDefinitions } from 'node:ffi';

/** Read from the headers of Linux; the same on every processor we serve ({@link PROCESSORS}). */
export const AF_INET = 2;
export const AF_INET6 = 10;
export const SOCK_STREAM = 1;
export const SOCK_DGRAM = 2;
export const SOCK_RAW = 3;
export const SOCK_NONBLOCK = 0o4000;
export const SOCK_CLOEXEC = 0o2000000;
export const SOL_SOCKET = 1;
export const SO_RCVLOWAT = 18;
export const IPPROTO_TCP = 6;
export const TCP_USER_TIMEOUT = 18;
export const MSG_DONTWAIT = 0x40;
export const EINTR = 4;
export const EAGAIN = 11;
export const ECONNREFUSED = 111;

/** Of 64 bits and with the low byte first, as all structures here are laid out. */
const PROCESSORS: readonly string[] = ['x64', 'arm64'];
const UV_POLL = 8;
const UV_READABLE = 1;

const definitions = {
  __errno_location: { arguments: [], return: 'pointer' },
  malloc: { arguments: ['u64'], return: 'pointer' },
  free: { arguments: ['pointer'], return: 'void' },
  close: { arguments: ['i32'], return: 'i32' },
  socket: { arguments: ['i32', 'i32', 'i32'], return: 'i32' },
  bind: { arguments: ['i32', 'pointer', 'u32'], return: 'i32' },
  listen: { arguments: ['i32', 'i32'], return: 'i32' },
  accept4: { arguments: ['i32', 'pointer', 'pointer', 'i32'], return: 'i32' },
  connect: { arguments: ['i32', 'pointer', 'u32'], return: 'i32' },
  shutdown: { arguments: ['i32', 'i32'], return: 'i32' },
  setsockopt: { arguments: ['i32', 'i32', 'i32', 'pointer', 'u32'], return: 'i32' },
  getsockname: { arguments: ['i32', 'pointer', 'pointer'], return: 'i32' },
  getpeername: { arguments: ['i32', 'pointer', 'pointer'], return: 'i32' },
  if_nametoindex: { arguments: ['pointer'], return: 'u32' },
  adjtimex: { arguments: ['pointer'], return: 'i32' },
  epoll_create1: { arguments: ['i32'], return: 'i32' },
  epoll_ctl: { arguments: ['i32', 'i32', 'i32', 'pointer'], return: 'i32' },
  epoll_wait: { arguments: ['i32', 'pointer', 'i32', 'i32'], return: 'i32' },
  fcntl: { arguments: ['i32', 'i32', 'i32'], return: 'i32' },
  pipe2: { arguments: ['pointer', 'i32'], return: 'i32' },
  splice: { arguments: ['i32', 'pointer', 'i32', 'pointer', 'u64', 'u32'], return: 'i32' },
  // For sockets, too: a call costs less with three arguments than with the four of `recv` and `send`. Fewer than 2 ** 31
  // bytes are asked for, so the lower half of the answer is all of it.
  read: { arguments: ['i32', 'pointer', 'u64'], return: 'i32' },
  write: { arguments: ['i32', 'pointer', 'u64'], return: 'i32' },
  send: { arguments: ['i32', 'pointer', 'u64', 'i32'], return: 'i64' },
  recv: { arguments: ['i32', 'pointer', 'u64', 'i32'], return: 'i64' },
  recvmmsg: { arguments: ['i32', 'pointer', 'u32', 'i32', 'pointer'], return: 'i32' },
  sendto: { arguments: ['i32', 'pointer', 'u64', 'i32', 'pointer', 'u32'], return: 'i64' },
  sendmmsg: { arguments: ['i32', 'pointer', 'u32', 'i32'], return: 'i32' },
  // What the kernel has no function for in older C libraries, with as many arguments as any of it takes.
  syscall: { arguments: ['i64', 'i64', 'i64', 'i64', 'i64', 'i64', 'i64'], return: 'i64' },
  madvise: { arguments: ['pointer', 'u64', 'i32'], return: 'i32' },
  uv_ip4_addr: { arguments: ['pointer', 'i32', 'pointer'], return: 'i32' },
  uv_ip6_addr: { arguments: ['pointer', 'i32', 'pointer'], return: 'i32' },
  uv_ip_name: { arguments: ['pointer', 'pointer', 'u64'], return: 'i32' },
  uv_handle_size: { arguments: ['i32'], return: 'u64' },
  uv_poll_init: { arguments: ['pointer', 'pointer', 'i32'], return: 'i32' },
  uv_poll_start: { arguments: ['pointer', 'i32', 'pointer'], return: 'i32' },
  uv_unref: { arguments: ['pointer'], return: 'void' },
  uv_close: { arguments: ['pointer', 'pointer'], return: 'void' },
} as const;

/** What {@link loadLibc} gives. */
export interface Libc {
  readonly functions: WrappedFunctionsFromDefinitions<typeof definitions>;
  /** The error number of the call before, which must have failed. */
  errno(): number;
  /** Where the bytes of `source` are. They stay there as long as something refers to `source`. */
  addressOf(source: ArrayBuffer | NodeJS.ArrayBufferView): bigint;
  /** The `length` bytes of memory at `address`, which must not be used any more once they are unmapped. */
  memoryAt(address: bigint, length: number): ArrayBuffer;
  /**
   * Calls `listener` in a turn of this thread's event loop whenever `fd` can be read, until the returned function is
   * called, which must be before `fd` is closed. It does not keep the process running. What `listener` throws, and
   * promises it settles, are treated as anywhere else. An error of the socket counts as something to read.
   */
  onReadable(fd: number, listener: () => void): () => void;
}

let known: Libc | null | undefined;

/** The library of this thread; null where this Node, system or processor does not offer it. */
export function loadLibc(): Libc | null {
  known ??= load();
  return known;
}

function load(): Libc | null {
  if (process.platform !== 'linux' || !PROCESSORS.includes(process.arch)) return null;
  const ffi = foreignFunctions();
  if (ffi === undefined) return null;
  try {
    const library = new ffi.DynamicLibrary(null);
    const functions = library.getFunctions(definitions);
    const errnoAt = functions.__errno_location();
    // The loop turns once more when the process has ended, and must not call anybody then.
    process.once('exit', () => {
      for (const leave of listening) leave();
    });
    return {
      functions,
      errno: () => ffi.getInt32(errnoAt),
      addressOf: (source) => ffi.getRawPointer(source),
      memoryAt: (address, length) => ffi.toArrayBuffer(address, length, false),
      onReadable: (fd, listener) => poll(library, functions, ffi.getCurrentEventLoop(), fd, listener),
    };
  } catch {
    // A Node whose functions are of another kind, or a C library without one of these.
    return null;
  }
}

/** Loads Node's module without its warning that it is experimental: users could do nothing about it. */
export function foreignFunctions(): typeof ForeignFunctions | undefined {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return process.getBuiltinModule('node:ffi');
  } finally {
    process.emitWarning = emitWarning;
  }
}

/** How to leave what is listened to, in every thread of its own. */
const listening = new Set<() => void>();

function poll(
  library: DynamicLibrary,
  functions: Libc['functions'],
  loop: bigint,
  fd: number,
  listener: () => void,
): () => void {
  const handle = functions.malloc(functions.uv_handle_size(UV_POLL));
  const code = functions.uv_poll_init(loop, handle, fd);
  if (code !== 0) {
    functions.free(handle);
    throw new Error(`the event loop cannot watch descriptor ${fd}: error ${code}`);
  }
  const listen = (): void => {
    if (listening.has(leave)) listener();
  };
  // Straight from the C library an exception would end the process, and promises would wait for some other event.
  const onEvent = library.registerCallback(
    { arguments: ['pointer', 'i32', 'i32'], return: 'void' },
    (_, status) => {
      // An error that waits at a socket ends the watch; whoever reads the socket takes it away.
      if (status !== 0) functions.uv_poll_start(handle, UV_READABLE, onEvent);
      setImmediate(listen);
    },
  );
  const leave = (): void => {
    if (!listening.delete(leave)) return;
    // The function of C itself: one of ours could be called when the thread has no JavaScript any more.
    functions.uv_close(handle, functions.free.pointer);
    library.unregisterCallback(onEvent);
  };
  functions.uv_poll_start(handle, UV_READABLE, onEvent);
  functions.uv_unref(handle);
  listening.add(leave);
  return leave;
}
