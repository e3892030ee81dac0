/**
 * Batches messages between a node and a driver in different threads. A batch is one structured clone, with all its byte
 * arrays in one buffer.
 *
 * Invariants: order is preserved. Byte arrays are copied, since they may be views into other buffers. The exception is
 * a state to restore, which is large and unshared, and is transferred in a batch of its own.
 */
import { isErrorCode, SwarmdError } from '../../base/errors.ts';
import { AssertionError } from '../../base/assert.ts';
import type { CommittedEntry, FromDriver, ToDriver } from './thread-messages.ts';

type Message = ToDriver | FromDriver;

/** A batch in transit. `lengths` splits `block` into the messages' byte arrays, in order. */
export interface PackedMessages {
  readonly messages: readonly unknown[];
  readonly lengths: readonly number[];
  readonly block: Uint8Array<ArrayBuffer>;
}

interface PackedError {
  readonly name: string;
  readonly message: string;
  readonly stack: string | undefined;
  readonly code: string | null;
  readonly details: unknown;
}

/** Up to this size, cloning a buffer costs less than transferring it. */
const CLONED_BYTES_MAX = 4_096;

/** The transfer list with which to post a batch. */
export function transferList({ block }: PackedMessages): ArrayBuffer[] {
  return block.length > CLONED_BYTES_MAX ? [block.buffer] : [];
}

/** Packs messages. */
export function packMessages(messages: readonly Message[]): PackedMessages {
  const [only] = messages;
  if (messages.length === 1 && only?.kind === 'restore' && isWholeBuffer(only.state))
    return { messages: [{ ...only, state: null }], lengths: [only.state.length], block: only.state };
  const parts: Uint8Array[] = [];
  const packed = messages.map((message) => packMessage(message, parts));
  let bytes = 0;
  for (const part of parts) bytes += part.length;
  const block = new Uint8Array(bytes);
  let at = 0;
  for (const part of parts) {
    block.set(part, at);
    at += part.length;
  }
  return { messages: packed, lengths: parts.map((part) => part.length), block };
}

/** Unpacks messages. Their byte arrays are views into the block. */
export function unpackMessages<T extends Message>(packed: PackedMessages): T[] {
  const { lengths, block } = packed;
  let nth = 0;
  let at = 0;
  const next = (): Uint8Array => {
    const length = lengths[nth++] ?? 0;
    at += length;
    return block.subarray(at - length, at);
  };
  return packed.messages.map((message) => unpackMessage(message as Message, next) as T);
}

function isWholeBuffer(bytes: Uint8Array): bytes is Uint8Array<ArrayBuffer> {
  return bytes.buffer instanceof ArrayBuffer && bytes.length === bytes.buffer.byteLength;
}

/** Moves a message's bytes to `parts` and converts its error to plain data. */
function packMessage(message: Message, parts: Uint8Array[]): unknown {
  switch (message.kind) {
    case 'propose':
      parts.push(message.data);
      return { ...message, data: null };
    case 'frame':
      parts.push(message.frame);
      return { ...message, frame: null };
    case 'snapshot':
    case 'restore':
      parts.push(message.state);
      return { ...message, state: null };
    case 'apply': {
      for (const { data } of message.entries) parts.push(data);
      const first = message.entries[0]?.index ?? 0;
      const proposals = message.entries.map(({ proposal }) => proposal);
      return { kind: 'apply', first, proposals, commitIndex: message.commitIndex };
    }
    case 'failed':
    case 'fatal':
    case 'read-failed':
      return { ...message, error: packError(message.error) };
    case 'called':
      return { ...message, error: message.error === null ? null : packError(message.error) };
    default:
      return message;
  }
}

function unpackMessage(message: Message, next: () => Uint8Array): Message {
  switch (message.kind) {
    case 'propose':
      return { ...message, data: next() };
    case 'frame':
      return { ...message, frame: next() };
    case 'snapshot':
    case 'restore':
      return { ...message, state: next() };
    case 'apply': {
      const { first, proposals, commitIndex } = message as unknown as {
        readonly first: number;
        readonly proposals: readonly number[];
        readonly commitIndex: number;
      };
      const entries = proposals.map(
        (proposal, i): CommittedEntry => ({ index: first + i, data: next(), proposal }),
      );
      return { kind: 'apply', entries, commitIndex };
    }
    case 'failed':
    case 'fatal':
    case 'read-failed':
      return { ...message, error: unpackError(message.error as unknown as PackedError) };
    case 'called':
      return {
        ...message,
        error: message.error === null ? null : unpackError(message.error as unknown as PackedError),
      };
    default:
      return message;
  }
}

/** An error as plain data: its class does not survive a structured clone. */
export function packError(error: Error): PackedError {
  const { name, message, stack } = error;
  const isOurs = error instanceof SwarmdError;
  return { name, message, stack, code: isOurs ? error.code : null, details: isOurs ? error.details : null };
}

/** Rebuilds a packed error as a SwarmdError, an AssertionError or a plain Error. */
export function unpackError(packed: PackedError): Error {
  const { name, message, stack, code, details } = packed;
  const error = isErrorCode(code)
    ? new SwarmdError(code, message, { details: details as Record<string, unknown> })
    : name === AssertionError.name
      ? new AssertionError(message)
      : new Error(message);
  if (stack !== undefined) error.stack = stack;
  return error;
}

/** How long an `applied` message may wait to share a batch with other messages. Milliseconds. */
const APPLIED_WAIT_MS = 5;

/**
 * Collects messages and passes them to `send` as one packed batch. An `applied` message is not worth waking the other
 * thread for, so it is piggybacked on the next message or sent after a short delay.
 */
export class MessageBatch {
  readonly #send: (packed: PackedMessages) => void;
  #messages: Message[] = [];
  #isQueued = false;
  #applied: Message | null = null;
  #timer: NodeJS.Timeout | null = null;
  #immediate: NodeJS.Immediate | undefined;

  constructor(send: (packed: PackedMessages) => void) {
    this.#send = send;
  }

  post(message: Message): void {
    if (message.kind === 'applied') {
      this.#applied = message;
      this.#timer ??= setTimeout(() => this.#flush(), APPLIED_WAIT_MS);
      return;
    }
    if (message.kind === 'restore') this.#flush();
    this.#takeApplied();
    this.#messages.push(message);
    // A caller is waiting for this, and the current iteration may run for a while yet.
    if (message.kind === 'apply' || message.kind === 'restore') return this.#flush();
    if (message.kind === 'read' && 'id' in message) {
      // Every API request starts with a read in its own callback, so batch them per event loop iteration.
      this.#immediate ??= setImmediate(() => this.#flush());
      return;
    }
    if (this.#isQueued) return;
    this.#isQueued = true;
    queueMicrotask(() => this.#flush());
  }

  /** Only the latest `applied` is kept, and it must precede any message posted after it. */
  #takeApplied(): void {
    if (this.#applied !== null) this.#messages.push(this.#applied);
    this.#applied = null;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }

  #flush(): void {
    this.#takeApplied();
    this.#isQueued = false;
    clearImmediate(this.#immediate);
    this.#immediate = undefined;
    if (this.#messages.length === 0) return;
    const messages = this.#messages;
    this.#messages = [];
    this.#send(packMessages(messages));
  }
}
