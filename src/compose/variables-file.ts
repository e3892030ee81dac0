/** Parses `.env` files for interpolation: `NAME=value` lines with Compose's quoting rules. */
import { ok, refuse, type Result } from '../base/result.ts';
import { decodeUtf8 } from './env-file.ts';
import { substitute, type Lookup } from './substitute.ts';

const LINE = /^\s*(?:export\s+)?([A-Za-z_][A-Za-z0-9_.-]*)\s*=\s*(.*)$/;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', $: '$$' };

/**
 * The variables of a file. A value may reference `known` variables and earlier lines. An error names the line but not
 * its text, which may be a password.
 */
export function parseVariables(content: Uint8Array, known: Lookup): Result<ReadonlyMap<string, string>> {
  const text = decodeUtf8(content);
  if (text === null) return refuse('the file is not UTF-8 text');
  const variables = new Map<string, string>();
  const lookup: Lookup = (name) => known(name) ?? variables.get(name);
  for (const [i, line] of text
    .replace(/^\uFEFF/, '')
    .split(/\r?\n/)
    .entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    const [, name, written = ''] = LINE.exec(line) ?? [];
    if (name === undefined) return refuse(`line ${i + 1} is not NAME=value`);
    const value = valueOf(written, lookup);
    if (!value.ok) return refuse(`line ${i + 1}: ${value.reason}`);
    variables.set(name, value.value);
  }
  return ok(variables);
}

function valueOf(written: string, lookup: Lookup): Result<string> {
  const [, plain, quoted] = /^(?:'([^']*)'|"((?:[^"\\]|\\.)*)")\s*(?:#.*)?$/.exec(written) ?? [];
  if (plain !== undefined) return ok(plain);
  if (quoted === undefined && /^['"]/.test(written)) return refuse('unterminated quote');
  const template =
    quoted?.replace(/\\(.)/g, (_whole, character: string) => ESCAPES[character] ?? character) ??
    written.replace(/(^|\s)#.*$/, '').trimEnd();
  const filled = substitute(template, lookup);
  return filled.ok
    ? ok(filled.value.text)
    : refuse('invalid variable reference after "$"; put the value in single quotes');
}
