/** Errors and warnings about compose files: always with the file, the line and what to do. */
import { escapeValue } from '../base/control-characters.ts';
import { SwarmdError } from '../base/errors.ts';
import { nearestName } from '../base/nearest-name.ts';

interface MarkLike {
  readonly file: string;
  readonly line: number;
  readonly column: number;
  readonly isKey?: true;
}

/** An error of code COMPOSE whose message starts with `file:line:`. `meant`: the key that a mistyped one stands for. */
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

/** `did you mean "x"?` with a leading space, or '' when nothing is near. */
export function didYouMean(given: string, known: Iterable<string>): string {
  const near = nearestName(given, known);
  return near === null ? '' : ` Did you mean "${near}"?`;
}
