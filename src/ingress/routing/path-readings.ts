/**
 * The ways in which servers read a path.
 *
 * The router splits at `/` and decodes each segment once. Servers also decode first or twice, split at `\`, cut at
 * `;`, skip empty segments and `.`, trim dots and spaces, and ignore case, in any combination and order. The words of a
 * path are what is left when all of that is done at once: every segment that any of them sees is one of the words.
 */
import { Buffer } from 'node:buffer';

const DECODINGS_MAX = 4;
const ESCAPE = /%([\da-f]{2})/gi;
const NEEDS_DECODING = /[%\x80-\xff]/;
const SEPARATOR = /[/\\;?#\0]/;
const PARENT = /(?:^|[/\\;?#\0]) *\.\.[. ]*(?:$|[/\\;?#\0])/;

/** Decodes percent escapes once, into one character for each byte. */
export function decodeOnce(text: string): string {
  if (!text.includes('%')) return text;
  return text.replace(ESCAPE, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
}

/** The text fully decoded and in one case. Undefined if it is encoded more often than any server decodes. */
export function fold(text: string): string | undefined {
  if (!NEEDS_DECODING.test(text)) return text.toLowerCase();
  let bytes = text;
  for (let round = 0; ; round++) {
    // `%u0061` is an escape to IIS.
    const decoded = decodeOnce(bytes.replaceAll(/%u00(?=[\da-f]{2})/gi, '%'));
    if (decoded === bytes) break;
    if (round === DECODINGS_MAX) return undefined;
    bytes = decoded;
  }
  const characters = Buffer.from(bytes, 'latin1').toString().normalize('NFKC');
  // URL parsers drop some control characters, and `trim` others. By way of upper case, the dotless i becomes an i.
  return characters
    .replaceAll(/(?!\0)\p{Cc}/gu, '')
    .toUpperCase()
    .toLowerCase();
}

/** The words of a folded text. A part that a server may skip gives an empty word. */
export function wordsOf(folded: string): string[] {
  return folded.split(SEPARATOR).map((part) => {
    let end = part.length;
    while (end > 0 && (part[end - 1] === '.' || part[end - 1] === ' ')) end--;
    return part.slice(0, end).trim();
  });
}

/** Whether some server would find `..` in a folded text. */
export function hasParentSegment(folded: string): boolean {
  return folded.includes('..') && PARENT.test(folded);
}
