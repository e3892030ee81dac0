/**
 * The file format of `swarmd snapshot`: a portable backup of a cluster's state.
 *
 * Layout: magic (16 bytes), header length (4 bytes, big-endian), header (JSON), state length (6 bytes), state, and the
 * SHA-256 of everything before it.
 *
 * The file is written atomically and is readable only by its owner, since it holds the cluster's root key and all
 * secrets.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import { readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { syncDirectory } from '../../base/durable-files.ts';
import { errorMessage, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import { isNewerDataError, rejectNewerFormat } from '../../base/stored-format.ts';
import type { ClusterSnapshot } from '../../model/api/views.ts';

/** Later formats keep the magic, the header length and the header's `format` in place. */
const FORMAT = 1;

export interface SnapshotHeader {
  readonly format: typeof FORMAT;
  readonly clusterId: string;
  /** Log position of the state. */
  readonly index: number;
  readonly term: number;
  /** Wall-clock milliseconds. */
  readonly takenAt: number;
  /** Version of the swarmd that wrote it. */
  readonly version: string;
  readonly members: ClusterSnapshot['members'];
}

/** A decoded snapshot file. */
export interface SnapshotFile {
  readonly header: SnapshotHeader;
  readonly state: Uint8Array;
  readonly checksumOk: boolean;
  /** The SHA-256 stored in the file, in hexadecimal. */
  readonly checksum: string;
}

const MAGIC = Buffer.from('SWARMD-SNAPSHOT\n', 'ascii');
const CHECKSUM_BYTES = 32;

export function encodeSnapshotFile(header: SnapshotHeader, state: Uint8Array): Buffer {
  const text = Buffer.from(JSON.stringify(header), 'utf8');
  const lengths = [Buffer.alloc(4), Buffer.alloc(6)] as const;
  lengths[0].writeUInt32BE(text.length);
  lengths[1].writeUIntBE(state.length, 0, 6);
  const body = Buffer.concat([MAGIC, lengths[0], text, lengths[1], state]);
  return Buffer.concat([body, createHash('sha256').update(body).digest()]);
}

/**
 * Decodes a snapshot file, or returns why it is invalid. A wrong checksum is only reported, in `checksumOk`. Throws
 * FAILED_PRECONDITION, naming `subject`, for a newer format.
 */
export function decodeSnapshotFile(bytes: Buffer, subject = 'the snapshot'): Result<SnapshotFile> {
  if (!bytes.subarray(0, MAGIC.length).equals(MAGIC)) return refuse('it is not a swarmd snapshot');
  try {
    const headerAt = MAGIC.length + 4;
    const headerEnd = headerAt + bytes.readUInt32BE(MAGIC.length);
    const header = JSON.parse(bytes.toString('utf8', headerAt, headerEnd)) as SnapshotHeader;
    rejectNewerFormat(subject, header, FORMAT);
    const stateAt = headerEnd + 6;
    const stateEnd = stateAt + bytes.readUIntBE(headerEnd, 6);
    if (bytes.length !== stateEnd + CHECKSUM_BYTES) {
      return refuse(
        `it has ${bytes.length} bytes instead of ${stateEnd + CHECKSUM_BYTES}: it was truncated or appended to`,
      );
    }
    if (header.format !== FORMAT)
      return refuse(`its format ${String(header.format)} is not known to this swarmd`);
    const stored = bytes.subarray(stateEnd);
    const checksumOk = timingSafeEqual(
      createHash('sha256').update(bytes.subarray(0, stateEnd)).digest(),
      stored,
    );
    return ok({
      header,
      state: bytes.subarray(stateAt, stateEnd),
      checksumOk,
      checksum: stored.toString('hex'),
    });
  } catch (error) {
    if (isNewerDataError(error)) throw error;
    return refuse(`its header cannot be read (${errorMessage(error)})`);
  }
}

/** Throws NOT_FOUND, PERMISSION_DENIED, or CORRUPT if it is not a snapshot. The caller checks `checksumOk`. */
export async function readSnapshotFile(path: string): Promise<SnapshotFile> {
  let bytes: Buffer;
  try {
    bytes = await readFile(path);
  } catch (error) {
    throw fileError(path, 'read', error);
  }
  const file = decodeSnapshotFile(bytes, `the snapshot ${path}`);
  if (file.ok) return file.value;
  throw new SwarmdError(
    'CORRUPT',
    `the snapshot ${path} cannot be used: ${file.reason}; take another copy of it`,
  );
}

/** Writes the file atomically and durably, with mode 0600, replacing any existing one. */
export async function writeSnapshotFile(path: string, bytes: Uint8Array): Promise<void> {
  const temporary = `${path}.${process.pid}.new`;
  try {
    await writeFile(temporary, bytes, { flag: 'wx', mode: 0o600, flush: true });
    await rename(temporary, path);
    await syncDirectory(dirname(path));
  } catch (error) {
    await rm(temporary, { force: true });
    throw fileError(path, 'written', error);
  }
}

function fileError(path: string, action: 'read' | 'written', error: unknown): SwarmdError {
  const code = systemErrorCode(error);
  const options = { cause: error };
  if (code === 'ENOENT')
    return new SwarmdError(
      'NOT_FOUND',
      `there is no ${action === 'read' ? path : `directory ${dirname(path)}`}; check the name`,
      options,
    );
  if (code === 'EACCES' || code === 'EPERM')
    return new SwarmdError('PERMISSION_DENIED', `${path} cannot be ${action}: permission denied`, options);
  if (code === 'ENOSPC')
    return new SwarmdError('RESOURCE_EXHAUSTED', `${path} cannot be written: the disk is full`, options);
  return new SwarmdError('INVALID_ARGUMENT', `${path} cannot be ${action}: ${errorMessage(error)}`, options);
}
