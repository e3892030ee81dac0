/**
 * Stores each snapshot's state in its own file in the database directory. Inside LevelDB, a large state would be
 * rewritten by compactions, free its space late, and delay log writes.
 *
 * Invariants:
 * - A file is written once, and is durable before a database record refers to it.
 * - Each chunk has a checksum.
 * - Little is written between syncs, because the log's own syncs wait for it.
 * - An encrypted state has the suffix `.sealed`.
 */
import { open, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory } from '../../base/durable-files.ts';
import { systemErrorCode } from '../../base/errors.ts';
import { SEAL_BYTES, Sealer } from '../storage/encryption.ts';
import { CHUNK_RECORD_BYTES_MAX, CRC_BYTES, encodeChunkRecord, isChunkIntact } from '../storage/records.ts';
import { chunksOf } from '../storage/interface.ts';

/** Storage for snapshot states, by snapshot id. */
export interface SnapshotStates {
  /** Resolves once the state is durable. */
  write(id: number, state: readonly Uint8Array[]): Promise<void>;
  /** Reads one chunk, into `into` if that has the chunk's length; null if it is missing or damaged. */
  read(id: number, chunk: number, into?: Uint8Array): Promise<Uint8Array | null>;
  /** Whether a state is encrypted with the newest key, or is plaintext while encryption is off. */
  isCurrent(id: number): Promise<boolean>;
  /** Removes every state except that of `id`. */
  keepOnly(id: number): Promise<void>;
}

const NAME = /^snapshot-(\d+)(?:\.sealed)?$/;
/** Chunks written between syncs. */
const CHUNKS_PER_SYNC = 8;

/** Snapshot states as files in a directory. Methods reject with system errors. */
export class SnapshotFiles implements SnapshotStates {
  readonly #directory: string;
  readonly #sealer: Sealer;

  constructor(directory: string, sealer: Sealer = new Sealer()) {
    this.#directory = directory;
    this.#sealer = sealer;
  }

  async write(id: number, state: readonly Uint8Array[]): Promise<void> {
    const isSealed = this.#sealer.isSealing;
    const file = await open(this.#pathOf(id, isSealed), 'w', 0o600);
    try {
      let chunk = 0;
      for (const plain of chunksOf(state)) {
        await file.writeFile(encodeChunkRecord(chunk, isSealed ? this.#sealer.seal(plain, chunk) : plain));
        if (++chunk % CHUNKS_PER_SYNC === 0) await file.datasync();
      }
      await file.sync();
    } finally {
      await file.close();
    }
    await syncDirectory(this.#directory);
  }

  async read(id: number, chunk: number, into?: Uint8Array): Promise<Uint8Array | null> {
    const plain = await this.#readRecord(this.#pathOf(id, false), chunk, CHUNK_RECORD_BYTES_MAX, into);
    if (plain !== null) return plain;
    const length = CHUNK_RECORD_BYTES_MAX + SEAL_BYTES;
    const sealed = await this.#readRecord(this.#pathOf(id, true), chunk, length);
    return sealed === null ? null : this.#sealer.open(sealed, chunk);
  }

  /** Whether a chunk exists and passes its checksum, without decrypting it. */
  async isIntact(id: number, chunk: number): Promise<boolean> {
    const length = CHUNK_RECORD_BYTES_MAX;
    const plain = await this.#readRecord(this.#pathOf(id, false), chunk, length);
    return (
      plain !== null || (await this.#readRecord(this.#pathOf(id, true), chunk, length + SEAL_BYTES)) !== null
    );
  }

  async isCurrent(id: number): Promise<boolean> {
    const path = this.#pathOf(id, true);
    const sealed = await this.#readRecord(path, 0, CHUNK_RECORD_BYTES_MAX + SEAL_BYTES);
    if (!this.#sealer.isSealing) return sealed === null;
    return sealed !== null && this.#sealer.isCurrent(sealed);
  }

  async #readRecord(
    path: string,
    chunk: number,
    length: number,
    into?: Uint8Array,
  ): Promise<Uint8Array | null> {
    try {
      const file = await open(path, 'r');
      try {
        const checksum = new Uint8Array(CRC_BYTES);
        const state = into ?? new Uint8Array(length - CRC_BYTES);
        const { bytesRead } = await file.readv([checksum, state], chunk * length);
        if (bytesRead < CRC_BYTES) return null;
        const found =
          bytesRead === CRC_BYTES + state.length ? state : state.subarray(0, bytesRead - CRC_BYTES);
        return isChunkIntact(chunk, checksum, found) ? found : null;
      } finally {
        await file.close();
      }
    } catch (error) {
      if (systemErrorCode(error) === 'ENOENT') return null;
      throw error;
    }
  }

  async keepOnly(id: number): Promise<void> {
    for (const name of await readdir(this.#directory)) {
      const found = NAME.exec(name);
      if (found !== null && Number(found[1]) !== id) await rm(join(this.#directory, name), { force: true });
    }
  }

  #pathOf(id: number, isSealed: boolean): string {
    return join(this.#directory, `snapshot-${id}${isSealed ? '.sealed' : ''}`);
  }
}
