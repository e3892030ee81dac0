/** The published definitions in the form that the rest of this directory walks: references resolved, extensions read. */
import { type Definition, definitionOf, type Presence, published } from './published.ts';

export interface ScalarShape {
  readonly kind: 'string' | 'bytes' | 'time' | 'quantity' | 'int-or-string' | 'int32' | 'int64' | 'bool';
  readonly choices?: readonly string[];
}

export interface ListShape {
  readonly kind: 'list';
  readonly item: Shape;
  /** What identifies an item in server-side apply: these members, or with none the item itself. Null: the list is one value. */
  readonly keys: readonly string[] | null;
  /** The same for a strategic merge patch, with '' for the item itself. */
  readonly mergeKey: string | null;
}

export interface MapShape {
  readonly kind: 'map';
  readonly value: Shape;
  /** Server-side apply treats it as one value. */
  readonly isAtomic: boolean;
}

export interface StructShape {
  readonly kind: 'struct';
  /** Such as `PodSpec`. */
  readonly name: string;
  readonly members: ReadonlyMap<string, Member>;
  readonly isAtomic: boolean;
}

/** With `any`, the schema is open. */
export type Shape = ScalarShape | ListShape | MapShape | StructShape | { readonly kind: 'any' };

export interface Member {
  readonly shape: Shape;
  readonly isRequired: boolean;
  readonly presence: Presence;
  /** @see Encoding */
  readonly numbers: readonly number[];
  readonly default: unknown;
  /** A strategic merge patch replaces its value. */
  readonly isReplaced: boolean;
}

export const ANY: Shape = { kind: 'any' };

const SCALARS: Readonly<Record<string, ScalarShape['kind']>> = {
  Quantity: 'quantity',
  IntOrString: 'int-or-string',
  Time: 'time',
  MicroTime: 'time',
};

const named = new Map<string, Shape>();

/** No served definition refers to itself. */
function shapeNamed(name: string): Shape {
  return named.getOrInsertComputed(name, (): Shape => {
    const definition = published().definitions[name] as Definition;
    const shortName = name.slice(name.lastIndexOf('.') + 1);
    const scalar = SCALARS[shortName];
    if (scalar !== undefined) return { kind: scalar };
    if (definition.properties === undefined) return ANY;
    const members = Object.entries(definition.properties).map(([key, property]): [string, Member] => {
      const [presence, ...numbers] = published().encodings[name]?.[key] ?? ['unless-zero'];
      const isRequired = definition.required?.includes(key) === true;
      const isReplaced = property['x-kubernetes-patch-strategy'] === 'replace';
      return [
        key,
        { shape: shapeOf(property), isRequired, presence, numbers, default: property.default, isReplaced },
      ];
    });
    const isAtomic = definition['x-kubernetes-map-type'] === 'atomic';
    return { kind: 'struct', name: shortName, members: new Map(members), isAtomic };
  });
}

function shapeOf(definition: Definition): Shape {
  const { type, format, items, additionalProperties } = definition;
  const mapType = definition['x-kubernetes-map-type'];
  const reference = definition.$ref ?? definition.allOf?.[0]?.$ref;
  if (reference !== undefined) {
    const shape = shapeNamed(reference.slice(reference.lastIndexOf('/') + 1));
    return shape.kind === 'struct' && mapType !== undefined
      ? { ...shape, isAtomic: mapType === 'atomic' }
      : shape;
  }
  if (items !== undefined) {
    const isMerged = definition['x-kubernetes-patch-strategy']?.includes('merge') === true;
    const mergeKey = isMerged ? (definition['x-kubernetes-patch-merge-key'] ?? '') : null;
    const listType = definition['x-kubernetes-list-type'] ?? 'atomic';
    const keys = listType === 'atomic' ? null : (definition['x-kubernetes-list-map-keys'] ?? []);
    return { kind: 'list', item: shapeOf(items), keys, mergeKey };
  }
  if (additionalProperties !== undefined)
    return { kind: 'map', value: shapeOf(additionalProperties), isAtomic: mapType === 'atomic' };
  if (type === 'boolean') return { kind: 'bool' };
  if (type === 'integer') return { kind: format === 'int32' ? 'int32' : 'int64' };
  if (type !== 'string') return ANY;
  if (format === 'byte') return { kind: 'bytes' };
  return { kind: 'string', ...(definition.enum !== undefined && { choices: definition.enum }) };
}

/** The shape of a kind in its served version. One without a published definition has any `spec` and `status`. */
export function shapeOfKind(kind: string): StructShape {
  const { kinds } = published();
  if (Object.hasOwn(kinds, kind)) return shapeNamed(kinds[kind] as string) as StructShape;
  const model = shapeOfKind('Namespace');
  const members = Array.from(model.members, ([key, member]): [string, Member] => [
    key,
    key === 'spec' || key === 'status' ? { ...member, shape: ANY } : member,
  ]);
  return { ...model, name: '', members: new Map(members) };
}

/** The shape of a request's body, which may be in another version than the one that is stored. */
export function shapeOfBody(apiVersion: string, kind: string): StructShape {
  const name =
    apiVersion === 'autoscaling/v1' ? definitionOf({ group: 'autoscaling', version: 'v1', kind }) : undefined;
  return name === undefined ? shapeOfKind(kind) : (shapeNamed(name) as StructShape);
}

/** The shape of an object's member; undefined if a struct has no such member. */
export function shapeAt(shape: Shape, key: string): Shape | undefined {
  if (shape.kind === 'struct') return shape.members.get(key)?.shape;
  return shape.kind === 'map' ? shape.value : ANY;
}
