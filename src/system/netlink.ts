/**
 * Netlink message and attribute framing, and a socket.
 *
 * Requests are synchronous, because the kernel handles a message during `send`. Received bytes are copied out of the
 * receive buffer. Errors include the kernel's extended ACK message.
 *
 * @see linux/Documentation/userspace-api/netlink/intro.rst
 */
import { SwarmdError } from '../base/errors.ts';
import { EAGAIN, EINTR, SOCK_CLOEXEC, SOCK_NONBLOCK, SOCK_RAW, SOL_SOCKET, type Libc } from './libc.ts';

export const NETLINK_ROUTE = 0;
export const NETLINK_NETFILTER = 12;

/** Request flags. */
export const NLM_F_REQUEST = 0x1;
export const NLM_F_ACK = 0x4;
export const NLM_F_DUMP = 0x300;
/** Flags of requests that create an object. */
export const NLM_F_REPLACE = 0x100;
export const NLM_F_EXCL = 0x200;
export const NLM_F_CREATE = 0x400;
export const NLM_F_APPEND = 0x800;

const AF_NETLINK = 16;
/** The BPF verdict that accepts a whole message: the number of bytes to keep. */
const ACCEPT_BYTES = 100_000;
const SO_RCVBUFFORCE = 33;
const SO_ATTACH_FILTER = 26;
/** Classic BPF opcodes. */
const [LOAD_HALF, JUMP_IF_EQUAL, RETURN] = [0x28, 0x15, 0x06];
/** Offset of the type in a message header. */
const TYPE_AT = 4;
/** Receive buffer for notifications while the event loop is busy; loading a large table produces thousands. */
const NOTIFICATION_BUFFER_BYTES = 8 * 1024 * 1024;
const SOL_NETLINK = 270;
const NETLINK_ADD_MEMBERSHIP = 1;
const NETLINK_CAP_ACK = 10;
const NETLINK_EXT_ACK = 11;
const NETLINK_GET_STRICT_CHK = 12;

const NLMSG_ERROR = 2;
const NLMSG_DONE = 3;
const NLM_F_DUMP_INTR = 0x10;
const NLM_F_ACK_TLVS = 0x200;
const NLMSGERR_ATTR_MSG = 1;
const NLA_F_NESTED = 0x8000;
const NLA_TYPE_MASK = 0x3fff;

const HEADER_BYTES = 16;
/** The kernel sends dumps in parts of at most 32 KB. */
const PART_BYTES_MAX = 65_536;
/** Attempts for a dump that concurrent changes interrupt. */
const DUMPS_MAX = 5;

/** A received message: its type, and the bytes after the header. */
export interface NetlinkMessage {
  readonly type: number;
  readonly body: Buffer;
}

const align = (length: number): number => (length + 3) & ~3;

/** Appends netlink messages to a growing buffer. */
export class NetlinkWriter {
  /** Everything is aligned to four bytes, and padding is zero. */
  #words = new Uint32Array(1_024);
  #bytes = Buffer.from(this.#words.buffer);
  #length = 0;
  /** Offset of the current message; -1 before the first. */
  #message = -1;

  /** All messages so far. */
  get bytes(): Buffer {
    this.#endMessage();
    return this.#bytes.subarray(0, this.#length);
  }

  get length(): number {
    return this.#length;
  }

  /** Starts a message with the fixed `header` of its type, and finishes the previous one. */
  message(type: number, flags: number, header: Uint8Array, sequence = 0): this {
    this.#endMessage();
    const start = this.#room(HEADER_BYTES + header.length);
    this.#message = start;
    this.#words[(start >> 2) + 1] = type | ((flags | NLM_F_REQUEST) << 16);
    this.#words[(start >> 2) + 2] = sequence;
    this.#bytes.set(header, start + HEADER_BYTES);
    return this;
  }

  /** Appends an attribute of raw bytes. */
  bytesOf(type: number, value: Uint8Array): this {
    const start = this.#attribute(type, value.length);
    this.#bytes.set(value, start);
    return this;
  }

  /** Appends a NUL-terminated string attribute. */
  text(type: number, value: string): this {
    const start = this.#attribute(type, Buffer.byteLength(value) + 1);
    this.#bytes.write(value, start);
    return this;
  }

  /** Appends a 32-bit attribute in host byte order. */
  u32(type: number, value: number): this {
    const start = this.#attribute(type, 4);
    this.#words[start >> 2] = value;
    return this;
  }

  /** Appends a nested attribute that contains those written by `fill`. */
  nest(type: number, fill: (inner: this) => void): this {
    const start = this.#attribute(type, 0) - 4;
    fill(this);
    this.#words[start >> 2] = (this.#length - start) | ((type | NLA_F_NESTED) << 16);
    return this;
  }

