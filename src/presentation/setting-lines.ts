/** The lines of settings, with the labels that `model/settings/` declares. */
import { type Entry, valueAt } from '../model/settings/entries.ts';
import type { ValueType } from '../model/settings/values.ts';
import { written } from '../stacks/compose/export/settings.ts';
import { unless } from '../stacks/compose/export/values.ts';

/** A label and its value; one that is absent or empty is not shown. */
export type Line = readonly [label: string, value: string | number | undefined];

export function line(setting: { readonly line: { readonly label: string } }, text: Line[1]): Line {
  return [`${setting.line.label}:`, text];
}

/** `lines`, and then one for each plain setting that declares a label, is not among them and is not the default. */
export function withPlainLines(
  entries: readonly Entry[],
  subject: object,
  lines: readonly Line[],
  defaults?: object,
): Line[] {
  const others = entries.flatMap(({ line: declared, value, path }): Line[] =>
    declared === undefined || value === undefined || lines.some(([label]) => label === `${declared.label}:`)
      ? []
      : [line({ line: declared }, plainText(value, unless(valueAt(subject, path), valueAt(defaults, path))))],
  );
  return [...lines, ...others];
}

function plainText(type: ValueType, value: unknown): string | undefined {
  const shown = written(type.kind === 'options' ? { ...type, exportsDefaults: true } : type, value) as
    | string
    | number
    | boolean
    | Record<string, string>
    | undefined;
  if (typeof shown !== 'object') return shown?.toString();
  return Array.isArray(shown) ? shown.join(', ') : pairsText(shown);
}

/** `a=b, c=d` */
export function pairsText(pairs: Readonly<Record<string, string>> = {}): string {
  return Object.entries(pairs)
    .map(([key, value]) => `${key}=${value}`)
    .join(', ');
}
