/**
 * Server-side apply: a client states the fields that it cares about. Those that it stated before and nobody states any
 * more are removed, and changing a field that another client manages is a conflict.
 * @see https://kubernetes.io/docs/reference/using-api/server-side-apply/
 */
import { isObject } from '../../../../base/is-object.ts';
import {
  DEPTH_MAX,
  isDeeperThan,
  LAST_APPLIED,
  listAt,
  type Members,
  membersAt,
  valueAt,
} from '../../../../model/kubernetes/document.ts';
import { conform } from './conform.ts';
import {
  changesOf,
  childOf,
  difference,
  type FieldSet,
  intersection,
  isEmpty,
  NO_FIELDS,
  partsOf,
  pathsOf,
  statedFields,
  stepOf,
  union,
} from './field-set.ts';
import { withValue } from './json.ts';
import {
  afterUpdate,
  isSameManager,
  type Manager,
  managersOf,
  objectChanges,
  OWN_MANAGER,
  UNOWNED,
  withManagers,
  type Writer,
} from './managers.ts';
import { ANY, type ListShape, type Shape, shapeAt, type StructShape } from './shapes.ts';
import { badRequest, StatusError } from './status.ts';
import { ANNOTATIONS_BYTES_MAX, sizeOfMap } from './validate-metadata.ts';

export const LAST_APPLIED_PATH = ['metadata', 'annotations', LAST_APPLIED];
const CONFLICTS_MAX = 100;

function merged(live: unknown, intent: unknown, shape: Shape, path: string): unknown {
  if (shape.kind === 'list' && shape.keys !== null)
    return mergedList(listAt(live), listAt(intent), shape, path);
  if (!isObject(intent) || ('isAtomic' in shape && shape.isAtomic)) return intent;
  const members = new Map(Object.entries(membersAt(live)));
  for (const [key, value] of Object.entries(intent))
    members.set(key, merged(members.get(key), value, shapeAt(shape, key) ?? ANY, `${path}.${key}`));
  return Object.fromEntries(members);
}

/** The stated items come in their order. The others keep their places between those that were there. */
function mergedList(
  live: readonly unknown[],
  intent: readonly unknown[],
  shape: ListShape,
  path: string,
): unknown[] {
  const existing = Map.groupBy(live, (item) => stepOf(item, shape));
  const stated = new Map<string, unknown>();
  for (const [index, item] of intent.entries()) {
    const step = stepOf(item, shape);
    if (stated.has(step))
      throw badRequest(
        `failed to create typed patch object: ${path}: duplicate entries for key ${step.slice(2)}`,
      );
    const [only, second] = existing.get(step) ?? [];
    stated.set(step, merged(second === undefined ? only : undefined, item, shape.item, `${path}[${index}]`));
  }
  const steps = [...stated.keys()];
  const shared = steps.flatMap((step, index) => (existing.has(step) ? [index] : []));
  const items = [...stated.values()];
  const result: unknown[] = [];
  let [taken, sharedTaken] = [0, 0];
  for (const item of live) {
    const step = stepOf(item, shape);
    const next = shared[sharedTaken];
    if (!stated.has(step)) result.push(item);
    else if (next !== undefined && steps[next] === step) {
      while (taken <= next) result.push(items[taken++]);
      sharedTaken++;
    }
  }
  return [...result, ...items.slice(taken)];
}

/**
 * The value without what is in `former` and not in `owned`. A member of a struct goes with the last field below it, so
 * that its defaults do not outlive it.
 */
function pruned(value: unknown, shape: Shape, former: FieldSet, owned: FieldSet): unknown {
  if (former.children.size === 0 || partsOf(value, shape) === null) return value;
  const has = (set: FieldSet): boolean => (shape.kind === 'list' ? set.isMember : !isEmpty(set));
  const kept = (step: string, part: unknown, partShape: Shape): unknown[] => {
    const [was, is] = [childOf(former, step), childOf(owned, step)];
    return has(was) && !has(is) ? [] : [pruned(part, partShape, was, is)];
  };
  if (shape.kind === 'list')
    return listAt(value).flatMap((item) => kept(stepOf(item, shape), item, shape.item));
  return Object.fromEntries(
    Object.entries(membersAt(value)).flatMap(([key, member]) =>
      kept(`f:${key}`, member, shapeAt(shape, key) ?? ANY).map((one) => [key, one] as const),
    ),
  );
}

/** The manifest of the last `kubectl apply` without `--server-side`. */
export function lastApplied(document: Members): Members | undefined {
  const text = valueAt(document, ...LAST_APPLIED_PATH);
  try {
    const last: unknown = JSON.parse(typeof text === 'string' ? text : '');
    return isObject(last) && !isDeeperThan(last, DEPTH_MAX) ? last : undefined;
  } catch {
    return undefined;
  }
}

