/**
 * Decodes the protobuf bodies that Go's typed clients send, by the published field numbers, into the JSON form.
 * @see https://kubernetes.io/docs/reference/using-api/api-concepts/#protobuf-encoding
 */
import protobuf from 'protobufjs/minimal.js';
import { utcText } from '../../../../model/cron.ts';
import type { Members } from '../../../../model/kubernetes/document.ts';
import { zeroOf } from './conform.ts';
import { VALUES_MAX } from './json.ts';
import { type Member, type Shape, shapeOfBody, type StructShape } from './shapes.ts';
import { tooLarge } from './status.ts';

/** The values of each field number: a varint, or the bytes of a string or message. */
type Message = ReadonlyMap<number, readonly Wire[]>;
type Wire = number | Buffer;

const MAGIC = Buffer.from('k8s\0');
const [VARINT, LENGTH_DELIMITED] = [0, 2];
const EMPTY = Buffer.alloc(0);
/** Go also writes the fields that are not set. */
const FIELDS_MAX = 2 * VALUES_MAX;

/** What has been read of one body. */
interface Count {
  fields: number;
}

function readVarint(reader: protobuf.Reader): number {
  const value = reader.int64() as number | { low: number; high: number };
  return typeof value === 'number' ? value : value.high * 2 ** 32 + (value.low >>> 0);
}

function bytesOf(wire: Wire = EMPTY): Buffer {
  if (typeof wire === 'number') throw new Error('a field has the wrong wire type');
  return wire;
}

function numberOf(wire: Wire = 0): number {
  if (typeof wire !== 'number') throw new Error('a field has the wrong wire type');
  return wire;
}

function readMessage(wire: Wire | undefined, count: Count): Message {
  const reader = protobuf.Reader.create(bytesOf(wire));
  const fields = new Map<number, Wire[]>();
  while (reader.pos < reader.len) {
    if (++count.fields > FIELDS_MAX) throw tooLarge(`a message has at most ${FIELDS_MAX} fields`);
    const tag = reader.uint32();
    const type = tag & 7;
    // Kubernetes' served messages have no other wire type.
    if (type !== VARINT && type !== LENGTH_DELIMITED) throw new Error(`unexpected wire type ${type}`);
    fields.getOrInsert(tag >>> 3, []).push(type === VARINT ? readVarint(reader) : (reader.bytes() as Buffer));
  }
  return fields;
}

function last(message: Message, number: number): Wire | undefined {
  return message.get(number)?.at(-1);
}

function textAt(message: Message, number: number): string {
  return bytesOf(last(message, number)).toString();
}

function decodeValue(wire: Wire, shape: Shape, count: Count): unknown {
  const { kind } = shape;
  if (kind === 'int32' || kind === 'int64') return numberOf(wire);
  if (kind === 'bool') return numberOf(wire) !== 0;
  if (kind === 'string' || kind === 'bytes')
    return bytesOf(wire).toString(kind === 'bytes' ? 'base64' : 'utf8');
  const message = readMessage(wire, count);
  if (kind === 'struct') return decodeStruct(message, shape, count);
  if (kind === 'int-or-string')
    return last(message, 1) === 1 ? textAt(message, 3) : numberOf(last(message, 2));
  if (message.size === 0) return undefined;
  if (kind === 'time') return utcText(numberOf(last(message, 1)) * 1_000);
  return kind === 'quantity' ? textAt(message, 1) : JSON.parse(textAt(message, 1));
}

function decodeMember(wires: readonly Wire[], { shape, presence }: Member, count: Count): unknown {
  if (shape.kind === 'list') return wires.map((wire) => decodeValue(wire, shape.item, count));
  if (shape.kind === 'map') {
    const entries = wires.map((wire) => {
      const entry = readMessage(wire, count);
      const value = last(entry, 2);
      return [
        textAt(entry, 1),
        value === undefined ? zeroOf(shape.value) : decodeValue(value, shape.value, count),
      ];
    });
    return Object.fromEntries(entries);
  }
  // Go writes every field that is not a pointer, set or not.
  const value = decodeValue(wires.at(-1) as Wire, shape, count);
  return presence === 'unless-zero' && !value ? undefined : value;
}

function decodeStruct(message: Message, shape: StructShape, count: Count): Members {
  const result: Record<string, unknown> = {};
  const embedded = new Map<number, Message>();
  for (const [key, member] of shape.members) {
    const [first, ...inner] = member.numbers;
    if (first === undefined) continue;
    let wires = message.get(first);
    for (const [depth, number] of inner.entries()) {
      const read = (): Message => readMessage(wires?.at(-1), count);
      wires = (depth === 0 ? embedded.getOrInsertComputed(first, read) : read()).get(number);
    }
    const value = wires === undefined ? undefined : decodeMember(wires, member, count);
    if (value !== undefined) result[key] = value;
  }
  return result;
}

/** Throws an Error if the bytes are no such message. Fields that this version of the schema lacks are skipped. */
export function decodeProtobuf(bytes: Buffer): Members {
  if (!bytes.subarray(0, MAGIC.length).equals(MAGIC)) throw new Error('it does not start with "k8s"');
  const count = { fields: 0 };
  const envelope = readMessage(bytes.subarray(MAGIC.length), count);
  const type = readMessage(last(envelope, 1), count);
  const [apiVersion, kind] = [textAt(type, 1), textAt(type, 2)];
  return {
    apiVersion,
    kind,
    ...decodeStruct(readMessage(last(envelope, 2), count), shapeOfBody(apiVersion, kind), count),
  };
}

/** The fields of a message to encode: their numbers, each with a string or another message. */
export type Fields = readonly (readonly [number: number, value: string | Fields])[];

export function encodeProtobuf(fields: Fields): Buffer {
  const writer = protobuf.Writer.create();
  for (const [number, value] of fields) {
    writer.uint32((number << 3) | LENGTH_DELIMITED);
    writer.bytes(typeof value === 'string' ? Buffer.from(value) : encodeProtobuf(value));
  }
  return Buffer.from(writer.finish());
}
