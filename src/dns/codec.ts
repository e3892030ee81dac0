/**
 * Encodes and decodes DNS messages. No input makes `readQuery` throw.
 *
 * This is the only importer of `dns2`, and uses only its codec: its servers neither limit connections nor support
 * adding and removing listeners.
 */
import { Packet } from 'dns2';
import type { Transport } from './listener.ts';
import { MessageWriter } from './message-writer.ts';
import { type AnswerRecord, ANSWER_TTL_S, type Question, recordTypes } from './resolve.ts';

const HEADER_BYTES = 12;
/** Largest UDP response without EDNS, and the largest with EDNS that is never fragmented; bytes. */
const UDP_BYTES = 512;
const UDP_BYTES_MAX = 1_232;
const TCP_BYTES_MAX = 65_535;
/** Size of the smallest record: a name pointer, type, class, TTL, length and an IPv4 address. */
const RECORD_BYTES_MIN = 16;

// The codec would compress the target of an SRV record, which RFC 2782 forbids; resolvers reject such a response.
const codecs = Packet.Resource as unknown as Record<
  'SRV',
  { encode(record: object, writer: MessageWriter): void }
>;
const { encode: encodeSrv } = codecs.SRV;
codecs.SRV.encode = (record, writer) => writer.uncompressed(() => encodeSrv(record, writer));

export type Rcode = 'NOERROR' | 'FORMERR' | 'SERVFAIL' | 'NXDOMAIN' | 'NOTIMP' | 'REFUSED';

/** A decoded query: its single question, and the packet that the response is built from. */
export interface Query {
  readonly question: Question;
  readonly packet: Packet;
}

/** Decodes a query. Returns `ignore` if the message gets no response, or the error code to respond with. */
export function readQuery(message: Buffer): Query | 'ignore' | Rcode {
  const rejection = checkHeader(message);
  if (rejection !== null) return rejection;
  try {
    const packet = Packet.parse(message);
    const question = packet.questions[0];
    if (question === undefined || packet.errors.length > 0) return 'FORMERR';
    const isInternet = question.class === Packet.CLASS.IN || question.class === Packet.CLASS.ANY;
    return isInternet ? { question, packet } : 'REFUSED';
  } catch {
    return 'SERVFAIL';
  }
}

/**
 * Validates the header before decoding: one question and at most two additional records, which bounds the decoding
 * work. Returns null if the message may be decoded.
 */
function checkHeader(message: Buffer): 'ignore' | Rcode | null {
  if (message.length < HEADER_BYTES) return 'ignore';
  const flags = message.readUInt8(2);
  // Responding to a response could cause an endless loop.
  if ((flags & 0x80) !== 0) return 'ignore';
  if ((flags & 0x78) !== 0) return 'NOTIMP';
  const [questions, answers, authorities, additionals] = [4, 6, 8, 10].map((at) => message.readUInt16BE(at));
  if (questions !== 1 || answers !== 0 || authorities !== 0 || (additionals ?? 0) > 2) return 'FORMERR';
  return null;
}

/** A response with only a response code. It echoes the question if that is well-formed and uncompressed. */
export function emptyResponse(message: Buffer, rcode: Rcode): Buffer {
  const question = rcode === 'FORMERR' || rcode === 'NOTIMP' ? null : questionBytes(message);
  const response = Buffer.concat([Buffer.alloc(HEADER_BYTES), question ?? Buffer.alloc(0)]);
  message.copy(response, 0, 0, 2);
  const recursionDesired = message.readUInt8(2) & 0x01;
  response.writeUInt8(0x80 | (message.readUInt8(2) & 0x78) | recursionDesired, 2);
  response.writeUInt8(0x80 | Packet.RCODE[rcode], 3);
  response.writeUInt16BE(question === null ? 0 : 1, 4);
  return response;
}

/** The raw bytes of the first question; null if its name is compressed or truncated. */
function questionBytes(message: Buffer): Buffer | null {
  let at = HEADER_BYTES;
  for (;;) {
    const length = message[at];
    if (length === undefined || length > 63) return null;
    at += length + 1;
    if (length === 0) break;
  }
  return at + 4 <= message.length ? message.subarray(HEADER_BYTES, at + 4) : null;
}

