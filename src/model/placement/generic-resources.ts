/** Parses the generic resources that a node offers: `ssd=3` for a count, `gpu=UUID1` for each named resource. */
import { ok, refuse, type Result } from '../../base/result.ts';
import type { NodeDescription } from '../objects.ts';

/** Counts by kind, and the names of named resources. */
export type GenericResources = Pick<NodeDescription['resources'], 'generic' | 'genericNames'>;

/** Parses `kind=value` entries; one string may hold several, separated by commas. */
export function parseGenericResources(texts: readonly string[]): Result<GenericResources> {
  const values = new Map<string, string[]>();
  for (const text of texts.flatMap((one) => one.split(','))) {
    const match = /^([A-Za-z0-9][A-Za-z0-9_.-]*)=([A-Za-z0-9_.:-]+)$/.exec(text);
    if (match === null)
      return refuse(`'${text}' is not kind=number or kind=name, such as ssd=3 or gpu=UUID1`);
    const [, kind = '', value = ''] = match;
    values.set(kind, [...(values.get(kind) ?? []), value]);
  }
  const generic: Record<string, number> = {};
  const genericNames: Record<string, readonly string[]> = {};
  for (const [kind, list] of values) {
    const numbers = list.filter((value) => /^-?[0-9]+$/.test(value));
    if (numbers.length === 0) {
      if (new Set(list).size < list.length) return refuse(`${kind}: a name is given twice`);
      genericNames[kind] = list;
      generic[kind] = list.length;
    } else if (list.length > 1) {
      return refuse(`${kind} is given as ${list.join(', ')}: write either one number, or names`);
    } else if (Number(numbers[0]) < 0) {
      return refuse(`${kind}: a node cannot offer ${numbers[0]}`);
    } else generic[kind] = Number(numbers[0]);
  }
  return ok(Object.keys(genericNames).length === 0 ? { generic } : { generic, genericNames });
}
