/**
 * Regular expressions of placement constraints, matched by RE2 in linear time: JavaScript's backtracking engine can take
 * exponential time, which would stall the leader. Matching is unanchored and ignores the case of ASCII letters,
 * unless the pattern begins with {@link MATCH_CASE}.
 */
import { createRequire } from 'node:module';
import type * as Re2 from 're2js';
import { ok, refuse, type Result } from '../../base/result.ts';

const PATTERN_CHARACTERS_MAX = 256;
/** Limits the cost of a match; `{n,m}` multiplies the instructions that it repeats. */
const INSTRUCTIONS_MAX = 2_000;

/** swarmd 0.1.0 refused this flag, so a pattern that begins with it is plain RE2. */
export const MATCH_CASE = '(?-i)';

/** A compiled pattern: returns whether it matches anywhere in `text`. */
export type Pattern = (text: string) => boolean;

/** Compiles a pattern, or returns what is wrong with it. */
export function compilePattern(source: string): Result<Pattern> {
  if (source.length > PATTERN_CHARACTERS_MAX)
    return refuse(`must be at most ${PATTERN_CHARACTERS_MAX} characters`);
  // Loaded on first use, because every CLI command imports this file.
  const { RE2JS, RE2JSSyntaxException } = createRequire(import.meta.url)('re2js') as typeof Re2;
  try {
    const isExact = source.startsWith(MATCH_CASE);
    const compiled = RE2JS.compile(isExact ? source : normalize(source), RE2JS.DOTALL);
    if (compiled.programSize() > INSTRUCTIONS_MAX) return refuse('too many repetitions');
    return ok((text) => compiled.test(isExact ? text : lowerAscii(text)));
  } catch (error) {
    if (error instanceof RE2JSSyntaxException) return refuse(error.getDescription());
    throw error;
  }
}

const QUOTED = /\\Q.*?(?:\\E|$)/;
const ESCAPE = /\\(?:[pPx]\{[^}]*\}|[pP].|x..|[0-7]{1,3}|.)/;
const CLASS = /\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]\\])*\]/;
const GROUP_OR_BAR = /\((?:\?P?<\w+>|\?<?[=!]|\?[\w-]*[:)])?|\|/;
const REPEAT = /(?:[*+?]|\{\d{1,4}(?:,\d{0,4})?\})\??/;
const TOKEN = new RegExp(
  `(${GROUP_OR_BAR.source})|(${QUOTED.source}|${ESCAPE.source}|${CLASS.source}|.)(${REPEAT.source})?`,
  'gs',
);
/** Atoms that name characters without spelling them, so that lowercasing the pattern would not reach them. */
const NAMES_CHARACTERS = /^(?:\\[^pPx0-7]|[^\\])*?(?:\[:\^?\w+:\]|\\[pPx0-7])/s;

/**
 * Rewrites a pattern so that RE2 reads it as swarmd 0.1.0 did, because stored specs hold such patterns:
 * - Only ASCII letters are case-folded, and the ends of a range are folded first (`[A-z]` is `[a-z]`).
 * - A `{` with nothing to repeat is a literal, and counts may have leading zeros.
 * - An empty group is dropped, however often it is repeated.
 * - Non-ASCII characters may be escaped, and an escape never starts a range (`[\.-z]` has three characters).
 */
function normalize(source: string): string {
  const atoms: string[] = [];
  for (const [, syntax, atom = '', repeat = ''] of source.matchAll(TOKEN)) {
    if (syntax !== undefined) atoms.push(syntax === '(' ? '(?:' : syntax);
    else if (atom === ')' && atoms.at(-1) === '(?:') atoms.pop();
    else atoms.push(normalizeAtom(atom) + repeat.replace(/\b0+(?=\d)/g, ''));
  }
  return atoms.join('');
}

function normalizeAtom(atom: string): string {
  if (atom.startsWith('\\Q')) return `\\Q${lowerAscii(atom.slice(2).replace(/\\E$/, ''))}\\E`;
  if (NAMES_CHARACTERS.test(atom)) return `(?i:${atom})`;
  if (atom.startsWith('\\')) return atom.replace(/\\(?=[\u0080-\uffff])/, '');
  if (atom.length === 1) return atom === '{' ? '\\{' : lowerAscii(atom);
  const start = atom.startsWith('[^') ? '[^' : '[';
  const members = atom
    .slice(start.length, -1)
    .replace(/\\.|(.)(?:-(.))?/gs, (escape, from?: string, to?: string) => {
      if (from === undefined) return normalizeAtom(escape);
      return to === undefined ? literal(from) : `${literal(from)}-${literal(to)}`;
    });
  return `${start}${members}]`;
}

function literal(character: string): string {
  return lowerAscii(character).replace(/[-[\\\]^]/, '\\$&');
}

function lowerAscii(text: string): string {
  return text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}
