/** Documents as a viewer gets them: without the values that model/access/masks.ts hides in the specs derived from them. */
import { Buffer } from 'node:buffer';
import { isObject } from '../../../../base/is-object.ts';
import { isCommonWord, MASK, maskUrl } from '../../../../model/access/masks.ts';
import { indexValues, withoutValues } from '../../../../model/access/value-search.ts';
import {
  type KubernetesDocument,
  LAST_APPLIED,
  listAt,
  type Members,
  membersAt,
} from '../../../../model/kubernetes/document.ts';
import { textAt } from './fields.ts';
import { CHANGE_CAUSE } from './revisions.ts';

type Change = (value: unknown) => unknown;

const hidden: Change = () => MASK;

/** Applies `change` at the end of the path. `*` stands for every item or member. What is unchanged keeps its identity. */
function changeAt(value: unknown, [key, ...rest]: readonly string[], change: Change): unknown {
  if (value === undefined || value === null) return value;
  if (key === undefined) return change(value);
  if (typeof value !== 'object') return value;
  let copy: Record<string, unknown> | undefined;
  for (const own of key === '*' ? Object.keys(value) : Object.hasOwn(value, key) ? [key] : []) {
    const before = (value as Members)[own];
    const after = changeAt(before, rest, change);
    if (after !== before)
      (copy ??= (Array.isArray(value) ? [...value] : { ...value }) as Record<string, unknown>)[own] = after;
  }
  return copy ?? value;
}

function changeAll(value: unknown, paths: readonly string[], change: Change): unknown {
  return paths.reduce((changed, path) => changeAt(changed, path.split('.'), change), value);
}

const PROBES = ['livenessProbe', 'readinessProbe', 'startupProbe'];
const HIDDEN_IN_CONTAINER = [
  'env.*.value',
  ...[...PROBES, 'lifecycle.*'].map((one) => `${one}.httpGet.httpHeaders.*.value`),
];
const COPIES_IN_CONTAINER = [
  'command.*',
  'args.*',
  'volumeMounts.*.subPath',
  ...PROBES.flatMap((one) => [`${one}.exec.command.*`, `${one}.httpGet.path`]),
];
/** These become the options of a volume's driver. */
const HIDDEN_IN_VOLUME = [
  'nfs.server',
  'nfs.path',
  'mountOptions.*',
  'csi.volumeAttributes.*',
  'flexVolume.options.*',
];
const HEADER_VALUES = ['set', 'add'].map((verb) => `filters.*.requestHeaderModifier.${verb}.*.value`);

const HIDDEN_BY_KIND: Readonly<Record<string, readonly string[]>> = {
  ConfigMap: ['data.*'],
  Pod: ['containerStatuses', 'initContainerStatuses'].map((list) => `status.${list}.*.*.terminated.message`),
  PersistentVolume: HIDDEN_IN_VOLUME.map((path) => `spec.${path}`),
  StorageClass: ['parameters.*', 'mountOptions.*'],
  HTTPRoute: HEADER_VALUES.flatMap((path) => [`spec.rules.*.${path}`, `spec.rules.*.backendRefs.*.${path}`]),
};
/** Where the kinds have a pod or its template. */
const PODS = ['', 'spec.template', 'spec.jobTemplate.spec.template', 'data.spec.template'];

/** A recorded command line, a snippet of a proxy's configuration, and a digest against which a value could be guessed. */
function maskAnnotations(annotations: unknown): unknown {
  const shown = Object.entries(membersAt(annotations)).flatMap(([key, value]): [string, unknown][] => {
    if (key === LAST_APPLIED) return [];
    const text = textAt(value);
    const isHidden =
      key === CHANGE_CAUSE
        ? /\bkubectl\s/.test(text)
        : /snippet$|headers$|checksum|^kapp\.k14s\.io\/original/i.test(key);
    return [[key, isHidden ? MASK : maskUrl(text)]];
  });
  return Object.fromEntries(shown);
}

function maskContainer(container: unknown): unknown {
  const index = indexValues(listAt(container, 'env').map((variable) => textAt(variable, 'value')));
  const withoutCopies: Change = (text) => withoutValues(textAt(text), [index], { isKnown: isCommonWord });
  const masked = changeAll(
    changeAll(container, COPIES_IN_CONTAINER, withoutCopies),
    HIDDEN_IN_CONTAINER,
    hidden,
  );
  return changeAll(masked, ['lifecycle.*.exec.command'], (words) =>
    listAt(words).map((word, i) => (i === 0 ? word : MASK)),
  );
}

/** The pods of a workload share the members of their template, and so their masks. */
function shared(change: Change): Change {
  const masked = new WeakMap<object, unknown>();
  return (value) =>
    typeof value === 'object' && value !== null ? masked.getOrInsertComputed(value, change) : MASK;
}

const maskContainers = shared((list) => (Array.isArray(list) ? list.map(maskContainer) : MASK));
const maskVolume = shared((volume) => changeAll(volume, HIDDEN_IN_VOLUME, hidden));
const maskPodAnnotations = shared(maskAnnotations);

function maskPod(pod: unknown): unknown {
  const lists = ['containers', 'initContainers', 'ephemeralContainers'].map((list) => `spec.${list}`);
  const masked = changeAll(changeAll(pod, lists, maskContainers), ['spec.volumes.*'], maskVolume);
  return changeAll(masked, ['metadata.annotations'], maskPodAnnotations);
}

const maskedDocuments = new WeakMap<KubernetesDocument, KubernetesDocument>();

export function maskDocument(document: KubernetesDocument): KubernetesDocument {
  return maskedDocuments.getOrInsertComputed(document, () => {
    let masked = changeAll(document, HIDDEN_BY_KIND[document.kind] ?? [], hidden);
    masked = changeAll(masked, ['binaryData.*'], () => Buffer.from(MASK).toString('base64'));
    masked = changeAll(masked, ['spec.jobTemplate.metadata.annotations'], maskAnnotations);
    for (const path of PODS)
      masked = changeAt(masked, path === '' ? [] : path.split('.'), (pod) =>
        isObject(pod) ? maskPod(pod) : pod,
      );
    return masked as KubernetesDocument;
  });
}

const MESSAGES = [
  'message',
  'status.message',
  'status.conditions.*.message',
  'status.containerStatuses.*.state.waiting.message',
  'status.initContainerStatuses.*.state.waiting.message',
].map((path) => path.split('.'));

/** The document with `clean` applied to the texts that come from the state. */
export function withMessages(
  document: KubernetesDocument,
  clean: (message: string) => string,
): KubernetesDocument {
  const change: Change = (message) => clean(textAt(message));
  return MESSAGES.reduce<unknown>(
    (changed, path) => changeAt(changed, path, change),
    document,
  ) as KubernetesDocument;
}
