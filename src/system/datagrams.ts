/**
 * A request-response UDP socket that receives up to {@link BATCH} datagrams with one `recvmmsg` and replies with one
 * `sendmmsg`. Without FFI it is a Node socket, with two system calls per datagram.
 *
 * - One batch is handled per event loop iteration, so that a flood cannot starve other work.
 * - All sockets of a thread share the batch memory, so a message is valid only during the handler's call.
 * - An error with one datagram affects only its sender.
 */
import { createSocket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import { getSystemErrorName } from 'node:util';
import { inherit, offer } from './inherited-fds.ts';
import {
  AF_INET,
  AF_INET6,
  MSG_DONTWAIT,
  SOCK_CLOEXEC,
  SOCK_DGRAM,
  SOCK_NONBLOCK,
  type Libc,
  loadLibc,
} from './libc.ts';
import { bindUdp } from './listeners.ts';

/** Largest datagram accepted, bytes; longer ones are dropped. */
export const DATAGRAM_BYTES_MAX = 4_096;
/** Receive buffer of a UDP socket, including the kernel's overhead per datagram, bytes. */
export const WAITING_BYTES_MAX = 1_048_576;

/**
 * Returns the reply to a datagram from `address`, or null for none. `message` is valid only during the call, and a
 * reply must not be modified later. It must neither throw nor reject.
 */
export type DatagramHandler = (message: Buffer, address: string) => Buffer | null | Promise<Buffer | null>;

export interface DatagramSocket {
  readonly port: number;
  close(): Promise<void>;
}

/**
 * Binds a socket to an IP address; port 0: any free one. With a `name`, the socket is inherited from a predecessor and
 * offered to a successor. Rejects with an error that has the system's `code`.
 */
export async function openDatagramSocket(
  host: string,
  port: number,
  handler: DatagramHandler,
  name?: string,
): Promise<DatagramSocket> {
  const library = loadLibc();
  if (library === null) return await openPlain(host, port, handler, name);
  return new BatchSocket(library, inherit(name) ?? bindSocket(library, host, port), handler, name);
}

async function openPlain(
  host: string,
  port: number,
  handler: DatagramHandler,
  name?: string,
): Promise<DatagramSocket> {
  const type = isIPv6(host) ? 'udp6' : 'udp4';
  // Replies always go to IP addresses, and the default lookup would cost an event loop iteration for each.
  const socket = createSocket({
    type,
    lookup: (address, _, found) => found(null, address, isIPv6(address) ? 6 : 4),
  });
  try {
    await bindUdp(socket, { address: host, port }, name);
  } catch (error) {
    socket.close();
    throw error;
  }
  const send = (reply: Buffer | null, to: { readonly port: number; readonly address: string }): void => {
    if (reply === null) return;
    try {
      // No callback: it would cost an event loop iteration.
      socket.send(reply, to.port, to.address);
    } catch {
      // The socket was closed while the reply was being computed.
    }
  };
  socket.on('message', (message, from) => {
    if (message.length > DATAGRAM_BYTES_MAX) return;
    const reply = handler(message, from.address);
    if (reply instanceof Promise) void reply.then((late) => send(late, from));
    else send(reply, from);
  });
  socket.on('error', () => {});
  return {
    port: socket.address().port,
    close: () => new Promise((resolve) => socket.close(() => resolve())),
  };
}

/** Datagrams per `recvmmsg` or `sendmmsg` call. */
const BATCH = 64;

// Layouts of `mmsghdr` (which starts with `msghdr`), `iovec` and `sockaddr_in6`, in 32-bit words.
const HEADER_WORDS = 16;
const HEADER = { name: 0, nameBytes: 2, parts: 4, partCount: 6, flags: 12, bytes: 14 } as const;
const PART_WORDS = 4;
const PART = { base: 0, bytes: 2 } as const;
const NAME_WORDS = 8;
const NAME_BYTES = 28;

const PARTS_AT = BATCH * HEADER_WORDS;
const NAMES_AT = PARTS_AT + BATCH * PART_WORDS;
const DATA_AT = (NAMES_AT + BATCH * NAME_WORDS) * 4;

const MSG_TRUNC = 0x20;
const SOL_SOCKET = 1;
const SO_RCVBUFFORCE = 33;
const ADDRESS_TEXT_BYTES = 46;

/** Memory for {@link BATCH} datagrams: headers, and for each an address and {@link DATAGRAM_BYTES_MAX} bytes. */
class Batch {
  /** Address of the first `mmsghdr`. */
  readonly pointer: bigint;
  readonly #words: Uint32Array;
  readonly #bytes: Buffer;

  constructor(library: Libc) {
    const memory = new ArrayBuffer(DATA_AT + BATCH * DATAGRAM_BYTES_MAX);
    this.pointer = library.addressOf(memory);
    this.#words = new Uint32Array(memory);
    this.#bytes = Buffer.from(memory);
    const pointers = new BigUint64Array(memory, 0, DATA_AT / 8);
    for (let i = 0; i < BATCH; i++) {
      const header = i * HEADER_WORDS;
      const part = PARTS_AT + i * PART_WORDS;
      pointers[(header + HEADER.name) / 2] = this.pointer + BigInt((NAMES_AT + i * NAME_WORDS) * 4);
      pointers[(header + HEADER.parts) / 2] = this.pointer + BigInt(part * 4);
      pointers[(part + PART.base) / 2] = this.pointer + BigInt(DATA_AT + i * DATAGRAM_BYTES_MAX);
      this.#words[header + HEADER.partCount] = 1;
      this.#words[part + PART.bytes] = DATAGRAM_BYTES_MAX;
    }
  }

  /** Resets the address lengths, which the kernel overwrites on receive. */
  clear(): void {
    for (let i = 0; i < BATCH; i++) this.#words[i * HEADER_WORDS + HEADER.nameBytes] = NAME_BYTES;
  }

  /** The received datagram; null if it was truncated. */
  message(index: number): Buffer | null {
    const header = index * HEADER_WORDS;
    if (((this.#words[header + HEADER.flags] as number) & MSG_TRUNC) !== 0) return null;
    const at = DATA_AT + index * DATAGRAM_BYTES_MAX;
    return this.#bytes.subarray(at, at + (this.#words[header + HEADER.bytes] as number));
  }

  /** The sender, as `sockaddr`. */
  sender(index: number): Buffer {
    const at = (NAMES_AT + index * NAME_WORDS) * 4;
    return this.#bytes.subarray(at, at + (this.#words[index * HEADER_WORDS + HEADER.nameBytes] as number));
  }

  /** Stores `reply` at `index`, addressed to the sender of datagram `from` in `request`. */
  reply(index: number, reply: Buffer, request: Batch, from: number): void {
    const header = index * HEADER_WORDS;
    const requestHeader = from * HEADER_WORDS;
    const words = this.#words;
    for (const word of [HEADER.name, HEADER.name + 1, HEADER.nameBytes]) {
      words[header + word] = request.#words[requestHeader + word] as number;
    }
    words[PARTS_AT + index * PART_WORDS + PART.bytes] = reply.length;
    this.#bytes.set(reply, DATA_AT + index * DATAGRAM_BYTES_MAX);
  }
}

let batches: { readonly requests: Batch; readonly replies: Batch } | undefined;

function bindSocket(library: Libc, host: string, port: number): number {
  const { functions } = library;
  const isSix = isIPv6(host);
  const address = Buffer.alloc(NAME_BYTES);
  const parsed = (isSix ? functions.uv_ip6_addr : functions.uv_ip4_addr)(host, port, address);
  if (parsed !== 0) throw systemError('read', host, -parsed);
  const fd = functions.socket(isSix ? AF_INET6 : AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) throw systemError('socket', host, library.errno());
  if (functions.bind(fd, address, NAME_BYTES) !== 0) {
    const error = systemError('bind', host, library.errno());
    functions.close(fd);
    throw error;
  }
  // Exceeding the system limit needs CAP_NET_ADMIN; without it the default size stays.
  const waiting = Buffer.alloc(4);
  waiting.writeUInt32LE(WAITING_BYTES_MAX);
  functions.setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, waiting, waiting.length);
  return fd;
}

class BatchSocket implements DatagramSocket {
  readonly port: number;
  readonly #library: Libc;
  readonly #handler: DatagramHandler;
  readonly #fd: number;
  readonly #stopPolling: () => void;
  readonly #withdraw: () => void;
  #isClosed = false;

  constructor(library: Libc, fd: number, handler: DatagramHandler, name: string | undefined) {
    const address = Buffer.alloc(NAME_BYTES);
    const length = Buffer.alloc(4);
    length.writeUInt32LE(NAME_BYTES);
    library.functions.getsockname(fd, address, length);
    batches ??= { requests: new Batch(library), replies: new Batch(library) };
    this.port = address.readUInt16BE(2);
    this.#library = library;
    this.#handler = handler;
    this.#fd = fd;
    this.#stopPolling = library.onReadable(fd, () => this.#handleBatch());
    // The descriptor stays open for replies that are still pending.
    this.#withdraw = offer(name, fd, this.#stopPolling);
  }

  close(): Promise<void> {
    if (!this.#isClosed) {
      this.#isClosed = true;
      this.#withdraw();
      this.#stopPolling();
      this.#library.functions.close(this.#fd);
    }
    return Promise.resolve();
  }

  #handleBatch(): void {
    const { requests, replies } = batches as NonNullable<typeof batches>;
    requests.clear();
    // -1 means no data, or a socket error that this call has cleared. The event loop calls again when there is more.
    const received = this.#library.functions.recvmmsg(this.#fd, requests.pointer, BATCH, MSG_DONTWAIT, null);
    let replyCount = 0;
    for (let i = 0; i < received && !this.#isClosed; i++) {
      const message = requests.message(i);
      if (message === null) continue;
      const reply = this.#handler(message, this.#addressOf(requests.sender(i)));
      if (reply === null) continue;
      if (reply instanceof Promise) {
        const sender = Buffer.from(requests.sender(i));
        void reply.then((late) => this.#send(late, sender));
      } else if (reply.length > DATAGRAM_BYTES_MAX) {
        this.#send(reply, requests.sender(i));
      } else {
        replies.reply(replyCount++, reply, requests, i);
      }
    }
    if (!this.#isClosed) this.#sendBatch(replies, replyCount);
  }

  #sendBatch({ pointer }: Batch, count: number): void {
    for (let sent = 0; sent < count;) {
      const from = sent === 0 ? pointer : pointer + BigInt(sent * HEADER_WORDS * 4);
      const now = this.#library.functions.sendmmsg(this.#fd, from, count - sent, MSG_DONTWAIT);
      // `sendmmsg` stops before a datagram that cannot be sent, and fails if that is the first; skip it.
      sent += Math.max(now, 1);
    }
  }

  #send(reply: Buffer | null, to: Buffer): void {
    if (reply === null || this.#isClosed) return;
    const { sendto } = this.#library.functions;
    sendto(this.#fd, reply, BigInt(reply.length), MSG_DONTWAIT, to, to.length);
  }

  #addressOf(sender: Buffer): string {
    if (sender.readUInt16LE(0) === AF_INET) return `${sender[4]}.${sender[5]}.${sender[6]}.${sender[7]}`;
    const text = Buffer.alloc(ADDRESS_TEXT_BYTES);
    this.#library.functions.uv_ip_name(sender, text, BigInt(text.length));
    return text.toString('latin1', 0, text.indexOf(0));
  }
}

function systemError(call: string, host: string, number: number): Error {
  const code = getSystemErrorName(-number);
  return Object.assign(new Error(`${call} ${code} ${host}`), { code });
}
