/**
 * Variable substitution: `$X`, `${X}`, `${X:-default}`, `${X-default}`, `${X:?error}`, `${X?error}`, `${X:+other}`,
 * `${X+other}` and `$$`. Operands may contain variables themselves. Any other `$` stays as it is.
 */
import { ok, refuse, type Result } from '../../base/result.ts';

export type Lookup = (name: string) => string | undefined;

/** The substituted text, and the variables in it that had neither a value nor a default. */
export interface Substitution {
  readonly text: string;
  readonly unset: readonly string[];
}

/** A failure names the required variable that has no value, if that is its cause. */
type Substituted<T> = Result<T> & { readonly missing?: string };

/** 0.1.0 ended a default at its first `}`, even after a plain `{`. */
type Rules = 'former' | undefined;

const NAME = /^[_a-zA-Z][_a-zA-Z0-9]*/;

/** Substitutes the variables in `template`. Fails for malformed syntax or a missing required variable. */
export function substitute(template: string, lookup: Lookup, rules?: Rules): Substituted<Substitution> {
  const unset: string[] = [];
  let text = '';
  let at = 0;
  while (at < template.length) {
    const dollar = template.indexOf('$', at);
    if (dollar < 0) break;
    text += template.slice(at, dollar);
    const next = template[dollar + 1];
    if (next === '$') {
      text += '$';
      at = dollar + 2;
      continue;
    }
    const step =
      next === '{' ? braced(template, dollar, lookup, unset, rules) : bare(template, dollar, lookup, unset);
    if (!step.ok) return step;
    text += step.value.text;
    at = step.value.end;
  }
  return ok({ text: text + template.slice(at), unset });
}

type Step = Substituted<{ readonly text: string; readonly end: number }>;

function malformed(template: string): { readonly ok: false; readonly reason: string } {
  return refuse(`malformed variable in "${template}"; write $$ for a plain $`);
}

function bare(template: string, dollar: number, lookup: Lookup, unset: string[]): Step {
  const name = NAME.exec(template.slice(dollar + 1))?.[0];
  if (name === undefined) return ok({ text: '$', end: dollar + 1 });
  return ok({ text: valueOrUnset(name, lookup, unset), end: dollar + 1 + name.length });
}

function valueOrUnset(name: string, lookup: Lookup, unset: string[]): string {
  const value = lookup(name);
  if (value === undefined) unset.push(name);
  return value ?? '';
}

function braced(template: string, dollar: number, lookup: Lookup, unset: string[], rules: Rules): Step {
  const close = closingBrace(template, dollar + 2, rules);
  if (close < 0) return malformed(template);
  const body = template.slice(dollar + 2, close);
  const end = close + 1;
  const name = NAME.exec(body)?.[0];
  if (name === undefined) return malformed(template);
  const rest = body.slice(name.length);
  if (rest === '') return ok({ text: valueOrUnset(name, lookup, unset), end });
  const operator = /^:?[-?+]/.exec(rest)?.[0];
  if (operator === undefined) return malformed(template);
  const operand = rest.slice(operator.length);
  const value = lookup(name);
  const present = value !== undefined && !(operator.startsWith(':') && value === '');
  const kind = operator.at(-1);
  if (kind === '+' ? !present : present) return ok({ text: kind === '+' ? '' : (value ?? ''), end });
  const inner = substitute(operand, lookup, rules);
  if (!inner.ok) return inner;
  unset.push(...inner.value.unset);
  if (kind === '?') {
    const why = inner.value.text === '' ? 'set it in the environment' : inner.value.text;
    return { ...refuse(`required variable ${name} is missing a value: ${why}`), missing: name };
  }
  return ok({ text: inner.value.text, end });
}

/** Index of the `}` that ends the `${` whose body starts at `from`; the last one if they are unbalanced, or -1. */
function closingBrace(template: string, from: number, rules: Rules): number {
  let depth = 0;
  let last = -1;
  for (let i = from; i < template.length; i++) {
    if (template[i] === '$' && template[i + 1] === '$') i++;
    else if (template[i] === '$' && template[i + 1] === '{') {
      depth++;
      i++;
    } else if (template[i] === '{' && rules !== 'former') depth++;
    else if (template[i] === '}') {
      if (depth === 0) return i;
      depth--;
      last = i;
    }
  }
  return last;
}
