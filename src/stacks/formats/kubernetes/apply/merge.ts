/**
 * The three-way merge of `kubectl apply`: the files win, what they have dropped goes, and what others have set stays.
 * Invariant: the items of the files keep their places in a list, so their lines still fit.
 */
import { Buffer } from 'node:buffer';
import { deepEqual } from '../../../../base/deep-equal.ts';
import { isObject } from '../../../../base/is-object.ts';
import { withNewForms } from '../../../../model/kubernetes/alternatives.ts';
import { type KubernetesDocument, type Members, membersAt } from '../../../../model/kubernetes/document.ts';
import { workloadKinds } from '../kinds.ts';

/** The members that identify an item, for the lists that Kubernetes merges. It replaces any other list as a whole. */
const MERGE_KEYS: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    'containers initContainers env volumes secrets spec.imagePullSecrets': ['name'],
    'containers.ports initContainers.ports': ['containerPort', 'protocol'],
    'spec.ports': ['port', 'protocol'],
    volumeMounts: ['mountPath'],
    volumeDevices: ['devicePath'],
    hostAliases: ['ip'],
    topologySpreadConstraints: ['topologyKey'],
    ownerReferences: ['uid'],
  }).flatMap(([lists, keys]) => lists.split(' ').map((list) => [list, keys] as const)),
);

/** A test compares these with the published schemas, which only the API loads. */
export function mergeKeysOf(list: string, owner: string): readonly string[] | undefined {
  return MERGE_KEYS.get(`${owner}.${list}`) ?? MERGE_KEYS.get(list);
}

/** Each of these is one of several forms, which must not mix: a variable has a value, or a source. */
const ALTERNATIVES: ReadonlySet<string> = new Set(['env', 'volumes', 'strategy']);

/** Others add to these, so the files remove only their own entries. */
const SHARED: ReadonlySet<string> = new Set(['metadata', 'annotations', 'labels', 'data']);

/** @param last what the files had when they were last applied; undefined if they never were. */
export function applyDocument(
  live: KubernetesDocument,
  last: KubernetesDocument | undefined,
  files: KubernetesDocument,
): KubernetesDocument {
  if (deepEqual(live, last)) return files;
  // The versions of the other kinds differ in shape.
  if (live.apiVersion !== files.apiVersion && !workloadKinds.has(files.kind))
    return { ...files, metadata: merge(live.metadata, last?.metadata, files.metadata, []) as never };
  const merged = merge(withoutStringData(live), last && withoutStringData(last), files, []);
  return withNewForms(live, merged as KubernetesDocument);
}

/** What {@link applyDocument} needs as `last`. Of data it needs only the keys, and a second copy would not fit a log entry. */
export function lastFilesText(files: KubernetesDocument): string {
  const sections = ['data', 'binaryData', 'stringData'].filter((name) => isObject(files[name]));
  const keysOf = (name: string): Members =>
    Object.fromEntries(Object.keys(files[name] as Members).map((key) => [key, '']));
  return JSON.stringify({ ...files, ...Object.fromEntries(sections.map((name) => [name, keysOf(name)])) });
}

/** A Secret as a server stores it. */
export function withoutStringData(document: KubernetesDocument): KubernetesDocument {
  const { stringData, ...rest } = document;
  if (document.kind !== 'Secret' || !isObject(stringData)) return document;
  const encoded = Object.entries(stringData).map(([key, value]) => [
    key,
    Buffer.from(String((value ?? '') as string)).toString('base64'),
  ]);
  return { ...rest, data: { ...membersAt(document['data']), ...Object.fromEntries(encoded) } };
}

/** @param keys the key of the value, and those of what contains it. */
function merge(live: unknown, last: unknown, files: unknown, keys: readonly string[]): unknown {
  if (Array.isArray(files)) return Array.isArray(live) ? mergeList(live, last, files, keys) : files;
  if (!isObject(files) || !isObject(live) || ALTERNATIVES.has(keys[0] ?? '')) return files;
  const [before, stored] = [new Map(Object.entries(membersAt(last))), new Map(Object.entries(live))];
  const merged = new Map(Object.entries(files));
  for (const [key, value] of stored) {
    const member = (own: unknown): unknown => merge(value, before.get(key), own, [key, ...keys]);
    const own = merged.get(key);
    if (own === null && SHARED.has(key)) merged.set(key, member({}));
    else if (own !== undefined) merged.set(key, member(own));
    else if (!before.has(key)) merged.set(key, value);
    else if (SHARED.has(key) && Object.keys(member({}) as Members).length > 0) merged.set(key, member({}));
  }
  return Object.fromEntries(merged);
}

function mergeList(live: unknown[], last: unknown, files: unknown[], keys: readonly string[]): unknown[] {
  const [list = '', owner = ''] = keys;
  const names = mergeKeysOf(list, owner);
  if (names === undefined) return files;
  const idOf = (item: unknown): string =>
    names
      .map((name) => String((membersAt(item)[name] ?? (name === 'protocol' ? 'TCP' : '')) as string))
      .join('/');
  const byId = (items: unknown): Map<string, unknown> =>
    new Map((Array.isArray(items) ? items : []).map((item) => [idOf(item), item]));
  const [stored, before, own] = [byId(live), byId(last), byId(files)];
  return [
    ...files.map((item) => merge(stored.get(idOf(item)), before.get(idOf(item)), item, keys)),
    ...live.filter((item) => !own.has(idOf(item)) && !before.has(idOf(item))),
  ];
}
