/**
 * The wire format inside a binary WebSocket frame: a sequence of records, each `u32 length | u8 kind | body`.
 *
 * The body of a notification is `u8 method length | method | bytes`, that of a stream message `f64 stream id | value`,
 * and any other is one MessagePack array. The side that opens a stream assigns its id (odd for the TLS client, even for
 * the server), and the caller assigns a call's id. `decodeRecord` validates the type and range of every field.
 */
import { ok, type Result, refuse } from '../base/result.ts';
import { methodBytesMax } from './limits.ts';
import { decodeValue, encodeValue } from './message-pack.ts';

/** A serialized error. */
export interface WireError {
  readonly code: string;
  readonly message: string;
  readonly details: unknown;
}

/** One record on the wire. */
export type RpcRecord =
  | { readonly kind: 'call'; readonly id: number; readonly method: string; readonly params: unknown }
  | { readonly kind: 'response'; readonly id: number; readonly value: unknown }
  | { readonly kind: 'call-error'; readonly id: number; readonly error: WireError }
  | { readonly kind: 'cancel'; readonly id: number }
  | { readonly kind: 'open'; readonly id: number; readonly method: string; readonly params: unknown }
  /** Half-close: the sender will write no more. */
  | { readonly kind: 'end'; readonly id: number }
  /** The handler returned: the stream closes once its messages have been read. */
  | { readonly kind: 'finish'; readonly id: number }
  | { readonly kind: 'destroy'; readonly id: number; readonly error: WireError }
  /** Flow control: the reader consumed `bytes` and returns them to the writer's window. */
  | { readonly kind: 'credit'; readonly id: number; readonly bytes: number }
  | { readonly kind: 'message'; readonly id: number; readonly value: Uint8Array }
  | { readonly kind: 'notify'; readonly method: string; readonly data: Uint8Array };

/** Size of a record's header. */
export const recordHeadBytes = 5;

const kindCodes: Readonly<Record<RpcRecord['kind'], number>> = {
  call: 1,
  response: 2,
  'call-error': 3,
  cancel: 4,
  open: 5,
  end: 6,
  finish: 7,
  destroy: 8,
  credit: 9,
  message: 10,
  notify: 11,
};
const kindsByCode = new Map(
  Object.entries(kindCodes).map(([kind, code]) => [code, kind as RpcRecord['kind']]),
);

/** A record to send. A stream message may be given in the pieces of its encoding. */
export type OutgoingRecord =
  RpcRecord | { readonly kind: 'message'; readonly id: number; readonly value: readonly Uint8Array[] };

/** A record ready to send. The body stays in pieces, so that it is copied only once, into the frame. */
export interface EncodedRecord {
  readonly code: number;
  readonly pieces: readonly Uint8Array[];
  /** Bytes of the body. */
  readonly bytes: number;
}

/** Encodes a record. Throws what the encoder throws on values that are not plain data. */
export function encodeRecord(record: OutgoingRecord): EncodedRecord {
  return pieces(kindCodes[record.kind], bodyOf(record));
}

function bodyOf(record: OutgoingRecord): Uint8Array[] {
  switch (record.kind) {
    case 'call':
    case 'open':
      return [encodeValue([record.id, record.method, record.params])];
    case 'response':
      return [encodeValue([record.id, record.value])];
    case 'call-error':
    case 'destroy':
      return [encodeValue([record.id, record.error.code, record.error.message, record.error.details])];
    case 'cancel':
    case 'end':
    case 'finish':
      return [encodeValue([record.id])];
    case 'credit':
      return [encodeValue([record.id, record.bytes])];
    case 'message':
      return [streamHead(record.id)].concat(record.value);
    case 'notify':
      return [methodHead(record.method), record.data];
  }
}

function pieces(code: number, body: readonly Uint8Array[]): EncodedRecord {
  let bytes = 0;
  for (const piece of body) bytes += piece.byteLength;
  return { code, pieces: body, bytes };
}

function streamHead(id: number): Uint8Array {
  const head = Buffer.allocUnsafe(8);
  head.writeDoubleBE(id);
  return head;
}

const methodHeads = new Map<string, Uint8Array>();

/** The length-prefixed method name. Cached, since a node uses only a few notification methods. */
function methodHead(method: string): Uint8Array {
  const known = methodHeads.get(method);
  if (known !== undefined) return known;
  const name = Buffer.from(method, 'utf8');
  const head = Buffer.concat([Buffer.from([name.byteLength]), name]);
  if (methodHeads.size < 64) methodHeads.set(method, head);
  return head;
}

