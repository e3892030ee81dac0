/**
 * A step as bytes, for files and for other managers: a checksum, the length of a compressed JSON header, that header,
 * and the keys and values of each table. The tables are little-endian, like every supported platform.
 */
import { crc32, deflateRawSync, inflateRawSync } from 'node:zlib';
import { byTable, type Step, TABLE_NAMES, TABLE_WIDTHS, type TableName } from './core/step.ts';

export const STEP_FORMAT = 1;

const PREFIX_BYTES = 8;
const HEADER_BYTES_MAX = 64 * 1024 * 1024;

interface Header extends Omit<Step, 'tables'> {
  readonly rows: Readonly<Record<TableName, number>>;
}

export function encodeStep({ tables, ...rest }: Step): Buffer {
  const fields: Header = { ...rest, rows: byTable((name) => tables[name].keys.length) };
  const header = deflateRawSync(JSON.stringify(fields), { level: 1 });
  const arrays = TABLE_NAMES.flatMap((name) => [tables[name].keys, tables[name].values]);
  const bytes = Buffer.concat([
    Buffer.alloc(PREFIX_BYTES),
    header,
    ...arrays.map(({ buffer, byteOffset, byteLength }) => new Uint8Array(buffer, byteOffset, byteLength)),
  ]);
  bytes.writeUInt32BE(header.length, 4);
  bytes.writeUInt32BE(crc32(bytes.subarray(4)));
  return bytes;
}

/** Null if the bytes are damaged. */
export function decodeStep(data: Uint8Array): Step | null {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.byteLength);
  if (bytes.length < PREFIX_BYTES || crc32(bytes.subarray(4)) !== bytes.readUInt32BE(0)) return null;
  let at = PREFIX_BYTES + bytes.readUInt32BE(4);
  /** A copy, which is aligned, and keeps no other table in memory. */
  const take = (length: number): ArrayBuffer => new Uint8Array(bytes.subarray(at, (at += length))).buffer;
  try {
    const header = inflateRawSync(bytes.subarray(PREFIX_BYTES, at), { maxOutputLength: HEADER_BYTES_MAX });
    const { rows, ...rest } = JSON.parse(header.toString()) as Header;
    const tables = byTable((name) => ({
      keys: new Float64Array(take(rows[name] * 8)),
      values: new Float32Array(take(rows[name] * TABLE_WIDTHS[name] * 4)),
    }));
    return at === bytes.length ? { ...rest, tables } : null;
  } catch {
    return null;
  }
}
