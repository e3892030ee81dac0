/** The table of docs/reference/settings.md. */
import { defaultServiceSpec } from '../../src/model/defaults.ts';
import { allEntries, type Entry, valueAt } from '../../src/model/settings/entries.ts';
import type { ValueType } from '../../src/model/settings/values.ts';
import { written } from '../../src/stacks/compose/export/settings.ts';
import { code, table } from './markdown.ts';

export function settingReference(): string {
  const named = allEntries.filter((entry) => !('fields' in entry) && (entry.flag ?? entry.key) !== undefined);
  return table(['field', 'flag', 'compose key', 'value', 'notes'], named.map(row));
}

function row({ path, flag, otherFlags = [], key, value, absent, access, docker }: Entry): string[] {
  return [
    code(path.join('.')),
    [flag ?? [], otherFlags]
      .flat()
      .map(({ name }) => code(`--${name}`))
      .join(', '),
    key === undefined ? '' : code(key),
    value === undefined ? '' : valueText(value, valueAt(defaultServiceSpec, path) ?? absent),
    [access === 'grant' && 'grant', access !== undefined && !docker && 'kept'].filter(Boolean).join(', '),
  ];
}

function valueText(type: ValueType, fallback: unknown): string {
  const isShown = fallback !== undefined && fallback !== '' && typeof fallback !== 'object';
  return typeText(type) + (isShown ? ` (default ${code(String(written(type, fallback)))})` : '');
}

function typeText(type: ValueType): string {
  if (type.kind === 'choice') return type.choices.map(code).join(', ');
  if (type.kind === 'task count') return 'integer or percentage';
  if (type.kind === 'target') return `${type.of} or percentage`;
  if (type.kind === 'options')
    return Object.entries(type.members)
      .map(([field, { key, value }]) => `${code(key)}: ${valueText(value, type.defaults[field])}`)
      .join('; ');
  if (!('max' in type) || type.max === undefined) return type.kind;
  return `${type.kind}, ${[type.min, type.max].map((limit) => written(type, limit)).join(' to ')}`;
}
