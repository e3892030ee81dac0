/** Turns documents into the objects to deploy: unpacks lists, reads metadata, and settles namespaces and duplicates. */
import { SERVER_METADATA } from '../../../model/kubernetes/document.ts';
import { isSameValue, type YamlNode } from '../../compose/yaml/tree.ts';
import { keyOf, type ObjectName } from '../../../model/kubernetes/objects.ts';
import type { Field } from '../field.ts';
import { dismissObject, isBuiltIn, workloadKinds } from './kinds.ts';
import type { Manifest } from './objects.ts';

/** An object whose namespace is '' if it states none, and which has no key yet. */
type Stated = Omit<Manifest, 'key'>;

/** What the API server adds to `metadata`. */
const EXPORTED_METADATA = [
  ...SERVER_METADATA,
  ...['managedFields', 'finalizers', 'clusterName', 'ownerReferences', 'generateName'],
];

const CLUSTER_KINDS = new Set(['Namespace', 'PersistentVolume']);

export function acceptServerMetadata(metadata: Field): void {
  for (const key of EXPORTED_METADATA) metadata.get(key)?.accept();
}

/**
 * The objects of `readKinds`, in the order of the files. The others are reported or refused.
 * @param isDeployed leaves out an object before it can count as a duplicate.
 * @param stored the objects that the stack has already.
 */
export function readManifests(
  documents: readonly Field[],
  readKinds: ReadonlySet<string>,
  isDeployed: (object: Stated) => boolean = () => true,
  stored: readonly ObjectName[] = [],
): Manifest[] {
  const objects: Stated[] = [];
  const read = (document: Field, implied?: Pick<Manifest, 'kind' | 'apiVersion'>): void => {
    const kind = document.get('kind')?.text() ?? implied?.kind ?? document.required('kind').text();
    const apiVersion = document.get('apiVersion')?.text() ?? implied?.apiVersion;
    if (kind.endsWith('List') && (kind === 'List' || hasItems(document.node))) {
      // The items of a typed list, as the API server sends it, state no kind.
      const ofItems =
        kind === 'List' ? undefined : { kind: kind.slice(0, -4), apiVersion: apiVersion ?? 'v1' };
      for (const item of document.list('items')) item.report.attempt(() => read(item, ofItems));
      return;
    }
    const object = readObject(document, kind, apiVersion, readKinds);
    if (object !== undefined && isDeployed(object)) objects.push(object);
  };
  for (const document of documents) document.report.attempt(() => read(document));
  return withKeys(withoutOwned(withoutDuplicates(withNamespaces(objects)), stored));
}

function hasItems(node: YamlNode): boolean {
  return node.kind === 'mapping' && node.entries.has('items');
}

/** Undefined, with a report, for an object that is not of `readKinds`. */
export function readObject(
  document: Field,
  kind: string,
  statedVersion: string | undefined,
  readKinds: ReadonlySet<string>,
): Stated | undefined {
  if (
    kind === 'Kustomization' ||
    (kind === 'Component' && statedVersion?.startsWith('kustomize.') === true)
  ) {
    throw document.error(
      'this is an input of Kustomize; render it first: kustomize build DIRECTORY | swarmd stack deploy -c - STACK',
    );
  }
  const unnamed = document.named(kind);
  const apiVersion = statedVersion ?? unnamed.required('apiVersion').text();
  const name =
    unnamed.get('metadata', 'name')?.text() ??
    unnamed
      .get('metadata', 'generateName')
      ?.text()
      .replace(/[-.]+$/, '') ??
    '';
  const field = name === '' ? unnamed : document.named(`${kind}/${name}`);
  if (!isBuiltIn(apiVersion) || !readKinds.has(kind)) {
    dismissObject(field, kind, apiVersion, readKinds);
    return undefined;
  }
  if (name === '') throw field.error('metadata.name is missing');
  const metadata = field.required('metadata');
  const namespace = metadata.get('namespace');
  const stated = metadata.get('name');
  // The names of RBAC objects may have any character, as `system:auth-delegator` has, and name nothing in the stack.
  for (const one of /Role(?:Binding)?$/.test(kind) ? [namespace] : [stated, namespace]) {
    if (one === undefined || /^(?:[A-Za-z0-9](?:[\w.-]*[A-Za-z0-9])?)?$/.test(one.text())) continue;
    throw one.error(`invalid name "${one.text()}": use letters, digits, '-' and '.'`);
  }
  acceptServerMetadata(metadata);
  field.get('status')?.accept();
  const labels = metadata.get('labels')?.textMap() ?? {};
  return { kind, apiVersion, name, namespace: namespace?.text() ?? '', isFromFiles: true, labels, field };
}

