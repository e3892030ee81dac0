/** Errors about compose files. Each names the file and line. */
import { escapeValue } from '../base/control-characters.ts';
import { SwarmdError } from '../base/errors.ts';
import { nearestName } from '../base/nearest-name.ts';

interface MarkLike {
  readonly file: string;
  readonly line: number;
  readonly column: number;
  readonly isKey?: true;
}

/** A COMPOSE error whose message starts with `file:line:`. `meant` is the correction of a mistyped key. */
export function composeError(
  mark: MarkLike,
  message: string,
  { meant, ...options }: { readonly cause?: unknown; readonly meant?: string | null } = {},
): SwarmdError {
  return new SwarmdError('COMPOSE', escapeValue(`${mark.file}:${mark.line}: ${message}`), {
    details: { ...mark, ...(typeof meant === 'string' ? { meant } : {}) },
    ...options,
  });
}

/** ` Did you mean "x"?` with a leading space, or '' if no name is similar. */
export function didYouMean(given: string, known: Iterable<string>): string {
  const near = nearestName(given, known);
  return near === null ? '' : ` Did you mean "${near}"?`;
}
