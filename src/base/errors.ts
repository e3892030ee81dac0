/**
 * The error type for all operational failures. A message says what failed, on what, and what to do.
 * Every code has a row in docs/reference/errors.md; a test compares the two.
 */

/** Every error code and its meaning. HTTP statuses and exit codes are derived from the code. */
export const errorCodes = {
  INVALID_ARGUMENT: 'A value given by the caller is malformed or out of range.',
  NOT_FOUND: 'The named object does not exist.',
  AMBIGUOUS: 'An id prefix or name matches more than one object.',
  ALREADY_EXISTS: 'An object with that name exists.',
  CONFLICT: 'The object changed since it was read; read it again.',
  FAILED_PRECONDITION: 'The object is in a state that forbids the operation.',
  NOT_A_MANAGER: 'The node is a worker, or not part of a cluster.',
  NO_LEADER: 'No leader is known; the cluster cannot accept changes now.',
  OUTCOME_UNKNOWN: 'Leadership was lost while a change was in flight; it may or may not have been applied.',
  UNAVAILABLE: 'A peer, engine or daemon cannot be reached.',
  TIMEOUT: 'The operation did not finish in time.',
  CANCELLED: 'The caller cancelled the operation.',
  UNAUTHENTICATED: 'No valid certificate or token was presented.',
  PERMISSION_DENIED: 'The caller is not allowed to do this.',
  RESOURCE_EXHAUSTED: 'A limit was reached (queue, message size, address pool, disk).',
  CORRUPT: 'Stored or received data failed an integrity check.',
  LOCKED: 'The data directory is in use by another process.',
  PORT_IN_USE: 'A listen address is already in use.',
  RUNTIME: 'The container engine or the process runtime reported an error.',
  COMPOSE: 'A compose file is invalid; the message names the file, line and key.',
  INTERNAL: 'A bug in swarmd.',
} as const;

/** One of the codes of {@link errorCodes}. */
export type ErrorCode = keyof typeof errorCodes;

/** An operational failure with a code for programs and a message for people. */
export class SwarmdError extends Error {
  override readonly name = 'SwarmdError';
  readonly code: ErrorCode;
  /** Machine-readable context. Must be JSON-serializable and never contain a secret. */
  readonly details: Readonly<Record<string, unknown>>;

  constructor(
    code: ErrorCode,
    message: string,
    options: { details?: Record<string, unknown>; cause?: unknown } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.details = options.details ?? {};
  }
}

/** The error for a value of the caller that is malformed or out of range. */
export function invalidArgument(message: string): SwarmdError {
  return new SwarmdError('INVALID_ARGUMENT', message);
}

/** The error for an operation that the current state forbids. */
export function failedPrecondition(message: string): SwarmdError {
  return new SwarmdError('FAILED_PRECONDITION', message);
}

/** Whether a thrown value is a SwarmdError with one of the codes. */
export function hasCode(error: unknown, ...codes: readonly ErrorCode[]): boolean {
  return error instanceof SwarmdError && codes.includes(error.code);
}

/** Docker's message for a service that references a missing object. Scripts match on it. */
export function notFound(kind: string, name: string): string {
  return kind === 'network' ? `network ${name} not found` : `${kind} not found: ${name}`;
}

/** Whether `code` is one of the known codes (for values read from a peer). */
export function isErrorCode(code: unknown): code is ErrorCode {
  return typeof code === 'string' && Object.hasOwn(errorCodes, code);
}

/** Wraps any thrown value in a SwarmdError, unless it is one already. */
export function toSwarmdError(error: unknown, code: ErrorCode = 'INTERNAL'): SwarmdError {
  if (error instanceof SwarmdError) return error;
  if (error instanceof Error && error.name === 'AbortError') {
    return new SwarmdError('CANCELLED', 'the operation was cancelled', { cause: error });
  }
  return new SwarmdError(code, errorMessage(error), { cause: error });
}

/** The message of any thrown value. */
export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** The `code` property of a Node system error (`ENOENT`, `EADDRINUSE`), or undefined. */
export function systemErrorCode(error: unknown): string | undefined {
  if (typeof error === 'object' && error !== null && 'code' in error && typeof error.code === 'string')
    return error.code;
  return undefined;
}

/** Whether the error, or what caused it, is a lack of disk space or inodes. */
export function isDiskFull(error: unknown): boolean {
  if (['ENOSPC', 'EDQUOT'].includes(systemErrorCode(error) ?? '')) return true;
  return error instanceof Error && isDiskFull(error.cause);
}

/** For `catch`: rethrows every error but that of a missing file. */
export function ignoreMissing(error: unknown): undefined {
  if (systemErrorCode(error) !== 'ENOENT') throw error;
}

/** The message on one line, to quote it in another message. Clients escape line feeds, except in a list of problems. */
export function errorLine(error: unknown): string {
  const message = errorMessage(error);
  if (!(error instanceof SwarmdError) || typeof error.details['problems'] !== 'number') return message;
  return message.replace(':\n  ', ': ').replaceAll('\n  ', '; ');
}
