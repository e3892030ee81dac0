/**
 * MessagePack encoding and decoding. The decoder treats its input as untrusted.
 *
 * Every message is self-contained (no shared structures). Before decoding, a scan verifies that every length fits the
 * input, that nesting is limited and that the only extensions are `undefined` and timestamps, so that a small message
 * cannot cause a large allocation.
 */
import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { Packr } from 'msgpackr';
import { ok, type Result, refuse } from '../base/result.ts';
import { batchBytes, defaultLimits, messageDepthMax } from './limits.ts';

const packr = new Packr({ useRecords: false, variableMapSize: true, useToJSON: false });

/** Cached encodings of lists that many messages contain; null until first encoded. */
const shared = new WeakMap<object, Uint8Array | null>();
/** Cached encodings of the items of such lists, in Latin-1: a small Buffer would keep its whole pool alive. */
const sharedItems = new WeakMap<object, string>();

/**
 * Caches the encoding of a list that is a property of messages, and that of each of its items, which other lists may
 * have too. Neither must change afterwards.
 */
export function encodeOnce(list: readonly object[]): void {
  if (!shared.has(list)) shared.set(list, null);
}

/** Encodes a value of plain data (objects, arrays, strings, numbers, bytes). Throws what the encoder throws. */
export function encodeValue(value: unknown): Uint8Array {
  return packr.pack(value);
}

/** Like {@link encodeValue}, but in pieces, among which are the cached encodings of the message's lists. */
export function encodeMessage(value: unknown): Uint8Array[] {
  // The send queue copies a message of this size into its frame before the write resolves.
  if (value instanceof Uint8Array && value.length >= batchBytes) return [bin32Head(value.length), value];
  // The entries of a byte array would be one pair for each byte.
  if (typeof value === 'object' && value !== null && !Array.isArray(value) && !ArrayBuffer.isView(value)) {
    const members = Object.entries(value);
    if (members.length < 16 && members.some(([, member]) => isShared(member))) return encodeMembers(members);
  }
  return [packr.pack(value)];
}

function bin32Head(length: number): Uint8Array {
  const head = Buffer.alloc(5, 0xc6);
  head.writeUInt32BE(length, 1);
  return head;
}

function isShared(value: unknown): value is readonly object[] {
  return typeof value === 'object' && value !== null && shared.has(value);
}

/** Encodes a fixmap (fewer than 16 entries), reusing cached encodings of its values. */
function encodeMembers(members: readonly (readonly [string, unknown])[]): Uint8Array[] {
  const plain: Record<string, unknown> = {};
  const cached: Uint8Array[] = [];
  for (const [key, member] of members) {
    if (isShared(member)) cached.push(packr.pack(key), encodingOf(member));
    else plain[key] = member;
  }
  // The first byte is the size of the map.
  return [packr.pack(plain).fill(0x80 | members.length, 0, 1), ...cached];
}

function encodingOf(list: readonly object[]): Uint8Array {
  const bytes = shared.get(list) ?? encodeItems(list);
  shared.set(list, bytes);
  return bytes;
}

/** The encoding of a list, compressed. It uses the cached encodings of its items. */
export function compressList(list: readonly object[]): Uint8Array {
  const compressed = zstdCompressSync(encodingOf(list), {
    params: { [constants.ZSTD_c_compressionLevel]: 1 },
  });
  shared.set(list, null);
  // The result is a view of a larger buffer.
  return new Uint8Array(compressed);
}

/** Decodes what a peer has made with {@link compressList}, if that is no larger than a message may be. */
export function decompressValue(bytes: Uint8Array): Result<unknown> {
  try {
    return decodeValue(zstdDecompressSync(bytes, { maxOutputLength: defaultLimits.messageBytesMax }));
  } catch {
    return refuse('a value that cannot be decompressed');
  }
}

/** Encodes an array 32 from the cached encodings of its items. */
function encodeItems(list: readonly object[]): Uint8Array {
  const items = list.map((item) => sharedItems.getOrInsertComputed(item, encodeItem));
  const bytes = Buffer.allocUnsafe(items.reduce((sum, { length }) => sum + length, 5));
  bytes[0] = 0xdd;
  let at = bytes.writeUInt32BE(list.length, 1);
  for (const item of items) at += bytes.write(item, at, 'latin1');
  return bytes;
}

function encodeItem(item: object): string {
  return packr.pack(item).toString('latin1');
}

