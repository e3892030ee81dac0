/** Streams files of a snapshot from its target. Only restic's cache reaches the disk. */
import { join } from 'node:path';
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { LineReader } from '../../../base/line-reader.ts';
import type { BackupEntry, BackupPurpose } from '../../../model/volumes/files.ts';
import { EXIT_FATAL, hasExited, wordsOf } from './failures.ts';

const ROOT = '/data';
/** restic may append a stack trace to its complaint. */
const WORDS_MAX = 100;
const SPECIAL_FILES_MAX = 1_000;
/** The types that `restic dump` writes. */
const ARCHIVED = new Set(['file', 'dir', 'symlink']);

/** The output of a command of restic. */
type Read = (args: readonly string[]) => AsyncIterable<Uint8Array>;
type Listed = Partial<
  Record<'path' | 'type' | 'mtime', string> & Record<'size' | 'mode' | 'uid' | 'gid', number>
>;

/** Go has setuid, setgid and sticky in bits 23, 22 and 20. */
function unixMode(mode: number): number {
  return (mode & 0o777) | ((mode >> 12) & 0o6000) | ((mode >> 11) & 0o1000);
}

/** `top` itself comes first. */
async function* entriesOf(output: AsyncIterable<Uint8Array>, top: string): AsyncGenerator<BackupEntry> {
  await using reader = new LineReader(output);
  for (let line = await reader.line(); line !== null; line = await reader.line()) {
    const {
      path = '',
      type = '',
      mtime = '',
      size = 0,
      mode = 0,
      uid = 0,
      gid = 0,
    } = JSON.parse(line) as Listed;
    if (`${path}/`.startsWith(`${top}/`))
      yield {
        path: path.slice(ROOT.length + 1),
        type,
        sizeBytes: size,
        mode: unixMode(mode),
        uid,
        gid,
        modifiedAt: Date.parse(mtime) || 0,
      };
  }
}

async function* filesOf(
  read: Read,
  snapshot: string,
  name: string,
  purpose: BackupPurpose,
): AsyncGenerator<Uint8Array> {
  const { path, kind } = purpose;
  if (path.split('/').includes('..') || path.includes('\0'))
    throw invalidArgument(
      `invalid path ${JSON.stringify(path)}: it must start at the top of the volume, without ".."`,
    );
  const top = join(ROOT, path, '.');
  const depth = kind === 'backup-out' || purpose.recursive ? ['--recursive'] : [];
  let first: BackupEntry | undefined;
  const special = { entries: [] as BackupEntry[], count: 0 };
  for await (const entry of entriesOf(read(['ls', '--json', ...depth, snapshot, top]), top)) {
    first ??= entry;
    if (kind === 'backup-list') yield Buffer.from(`${JSON.stringify(entry)}\n`);
    else if (first.type !== 'dir') break;
    else if (!ARCHIVED.has(entry.type) && ++special.count <= SPECIAL_FILES_MAX) special.entries.push(entry);
  }
  if (first === undefined)
    throw new SwarmdError(
      'NOT_FOUND',
      `that backup of volume ${name} has no ${path}; "swarmd volume files ${name}" lists its files`,
    );
  if (kind === 'backup-list') return;
  const { type } = first;
  if (type !== 'file' && type !== 'dir')
    throw invalidArgument(`${path} is a ${type} in the backup; name a file or a directory`);
  yield Buffer.from(`${JSON.stringify({ ...first, ...(special.count > 0 && { special }) })}\n`);
  yield* read(type === 'dir' ? ['dump', `${snapshot}:${top}`, '/'] : ['dump', snapshot, top]);
}

/** A reader runs beside the volume's operations, so it leaves the diagnosis and any repair to `verify`. */
export async function* readFiles(
  read: Read,
  snapshot: string,
  name: string,
  purpose: BackupPurpose,
): AsyncGenerator<Uint8Array> {
  try {
    yield* filesOf(read, snapshot, name, purpose);
  } catch (error) {
    if (!hasExited(error, EXIT_FATAL) || error.code !== 'RUNTIME') throw error;
    const node = purpose.node === undefined ? '' : ` --node ${purpose.node}`;
    throw new SwarmdError(
      'RUNTIME',
      `that backup of volume ${name} cannot be read, and may be damaged (${wordsOf(error).slice(0, WORDS_MAX)}); "swarmd volume verify ${name}${node}" marks the damaged backups`,
    );
  }
}
