/** JSON Patch (RFC 6902) and JSON Merge Patch (RFC 7386). Neither changes its arguments. */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { isObject } from '../../../../base/is-object.ts';
import { DEPTH_MAX, isDeeperThan, type Members, membersAt } from '../../../../model/kubernetes/document.ts';
import { KUBERNETES_OBJECT_BYTES_MAX } from '../../../../model/kubernetes/objects.ts';
import { badRequest, StatusError, tooLarge } from './status.ts';

const OPERATIONS_MAX = 10_000;

export function mergePatch(target: unknown, patch: unknown): unknown {
  if (!isObject(patch)) return patch;
  const members = new Map(Object.entries(membersAt(target)));
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) members.delete(key);
    else members.set(key, mergePatch(members.get(key), value));
  }
  return Object.fromEntries(members);
}

function rejected(why: string): StatusError {
  const message = `the JSON patch cannot be applied: ${why}`;
  return new StatusError(422, 'Invalid', message, {});
}

/** A member of an object or an item of a list, which need not exist. */
interface Place {
  readonly pointer: string;
  readonly parent: object;
  readonly key: string;
}

function has({ parent, key }: Place): boolean {
  return Object.hasOwn(parent, key) && (!Array.isArray(parent) || key !== 'length');
}

function read(place: Place): unknown {
  if (!has(place)) throw rejected(`the object has nothing at ${place.pointer}`);
  return (place.parent as Members)[place.key];
}

/** @param root has the document under the key ''. */
function placeOf(root: object, pointer: unknown, isInsertion = false): Place {
  if (typeof pointer !== 'string' || !/^(?:\/|$)/.test(pointer))
    throw rejected('a path must be a string that starts with /');
  let place: Place = { pointer, parent: root, key: '' };
  const tokens = pointer.split('/').slice(1);
  for (const [depth, token] of tokens.entries()) {
    const parent = read(place);
    if (typeof parent !== 'object' || parent === null) throw rejected(`the object has nothing at ${pointer}`);
    const isFromEnd = Array.isArray(parent) && /^-\d+$/.test(token);
    const extra = Number(isInsertion && depth === tokens.length - 1);
    const key = isFromEnd ? String(parent.length + extra + Number(token)) : token;
    place = { pointer, parent, key: key.replaceAll('~1', '/').replaceAll('~0', '~') };
  }
  return place;
}

function add({ pointer, parent, key }: Place, value: unknown): void {
  if (!Array.isArray(parent)) {
    Object.defineProperty(parent, key, { value, enumerable: true, writable: true, configurable: true });
    return;
  }
  const index = key === '-' ? parent.length : /^\d+$/.test(key) ? Number(key) : Number.POSITIVE_INFINITY;
  if (index > parent.length) throw rejected(`${pointer} is not a position in the list`);
  parent.splice(index, 0, value);
}

function remove(place: Place): unknown {
  const value = read(place);
  if (Array.isArray(place.parent)) place.parent.splice(Number(place.key), 1);
  else Reflect.deleteProperty(place.parent, place.key);
  return value;
}

function shallow(value: unknown): unknown {
  if (isDeeperThan(value, DEPTH_MAX)) throw rejected(`it nests values more than ${DEPTH_MAX} levels deep`);
  return value;
}

/**
 * As in Kubernetes, `replace` also sets a member that an object lacks, `test` takes such a member for null, and a negative
 * index counts from the end.
 */
export function jsonPatch(target: Members, patch: unknown): unknown {
  if (!Array.isArray(patch) || !patch.every(isObject))
    throw badRequest('a JSON patch must be a list of operations');
  if (patch.length > OPERATIONS_MAX)
    throw tooLarge(
      `The allowed maximum operations in a JSON patch is ${OPERATIONS_MAX}, got ${patch.length}`,
    );
  const root = { '': JSON.parse(JSON.stringify(target)) as unknown };
  let copiedBytes = 0;
  for (const { op, path, from, value = null } of structuredClone(patch)) {
    const moved = op === 'move' ? remove(placeOf(root, from)) : undefined;
    const place = placeOf(root, path, op === 'add');
    if (op === 'remove' || (op === 'replace' && Array.isArray(place.parent))) remove(place);
    if (op === 'add' || op === 'replace') add(place, value);
    else if (op === 'move') add(place, moved);
    else if (op === 'copy') {
      const text = JSON.stringify(shallow(read(placeOf(root, from))));
      copiedBytes += text.length;
      if (copiedBytes > KUBERNETES_OBJECT_BYTES_MAX) throw tooLarge('the JSON patch copies too much');
      add(place, JSON.parse(text));
    } else if (op === 'test') {
      if (!deepEqual(has(place) ? read(place) : null, value))
        throw rejected(`testing value ${place.pointer} failed`);
    } else if (op !== 'remove') throw rejected('op must be add, remove, replace, move, copy or test');
  }
  return shallow(root['']);
}
