/** `metadata.managedFields`: which client last set, or applies, each field. */
import {
  listAt,
  type Members,
  membersAt,
  SERVER_METADATA,
  valueAt,
} from '../../../../model/kubernetes/document.ts';
import { conform } from './conform.ts';
import {
  type Changes,
  changesOf,
  difference,
  type FieldSet,
  fieldsJson,
  isEmpty,
  NO_FIELDS,
  parseFields,
  union,
} from './field-set.ts';
import { withValue } from './json.ts';
import type { StructShape } from './shapes.ts';

export interface Manager {
  readonly manager: string;
  readonly operation: 'Apply' | 'Update';
  readonly apiVersion: string;
  /** '' for the object itself. */
  readonly subresource: string;
  readonly time: string | undefined;
  readonly fields: FieldSet;
}

/** The author of one write. */
export type Writer = Omit<Manager, 'fields' | 'operation'>;

export const MANAGED_FIELDS = ['metadata', 'managedFields'] as const;
/** Has the fields that follow a change of a workload's service. An apply takes them without a conflict. */
export const OWN_MANAGER = 'swarmd';
const UPDATERS_MAX = 10;
/** A longer list from a client is ignored, as a malformed one is. */
const STATED_MAX = 100;

const OWN_METADATA = [...SERVER_METADATA, 'name', 'namespace', 'managedFields'];

/** Nobody owns these. */
export const UNOWNED = parseFields({
  'f:apiVersion': {},
  'f:kind': {},
  'f:metadata': { '.': {}, ...Object.fromEntries(OWN_METADATA.map((key) => [`f:${key}`, {}])) },
}) as FieldSet;

/** Null if an entry is malformed. */
export function managersOf(document: Members): Manager[] | null {
  const managers: Manager[] = [];
  for (const entry of listAt(valueAt(document, ...MANAGED_FIELDS))) {
    const { manager = '', operation, apiVersion, subresource = '', time } = entry as Partial<Manager>;
    const fields = parseFields(valueAt(entry, 'fieldsV1') ?? {});
    if (fields === null || apiVersion === undefined || (operation !== 'Apply' && operation !== 'Update'))
      return null;
    managers.push({ manager, operation, apiVersion, subresource, time, fields });
  }
  return managers;
}

export function isSameManager(a: Omit<Manager, 'fields'>, b: Omit<Manager, 'fields'>): boolean {
  return a.manager === b.manager && a.operation === b.operation && a.subresource === b.subresource;
}

function inOrder(managers: readonly Manager[]): Manager[] {
  const keyOf = (one: Manager): string =>
    [one.operation, one.time ?? '', one.manager, one.subresource].join('\0');
  return managers.filter(({ fields }) => !isEmpty(fields)).sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1));
}

/** The oldest updaters become one, so that the list stays short. */
function capped(managers: readonly Manager[]): readonly Manager[] {
  const updaters = managers.filter(({ operation }) => operation === 'Update');
  if (updaters.length <= UPDATERS_MAX) return managers;
  const manager = 'ancient-changes';
  const oldest = new Set(
    updaters.filter((one, i) => i <= updaters.length - UPDATERS_MAX || one.manager === manager),
  );
  const merged = oldest
    .values()
    .reduce((a, b) => ({ ...b, manager, subresource: '', fields: union(a.fields, b.fields) }));
  return inOrder([merged, ...managers.filter((one) => !oldest.has(one))]);
}

export function withManagers(document: Members, managers: readonly Manager[]): Members {
  const entries = capped(inOrder(managers)).map(
    ({ manager, operation, apiVersion, subresource, time, fields }) => ({
      apiVersion,
      fieldsType: 'FieldsV1',
      fieldsV1: fieldsJson(fields),
      ...(manager !== '' && { manager }),
      operation,
      ...(subresource !== '' && { subresource }),
      ...(time !== undefined && { time }),
    }),
  );
  return withValue(document, MANAGED_FIELDS, entries.length === 0 ? undefined : entries);
}

/** @param before null for a creation. */
export function objectChanges(before: Members | null, after: Members, shape: StructShape): Changes {
  const bare = (one: Members): Members => withValue(one, MANAGED_FIELDS, undefined);
  const { written, removed } = changesOf(
    bare(before ?? conform({}, shape, 'object').value),
    bare(after),
    shape,
  );
  return { written: difference(written, UNOWNED), removed: difference(removed, UNOWNED) };
}

/** The managers after a write that is not an apply: the writer takes over what it changes. */
export function afterUpdate(
  managers: readonly Manager[],
  { written, removed }: Changes,
  writer: Writer,
): Manager[] {
  const changed = union(written, removed);
  const rest = managers.map((one) => ({ ...one, fields: difference(one.fields, changed) }));
  if (isEmpty(written)) return rest;
  const own = { ...writer, operation: 'Update' } as const;
  const fields = union(rest.find((one) => isSameManager(one, own))?.fields ?? NO_FIELDS, written);
  return [...rest.filter((one) => !isSameManager(one, own)), { ...own, fields }];
}

/**
 * `after` with the managers that follow from a create, update or patch. A client may replace the list, as kubectl and
 * Helm do when they change to server-side apply, or clear it. An object without managers gets some only by an apply.
 */
export function trackUpdate(
  before: Members | null,
  after: Members,
  shape: StructShape,
  writer: Writer,
): Members {
  const stated = listAt(valueAt(after, ...MANAGED_FIELDS));
  const isCleared = stated.length === 1 && Object.keys(membersAt(stated[0])).length === 0;
  const given = stated.length === 0 || stated.length > STATED_MAX ? null : managersOf(after);
  const managers = isCleared ? [] : (given ?? managersOf(before ?? {}) ?? []);
  if (before !== null && managers.length === 0) return withManagers(after, []);
  return withManagers(after, afterUpdate(managers, objectChanges(before, after, shape), writer));
}
