/**
 * The reader of every `NAME=value` file: `env_file`, `label_file`, `--env-file`, `.env` and a package's `--options`.
 *
 * Invariant: errors and notes name the line but never quote it, because it may hold a password.
 */
import { ok, refuse, type Result } from '../../base/result.ts';
import { decodeValidText, withLineFeeds } from '../../base/text-file.ts';
import { substitute, type Lookup } from './substitute.ts';

/**
 * - `compose`: quotes, escapes, comments and variables, by Compose's rules.
 * - `raw`: everything after the first `=` is the value, as for `docker run --env-file`.
 * - `compose-or-raw`: a file that breaks Compose's syntax is read raw, with a note. For files that 0.1.0 read raw.
 */
export type EnvFormat = 'compose' | 'raw' | 'compose-or-raw';

/** Maximum number of characters that variables add to one file; lines such as `A=$A$A` double a value. */
export const ENV_EXPANSION_MAX = 1024 * 1024;

export interface Assignment {
  readonly name: string;
  readonly value: string;
  readonly line: number;
}

export interface EnvFile {
  /** In file order; of two with one name, the later wins. */
  readonly assignments: readonly Assignment[];
  /** What is probably unintended, as `line 3: ...`. */
  readonly notes: readonly string[];
}

/** A failure names the required variable that has no value, if that is its cause. */
type Parsed<T> = Result<T> & { readonly missing?: string };

/**
 * Parses a file. A name without `=` takes its value from `known`. A `$NAME` in a value is looked up in `known`, then in
 * the lines above it, then in `earlier`, which has the variables of earlier files.
 */
export function parseEnvFile(
  content: Uint8Array,
  format: EnvFormat,
  known: Lookup,
  earlier: Lookup = () => undefined,
): Parsed<EnvFile> {
  const decoded = decodeValidText(content);
  if (decoded === null) return refuse('the file is not UTF-8 or UTF-16 text');
  const text = withLineFeeds(decoded);
  if (format === 'raw') return parseRawLines(text, known);
  const result = parseStatements(text, known, earlier);
  if (result.ok || format === 'compose' || result.missing !== undefined) return result;
  const raw = parseRawLines(text, known);
  const note = `${result.reason}; the whole file is read literally, including any quotes`;
  return raw.ok ? ok({ ...raw.value, notes: [note] }) : result;
}

/** Parses text in the `raw` format. */
export function parseRawLines(text: string, known: Lookup): Result<EnvFile> {
  const assignments: Assignment[] = [];
  for (const [i, written] of text.split(/\r?\n/).entries()) {
    const [line, statement] = [i + 1, written.trimStart()];
    if (statement === '' || statement.startsWith('#')) continue;
    const equals = statement.indexOf('=');
    const name = equals < 0 ? statement.trimEnd() : statement.slice(0, equals);
    if (name === '') return refuse(`line ${line} has no variable name`);
    if (/\s/.test(name)) return refuse(`line ${line}: the variable name contains whitespace`);
    const value = equals < 0 ? known(name) : statement.slice(equals + 1);
    if (value !== undefined) assignments.push({ name, value, line });
  }
  return ok({ assignments, notes: [] });
}

/** A name, and then `=` or `:` with the blanks around it, or the end of the line. */
const HEAD = /(?:export\s+(?![\s=:]))?([\p{L}\p{N}_.[\]-]+)[^\S\n]*(?:([=:])[^\S\n]*|(?=\n|$))/uy;
const GAP = /\s+|#[^\n]*/y;
const UNQUOTED = /[^\n]*/y;

function parseStatements(text: string, known: Lookup, earlier: Lookup): Parsed<EnvFile> {
  const values = new Map<string, string>();
  const lookup: Lookup = (name) => known(name) ?? values.get(name) ?? earlier(name);
  const assignments: Assignment[] = [];
  const notes: string[] = [];
  const cursor: Cursor = { text, at: 0, line: 1 };
  let valueEndLine = 0;
  let expanded = 0;
  while (cursor.at < text.length) {
    if (take(cursor, GAP) !== null) continue;
    const { line } = cursor;
    const isAfterValue = line === valueEndLine;
    const [, name, separator] = take(cursor, HEAD) ?? [];
    if (name === undefined) return refuse(`line ${line} is not NAME=value`);
    if (isAfterValue && separator === undefined)
      notes.push(`line ${line}: the text after the quote is ignored`);
    let value = separator === undefined ? known(name) : undefined;
    if (separator !== undefined) {
      const template = takeTemplate(cursor);
      if (template === null) return refuse(`line ${line}: unterminated quote`);
      const filled = substitute(template, lookup);
      if (!filled.ok && filled.missing !== undefined)
        return { ...filled, reason: `line ${line}: ${filled.reason}` };
      if (!filled.ok) return refuse(`line ${line}: malformed variable after "$"; ${LITERAL}`);
      if (filled.value.unset.length > 0)
        notes.push(`line ${line}: ${name} uses a variable that is not set; ${LITERAL}`);
      value = filled.value.text;
      expanded += Math.max(0, value.length - template.length);
      if (expanded > ENV_EXPANSION_MAX)
        return refuse(`line ${line}: variables expand to more than ${ENV_EXPANSION_MAX} characters`);
      valueEndLine = cursor.line;
    }
    if (value === undefined) continue;
    values.set(name, value);
    assignments.push({ name, value, line });
  }
  return ok({ assignments, notes });
}

const LITERAL = 'for a plain "$", put the value in single quotes';

interface Cursor {
  readonly text: string;
  at: number;
  line: number;
}

/** Consumes a match of the sticky `pattern`. */
function take(cursor: Cursor, pattern: RegExp): RegExpExecArray | null {
  pattern.lastIndex = cursor.at;
  const match = pattern.exec(cursor.text);
  if (match !== null) advance(cursor, pattern.lastIndex);
  return match;
}

function advance(cursor: Cursor, to: number): void {
  for (; cursor.at < to; cursor.at++) if (cursor.text[cursor.at] === '\n') cursor.line++;
}

const ESCAPES: Readonly<Record<string, string>> = {
  a: '\u0007',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '"': '"',
  '\\': '\\',
  $: '$$',
};

/** Consumes a value and returns it as a template for `substitute`; null if its quote is not closed. */
function takeTemplate(cursor: Cursor): string | null {
  const { text, at } = cursor;
  const quote = text[at];
  if (quote !== '"' && quote !== "'") {
    const [value = ''] = (take(cursor, UNQUOTED)?.[0] ?? '').split(' #', 1);
    return value.trimEnd();
  }
  let end = at + 1;
  while (end < text.length && text[end] !== quote) end += text[end] === '\\' ? 2 : 1;
  if (end >= text.length) return null;
  advance(cursor, end + 1);
  const body = text.slice(at + 1, end);
  if (quote === "'") return body.replaceAll("\\'", "'").replaceAll('$', '$$$$');
  return body.replaceAll(/\\(0[0-3][0-7]{2}|.)/g, (whole, code: string) =>
    code.length > 1 ? String.fromCodePoint(Number.parseInt(code, 8)) : (ESCAPES[code] ?? whole),
  );
}
