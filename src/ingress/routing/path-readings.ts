/**
 * The ways in which servers read a path.
 *
 * The router splits at `/` and decodes each segment once. Servers also decode first or twice, split at `\`, cut at
 * `;`, skip empty segments and `.`, trim dots and spaces, and ignore case, in any combination and order. The words of a
 * path are what is left when all of that is done at once: every segment that any of them sees is one of the words.
 */
import { Buffer } from 'node:buffer';

const PERCENT = 0x25;
const LOWER_U = 0x75;
/** By byte: its value as a hexadecimal digit, or -1. */
const DIGITS = Int8Array.from({ length: 256 }, (_, byte) =>
  '0123456789abcdef'.indexOf(String.fromCharCode(byte).toLowerCase()),
);
const NEEDS_DECODING = /[%\x80-\xff]/;
const SEPARATORS = /[/\\;?#\0]+/;
/** Normalization sorts a run of combining marks in quadratic time. No real text has more than 30. @see UAX #15 §13 */
const LONG_RUN = /([\p{M}\uff9e\uff9f]{30})[\p{M}\uff9e\uff9f]+/gu;
const PARENT = /(?:^|[/\\;?#\0]) *\.\.[. ]*(?:$|[/\\;?#\0])/;

/** The value of the two hexadecimal digits at `index`; negative if there are none. */
function byteAt(bytes: Buffer, index: number): number {
  return ((DIGITS[bytes[index] as number] as number) << 4) | (DIGITS[bytes[index + 1] as number] as number);
}

/**
 * Decodes in one pass, in place. With `isRepeated`, a decoded byte may be part of another escape, which gives the result
 * of decoding until nothing changes; and `%u0061` is an escape, as it is to IIS.
 */
function decode(text: string, isRepeated: boolean): Buffer {
  const bytes = Buffer.from(text, 'latin1');
  let length = 0;
  let settled = 0;
  for (let index = 0; index < bytes.length; index++) {
    bytes[length++] = bytes[index] as number;
    for (;;) {
      const start = isRepeated && isWideEscape(bytes, length - 6) ? length - 6 : length - 3;
      const byte = start >= settled && bytes[start] === PERCENT ? byteAt(bytes, length - 2) : -1;
      if (byte < 0) break;
      bytes[start] = byte;
      length = start + 1;
      if (!isRepeated) settled = length;
    }
  }
  return bytes.subarray(0, length);
}

function isWideEscape(bytes: Buffer, start: number): boolean {
  if (start < 0 || bytes[start] !== PERCENT) return false;
  return ((bytes[start + 1] as number) | 0x20) === LOWER_U && byteAt(bytes, start + 2) === 0;
}

/** Decodes percent escapes once, into one character for each byte. */
export function decodeOnce(text: string): string {
  return text.includes('%') ? decode(text, false).toString('latin1') : text;
}

/** The text fully decoded and in one case. */
export function fold(text: string): string {
  if (!NEEDS_DECODING.test(text)) return text.toLowerCase();
  const characters = decode(text, true).toString().replaceAll(LONG_RUN, '$1').normalize('NFKC');
  // URL parsers drop some control characters, and `trim` others. By way of upper case, the dotless i becomes an i.
  return characters
    .replaceAll(/(?!\0)\p{Cc}/gu, '')
    .toUpperCase()
    .toLowerCase();
}

/** The words of a folded text. The first is empty if a server may skip the start of the text. */
export function wordsOf(folded: string): string[] {
  return folded.split(SEPARATORS).map((part) => {
    let end = part.length;
    while (end > 0 && (part[end - 1] === '.' || part[end - 1] === ' ')) end--;
    return part.slice(0, end).trim();
  });
}

/** Whether some server would find `..` in a folded text. */
export function hasParentSegment(folded: string): boolean {
  return folded.includes('..') && PARENT.test(folded);
}
