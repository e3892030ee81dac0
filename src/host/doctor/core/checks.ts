/** Constructors and formatting shared by all checks. */
import type { Check, CheckStatus } from '../../../model/doctor.ts';

/** Names listed in a message; the rest are counted. */
const NAMES_LISTED = 8;

export function check(id: string, status: CheckStatus, message: string, remedy = ''): Check {
  return { id, status, message, remedy };
}

/** `a, b, c and 4 more`. */
export function listed(names: readonly string[]): string {
  const rest = names.length - NAMES_LISTED;
  return `${names.slice(0, NAMES_LISTED).join(', ')}${rest > 0 ? ` and ${rest} more` : ''}`;
}