/** The fields of that manifest that still have its values. */
function appliedByClient(before: Members, shape: StructShape): FieldSet {
  const last = lastApplied(before);
  if (last === undefined) return NO_FIELDS;
  const { value } = conform(last, shape, 'intent');
  return difference(statedFields(value, shape), changesOf(value, before, shape).written);
}

function conflictError(conflicts: readonly Manager[]): StatusError {
  const groups = conflicts.map(({ manager, subresource, operation, apiVersion, fields }) => {
    const via = subresource === '' ? '' : ` with subresource "${subresource}"`;
    const who = `${JSON.stringify(manager)}${via}${operation === 'Update' ? ` using ${apiVersion}` : ''}`;
    return { who, paths: pathsOf(fields).take(CONFLICTS_MAX).toArray() };
  });
  const causes = groups.flatMap(({ who, paths }) =>
    paths.map((field) => ({ reason: 'FieldManagerConflict', message: `conflict with ${who}`, field })),
  );
  const lines = groups.flatMap(({ who, paths }) => [
    `conflicts with ${who}:`,
    ...paths.map((path) => `- ${path}`),
  ]);
  const message =
    causes.length === 1
      ? `1 conflict: ${causes[0]?.message}: ${causes[0]?.field}`
      : `${causes.length} conflicts: ${lines.join('\n')}`;
  return new StatusError(409, 'Conflict', `Apply failed with ${message}`, { causes });
}

/** Keeps the annotation of client-side apply true, so that a user can go back to it. */
function withLastApplied(document: Members, given: Members): Members {
  if (valueAt(document, ...LAST_APPLIED_PATH) === undefined) return document;
  const sorted = (_: string, value: unknown): unknown =>
    isObject(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;
  const result = withValue(
    document,
    LAST_APPLIED_PATH,
    `${JSON.stringify(withValue(given, LAST_APPLIED_PATH, undefined), sorted)}\n`,
  );
  const fits = sizeOfMap(valueAt(result, 'metadata', 'annotations')) <= ANNOTATIONS_BYTES_MAX;
  return fits ? result : withValue(document, LAST_APPLIED_PATH, undefined);
}

export interface Application {
  readonly before: Members | null;
  /** `before` without what the cluster filled in. Nobody owns that, so no apply removes it. */
  readonly unfilled: Members | null;
  /** The patch as the client sent it. */
  readonly given: Members;
  /** The same with the schema's types, and without a status. */
  readonly intent: Members;
  readonly shape: StructShape;
  readonly writer: Writer;
  readonly force: boolean;
  /** Gives the merged object its defaults. Comparing after that keeps a default from counting as a change. */
  readonly complete: (document: Members) => Members;
}

/** The object after the apply, with its managers. Throws a StatusError. */
export function serverSideApply({
  before,
  unfilled,
  given,
  intent,
  shape,
  writer,
  force,
  complete,
}: Application): Members {
  let managers = managersOf(before ?? {}) ?? [];
  if (unfilled !== null && managers.length === 0)
    managers = afterUpdate([], objectChanges(null, unfilled, shape), {
      ...writer,
      manager: 'before-first-apply',
      subresource: '',
    });
  const own: Manager = {
    ...writer,
    operation: 'Apply',
    fields: difference(statedFields(intent, shape), UNOWNED),
  };
  const former = managers.find((one) => isSameManager(one, own));
  const others = managers.filter((one) => one !== former);
  const owned = others.reduce((all, { fields }) => union(all, fields), union(own.fields, UNOWNED));
  const after = complete(
    membersAt(pruned(merged(before, intent, shape, ''), shape, former?.fields ?? NO_FIELDS, owned)),
  );

  const { written, removed } = objectChanges(before, after, shape);
  const taken = intersection(own.fields, union(written, removed));
  const isKubectl = writer.manager === 'kubectl';
  const contested = isKubectl && before !== null ? difference(taken, appliedByClient(before, shape)) : taken;
  const conflicts = others
    .map((one) => ({ ...one, fields: intersection(one.fields, contested) }))
    .filter(({ manager, fields }) => manager !== OWN_MANAGER && !isEmpty(fields));
  if (conflicts.length > 0 && !force) throw conflictError(conflicts);

  const isSame = isEmpty(written) && isEmpty(removed) && former !== undefined;
  const lost = union(taken, removed);
  const result = withManagers(after, [
    ...others.map((one) => ({
      ...one,
      fields: difference(one.fields, one.manager === OWN_MANAGER ? union(lost, own.fields) : lost),
    })),
    isSame ? { ...own, time: former.time } : own,
  ]);
  return isKubectl && writer.subresource === '' ? withLastApplied(result, given) : result;
}
