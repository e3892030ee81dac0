/** The parts of ASN.1's distinguished encoding that certificates need (ADR 131). @see ITU-T X.690 */

export const Tag = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectId: 0x06,
  utf8String: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const;

/** The tag `[number]` of a value without parts. */
export const implicitTag = (number: number): number => 0x80 | number;
/** The tag `[number]` of a value with parts. */
export const explicitTag = (number: number): number => 0xa0 | number;

export function encode(tag: number, ...content: readonly Uint8Array[]): Buffer {
  const length = content.reduce((sum, part) => sum + part.length, 0);
  const digits: number[] = [];
  for (let rest = length; rest > 0; rest >>>= 8) digits.unshift(rest & 0xff);
  const head = length < 0x80 ? [tag, length] : [tag, 0x80 | digits.length, ...digits];
  return Buffer.concat([Uint8Array.from(head), ...content]);
}

export function sequence(...parts: readonly Uint8Array[]): Buffer {
  return encode(Tag.sequence, ...parts);
}

/** An identifier in dotted notation. */
export function objectId(dotted: string): Buffer {
  const [first = 0, second = 0, ...others] = dotted.split('.').map(Number);
  const bytes = [first * 40 + second, ...others].flatMap((arc) => {
    const digits = [arc & 0x7f];
    for (let rest = arc >>> 7; rest > 0; rest >>>= 7) digits.unshift(0x80 | (rest & 0x7f));
    return digits;
  });
  return encode(Tag.objectId, Uint8Array.from(bytes));
}

/** An encoded value. */
export interface Value {
  readonly tag: number;
  readonly content: Buffer;
  /** The content with its tag and length. */
  readonly encoded: Buffer;
}

/** The values that follow each other in `bytes`. Throws if one is cut off. */
export function decode(bytes: Buffer): Value[] {
  const values: Value[] = [];
  for (let start = 0; start < bytes.length;) {
    const first = bytes.readUInt8(start + 1);
    const digits = first < 0x80 ? 0 : first & 0x7f;
    const contentStart = start + 2 + digits;
    const end = contentStart + (first < 0x80 ? first : bytes.readUIntBE(start + 2, digits));
    if (end > bytes.length) throw new RangeError('a value is cut off');
    values.push({
      tag: bytes.readUInt8(start),
      content: bytes.subarray(contentStart, end),
      encoded: bytes.subarray(start, end),
    });
    start = end;
  }
  return values;
}

/** The values inside `value`. Throws unless it is a sequence, or has the given tag. */
export function partsOf(value: Value | undefined, tag: number = Tag.sequence): Value[] {
  if (value?.tag !== tag) throw new TypeError('a value is missing or of another type');
  return decode(value.content);
}

export function toPem(label: string, der: Buffer): string {
  const lines = der.toString('base64').replaceAll(/.{1,64}/g, '$&\n');
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`;
}
