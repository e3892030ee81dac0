/**
 * Sets of an object's fields, in the form of `managedFields[].fieldsV1`: a tree whose steps are `f:NAME` for a member,
 * `k:{KEYS}` for an item of a keyed list, and `v:VALUE` for an item of a set.
 * @see https://kubernetes.io/docs/reference/using-api/server-side-apply/
 */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { isObject } from '../../../../base/is-object.ts';
import { type Members, valueAt } from '../../../../model/kubernetes/document.ts';
import { ANY, type ListShape, type Shape, shapeAt } from './shapes.ts';

/** No child is empty. */
export interface FieldSet {
  /** The set has this field itself, and not only fields below it. */
  readonly isMember: boolean;
  readonly children: ReadonlyMap<string, FieldSet>;
}

export const NO_FIELDS: FieldSet = { isMember: false, children: new Map() };
const LEAF: FieldSet = { isMember: true, children: new Map() };

export function isEmpty({ isMember, children }: FieldSet): boolean {
  return !isMember && children.size === 0;
}

function setOf(isMember: boolean, children: Iterable<readonly [string, FieldSet]>): FieldSet {
  return { isMember, children: new Map(Iterator.from(children).filter(([, child]) => !isEmpty(child))) };
}

export function childOf(set: FieldSet, step: string): FieldSet {
  return set.children.get(step) ?? NO_FIELDS;
}

export function union(a: FieldSet, b: FieldSet): FieldSet {
  if (isEmpty(a) || isEmpty(b)) return isEmpty(a) ? b : a;
  const steps = new Set([...a.children.keys(), ...b.children.keys()]);
  return setOf(
    a.isMember || b.isMember,
    steps.values().map((step) => [step, union(childOf(a, step), childOf(b, step))]),
  );
}

export function difference(a: FieldSet, b: FieldSet): FieldSet {
  if (isEmpty(b)) return a;
  return setOf(
    a.isMember && !b.isMember,
    a.children.entries().map(([step, child]) => [step, difference(child, childOf(b, step))]),
  );
}

export function intersection(a: FieldSet, b: FieldSet): FieldSet {
  return difference(a, difference(a, b));
}

export function stepOf(item: unknown, { keys, item: shape }: ListShape): string {
  if (keys === null || keys.length === 0) return `v:${JSON.stringify(item)}`;
  const defaultOf = (key: string): unknown =>
    shape.kind === 'struct' ? shape.members.get(key)?.default : undefined;
  return `k:${JSON.stringify(Object.fromEntries(keys.toSorted().map((key) => [key, valueAt(item, key) ?? defaultOf(key)])))}`;
}

export interface Part {
  readonly value: unknown;
  readonly shape: Shape;
}

/** The parts of a value that can have owners of their own, by their steps; null if it is owned as a whole. */
export function partsOf(value: unknown, shape: Shape): Map<string, Part> | null {
  if (shape.kind === 'list' && shape.keys !== null && Array.isArray(value)) {
    // Items that share their keys, as two variables of one name do, are one part.
    const groups = Map.groupBy(value as unknown[], (item) => stepOf(item, shape));
    return new Map(
      groups
        .entries()
        .map(([step, items]) => [
          step,
          items.length === 1 ? { value: items[0], shape: shape.item } : { value: items, shape: ANY },
        ]),
    );
  }
  if (!isObject(value) || ('isAtomic' in shape && shape.isAtomic)) return null;
  return new Map(
    Object.entries(value).map(([key, one]) => [
      `f:${key}`,
      { value: one, shape: shapeAt(shape, key) ?? ANY },
    ]),
  );
}

/** The fields that an apply patch states. A struct's member counts only through the fields below it, if it has any. */
export function statedFields(value: unknown, shape: Shape, isNamed = true): FieldSet {
  const parts = partsOf(value, shape);
  if (parts === null) return LEAF;
  const children = parts
    .entries()
    .map(
      ([step, part]) =>
        [
          step,
          statedFields(
            part.value,
            part.shape,
            shape.kind === 'struct' || (shape.kind === 'any' && isObject(part.value)),
          ),
        ] as const,
    );
  return setOf(!isNamed || (parts.size === 0 && shape.kind !== 'list'), children);
}

export interface Changes {
  /** The fields that are new or have another value. */
  readonly written: FieldSet;
  readonly removed: FieldSet;
}

export function changesOf(before: unknown, after: unknown, shape: Shape): Changes {
  if (deepEqual(before, after)) return { written: NO_FIELDS, removed: NO_FIELDS };
  const [old, fresh] = [partsOf(before, shape), partsOf(after, shape)];
  const steps = new Set([...(old?.keys() ?? []), ...(fresh?.keys() ?? [])]);
  const below = Array.from(steps, (step) => {
    const [a, b] = [old?.get(step), fresh?.get(step)];
    return { step, ...changesOf(a?.value, b?.value, (b ?? a)?.shape ?? ANY) };
  });
  return {
    written: setOf(
      after !== undefined && (old === null || fresh === null),
      below.map((one) => [one.step, one.written]),
    ),
    removed: setOf(
      after === undefined,
      below.map((one) => [one.step, one.removed]),
    ),
  };
}

/** Null if it is not of that form. */
export function parseFields(value: unknown, isRoot = true): FieldSet | null {
  if (!isObject(value)) return null;
  const children: [string, FieldSet][] = [];
  for (const [step, member] of Object.entries(value)) {
    if (step === '.') continue;
    const child = /^[fkvi]:/.test(step) ? parseFields(member, false) : null;
    if (child === null) return null;
    // Go escapes <, > and & in the JSON of a step.
    const plain = step.startsWith('f:')
      ? step
      : step.replaceAll(/\\u00(3c|3e|26)/g, (_, hex: string) =>
          String.fromCodePoint(Number.parseInt(hex, 16)),
        );
    children.push([plain, child]);
  }
  return setOf(!isRoot && (children.length === 0 || Object.hasOwn(value, '.')), children);
}

export function fieldsJson({ isMember, children }: FieldSet): Members {
  const members = [...children]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([step, child]) => [step, fieldsJson(child)] as const);
  return { ...(isMember && children.size > 0 && { '.': {} }), ...Object.fromEntries(members) };
}

function stepText(step: string): string {
  const rest = step.slice(2);
  if (step.startsWith('f:')) return `.${rest}`;
  return step.startsWith('k:')
    ? `[${rest.slice(1, -1).replaceAll(/(^|,)"(\w+)":/g, '$1$2=')}]`
    : `[=${rest}]`;
}

/** Each field as Kubernetes' messages name it: `.spec.containers[name="web"].image`. */
export function* pathsOf(set: FieldSet, prefix = ''): Generator<string> {
  if (set.isMember) yield prefix;
  for (const [step, child] of set.children) yield* pathsOf(child, prefix + stepText(step));
}
