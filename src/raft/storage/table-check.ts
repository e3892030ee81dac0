/**
 * Verifies the checksums of LevelDB's table files. LevelDB does not verify them on reads, and a damaged index aborts
 * the process without an explanation.
 *
 * A table is a sequence of blocks, each followed by its type and a masked CRC-32C. The footer locates two index blocks,
 * whose values locate the data blocks and the Bloom filter. A damaged filter can hide keys.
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
/** The eight lookup tables of the slicing-by-8 algorithm, concatenated. */
const TABLES = buildTables();

function buildTables(): Int32Array {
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
const lookup = (at: number): number => TABLES[at] as number;

/** CRC-32C of `bytes` from `from` up to `to`. */
export function crc32c(bytes: Uint8Array, from = 0, to = bytes.length): number {
  let crc = -1;
  let at = from;
  const takeBytes = (end: number): void => {
    for (; at < end; at++) crc = lookup((crc ^ (bytes[at] as number)) & 255) ^ (crc >>> 8);
  };
  // Advance to a 4-byte boundary, since reading aligned words is three times as fast as reading bytes.
  takeBytes(Math.min(to, at + (-(bytes.byteOffset + at) & 3)));
  const pairs = (to - at) >> 3;
  const words = pairs === 0 ? NO_WORDS : new Int32Array(bytes.buffer, bytes.byteOffset + at, 2 * pairs);
  for (let i = 0; i < words.length; i += 2) {
    const a = crc ^ (words[i] as number);
    const b = words[i + 1] as number;
    crc =
      lookup(7 * TABLE + (a & 255)) ^
      lookup(6 * TABLE + ((a >>> 8) & 255)) ^
      lookup(5 * TABLE + ((a >>> 16) & 255)) ^
      lookup(4 * TABLE + (a >>> 24)) ^
      lookup(3 * TABLE + (b & 255)) ^
      lookup(2 * TABLE + ((b >>> 8) & 255)) ^
      lookup(TABLE + ((b >>> 16) & 255)) ^
      lookup(b >>> 24);
  }
  at += words.byteLength;
  takeBytes(to);
  return ~crc >>> 0;
}

/** The location of a block, excluding its trailer. */
interface Block {
  readonly offset: number;
  readonly size: number;
}

/** Reads consecutive varints, which are below 2^53 in an intact table. */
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

function isIntact(table: Buffer, { offset, size }: Block): boolean {
  const end = offset + size;
  if (end + TRAILER_BYTES > table.length) return false;
  const masked = (table.readUInt32LE(end + 1) - MASK_DELTA) >>> 0;
  return crc32c(table, offset, end + 1) === ((masked << 15) | (masked >>> 17)) >>> 0;
}

/** The blocks that an index block lists. */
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

/** Describes the first damage in a table; null if it is intact. */
export function tableDamage(table: Buffer): string | null {
  if (table.length < FOOTER_BYTES || table.readBigUInt64LE(table.length - 8) !== MAGIC)
    return 'its end is missing';
  const footer = new Varints(table, table.length - FOOTER_BYTES);
  const indexes = [footer.block(), footer.block()];
  if (!indexes.every((index) => isIntact(table, index))) return 'its index fails its checksum';
  for (const block of indexes.flatMap((index) => indexed(table, index)))
    if (!isIntact(table, block)) return `the block at byte ${block.offset} fails its checksum`;
  return null;
}

/** Maps each table file's name to a fingerprint of its inode, size and modification time. */
export type Tables = ReadonlyMap<string, string>;

/** Lists the tables in `directory`; empty if it does not exist. */
export function listTables(directory: string): Tables {
  const tables = new Map<string, string>();
  for (const name of namesIn(directory)) {
    if (!/\.(ldb|sst)$/.test(name)) continue;
    const stat = statSync(join(directory, name), { bigint: true, throwIfNoEntry: false });
    if (stat !== undefined) tables.set(name, `${stat.ino}/${stat.size}/${stat.mtimeNs}`);
  }
  return tables;
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch (error) {
    if (systemErrorCode(error) === 'ENOENT' || systemErrorCode(error) === 'ENOTDIR') return [];
    throw error;
  }
}

/**
 * Describes the first damage in the tables that are unchanged since `before` the database was opened; null if none.
 * Other tables are crash leftovers that opening deleted, or are still being written.
 */
export function damageInTables(directory: string, before: Tables): string | null {
  const now = listTables(directory);
  for (const [name, version] of before) {
    if (now.get(name) !== version) continue;
    let damage: string | null = null;
    try {
      damage = tableDamage(readFileSync(join(directory, name)));
    } catch (error) {
      // ENOENT: a compaction has replaced the table.
      if (systemErrorCode(error) !== 'ENOENT') throw error;
    }
    if (damage !== null) return `file ${name}: ${damage}`;
  }
  return null;
}
