/** A spec as a set of named settings, so that an update can add, redraw or drop any one of them. */
import { isObject } from '../../../src/base/is-object.ts';
import type { Result } from '../../../src/base/result.ts';
import type { Dice } from '../draws.ts';

/** A part of a spec. Objects merge, lists are joined, and what is undefined or absent keeps its default. */
export type Patch<T> = T extends string | number | boolean | undefined
  ? T
  : T extends readonly (infer Item)[]
    ? readonly Patch<Item>[]
    : { readonly [K in keyof T]?: Patch<T[K]> | undefined };

export type Recipe<T> = Map<string, Patch<T>>;

/** The value, half of the time. */
export function maybe<const T>(dice: Dice, value: T): T | undefined {
  return dice.chance(500) ? value : undefined;
}

function merge(base: unknown, patch: unknown): unknown {
  if (Array.isArray(base) && Array.isArray(patch)) return [...base, ...patch] as unknown[];
  if (!isObject(base) || !isObject(patch)) return patch ?? base;
  const merged = { ...base };
  for (const [key, value] of Object.entries(patch)) merged[key] = merge(base[key], value);
  return merged;
}

/** Builds the spec, and drops from the recipe each setting that `parse` refuses beside those before it. */
export function cook<T>(recipe: Recipe<T>, parse: (value: unknown) => Result<T>): T {
  let result = parse([...recipe.values()].reduce<unknown>(merge, {}));
  if (result.ok) return result.value;
  let kept: unknown = {};
  for (const [name, patch] of recipe) {
    const merged = merge(kept, patch);
    const parsed = parse(merged);
    if (parsed.ok) [kept, result] = [merged, parsed];
    else recipe.delete(name);
  }
  if (!result.ok) throw new Error(`no setting is valid: ${result.reason}`);
  return result.value;
}
