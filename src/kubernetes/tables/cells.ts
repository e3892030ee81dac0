/** Columns, and the texts that the cells of several kinds share. */
import { type KubernetesDocument, listAt } from '../../model/kubernetes/document.ts';
import { selectorText } from '../../stacks/formats/kubernetes/label-selector.ts';
import { numberAt, textAt } from '../../manager/controllers/kubernetes/views/fields.ts';
import { selectorAt } from '../../manager/controllers/kubernetes/views/policies.ts';

export type Cell = (object: KubernetesDocument, nowMs: number) => string | number | boolean;

export interface Column {
  readonly name: string;
  readonly type: 'string' | 'integer' | 'boolean';
  readonly cell: Cell;
  /** Only `-o wide` shows it. */
  readonly isWide?: true;
}

export const NONE = '<none>';
export const SHOWN_MAX = 3;

export function column(name: string, cell: Cell, type: Column['type'] = 'string'): Column {
  return { name, type, cell };
}

/** The text at a path such as `spec.type`. */
export function text(name: string, path: string, otherwise = ''): Column {
  const keys = path.split('.');
  return column(name, (object) => textAt(object, ...keys) || otherwise);
}

export function count(name: string, path: string): Column {
  return column(name, (object) => countAt(object, path), 'integer');
}

export function countAt(object: unknown, path: string): number {
  return numberAt(object, ...path.split('.')) ?? 0;
}

export function wide(...columns: readonly Column[]): Column[] {
  return columns.map((one) => ({ ...one, isWide: true }));
}

/** One member of each item of a list. */
export function each(value: unknown, path: string, ...keys: readonly string[]): string[] {
  return listAt(value, ...path.split('.')).map((item) => textAt(item, ...keys));
}

/** The first few, and how many more there are. */
export function abridged(texts: readonly string[], total = texts.length): string {
  return texts.slice(0, SHOWN_MAX).join(',') + (total > SHOWN_MAX ? ` + ${total - SHOWN_MAX} more...` : '');
}

export function pairs(labels: object): string {
  return (
    Object.entries(labels)
      .map(([key, value]) => `${key}=${value}`)
      .sort()
      .join(',') || NONE
  );
}

export function selector(name: string, path: string): Column {
  return column(name, (object) => {
    const requirements = selectorAt(object, ...path.split('.')).toSorted((a, b) => (a.key < b.key ? -1 : 1));
    return selectorText(requirements) || NONE;
  });
}

export function hasCondition(object: unknown, type: string): boolean {
  return listAt(object, 'status', 'conditions').some(
    (one) => textAt(one, 'type') === type && textAt(one, 'status') === 'True',
  );
}

const SECONDS = { s: 1, m: 60, h: 3_600, d: 86_400, y: 31_536_000 };
/** Below each bound, a duration has these units. */
const SCALES: readonly (readonly [number, keyof typeof SECONDS, (keyof typeof SECONDS)?])[] = [
  [2 * SECONDS.m, 's'],
  [10 * SECONDS.m, 'm', 's'],
  [3 * SECONDS.h, 'm'],
  [8 * SECONDS.h, 'h', 'm'],
  [2 * SECONDS.d, 'h'],
  [8 * SECONDS.d, 'd', 'h'],
  [2 * SECONDS.y, 'd'],
  [8 * SECONDS.y, 'y', 'd'],
  [Infinity, 'y'],
];

/** The time since a timestamp, as kubectl writes it: `45s`, `5m30s`, `3d4h`. */
export function since(timestamp: string, nowMs: number): string {
  const seconds = Math.max(0, Math.floor((nowMs - Date.parse(timestamp)) / 1000));
  const [, unit, finer] = SCALES.find(([bound]) => seconds < bound) ?? [];
  if (unit === undefined) return '<unknown>';
  const rest = finer === undefined ? 0 : Math.floor((seconds % SECONDS[unit]) / SECONDS[finer]);
  return `${Math.floor(seconds / SECONDS[unit])}${unit}${rest > 0 ? `${rest}${finer}` : ''}`;
}

export function age(name: string, path: string, otherwise = '<unknown>'): Column {
  const keys = path.split('.');
  return column(name, (object, nowMs) => {
    const timestamp = textAt(object, ...keys);
    return timestamp === '' ? otherwise : since(timestamp, nowMs);
  });
}

export const NAME = text('Name', 'metadata.name');
export const AGE = age('Age', 'metadata.creationTimestamp');
