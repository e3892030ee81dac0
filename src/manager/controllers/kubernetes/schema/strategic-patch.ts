/**
 * Strategic merge patch: a merge patch in which the schema says which lists are merged item by item.
 * @see https://github.com/kubernetes/community/blob/master/contributors/devel/sig-api-machinery/strategic-merge-patch.md
 */
import { isObject } from '../../../../base/is-object.ts';
import { listAt, type Members, membersAt, valueAt } from '../../../../model/kubernetes/document.ts';
import { ANY, type Shape, shapeAt } from './shapes.ts';
import { badRequest } from './status.ts';

const ORDER = '$setElementOrder/';
const DELETE = '$deleteFromPrimitiveList/';
/** Each repetition of a key copies its item again. */
const REPEATS_MAX = 10;

function directiveOf(patch: unknown): unknown {
  const directive = valueAt(patch, '$patch');
  if (directive === undefined || directive === 'replace' || directive === 'delete' || directive === 'merge')
    return directive;
  throw badRequest('unknown patch type: $patch must be replace, delete or merge');
}

function listIn(patch: Members, key: string): readonly unknown[] | undefined {
  const value = valueAt(patch, key);
  if (value === undefined || Array.isArray(value)) return value;
  throw badRequest(`invalid patch: ${key} must be a list`);
}

/** Does not change its arguments. Throws a StatusError. */
export function strategicPatch(target: unknown, patch: Members, shape: Shape): Members {
  const directive = directiveOf(patch);
  if (directive === 'delete') return {};
  const members = new Map(directive === 'replace' ? [] : Object.entries(membersAt(target)));
  const retained = listIn(patch, '$retainKeys');
  const kept = new Set(retained);
  if (retained !== undefined) for (const key of members.keys()) if (!kept.has(key)) members.delete(key);
  const names = Object.keys(patch)
    .filter((key) => key !== '$patch' && key !== '$retainKeys')
    .map((key) => key.replace(/^\$(?:setElementOrder|deleteFromPrimitiveList)\//, ''));
  for (const key of new Set(names)) {
    const isStated = Object.hasOwn(patch, key);
    if (isStated && patch[key] === null) members.delete(key);
    else if (isStated && retained !== undefined && !kept.has(key))
      throw badRequest(`invalid patch: it sets ${key}, which $retainKeys does not list`);
    else if (isStated || members.has(key)) members.set(key, patchMember(members.get(key), patch, key, shape));
  }
  return Object.fromEntries(members);
}

function patchMember(current: unknown, patch: Members, key: string, outer: Shape): unknown {
  const value = valueAt(patch, key);
  const shape = shapeAt(outer, key) ?? ANY;
  if (isObject(value)) {
    if (directiveOf(value) === 'delete' && current === undefined) return undefined;
    const isReplaced = outer.kind === 'struct' && outer.members.get(key)?.isReplaced === true;
    return strategicPatch(isReplaced ? {} : current, value, shape);
  }
  if (shape.kind !== 'list' || (value !== undefined && !Array.isArray(value))) return value ?? current;
  const deleted = new Set(listIn(patch, DELETE + key));
  const items =
    shape.mergeKey === null
      ? listAt(value ?? current).filter((item) => directiveOf(item) === undefined)
      : mergeList(listAt(current), listAt(value), listIn(patch, ORDER + key), shape.mergeKey, shape.item);
  return items.filter((item) => !deleted.has(item));
}

function mergeList(
  current: readonly unknown[],
  patch: readonly unknown[],
  order: readonly unknown[] | undefined,
  mergeKey: string,
  shape: Shape,
): unknown[] {
  const idOf = (item: unknown): unknown => (mergeKey === '' ? item : valueAt(item, mergeKey));
  const isReplace = (item: unknown): boolean => directiveOf(item) === 'replace';
  if (patch.some(isReplace)) return patch.filter((item) => directiveOf(item) === undefined);
  if ([...patch, ...(order ?? [])].some((item) => idOf(item) === undefined))
    throw badRequest(`invalid patch: an item of a list does not contain declared merge key: ${mergeKey}`);
  const deleted = new Set(patch.filter((item) => directiveOf(item) === 'delete').map(idOf));
  const changes = patch.filter((item) => directiveOf(item) !== 'delete');
  if (
    Map.groupBy(changes, idOf)
      .values()
      .some(({ length }) => length > REPEATS_MAX)
  )
    throw badRequest(
      `invalid patch: a list has more than ${REPEATS_MAX} items with one ${mergeKey || 'value'}`,
    );
  const remaining = current.filter((item) => !deleted.has(idOf(item)));
  const items = [...remaining];
  const positions = positionsOf(items.map(idOf));
  for (const change of changes) {
    const at = positions.getOrInsert(idOf(change), items.length);
    items[at] = isObject(change) ? strategicPatch(items[at], change, shape) : change;
  }
  const wanted = positionsOf((order ?? changes).map(idOf));
  if (changes.some((item) => !wanted.has(idOf(item))))
    throw badRequest('invalid patch: a list has an item that its $setElementOrder lacks');
  return arranged(items, idOf, wanted, positionsOf(remaining.map(idOf)));
}

/** Where each value first occurs. */
function positionsOf(ids: readonly unknown[]): Map<unknown, number> {
  const positions = new Map<unknown, number>();
  for (const [index, id] of ids.entries()) positions.getOrInsert(id, index);
  return positions;
}

/** The items that the patch names come in its order. Each other item stays ahead of those that it was ahead of. */
function arranged(
  items: readonly unknown[],
  idOf: (item: unknown) => unknown,
  wanted: ReadonlyMap<unknown, number>,
  former: ReadonlyMap<unknown, number>,
): unknown[] {
  const rank = (ranks: ReadonlyMap<unknown, number>, item: unknown): number => ranks.get(idOf(item)) ?? -1;
  const others = items.filter((item) => !wanted.has(idOf(item)));
  const named = items
    .filter((item) => wanted.has(idOf(item)))
    .sort((a, b) => rank(wanted, a) - rank(wanted, b));
  const result: unknown[] = [];
  let next = 0;
  for (const item of named) {
    while (next < others.length && rank(former, others[next]) < rank(former, item))
      result.push(others[next++]);
    result.push(item);
  }
  return [...result, ...others.slice(next)];
}
