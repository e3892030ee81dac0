/** Settings that need a grant, and the tables that classify every field of a spec. */
import type { Grant, GrantKind } from '../../model/access/grant.ts';
import type { FieldsWith, Section, Table } from '../../model/settings/setting.ts';

/** A setting that a non-admin may not use by default. */
export interface Need {
  /** Its path in the spec. */
  readonly setting: string;
  /** Null: no grant allows it. */
  readonly grant: Grant | null;
  /** Where the grant's name does not explain it. */
  readonly why?: string;
}

export function need(kind: GrantKind, value?: string): Need {
  return { setting: '', grant: value === undefined ? { kind } : { kind, value } };
}

/**
 * What each field of `T` needs. A new field does not compile until it is classified.
 * - `safe`: it has no effect outside the task.
 * - `reference`: it names another object, and is checked against the state (references.ts, names.ts, route-hosts.ts).
 */
export type Rules<T, Context> = {
  readonly [K in keyof T]-?:
    | 'safe'
    | 'reference'
    | ((value: NonNullable<T[K]>, whole: T, context: Context) => readonly Need[]);
};

/** The rules of a table of settings. Each section, and each setting of the class `grant`, must have a function. */
export function settingRules<T, Context, Declared extends Table>(
  table: Declared,
  functions: NoInfer<{
    readonly [K in keyof T & FieldsWith<Declared, Section | { access: 'grant' }>]: Exclude<
      Rules<T, Context>[K],
      string
    >;
  }>,
): Rules<T, Context> {
  const classes = Object.entries(table).flatMap(([field, setting]) =>
    'fields' in setting || setting.access === 'grant' ? [] : [[field, setting.access] as const],
  );
  return { ...Object.fromEntries(classes), ...functions } as unknown as Rules<T, Context>;
}

/** The needs, with their settings below `path`. */
export function below(path: string, needs: readonly Need[]): Need[] {
  return needs.map((one) => ({
    ...one,
    setting:
      one.setting === '' || one.setting.startsWith('[') ? path + one.setting : `${path}.${one.setting}`,
  }));
}

export function each<T>(items: readonly T[], needsOf: (item: T) => readonly Need[]): Need[] {
  return items.flatMap((item, index) => below(`[${index}]`, needsOf(item)));
}

/** Applies a table. A field that it lacks was stored by a newer version, and is denied. */
export function classify<T extends object, Context>(
  rules: Rules<T, Context>,
  whole: T,
  context: Context,
): Need[] {
  return (Object.keys(whole) as (keyof T & string)[]).flatMap((field) => {
    const value = whole[field];
    if (value === undefined || value === null) return [];
    if (!Object.hasOwn(rules, field))
      return [{ setting: field, grant: null, why: 'unknown to this manager' }];
    const rule: Rules<T, Context>[typeof field] = rules[field];
    return typeof rule === 'function' ? below(field, rule(value, whole, context)) : [];
  });
}