  /** Appends an attribute header and returns the offset of its value. */
  #attribute(type: number, length: number): number {
    const start = this.#room(4 + length);
    this.#words[start >> 2] = (4 + length) | (type << 16);
    return start + 4;
  }

  #endMessage(): void {
    if (this.#message >= 0) this.#words[this.#message >> 2] = this.#length - this.#message;
  }

  #room(length: number): number {
    const start = this.#length;
    this.#length += align(length);
    if (this.#length > this.#bytes.length) {
      const words = new Uint32Array(Math.max(this.#length, 2 * this.#bytes.length) >> 2);
      words.set(this.#words);
      this.#words = words;
      this.#bytes = Buffer.from(words.buffer);
    }
    return start;
  }
}

/** The attributes from `offset` on, by type. If a type repeats, the last one wins. */
export function readAttributes(bytes: Buffer | undefined, offset = 0): ReadonlyMap<number, Buffer> {
  const found = new Map<number, Buffer>();
  if (bytes === undefined) return found;
  for (let at = offset; at + 4 <= bytes.length;) {
    const length = bytes.readUInt16LE(at);
    if (length < 4) break;
    found.set(bytes.readUInt16LE(at + 2) & NLA_TYPE_MASK, bytes.subarray(at + 4, at + length));
    at += align(length);
  }
  return found;
}

/** A string attribute without its terminating NUL; '' if it is absent. */
export function readText(value: Buffer | undefined): string {
  const end = value?.indexOf(0) ?? 0;
  return value?.toString('utf8', 0, end < 0 ? value.length : end) ?? '';
}

export class NetlinkSocket {
  readonly #library: Libc;
  readonly #fd: number;
  readonly #part = Buffer.alloc(PART_BYTES_MAX);
  #sequence = 0;

  /** Throws UNAVAILABLE if the socket cannot be opened. */
  constructor(library: Libc, protocol: number) {
    const { functions } = library;
    this.#library = library;
    this.#fd = functions.socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, protocol);
    if (this.#fd < 0) throw this.#failure('cannot open a netlink socket');
    const on = Buffer.from([1, 0, 0, 0]);
    // Errors are ignored, since old kernels lack some of these options.
    for (const option of [NETLINK_CAP_ACK, NETLINK_EXT_ACK, NETLINK_GET_STRICT_CHK]) {
      functions.setsockopt(this.#fd, SOL_NETLINK, option, on, on.length);
    }
  }

  /** Sends a dump request and returns all objects. Throws RUNTIME if the kernel rejects it. */
  dump(type: number, header: Uint8Array, fill?: (request: NetlinkWriter) => void): NetlinkMessage[] {
    for (let attempt = 1; ; attempt++) {
      const request = new NetlinkWriter().message(type, NLM_F_DUMP, header, ++this.#sequence);
      fill?.(request);
      this.#send(request.bytes);
      const { messages, isConsistent } = this.#collect();
      if (isConsistent || attempt === DUMPS_MAX) return messages;
    }
  }

  /** Sends one request with NLM_F_ACK and returns its replies. Throws RUNTIME if the kernel rejects it. */
  request(type: number, header: Uint8Array, fill?: (request: NetlinkWriter) => void): NetlinkMessage[] {
    const request = new NetlinkWriter().message(type, NLM_F_ACK, header, ++this.#sequence);
    fill?.(request);
    this.#send(request.bytes);
    return this.#collect().messages;
  }

  /** Sends independent messages, without acknowledgements. Returns the errno of each one that failed. */
  sendBatch(bytes: Buffer): number[] {
    this.#send(bytes);
    const errnos: number[] = [];
    for (let replies = this.#receive(); replies !== null; replies = this.#receive()) {
      for (const { rejection } of replies) if (rejection !== null) errnos.push(rejection.errno);
    }
    return errnos;
  }

  /**
   * Subscribes to multicast `groups` and returns a function that stops listening. `listener` gets null if notifications
   * were dropped. The kernel filters out the `ignored` message types. The socket must not be used for requests
   * afterwards.
   */
  subscribe(
    groups: readonly number[],
    ignored: readonly number[],
    listener: (messages: readonly NetlinkMessage[] | null) => void,
  ): () => void {
    const { functions } = this.#library;
    const set = (level: number, option: number, value: number): number => {
      const bytes = Buffer.alloc(4);
      bytes.writeUInt32LE(value);
      return functions.setsockopt(this.#fd, level, option, bytes, bytes.length);
    };
    set(SOL_SOCKET, SO_RCVBUFFORCE, NOTIFICATION_BUFFER_BYTES);
    this.#ignore(ignored);
    // An unbound socket receives no multicast; port id 0 lets the kernel choose one.
    const address = Buffer.from([AF_NETLINK, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
    if (functions.bind(this.#fd, address, address.length) !== 0)
      throw this.#failure('cannot bind a netlink socket');
    for (const group of groups) {
      if (set(SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, group) !== 0)
        throw this.#failure('cannot join a netlink multicast group');
    }
    return this.#library.onReadable(this.#fd, () => {
      try {
        for (let messages = this.#receive(); messages !== null; messages = this.#receive())
          listener(messages);
      } catch {
        listener(null);
      }
    });
  }

  close(): void {
    this.#library.functions.close(this.#fd);
  }

  /** Attaches a BPF filter that drops messages of these types. */
  #ignore(types: readonly number[]): void {
    if (types.length === 0) return;
    const dropAt = types.length + 2;
    const program = [
      [LOAD_HALF, 0, TYPE_AT],
      // BPF loads are big-endian, and jump offsets count from the next instruction.
      ...types.map((type, at) => [JUMP_IF_EQUAL, dropAt - (at + 2), ((type & 0xff) << 8) | (type >> 8)]),
      [RETURN, 0, ACCEPT_BYTES],
      [RETURN, 0, 0],
    ] as const;
    const lines = Buffer.alloc(8 * program.length);
    for (const [at, [code = 0, jump = 0, value = 0]] of program.entries()) {
      lines.writeUInt16LE(code, 8 * at);
      lines.writeUInt8(jump, 8 * at + 2);
      lines.writeUInt32LE(value, 8 * at + 4);
    }
    const filter = Buffer.alloc(16);
    filter.writeUInt16LE(program.length, 0);
    filter.writeBigUInt64LE(this.#library.addressOf(lines), 8);
    if (
      this.#library.functions.setsockopt(this.#fd, SOL_SOCKET, SO_ATTACH_FILTER, filter, filter.length) !== 0
    )
      throw this.#failure('cannot attach a filter to a netlink socket');
  }

  #send(bytes: Buffer): void {
    const { functions } = this.#library;
    const sent = functions.send(this.#fd, bytes, BigInt(bytes.length), 0);
    if (sent < 0n) throw this.#failure('cannot send a netlink message');
  }

  /** The messages of the next datagram; null if none is queued. */
  #receive(): Reply[] | null {
    for (;;) {
      const length = Number(this.#library.functions.recv(this.#fd, this.#part, BigInt(this.#part.length), 0));
      if (length >= 0) return readReplies(Buffer.from(this.#part.subarray(0, length)));
      const errno = this.#library.errno();
      if (errno === EAGAIN) return null;
      if (errno !== EINTR) throw this.#failure('cannot receive a netlink message');
    }
  }

  /** Reads the replies to the last request. */
  #collect(): { readonly messages: NetlinkMessage[]; readonly isConsistent: boolean } {
    const messages: NetlinkMessage[] = [];
    let isConsistent = true;
    for (;;) {
      const replies = this.#receive();
      if (replies === null) throw new SwarmdError('UNAVAILABLE', 'no reply to a netlink request');
      for (const reply of replies) {
        // A leftover from an abandoned request.
        if (reply.sequence !== this.#sequence) continue;
        if ((reply.flags & NLM_F_DUMP_INTR) !== 0) isConsistent = false;
        if (reply.rejection !== null) throw reply.rejection.reason;
        if (reply.type === NLMSG_ERROR || reply.type === NLMSG_DONE) return { messages, isConsistent };
        messages.push(reply);
      }
    }
  }

  #failure(what: string): SwarmdError {
    return new SwarmdError('UNAVAILABLE', `${what}: error ${this.#library.errno()}`);
  }
}

interface Rejection {
  readonly errno: number;
  readonly reason: SwarmdError;
}

interface Reply extends NetlinkMessage {
  readonly flags: number;
  readonly sequence: number;
  readonly rejection: Rejection | null;
}

function readReplies(bytes: Buffer): Reply[] {
  const replies: Reply[] = [];
  for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
    const size = Math.max(bytes.readUInt32LE(at), HEADER_BYTES);
    const type = bytes.readUInt16LE(at + 4);
    const flags = bytes.readUInt16LE(at + 6);
    const body = bytes.subarray(at + HEADER_BYTES, at + size);
    const isEnd = type === NLMSG_ERROR || type === NLMSG_DONE;
    const rejection = isEnd ? readRejection(type, flags, body) : null;
    replies.push({ type, flags, sequence: bytes.readUInt32LE(at + 8), body, rejection });
    at += align(size);
  }
  return replies;
}

/** Null for success. The errno is followed by the header of the rejected message, then by extended ACK attributes. */
function readRejection(type: number, flags: number, body: Buffer): Rejection | null {
  const errno = body.length < 4 ? 0 : -body.readInt32LE(0);
  if (errno === 0) return null;
  const words = (flags & NLM_F_ACK_TLVS) === 0 ? undefined : body.subarray(type === NLMSG_ERROR ? 20 : 4);
  const detail = readText(readAttributes(words).get(NLMSGERR_ATTR_MSG));
  const message = `the kernel rejected a netlink message: error ${errno}${detail === '' ? '' : `, ${detail}`}`;
  return { errno, reason: new SwarmdError('RUNTIME', message, { details: { errno } }) };
}
