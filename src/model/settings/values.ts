/** The types of plain values. Each has one schema, one syntax in flags and one in compose files. */

interface Range {
  readonly min: number;
  readonly max: number | undefined;
}

export type Scalar =
  | { readonly kind: 'boolean' | 'text' | 'non-empty text' | 'bytes' | 'cpus' | 'task count' }
  | { readonly kind: 'ratio' | 'percentage' }
  | ({ readonly kind: 'integer' | 'number' | 'duration' } & Range)
  | { readonly kind: 'choice'; readonly choices: readonly string[] }
  /** A percentage, or an amount. */
  | { readonly kind: 'target'; readonly of: 'cpus' | 'bytes' };

export interface Member<V = unknown> {
  /** In a compose file. A flag spells it with hyphens. */
  readonly key: string;
  readonly value: Scalar & Holds<V>;
  /** Makes it required in the API, and completes the error "KEY needs …". */
  readonly needed?: string;
  /** In a flag, `KEY=off` removes it. */
  readonly off?: true;
  /** The numbers that a released flag passes on. Others exit with 125, and those that the manager refuses with 1. */
  readonly digits?: RegExp;
}

/** A few named scalars: `--flag a=1,b=2` or `--flag off`, and a mapping in a compose file. */
export interface Options<T = Readonly<Record<string, unknown>>> {
  readonly kind: 'options';
  readonly members: { readonly [K in keyof T]-?: Member<Exclude<T[K], undefined>> };
  readonly defaults: Partial<T>;
  /** What a scalar in place of the mapping is: a boolean that selects the defaults, or the value of this member. */
  readonly short?: 'boolean' | (keyof T & string);
  /** An export also writes the members that have their default. */
  readonly exportsDefaults?: true;
  /** The flag starts from the defaults instead of the current value, because the members exclude each other. */
  readonly replaces?: true;
}

/** Ties a value type to the type of its field. The member never exists. */
interface Holds<V> {
  readonly holds?: V;
}

export type ValueType<V = unknown> = (Scalar | Options | { readonly kind: 'list' | 'map' }) & Holds<V>;
type ScalarOf<V> = Scalar & Holds<V>;

export const boolean: ScalarOf<boolean> = { kind: 'boolean' };
export const text: ScalarOf<string> = { kind: 'text' };
export const nonEmptyText: ScalarOf<string> = { kind: 'non-empty text' };
export const bytes: ScalarOf<number> = { kind: 'bytes' };
export const cpus: ScalarOf<number> = { kind: 'cpus' };
export const ratio: ScalarOf<number> = { kind: 'ratio' };
export const percentage: ScalarOf<number> = { kind: 'percentage' };
export const taskCount: ScalarOf<number | `${number}%`> = { kind: 'task count' };
export const textList: ValueType<readonly string[]> = { kind: 'list' };
export const textMap: ValueType<Readonly<Record<string, string>>> = { kind: 'map' };

export const integer = (min: number, max?: number): ScalarOf<number> => ({ kind: 'integer', min, max });
export const number = (min: number, max?: number): ScalarOf<number> => ({ kind: 'number', min, max });
/** In milliseconds. */
export const duration = (min = 0, max?: number): ScalarOf<number> => ({ kind: 'duration', min, max });

export function choice<const T extends string>(...choices: readonly T[]): ScalarOf<T> {
  return { kind: 'choice', choices };
}

export function target(of: 'cpus' | 'bytes'): ScalarOf<{ percent?: number; amount?: number }> {
  return { kind: 'target', of };
}

export function options<T>(type: Omit<Options<T>, 'kind'>): ValueType<T> {
  return { kind: 'options', ...type } as ValueType<T>;
}
