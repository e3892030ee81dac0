/** Describes the entries of a context's archive, so that a node can ask for those that it lacks (ADR 179). */
import { createHash, hash } from 'node:crypto';
import { closeSync, openSync, readSync } from 'node:fs';
import type { ArchiveIndex } from '../model/images/builds.ts';
import type { Entry } from '../worker/runtime/artifacts/entries.ts';

/** 132 bits. */
const DIGEST_LENGTH = 22;
const BLOCK_BYTES = 512;

/** An index has no names, so its size does not depend on them, and it cannot name a file outside the context. */
export function pathDigest(path: string): string {
  return hash('sha256', path, 'base64url').slice(0, DIGEST_LENGTH);
}

/** The first two fields of the entry's row in an index. */
export function digestsOf({ name, type, mode, linkname = '', data }: Entry): [string, string] {
  const content = createHash('sha256')
    .update(`${type} ${mode} `)
    .update(data ?? linkname);
  return [pathDigest(name), content.digest('base64url').slice(0, DIGEST_LENGTH)];
}

/** Adds to each entry's digests the room that it takes in the tar file `path`. */
export function indexArchive(path: string, digests: readonly (readonly [string, string])[]): ArchiveIndex {
  const [file, header] = [openSync(path, 'r'), Buffer.alloc(BLOCK_BYTES)];
  let offset = 0;
  const skipRecord = (): void => {
    readSync(file, header, 0, BLOCK_BYTES, offset);
    const size = Number.parseInt(header.toString('latin1', 124, 136), 8);
    offset += BLOCK_BYTES * (1 + Math.ceil(size / BLOCK_BYTES));
  };
  try {
    return digests.map((row) => {
      const start = offset;
      skipRecord();
      // A long name, or one that is not ASCII, is in a record of the type "x" before its entry.
      if (header.toString('latin1', 156, 157) === 'x') skipRecord();
      return [...row, offset - start];
    });
  } finally {
    closeSync(file);
  }
}
