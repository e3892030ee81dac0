/**
 * The states of snapshots on disk: each in a file of its own beside the database, which ignores it.
 *
 * In the database a large state would be written several times over, would leave its room long after it was replaced,
 * and would hold up the log for as long as that took.
 * Invariants: a file is written once, and durable before a record of the database names it; each of its chunks
 * carries a checksum; what is written between two syncs is little, because the log's own syncs wait for it. A sealed
 * state is in a file of another name.
 */
import { open, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { systemErrorCode } from '../../base/errors.ts';
import { SEAL_BYTES, Sealer } from '../storage/encryption.ts';
import { CHUNK_RECORD_BYTES_MAX, CRC_BYTES, encodeChunkRecord, isChunkWhole } from '../storage/records.ts';
import { chunksOf } from '../storage/interface.ts';

/** Where the states of snapshots are kept, by the snapshot's id. */
export interface SnapshotStates {
  /** Resolves once the state is durable. */
  write(id: number, state: readonly Uint8Array[]): Promise<void>;
  /** A chunk of a state, in `into` where that is given and as long; null when it is missing or damaged. */
  read(id: number, chunk: number, into?: Uint8Array): Promise<Uint8Array | null>;
  /** Whether a state is as it would be written now: sealed by the newest key, or plain where nothing is sealed. */
  isCurrent(id: number): Promise<boolean>;
  /** Removes every state but that of `id`. */
  keepOnly(id: number): Promise<void>;
}

const NAME = /^snapshot-(\d+)(?:\.sealed)?$/;
/** Chunks between two syncs. */
const CHUNKS_A_SYNC = 8;

/** The states in a folder. Rejects with the system's errors. */
export class SnapshotFiles implements SnapshotStates {
  readonly #folder: string;
  readonly #sealer: Sealer;

  constructor(folder: string, sealer: Sealer = new Sealer()) {
    this.#folder = folder;
    this.#sealer = sealer;
  }

  async write(id: number, state: readonly Uint8Array[]): Promise<void> {
    const isSealed = this.#sealer.isSealing;
    const file = await open(this.#pathOf(id, isSealed), 'w', 0o600);
    try {
      let chunk = 0;
      for (const plain of chunksOf(state)) {
        await file.writeFile(encodeChunkRecord(chunk, isSealed ? this.#sealer.seal(plain, chunk) : plain));
        if (++chunk % CHUNKS_A_SYNC === 0) await file.datasync();
      }
      await file.sync();
    } finally {
      await file.close();
    }
    await syncFolder(this.#folder);
  }

  async read(id: number, chunk: number, into?: Uint8Array): Promise<Uint8Array | null> {
    const plain = await this.#readRecord(this.#pathOf(id, false), chunk, CHUNK_RECORD_BYTES_MAX, into);
    if (plain !== null) return plain;
    const length = CHUNK_RECORD_BYTES_MAX + SEAL_BYTES;
    const sealed = await this.#readRecord(this.#pathOf(id, true), chunk, length);
    return sealed === null ? null : this.#sealer.open(sealed, chunk);
  }

  /** Whether a chunk is there as it was written, sealed or not. */
  async isWhole(id: number, chunk: number): Promise<boolean> {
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
        return isChunkWhole(chunk, checksum, found) ? found : null;
      } finally {
        await file.close();
      }
    } catch (error) {
      if (systemErrorCode(error) === 'ENOENT') return null;
      throw error;
    }
  }

  async keepOnly(id: number): Promise<void> {
    for (const name of await readdir(this.#folder)) {
      const found = NAME.exec(name);
      if (found !== null && Number(found[1]) !== id) await rm(join(this.#folder, name), { force: true });
    }
  }

  #pathOf(id: number, isSealed: boolean): string {
    return join(this.#folder, `snapshot-${id}${isSealed ? '.sealed' : ''}`);
  }
}

/** Makes the names of new files in a folder durable. */
async function syncFolder(folder: string): Promise<void> {
  const handle = await open(folder, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}