/** Whether `method` is a valid method name: 1 to 255 bytes. */
export function isMethodName(method: unknown): method is string {
  if (typeof method !== 'string' || method.length === 0 || method.length > methodBytesMax) return false;
  return Buffer.byteLength(method, 'utf8') <= methodBytesMax;
}

/** Joins encoded records into one frame, at the start of `target` if that is given. */
export function joinRecords(records: readonly EncodedRecord[], target?: Buffer): Buffer {
  let total = 0;
  for (const record of records) total += recordHeadBytes + record.bytes;
  const frame = target?.subarray(0, total) ?? Buffer.allocUnsafe(total);
  let at = 0;
  for (const record of records) {
    frame.writeUInt32BE(record.bytes, at);
    frame[at + 4] = record.code;
    at += recordHeadBytes;
    for (const piece of record.pieces) {
      frame.set(piece, at);
      at += piece.byteLength;
    }
  }
  return frame;
}

/** A record whose body is not yet decoded. */
export interface RawRecord {
  readonly kind: RpcRecord['kind'];
  readonly body: Uint8Array;
}

/** Slices the record at offset `at` out of a frame. `next` is the offset of the following record. */
export function sliceRecord(
  frame: Buffer,
  at: number,
  messageBytesMax: number,
): Result<RawRecord & { readonly next: number }> {
  if (at + recordHeadBytes > frame.byteLength) return refuse('a frame that ends within a record');
  const bytes = frame.readUInt32BE(at);
  if (bytes > messageBytesMax) {
    return refuse(`a message of ${bytes} bytes, over the limit of ${messageBytesMax} (messageBytesMax)`);
  }
  const start = at + recordHeadBytes;
  if (start + bytes > frame.byteLength) return refuse('a frame that ends within a record');
  const kind = kindsByCode.get(frame[at + 4] as number);
  if (kind === undefined) return refuse('a record of an unknown kind');
  return ok({ kind, body: frame.subarray(start, start + bytes), next: start + bytes });
}

/** Decodes and validates a record from a peer. On failure, the reason describes what the peer sent. */
export function decodeRecord(raw: RawRecord): Result<RpcRecord> {
  if (raw.kind === 'notify') return decodeNotification(raw.body);
  if (raw.kind === 'message') return decodeStreamMessage(raw.body);
  const decoded = decodeValue(raw.body);
  if (!decoded.ok) return decoded;
  const fields = decoded.value;
  if (!Array.isArray(fields) || !isId(fields[0])) return refuse(`a ${raw.kind} record without an id`);
  return decodeFields(raw.kind, fields[0], fields);
}

function decodeFields(
  kind: Exclude<RpcRecord['kind'], 'notify' | 'message'>,
  id: number,
  fields: readonly unknown[],
): Result<RpcRecord> {
  switch (kind) {
    case 'call':
    case 'open':
      if (!isMethodName(fields[1])) return refuse(`a ${kind} record without a method`);
      return ok({ kind, id, method: fields[1], params: fields[2] });
    case 'response':
      return ok({ kind, id, value: fields[1] });
    case 'call-error':
    case 'destroy':
      if (typeof fields[1] !== 'string' || typeof fields[2] !== 'string')
        return refuse('an error without a code');
      return ok({ kind, id, error: { code: fields[1], message: fields[2], details: fields[3] } });
    case 'credit':
      if (!isId(fields[1])) return refuse('a credit record without an amount');
      return ok({ kind, id, bytes: fields[1] });
    case 'cancel':
    case 'end':
    case 'finish':
      return ok({ kind, id });
  }
}

function decodeNotification(body: Uint8Array): Result<RpcRecord> {
  const nameBytes = body[0] ?? 0;
  if (nameBytes === 0 || nameBytes + 1 > body.byteLength) return refuse('a notification without a method');
  const method = Buffer.from(body.buffer, body.byteOffset + 1, nameBytes).toString('utf8');
  return ok({ kind: 'notify', method, data: body.subarray(1 + nameBytes) });
}

function decodeStreamMessage(body: Uint8Array): Result<RpcRecord> {
  if (body.byteLength < 8) return refuse('a stream message without a stream');
  const id = new DataView(body.buffer, body.byteOffset, 8).getFloat64(0);
  if (!isId(id)) return refuse('a stream message without a stream');
  return ok({ kind: 'message', id, value: body.subarray(8) });
}

/** Call ids, stream ids and credit amounts are 1 .. 2^53-1. */
function isId(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) > 0;
}
