/**
 * Format versions of stored files.
 *
 * A file without a version has the first format. A file with a higher version than its reader supports is not damaged:
 * the reader rejects it as newer, and nothing may replace or delete it. See docs/reference/versions.md.
 */
import { SwarmdError } from './errors.ts';

/** The format of a file that does not state one. */
export const FIRST_FORMAT = 1;

/** The `format` field of a parsed document: {@link FIRST_FORMAT} if absent, null if it is not a positive integer. */
export function formatOf(document: unknown): number | null {
  const { format = FIRST_FORMAT } = (document ?? {}) as { readonly format?: unknown };
  return typeof format === 'number' && Number.isSafeInteger(format) && format >= FIRST_FORMAT ? format : null;
}

/**
 * Throws FAILED_PRECONDITION if a parsed document has a higher `format` than `supported`. Call it before any other
 * validation: a newer format may have any shape.
 * @param subject names the file in the message, usually by its path.
 */
export function rejectNewerFormat(subject: string, document: unknown, supported: number): void {
  const format = formatOf(document);
  if (format !== null && format > supported)
    throw newerDataError(subject, `format ${format}; this swarmd reads up to format ${supported}`);
}

/** The error for data that only a newer swarmd can use. `evidence` says how that is known. */
export function newerDataError(subject: string, evidence: string): SwarmdError {
  return new SwarmdError(
    'FAILED_PRECONDITION',
    `${subject} was written by a newer swarmd (${evidence}); it is intact and was left unchanged: run the newer swarmd`,
    { details: { isNewerFormat: true } },
  );
}

/** Whether an error came from {@link newerDataError}. Code that tolerates damaged files must rethrow these. */
export function isNewerDataError(error: unknown): boolean {
  return error instanceof SwarmdError && error.details['isNewerFormat'] === true;
}
