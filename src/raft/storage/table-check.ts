/**
 * Checks the checksums of the database's table files, which the database itself does not when it reads: on a damaged
 * index it ends the whole process with a failed assertion, and nobody is told why.
 *
 * A table is a run of blocks, each followed by its type and a masked CRC-32C; its footer says where the index block
 * is, whose values say where the others are.
 * @see https://github.com/google/leveldb/blob/main/doc/table_format.md
 */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { systemErrorCode } from '../../base/errors.ts';

const FOOTER_BYTES = 48;
const TRAILER_BYTES = 5;
const MAGIC = 0xdb4775248b80fb57n;
const MASK_DELTA = 0xa282ead8;
const CASTAGNOLI = 0x82f63b78;

const TABLE = 256;
/** Eight tables one after another, so that eight bytes are taken in a step. */
const TABLES = makeTables();

function makeTables(): Int32Array {
  const tables = new Int32Array(8 * TABLE);
  for (let byte = 0; byte < TABLE; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 0 ? crc >>> 1 : (crc >>> 1) ^ CASTAGNOLI;
    tables[byte] = crc;
  }
  for (let i = TABLE; i < tables.length; i++) {
    const before = tables[i - TABLE] as number;
    tables[i] = (before >>> 8) ^ (tables[before & 255] as number);
  }
  return tables;
}

const NO_WORDS = new Int32Array(0);
const look = (at: number): number => TABLES[at] as number;

/** CRC-32C of `bytes` from `from` up to `to`. */
export function crc32c(bytes: Uint8Array, from = 0, to = bytes.length): number {
  let crc = -1;
  let at = from;
  const takeBytes = (end: number): void => {
    for (; at < end; at++) crc = look((crc ^ (bytes[at] as number)) & 255) ^ (crc >>> 8);
  };
  // Whole words are read three times as fast as bytes, and lie at multiples of four.
  takeBytes(Math.min(to, at + (-(bytes.byteOffset + at) & 3)));
  const pairs = (to - at) >> 3;
  const words = pairs === 0 ? NO_WORDS : new Int32Array(bytes.buffer, bytes.byteOffset + at, 2 * pairs);
  for (let i = 0; i < words.length; i += 2) {
    const a = crc ^ (words[i] as number);
    const b = words[i + 1] as number;
    crc =
      look(7 * TABLE + (a & 255)) ^
      look(6 * TABLE + ((a >>> 8) & 255)) ^
      look(5 * TABLE + ((a >>> 16) & 255)) ^
      look(4 * TABLE + (a >>> 24)) ^
      look(3 * TABLE + (b & 255)) ^
      look(2 * TABLE + ((b >>> 8) & 255)) ^
      look(TABLE + ((b >>> 16) & 255)) ^
      look(b >>> 24);
  }
  at += words.byteLength;
  takeBytes(to);
  return ~crc >>> 0;
}

/** Where a block is, without its trailer. */
interface Block {
  readonly offset: number;
  readonly size: number;
}

/** Reads varints one after another; they are below 2^53 in a table that is in order. */
class Varints {
  readonly #bytes: Uint8Array;
  at: number;

  constructor(bytes: Uint8Array, at: number) {
    this.#bytes = bytes;
    this.at = at;
  }

  next(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = this.#bytes[this.at++] ?? 0;
      value += (byte & 127) * scale;
      if (byte < 128 || scale > 2 ** 49) return value;
    }
  }

  block(): Block {
    return { offset: this.next(), size: this.next() };
  }
}

function isWhole(table: Buffer, { offset, size }: Block): boolean {
  const end = offset + size;
  if (end + TRAILER_BYTES > table.length) return false;
  const masked = (table.readUInt32LE(end + 1) - MASK_DELTA) >>> 0;
  return crc32c(table, offset, end + 1) === ((masked << 15) | (masked >>> 17)) >>> 0;
}

/** The blocks that an index block names. */
function indexed(table: Buffer, index: Block): Block[] {
  const end = index.offset + index.size;
  const restarts = table.readUInt32LE(end - 4);
  const blocks: Block[] = [];
  const varints = new Varints(table, index.offset);
  while (varints.at < end - 4 * (restarts + 1)) {
    varints.next();
    const keyBytes = varints.next();
    const valueBytes = varints.next();
    const valueAt = varints.at + keyBytes;
    blocks.push(new Varints(table, valueAt).block());
    varints.at = valueAt + valueBytes;
  }
  return blocks;
}

/** What is wrong with a table's bytes, in words; null for nothing. */
export function tableDamage(table: Buffer): string | null {
  if (table.length < FOOTER_BYTES || table.readBigUInt64LE(table.length - 8) !== MAGIC)
    return 'its end is missing';
  const footer = new Varints(table, table.length - FOOTER_BYTES);
  const meta = footer.block();
  const index = footer.block();
  if (!isWhole(table, index)) return 'its index fails its checksum';
  for (const block of [...indexed(table, index), meta])
    if (!isWhole(table, block)) return `the block at byte ${block.offset} fails its checksum`;
  return null;
}

/** The tables in a folder, each with what changes when it is written. */
export type Tables = ReadonlyMap<string, string>;

/** Lists the tables in `folder`; none where it does not exist. */
export function listTables(folder: string): Tables {
  const tables = new Map<string, string>();
  for (const name of namesIn(folder)) {
    if (!/\.(ldb|sst)$/.test(name)) continue;
    const stat = statSync(join(folder, name), { bigint: true, throwIfNoEntry: false });
    if (stat !== undefined) tables.set(name, `${stat.ino}/${stat.size}/${stat.mtimeNs}`);
  }
  return tables;
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch (error) {
    if (systemErrorCode(error) === 'ENOENT' || systemErrorCode(error) === 'ENOTDIR') return [];
    throw error;
  }
}

/**
 * The first damage in the tables that were in `folder` before the database was opened and still are, in words; null
 * for none. Others are no part of the database (a crash left them, and opening removed them), or are being written.
 */
export function damageInTables(folder: string, before: Tables): string | null {
  const now = listTables(folder);
  for (const [name, version] of before) {
    if (now.get(name) !== version) continue;
    let damage: string | null = null;
    try {
      damage = tableDamage(readFileSync(join(folder, name)));
    } catch (error) {
      // A compaction has replaced it by now.
      if (systemErrorCode(error) !== 'ENOENT') throw error;
    }
    if (damage !== null) return `file ${name}: ${damage}`;
  }
  return null;
}
