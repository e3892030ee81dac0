/** Turns rejected input into the error of a call. */
import { SwarmdError } from '../../base/errors.ts';
import type { Parsed } from '../../model/validation/schema.ts';

/** Unwraps a parse result, or throws INVALID_ARGUMENT with its reason. */
export function required<T>(result: Parsed<T>): T {
  if (result.ok) return result.value;
  const details = result.hasUnknownField ? { unsupported: 'field' } : {};
  throw new SwarmdError('INVALID_ARGUMENT', result.reason, { details });
}
