/** How 0.1.0 read `NAME=value` files. It identifies values that are already deployed (ADR 49). */
import { decodeText } from '../../base/text-file.ts';
import { ENV_EXPANSION_MAX, parseRawLines, type Assignment } from '../../stacks/compose/env-file.ts';
import { substitute, type Lookup } from '../../stacks/compose/substitute.ts';

/** The lines of an `env_file`, a `label_file` or a file of options, taken literally; none if 0.1.0 rejected it. */
export function formerAssignments(content: Uint8Array, known: Lookup): readonly Assignment[] {
  const result = parseRawLines(decodeText(content), known);
  return result.ok ? result.value.assignments : [];
}

const LINE = /^\s*(?:export\s+)?([A-Za-z_][A-Za-z0-9_.-]*)\s*=\s*(.*)$/;
const QUOTED = /^(?:'([^']*)'|"((?:[^"\\]|\\.)*)")\s*(?:#.*)?$/;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', $: '$$' };

/** The variables of a file for interpolation; none if 0.1.0 rejected it. */
export function formerVariables(content: Uint8Array, known: Lookup): ReadonlyMap<string, string> {
  const variables = new Map<string, string>();
  for (const line of decodeText(content).split(/\r?\n/)) {
    if (/^\s*(#|$)/.test(line)) continue;
    const [, name, written = ''] = LINE.exec(line) ?? [];
    const [, single, double] = QUOTED.exec(written) ?? [];
    if (name === undefined || ((single ?? double) === undefined && /^['"]/.test(written))) return new Map();
    const template =
      single?.replaceAll('$', '$$$$') ??
      double?.replace(/\\(.)/g, (_whole, character: string) => ESCAPES[character] ?? character) ??
      written.replace(/(^|\s)#.*$/, '').trimEnd();
    const filled = substitute(template, (other) => known(other) ?? variables.get(other), 'former');
    if (!filled.ok || filled.value.text.length > ENV_EXPANSION_MAX) return new Map();
    variables.set(name, filled.value.text);
  }
  return variables;
}
