/** Translates storage failures into errors that tell the operator what to do. */
import { errorMessage, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import { rejectNewerFormat } from '../../base/stored-format.ts';
import { NEWEST_FORMAT, OLDEST_FORMAT } from './records.ts';

/** Matches LevelDB's errors for a file in its manifest that is missing or truncated. */
const LOST_FILE = /IO error: .*\/(?!LOCK)[^/]*: (No such file or directory|Invalid argument)/;

/** The codes and messages of an error and its causes, outermost first. */
function chain(error: unknown): { readonly codes: readonly string[]; readonly text: string } {
  const codes: string[] = [];
  const texts: string[] = [];
  for (let each = error; each !== undefined && each !== null;) {
    const code = systemErrorCode(each);
    if (code !== undefined) codes.push(code);
    texts.push(errorMessage(each));
    each = each instanceof Error ? each.cause : undefined;
  }
  return { codes, text: texts.join(': ') };
}

/** The error for a damaged log. Its member must not run, since it may have forgotten votes or acknowledgements. */
export function damaged(directory: string, what: string): SwarmdError {
  return new SwarmdError(
    'CORRUPT',
    `the raft log in ${directory} is damaged: ${what}. This manager does not start with it, because it may have ` +
      'forgotten votes and changes it confirmed. If the cluster has other managers, remove this one on one of them ' +
      '(swarmd node rm --force), empty its data directory and join again; if it is the only one, restore a snapshot ' +
      'or a copy of the directory',
    { details: { folder: directory } },
  );
}

/**
 * Throws FAILED_PRECONDITION unless this version reads `format`, which also covers the watermark and snapshot files.
 */
export function requireReadableFormat(directory: string, format: number): void {
  rejectNewerFormat(`the raft log in ${directory}`, { format }, NEWEST_FORMAT);
  if (format >= OLDEST_FORMAT) return;
  throw new SwarmdError(
    'FAILED_PRECONDITION',
    `the raft log in ${directory} has format ${format}, this swarmd reads ${OLDEST_FORMAT} and later; start the version of swarmd that wrote it`,
  );
}

/** Translates a failed read or write. A SwarmdError is returned unchanged. */
export function storageError(directory: string, action: 'read' | 'write', error: unknown): SwarmdError {
  if (error instanceof SwarmdError) return error;
  const { codes, text } = chain(error);
  const options = { details: { folder: directory }, cause: error };
  if (codes.includes('ENOSPC') || /no space left|disk quota exceeded/i.test(text)) {
    return new SwarmdError(
      'RESOURCE_EXHAUSTED',
      `the disk that holds the raft log in ${directory} is full; free space there`,
      options,
    );
  }
  const isDamage = codes.includes('LEVEL_CORRUPTION') || /corruption/i.test(text) || LOST_FILE.test(text);
  if (isDamage) return damaged(directory, text);
  return new SwarmdError(
    'UNAVAILABLE',
    `the raft log in ${directory} cannot be ${action === 'read' ? 'read' : 'written'}: ${text}; check the disk, ` +
      'then start swarmd again',
    options,
  );
}

/** Translates a failure to open the log. A SwarmdError is returned unchanged. */
export function openError(directory: string, error: unknown): SwarmdError {
  if (error instanceof SwarmdError) return error;
  const { codes, text } = chain(error);
  const options = { details: { folder: directory }, cause: error };
  if (codes.includes('LEVEL_LOCKED')) {
    return new SwarmdError(
      'LOCKED',
      `the raft log in ${directory} is in use by another process; stop the other swarmd, or give this one its own ` +
        'data directory',
      options,
    );
  }
  if (codes.includes('EACCES') || codes.includes('EPERM') || /permission denied/i.test(text)) {
    return new SwarmdError(
      'PERMISSION_DENIED',
      `the raft log in ${directory} cannot be opened: permission denied; run swarmd as the user that owns the directory`,
      options,
    );
  }
  return storageError(directory, 'read', error);
}
