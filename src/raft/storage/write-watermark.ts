/**
 * Detects the loss of acknowledged writes at the end of the log.
 *
 * LevelDB silently drops both a write torn by a crash and a tail that was lost later, but only the latter can hold
 * acknowledged votes and entries. So each write has a sequence number, which goes into the file `witness` in the
 * database directory after the write is durable and before it is acknowledged. A log that ends before this watermark
 * has lost data.
 *
 * The watermark is never ahead of the durable log. It is not synced per write, so it survives a process crash but may
 * lag after a power loss. A missing or unreadable watermark proves nothing.
 */
import { closeSync, constants, fdatasyncSync, openSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { assert } from '../../base/assert.ts';
import { systemErrorCode } from '../../base/errors.ts';
import { decodeWatermark, encodeWatermark, type WatermarkRecord } from './records.ts';

const NAME = 'witness';

/** Reads the watermark of the log in `directory`; null if it is missing or damaged. */
export function readWatermark(directory: string): WatermarkRecord | null {
  try {
    return decodeWatermark(readFileSync(join(directory, NAME)));
  } catch (error) {
    if (systemErrorCode(error) === 'ENOENT') return null;
    throw error;
  }
}

/** Describes the loss if the log ends before the watermark; otherwise null. */
export function lossSince(
  watermark: WatermarkRecord | null,
  log: { readonly writes: number; readonly lastIndex: number },
): string | null {
  const lost = (watermark?.writes ?? 0) - log.writes;
  if (watermark === null || lost <= 0) return null;
  return (
    `its end is missing: it ends with write ${log.writes} and entry ${log.lastIndex}, but was written up to ` +
    `write ${watermark.writes} and entry ${watermark.lastIndex}`
  );
}

/** The watermark file of an open log. */
export class WriteWatermark {
  readonly #fd: number;
  #isOpen = true;

  /** Opens or creates the file. Throws system errors. */
  constructor(directory: string) {
    this.#fd = openSync(join(directory, NAME), constants.O_RDWR | constants.O_CREAT, 0o600);
  }

  /** Records a durable write. Throws system errors. */
  note(record: WatermarkRecord): void {
    assert(this.#isOpen, 'a log is written only while it is open');
    writeSync(this.#fd, encodeWatermark(record), 0, undefined, 0);
  }

  /** Syncs and closes the file. Idempotent. */
  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    try {
      fdatasyncSync(this.#fd);
    } finally {
      closeSync(this.#fd);
    }
  }
}