/** Encodes a response within the client's size limit, and sets the TC bit if answer records had to be omitted. */
export function encodeResponse(
  { packet: query }: Query,
  rcode: Rcode,
  records: readonly AnswerRecord[],
  extra: readonly AnswerRecord[],
  transport: Transport,
  ttlS = ANSWER_TTL_S,
): Buffer {
  const resource = (record: AnswerRecord): Packet['answers'][number] => toResource(record, ttlS);
  const edns = query.additionals.find((record) => record.type === Packet.TYPE.EDNS);
  const bytesMax =
    transport === 'tcp'
      ? TCP_BYTES_MAX
      : edns === undefined
        ? UDP_BYTES
        : Math.min(Math.max(edns.class, UDP_BYTES), UDP_BYTES_MAX);
  const encode = (count: number, withExtra: boolean): Buffer => {
    const response = new Packet();
    response.header = new Packet.Header({
      id: query.header.id,
      qr: 1,
      aa: 1,
      tc: count < records.length ? 1 : 0,
      rd: query.header.rd,
      ra: 1,
      rcode: Packet.RCODE[rcode],
    });
    response.questions = query.questions;
    response.answers = records.slice(0, count).map(resource);
    response.additionals = withExtra ? extra.map(resource) : [];
    if (edns !== undefined) {
      response.additionals.push(Packet.Resource.EDNS([], { udpPayloadSize: UDP_BYTES_MAX }));
    }
    return (response.toBuffer as (writer: MessageWriter) => Buffer).call(response, new MessageWriter());
  };
  const whole = encode(Math.min(records.length, Math.floor(bytesMax / RECORD_BYTES_MIN)), extra.length > 0);
  if (whole.length <= bytesMax && whole.length > 0) return whole;
  let count = Math.min(records.length, Math.floor(bytesMax / RECORD_BYTES_MIN));
  for (;;) {
    const cut = encode(count, false);
    if (cut.length <= bytesMax || count === 0) return cut;
    count = Math.max(0, count - Math.max(1, Math.ceil((cut.length - bytesMax) / RECORD_BYTES_MIN / 2)));
  }
}

/** A recursive query for `question`. */
export function encodeQuery({ name, type }: Question): Buffer {
  const query = new Packet();
  query.header = new Packet.Header({ rd: 1 });
  query.questions.push(new Packet.Question({ name, type, class: Packet.CLASS.IN }));
  query.additionals.push(Packet.Resource.EDNS([], { udpPayloadSize: UDP_BYTES_MAX }));
  return Buffer.from((query.toBuffer as (writer: MessageWriter) => Buffer).call(query, new MessageWriter()));
}

/** The outcome of another server's response, and its addresses as records of `name`. */
export function readAddresses(
  response: Buffer,
  name: string,
): { readonly rcode: Rcode; readonly records: AnswerRecord[] } {
  try {
    const { header, answers } = Packet.parse(response);
    const rcode =
      (['NOERROR', 'NXDOMAIN'] as const).find((one) => Packet.RCODE[one] === header.rcode) ?? 'SERVFAIL';
    const records = answers.flatMap(({ type, address }): AnswerRecord[] => {
      const family = (['A', 'AAAA'] as const).find((one) => recordTypes[one] === type);
      return family === undefined || address === undefined ? [] : [{ type: family, name, address }];
    });
    return { rcode, records };
  } catch {
    return { rcode: 'SERVFAIL', records: [] };
  }
}

function toResource(record: AnswerRecord, ttl: number): Packet['answers'][number] {
  const base = { name: record.name, class: Packet.CLASS.IN, ttl };
  switch (record.type) {
    case 'A':
    case 'AAAA':
      return new Packet.Resource({ ...base, type: recordTypes[record.type], address: record.address });
    case 'PTR':
    case 'CNAME':
      return new Packet.Resource({ ...base, type: recordTypes[record.type], domain: record.target });
    case 'SRV': {
      const place = { priority: 0, weight: 0, port: record.port, target: record.target };
      return new Packet.Resource({ ...base, type: recordTypes.SRV, ...place });
    }
  }
}
