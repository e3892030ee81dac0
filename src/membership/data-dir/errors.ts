/** Translates file system errors in the data directory into advice for the operator. */
import { errorMessage, SwarmdError, systemErrorCode } from '../../base/errors.ts';

export function dataDirError(dataDir: string, error: unknown): SwarmdError {
  if (error instanceof SwarmdError) return error;
  const cause = { cause: error };
  switch (systemErrorCode(error)) {
    case 'ENOSPC':
    case 'EDQUOT':
      return new SwarmdError(
        'RESOURCE_EXHAUSTED',
        `no space is left for the data directory ${dataDir}; free some and start again`,
        cause,
      );
    case 'EACCES':
    case 'EPERM':
    case 'EROFS':
      return new SwarmdError(
        'PERMISSION_DENIED',
        `the data directory ${dataDir} cannot be written; run as its owner, or choose another with --data-dir`,
        cause,
      );
    case 'ENOENT':
    case 'ENOTDIR':
    case 'EEXIST':
      return new SwarmdError(
        'INVALID_ARGUMENT',
        `the data directory ${dataDir} cannot be created, or is not a directory; choose another with --data-dir`,
        cause,
      );
    default:
      return new SwarmdError(
        'INTERNAL',
        `the data directory ${dataDir} cannot be used: ${errorMessage(error)}`,
        cause,
      );
  }
}
