/** Errors about compose files. Each names the file and line. */
import { escapeValue } from '../../base/control-characters.ts';
import { SwarmdError } from '../../base/errors.ts';

interface MarkLike {
  readonly file: string;
  readonly line: number;
  readonly column: number;
  readonly isKey?: true;
}

interface ComposeErrorOptions {
  readonly cause?: unknown;
  /** The correction of a mistyped key. */
  readonly meant?: string | null;
  /** The required variable that has no value. */
  readonly missing?: string | undefined;
}

/** A COMPOSE error whose message starts with `file:line:`. */
export function composeError(
  mark: MarkLike,
  message: string,
  { meant, missing, ...options }: ComposeErrorOptions = {},
): SwarmdError {
  return new SwarmdError('COMPOSE', escapeValue(`${mark.file}:${mark.line}: ${message}`), {
    details: {
      ...mark,
      ...(typeof meant === 'string' ? { meant } : {}),
      ...(missing === undefined ? {} : { missingVariables: [missing] }),
    },
    ...options,
  });
}

/** The required variables without a value that a COMPOSE error reports. */
export function missingVariables({ details }: SwarmdError): readonly string[] {
  return (details['missingVariables'] ?? []) as readonly string[];
}
