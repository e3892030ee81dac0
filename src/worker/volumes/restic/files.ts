/** Streams files of a snapshot from its target. Only restic's cache reaches the disk. */
import { join } from 'node:path';
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { LineReader } from '../../../base/line-reader.ts';
import type { BackupEntry, BackupPurpose } from '../../../model/volumes/files.ts';
import { EXIT_FATAL, hasExited, wordsOf } from './failures.ts';

const ROOT = '/data';
/** restic may append a stack trace to its complaint. */
const WORDS_MAX = 100;

/** The output of a command of restic. */
type Read = (args: readonly string[]) => AsyncIterable<Uint8Array>;
type Listed = Partial<
  Record<'path' | 'type' | 'mtime', string> & Record<'size' | 'mode' | 'uid' | 'gid', number>
>;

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
        mode: mode & 0o777,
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
  const depth = kind === 'backup-list' && purpose.recursive ? ['--recursive'] : [];
  let type: string | undefined;
  for await (const entry of entriesOf(read(['ls', '--json', ...depth, snapshot, top]), top)) {
    type ??= entry.type;
    if (kind === 'backup-out' && type !== 'file' && type !== 'dir')
      throw invalidArgument(`${path} is a ${type} in the backup; name a file or a directory`);
    yield Buffer.from(`${JSON.stringify(entry)}\n`);
    if (kind === 'backup-out') break;
  }
  if (type === undefined)
    throw new SwarmdError(
      'NOT_FOUND',
      `that backup of volume ${name} has no ${path}; "swarmd volume files ${name}" lists its files`,
    );
  if (kind === 'backup-out')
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
