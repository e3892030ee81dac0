/**
 * Objects are stored as they were given, but a client changes a view, which also has defaults and the values that the
 * cluster fills in, such as a Service's address.
 * Invariants:
 * - A manifest gives the same services through the API as through `stack deploy`.
 * - What comes back unchanged is stored as it was, so a label or a new count of replicas replaces no task.
 */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { isObject } from '../../../../base/is-object.ts';
import {
  type KubernetesDocument,
  listAt,
  type Members,
  valueAt,
  membersAt,
} from '../../../../model/kubernetes/document.ts';
import { stepOf } from './field-set.ts';
import { without, withValue } from './json.ts';
import { inServedVersion, normalize } from './normalize.ts';
import { ANY, type Shape, shapeAt, shapeOfKind } from './shapes.ts';
import { POD_CHANGES } from './updates.ts';
import { compact } from '../../../../base/compact.ts';

/** The current count and version are meant as they are seen. */
const AS_SEEN = [
  ['spec', 'replicas'],
  ['metadata', 'resourceVersion'],
];
const TEMPLATES = [
  ['spec', 'template'],
  ['spec', 'jobTemplate'],
  ['spec', 'volumeClaimTemplates'],
];

/** `after`, with the values of `stored` wherever `seen` has others that `after` keeps. */
function unfilled(after: unknown, seen: unknown, stored: unknown, shape: Shape): unknown {
  if (deepEqual(seen, stored)) return after;
  if (deepEqual(after, seen)) return stored;
  if (shape.kind === 'list' && shape.keys !== null && listAt(seen).length === listAt(stored).length) {
    const positions = new Map(listAt(seen).map((item, index) => [stepOf(item, shape), index]));
    return listAt(after).map((item) => {
      const at = positions.get(stepOf(item, shape)) ?? -1;
      return unfilled(item, listAt(seen)[at], listAt(stored)[at], shape.item);
    });
  }
  if (!isObject(after) || ('isAtomic' in shape && shape.isAtomic)) return after;
  return Object.fromEntries(
    Object.entries(after)
      .map(
        ([key, value]) =>
          [
            key,
            unfilled(value, valueAt(seen, key), valueAt(stored, key), shapeAt(shape, key) ?? ANY),
          ] as const,
      )
      .filter(([, value]) => value !== undefined),
  );
}

export interface Outcome {
  /** The object after the write, with its defaults. */
  readonly after: KubernetesDocument;
  /** The same before the defaults were added. */
  readonly stated: Members;
}

/** The document to store for a new object: `stated` if that is served as `after`. */
export function createdForm({ after, stated }: Outcome): KubernetesDocument {
  const short = { ...stated, metadata: after.metadata } as KubernetesDocument;
  return short['stringData'] === undefined && deepEqual(contentOf(normalize(short)), contentOf(after))
    ? short
    : after;
}

/**
 * The document to store for an update.
 * @param before the view from which the outcome was made.
 * @param given the stored document behind that view.
 */
export function updatedForm(
  { after, stated }: Outcome,
  before: Members,
  given: KubernetesDocument,
): KubernetesDocument {
  const against = (document: Members, stored: Members): KubernetesDocument => {
    const seen = AS_SEEN.reduce((one, keys) => withValue(one, keys, valueAt(stored, ...keys)), before);
    return unfilled(document, seen, without(stored, 'status'), shapeOfKind(given.kind)) as KubernetesDocument;
  };
  const served = normalize(given);
  const target = against(after, served);
  if (deepEqual(contentOf(target), contentOf(served))) return { ...given, metadata: target.metadata };
  // A default that depends on another field is kept when that field changes, so then it must be spelled out.
  const result = createdForm({ after: target, stated: against(stated, inServedVersion(given)) });
  if (given.kind === 'Pod') return { ...result, spec: changedPodSpec(given['spec'], result['spec']) };
  return TEMPLATES.filter((keys) => deepEqual(valueAt(target, ...keys), valueAt(served, ...keys))).reduce(
    (one, keys) => withValue(one, keys, valueAt(given, ...keys)) as KubernetesDocument,
    result,
  );
}

/** Takes only what may change: any other default that is spelled out would replace the Pod's task. */
function changedPodSpec(given: unknown, result: unknown): Members {
  const taken = (into: unknown, from: unknown, keys: readonly string[]): Members =>
    compact({ ...membersAt(into), ...Object.fromEntries(keys.map((key) => [key, valueAt(from, key)])) });
  const lists = ['containers', 'initContainers']
    .filter((key) => listAt(given, key).length > 0)
    .map((key): [string, unknown] => [
      key,
      listAt(given, key).map((one, at) => taken(one, listAt(result, key)[at], ['image', 'imagePullPolicy'])),
    ]);
  return { ...taken(given, result, POD_CHANGES), ...Object.fromEntries(lists) };
}

function contentOf(document: Members): Members {
  return without(document, 'metadata', 'status');
}
