/**
 * Resolves the type of a plain YAML scalar as Docker does: YAML 1.2 nulls and booleans (`yes` and `no` stay strings),
 * and octal integers with a leading 0, as in file modes.
 */

export type ScalarValue = string | number | boolean | null;

const NULLS = new Set(['', '~', 'null', 'Null', 'NULL']);
const TRUES = new Set(['true', 'True', 'TRUE']);
const FALSES = new Set(['false', 'False', 'FALSE']);

export function resolvePlainScalar(text: string): ScalarValue {
  if (NULLS.has(text)) return null;
  if (TRUES.has(text)) return true;
  if (FALSES.has(text)) return false;
  if (!/^[-+.0-9]/.test(text)) return text;
  return resolveInteger(text) ?? resolveFloat(text) ?? text;
}

/** What 0.1.0 made of a plain scalar that stays a string because a number cannot hold it; null for other strings. */
export function formerNumber(value: string): number | null {
  return /^[-+]?[0-9]+(\.[0-9]*)?([eE][-+]?[0-9]+)?$/.test(value) ? Number(value) : null;
}

/** Notations of integers, each with the prefix that `BigInt` needs for its digits. */
const INTEGER_FORMS: readonly (readonly [pattern: RegExp, prefix: string])[] = [
  [/^0([0-7_]+)$/, '0o0'],
  [/^0o([0-7]+)$/, '0o0'],
  [/^0x([0-9a-fA-F_]+)$/, '0x0'],
  [/^0b([01_]+)$/, '0b0'],
  [/^([0-9][0-9_]*)$/, ''],
];

/** An integer of 64 bits has at most this many characters, in binary and with separators. */
const INTEGER_LENGTH_MAX = 132;

/**
 * An integer that a number cannot hold exactly becomes a string, so that no digit changes: in decimal up to 64 bits, as Docker
 * reads it, and as written beyond that.
 */
function resolveInteger(text: string): number | string | null {
  const unsigned = text.replace(/^[-+]/, '');
  for (const [pattern, prefix] of INTEGER_FORMS) {
    const digits = pattern.exec(unsigned)?.[1];
    if (digits === undefined) continue;
    if (digits.length > INTEGER_LENGTH_MAX) return text;
    const magnitude = BigInt(prefix + digits.replaceAll('_', ''));
    if (magnitude >= 2n ** 64n) return text;
    const value = text.startsWith('-') ? -magnitude : magnitude;
    return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
  }
  return null;
}

function resolveFloat(text: string): number | null {
  const sign = text.startsWith('-') ? -1 : 1;
  const digits = text.replace(/^[-+]/, '');
  if (/^\.(inf|Inf|INF)$/.test(digits)) return sign * Number.POSITIVE_INFINITY;
  if (/^\.(nan|NaN|NAN)$/.test(text)) return Number.NaN;
  if (!/^([0-9][0-9_]*(\.[0-9_]*)?|\.[0-9_]+)([eE][-+]?[0-9]+)?$/.test(digits)) return null;
  // A commit hash such as 1234e567 is out of range, and stays a string for Docker too.
  const value = Number(digits.replaceAll('_', ''));
  return Number.isFinite(value) ? sign * value : null;
}