/**
 * Files that state one namespace on some objects, as many charts do, are meant for `kubectl apply -n` with that
 * namespace. The other objects join it, unless something shows that they belong in `default`.
 */
function withNamespaces(objects: readonly Stated[]): Stated[] {
  const scoped = objects.filter(({ kind }) => !CLUSTER_KINDS.has(kind));
  const stated = new Set(scoped.map(({ namespace }) => namespace));
  const isMixed = stated.delete('') && stated.size === 1;
  const [only = 'default'] = stated;
  const joins =
    isMixed &&
    !only.startsWith('kube-') &&
    new Set(scoped.map(({ kind, name }) => `${kind}/${name}`)).size === new Set(scoped.map(idOf)).size &&
    !scoped.some(({ field }) => mentionsDefault(field.node));
  const fallback = joins ? only : 'default';
  return objects.map((object) => {
    if (CLUSTER_KINDS.has(object.kind)) return { ...object, namespace: 'default' };
    return object.namespace === '' ? { ...object, namespace: fallback } : object;
  });
}

/** Whether a value has a host name in the namespace `default`. */
function mentionsDefault(node: YamlNode): boolean {
  if (node.kind === 'scalar') return /\w\.default(?:\.svc|:\d|$)/.test(node.text);
  if (node.kind === 'sequence') return node.items.some(mentionsDefault);
  return node.entries.values().some(({ value }) => mentionsDefault(value));
}

export function idOf({ kind, namespace, name }: Pick<Manifest, 'kind' | 'namespace' | 'name'>): string {
  return `${kind}/${namespace}/${name}`;
}

/** The last of several objects with one name counts, as with `kubectl apply`. Generated names never collide. */
function withoutDuplicates(objects: readonly Stated[]): Stated[] {
  const byId = new Map<string, Stated>();
  const generated = new Map<string, number>();
  for (const stated of objects) {
    let object = stated;
    if (stated.field.get('metadata', 'name') === undefined) {
      const count = (generated.get(idOf(stated)) ?? 0) + 1;
      generated.set(idOf(stated), count);
      if (count > 1) object = { ...stated, name: `${stated.name}-${count}` };
    }
    const earlier = byId.get(idOf(object));
    const { file, line } = object.field.mark;
    if (earlier !== undefined && !isSameValue(earlier.field.node, object.field.node))
      earlier.field.ignore(`the ${object.kind} of the same name at ${file}:${line} replaces it`);
    byId.set(idOf(object), object);
  }
  return [...byId.values()];
}

/** Leaves out the ReplicaSets, Jobs and Pods that an export lists beside the workload that created them. */
function withoutOwned(objects: readonly Stated[], stored: readonly ObjectName[]): Stated[] {
  const workloads = new Set([...objects, ...stored].filter(({ kind }) => workloadKinds.has(kind)).map(idOf));
  const ownerOf = ({ namespace, field }: Stated): string | undefined => {
    for (const reference of field.required('metadata').list('ownerReferences')) {
      const kind = reference.required('kind').text();
      const name = reference.required('name').text();
      if (workloads.has(idOf({ kind, namespace, name }))) return `${kind} ${name}`;
      // An export may skip the object in between, whose name is its owner's and a suffix.
      const above = kind === 'ReplicaSet' ? 'Deployment' : kind === 'Job' ? 'CronJob' : '';
      const stem = name.replace(/-[^-]*$/, '');
      if (workloads.has(idOf({ kind: above, namespace, name: stem }))) return `${above} ${stem}`;
    }
    return undefined;
  };
  return objects.filter((object) => {
    const { kind, field } = object;
    const owner = workloadKinds.has(kind) ? field.report.attempt(() => ownerOf(object)) : undefined;
    if (owner !== undefined) field.notApplicable(`${owner} creates it`);
    return owner === undefined;
  });
}

function withKeys(objects: readonly Stated[]): Manifest[] {
  const namesakes = Map.groupBy(objects, ({ kind, name }) => `${kind}/${name}`);
  return objects.map((object) => {
    const isShared = (namesakes.get(`${object.kind}/${object.name}`)?.length ?? 0) > 1;
    return { ...object, key: keyOf(object, isShared) };
  });
}