/** Decodes bytes from a peer, which must be exactly one well-formed value. */
export function decodeValue(bytes: Uint8Array): Result<unknown> {
  const wrong = checkStructure(bytes);
  if (wrong !== null) return refuse(wrong);
  try {
    return ok(packr.unpack(bytes) as unknown);
  } catch {
    return refuse('a value that cannot be decoded');
  }
}

const extensionUndefined = 0;
const extensionTimestamp = 0xff;

/** Returns null if the bytes are exactly one acceptable value, else what is wrong. */
function checkStructure(bytes: Uint8Array): string | null {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const end = bytes.byteLength;
  /** Values remaining at each nesting level. */
  const open: number[] = [1];
  let at = 0;
  while (open.length > 0) {
    const depth = open.length - 1;
    const left = open[depth] as number;
    if (left === 0) {
      open.pop();
      continue;
    }
    open[depth] = left - 1;
    if (at >= end) return 'a truncated value';
    const head = headOf(view, at, end);
    if (head === null) return 'a value with an unknown or truncated header';
    at += head.bytes;
    if (at > end) return 'a truncated value';
    if (head.children > 0) {
      if (head.children > end - at) return 'a collection longer than its message';
      if (open.length > messageDepthMax) return `a value nested deeper than ${messageDepthMax}`;
      open.push(head.children);
    }
  }
  return at === end ? null : 'bytes after its value';
}

interface Head {
  /** Size of the header, plus the content if it is a scalar. */
  readonly bytes: number;
  /** Number of nested values; a map has two per entry. */
  readonly children: number;
}

/** The header of the value at `at`; null if it is unknown or truncated. */
function headOf(view: DataView, at: number, end: number): Head | null {
  const tag = view.getUint8(at);
  if (tag <= 0x7f || tag >= 0xe0) return scalar(1);
  if (tag <= 0x8f) return { bytes: 1, children: (tag & 0x0f) * 2 };
  if (tag <= 0x9f) return { bytes: 1, children: tag & 0x0f };
  if (tag <= 0xbf) return scalar(1 + (tag & 0x1f));
  switch (tag) {
    case 0xc0:
    case 0xc2:
    case 0xc3:
      return scalar(1);
    case 0xcc:
    case 0xd0:
      return scalar(2);
    case 0xcd:
    case 0xd1:
      return scalar(3);
    case 0xca:
    case 0xce:
    case 0xd2:
      return scalar(5);
    case 0xcb:
    case 0xcf:
    case 0xd3:
      return scalar(9);
    case 0xd4:
    case 0xd6:
    case 0xd7:
      return fixedExtension(view, at, end, tag);
    case 0xc7:
      return at + 3 <= end && view.getUint8(at + 2) === extensionTimestamp && view.getUint8(at + 1) === 12
        ? scalar(15)
        : null;
    default:
      return sizedHead(view, at, end, tag);
  }
}

function scalar(bytes: number): Head {
  return { bytes, children: 0 };
}

/** `undefined` (one byte) or a timestamp of 4 or 8 bytes; nothing else is accepted. */
function fixedExtension(view: DataView, at: number, end: number, tag: number): Head | null {
  if (at + 2 > end) return null;
  const type = view.getUint8(at + 1);
  if (tag === 0xd4) return type === extensionUndefined ? scalar(3) : null;
  if (type !== extensionTimestamp) return null;
  return scalar(tag === 0xd6 ? 6 : 10);
}

/** Strings, bytes, arrays and maps whose length is a field of 1, 2 or 4 bytes. */
function sizedHead(view: DataView, at: number, end: number, tag: number): Head | null {
  const field = sizeFields[tag];
  if (field === undefined || at + 1 + field.bytes > end) return null;
  const size =
    field.bytes === 1
      ? view.getUint8(at + 1)
      : field.bytes === 2
        ? view.getUint16(at + 1)
        : view.getUint32(at + 1);
  const head = 1 + field.bytes;
  return field.per === 0 ? scalar(head + size) : { bytes: head, children: size * field.per };
}

/** Bytes of the length field, and values per counted element (0: the elements are bytes). */
const sizeFields: Readonly<Record<number, { readonly bytes: 1 | 2 | 4; readonly per: 0 | 1 | 2 }>> = {
  0xc4: { bytes: 1, per: 0 },
  0xc5: { bytes: 2, per: 0 },
  0xc6: { bytes: 4, per: 0 },
  0xd9: { bytes: 1, per: 0 },
  0xda: { bytes: 2, per: 0 },
  0xdb: { bytes: 4, per: 0 },
  0xdc: { bytes: 2, per: 1 },
  0xdd: { bytes: 4, per: 1 },
  0xde: { bytes: 2, per: 2 },
  0xdf: { bytes: 4, per: 2 },
};
