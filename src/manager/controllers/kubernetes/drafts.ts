/** Turns the documents of a change into stored objects: checks their form and size, and gives them their keys. */
import { Buffer } from 'node:buffer';
import { compact } from '../../../base/compact.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { isObject } from '../../../base/is-object.ts';
import type { Random } from '../../../base/random.ts';
import { type Caller, isInScope } from '../../../model/access/caller.ts';
import { MASK, maskedPath } from '../../../model/access/masks.ts';
import { PAYLOADS_BYTES_MAX } from '../../../model/defaults.ts';
import {
  DEPTH_MAX,
  isDeeperThan,
  type KubernetesDocument,
  SERVER_METADATA,
  valueAt,
} from '../../../model/kubernetes/document.ts';
import { storedKinds } from '../../../model/kubernetes/kinds.ts';
import {
  documentOf,
  formerId,
  keyOf,
  KUBERNETES_OBJECT_BYTES_MAX,
  type KubernetesObject,
  newUid,
  objectId,
  type ObjectName,
} from '../../../model/kubernetes/objects.ts';
import { STACK_OBJECTS_MAX } from '../../../model/stack/limits.ts';
import type { Stack } from '../../../model/stack/objects.ts';
import { noRoomText } from '../../../model/status/texts.ts';
import { lastFilesText } from '../../../stacks/formats/kubernetes/apply/merge.ts';
import type { YamlNode } from '../../../stacks/compose/yaml/tree.ts';
import { succession } from '../../records/stacks/kubernetes-objects.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import { payloadsLength } from '../../state/payload-length.ts';
import { isAmbiguous } from '../../../model/network/reach.ts';
import type { StateView } from '../../state/view.ts';
import { CLAIM, replicaPlace } from '../../../model/kubernetes/claims.ts';
import { storesClaims } from '../../state/volume-claims.ts';
import { lookup } from '../../state/reverse-index.ts';

/** A document to store. Without `fromFiles` and `images`, an existing object keeps its own. */
export interface ObjectDraft
  extends ObjectName,
    Pick<KubernetesObject, 'fromFiles' | 'images' | 'platforms'> {
  readonly document: KubernetesDocument;
  /** The same document with the files' lines, for messages. */
  readonly node?: YamlNode;
}

/** A change of one stack's objects. An empty one derives the stack again. */
export interface ObjectChanges {
  readonly writes: readonly ObjectDraft[];
  readonly removals: readonly KubernetesObject[];
}

/** The kinds whose keys name volumes. */
const WITH_VOLUMES = new Set(['StatefulSet', 'PersistentVolumeClaim']);
const FORMER_KEYS_MAX = 1_000;

/** The `stored` objects after a change, oldest first. */
export function objectsAfter(
  stored: readonly KubernetesObject[],
  written: readonly KubernetesObject[],
  removals: readonly KubernetesObject[],
): KubernetesObject[] {
  const leaving = new Set(removals.map(({ id }) => id));
  const staying = stored
    .filter(({ id }) => !leaving.has(id))
    .sort(
      (a, b) =>
        a.meta.createdAt - b.meta.createdAt || (a.rank ?? 0) - (b.rank ?? 0) || (a.id < b.id ? -1 : 1),
    );
  return [...new Map([...staying, ...written].map((one) => [one.id, one])).values()];
}

const inAnyNamespace = lookup('kubernetesObject', ({ stack, kind, name }) => [`${stack}/${kind}/${name}`]);

/** The objects that the change writes. */
export function writtenObjects(
  { view, random }: { readonly view: StateView; readonly random: Random },
  stack: string,
  { writes, removals }: ObjectChanges,
  by: Caller | undefined,
): KubernetesObject[] {
  const leaving = new Set(removals.map(({ id }) => id));
  const storedAs = (id: string): KubernetesObject | undefined =>
    leaving.has(id) ? undefined : view.get('kubernetesObject', id);
  const objects = new Map<string, KubernetesObject>();
  const names = new Set(writes.map(({ kind, name }) => `${stack}/${kind}/${name}`));
  const namesakes = [...names].flatMap((name) => inAnyNamespace(view, name));
  const chooseKey = keyChooser(view.get('stack', stack), [...namesakes, ...writes]);
  let growth = 0;
  for (const [rank, draft] of writes.entries()) {
    const id = objectId(stack, draft);
    const before = objects.get(id) ?? storedAs(id);
    const { kind, namespace, name, fromFiles, images, platforms } = draft;
    const next = succession(before, jsonOf(draft), () => newUid(random));
    // An object that is only scaled or labelled stays within the rights of whoever wrote what it does.
    const writer = before === undefined || changesEffect(before, draft.document) ? by : before.by;
    const patterns = by?.stacks ?? undefined;
    const isForeign =
      patterns !== undefined &&
      (!isInScope({ stacks: patterns }, kind === 'Namespace' ? name : namespace) ||
        isAmbiguous(kind, namespace, name));
    const isPrivate =
      before === undefined ? isForeign : before.isPrivate === true && (isForeign || !fromFiles);
    growth += next.json.length - (before?.json.length ?? 0);
    objects.set(
      id,
      compact({
        ...(before ?? (rank > 0 && { rank })),
        ...{
          id,
          stack,
          kind,
          namespace,
          name,
          key: before?.key ?? replicaKey(view, stack, draft) ?? chooseKey(draft),
        },
        ...next,
        ...compact({ fromFiles: fromFiles ?? lastFiles(before, next.json), images, platforms }),
        ...(before?.isUndeclared && fromFiles && { isUndeclared: undefined, boundTo: undefined }),
        writtenAs: before?.json === next.json ? before.writtenAs : undefined,
        by: writer,
        creatorStacks: before === undefined ? patterns : before.creatorStacks,
        isPrivate: isPrivate || undefined,
        privateTo: isPrivate ? (writer?.stacks ?? before?.privateTo) : undefined,
      }) as KubernetesObject,
    );
  }
  const index = view.derived(kubernetesIndex);
  const added = [...objects.keys()].filter((id) => storedAs(id) === undefined).length - leaving.size;
  const excess = added > 0 ? index.sizeOf(stack) + added - STACK_OBJECTS_MAX : 0;
  if (excess > 0 && excess > index.ofStack(stack).filter(({ isUndeclared }) => isUndeclared).length)
    throw new SwarmdError('RESOURCE_EXHAUSTED', `a stack has at most ${STACK_OBJECTS_MAX} objects`);
  const bytes = growth <= 0 ? 0 : ((payloadsLength(view) + growth) / 4) * 3;
  if (bytes > PAYLOADS_BYTES_MAX)
    throw new SwarmdError('RESOURCE_EXHAUSTED', noRoomText(bytes, PAYLOADS_BYTES_MAX));
  return [...objects.values()];
}

/** The next deployment of files must still know what they had before this change. */
export function lastFiles(before: KubernetesObject | undefined, json: string): KubernetesObject['fromFiles'] {
  if (before?.fromFiles === undefined || before.json === json) return before?.fromFiles;
  return { json: before.fromFiles.json ?? lastFilesText(JSON.parse(before.json) as KubernetesDocument) };
}

function changesEffect(before: KubernetesObject, document: KubernetesDocument): boolean {
  const effectOf = (one: KubernetesDocument): unknown =>
    valueAt(one, 'spec', 'template', 'spec') ??
    (one.kind === 'Ingress'
      ? [one['spec'], one.metadata.annotations]
      : { ...one, metadata: null, status: null });
  return !deepEqual(effectOf(documentOf(before)), effectOf(document));
}

/** A claim that is created for a replica gets the volume that the replica will mount. */
function replicaKey(
  view: StateView,
  stack: string,
  { kind, namespace, name }: ObjectName,
): string | undefined {
  if (kind !== CLAIM || !storesClaims(view)) return undefined;
  const places = view
    .derived(kubernetesIndex)
    .ofNamespace(namespace)
    .map((set) => replicaPlace(set, name));
  return places.find((place) => place?.stack === stack)?.key;
}

/** An object that returns finds its volumes again, and one of another namespace does not get them. */
function keyChooser(stack: Stack | undefined, all: readonly ObjectName[]): (name: ObjectName) => string {
  const former = new Map(stack?.formerKeys);
  const namesakes = Map.groupBy(new Set([...all.map(formerId), ...former.keys()]), (id) =>
    id.slice(0, id.lastIndexOf('/')),
  );
  return (one) =>
    former.get(formerId(one)) || keyOf(one, (namesakes.get(`${one.kind}/${one.name}`)?.length ?? 0) > 1);
}

/** The stack's {@link Stack.formerKeys} once these objects are removed, or are found to be implied. */
export function formerKeysAfter(
  stack: Stack | undefined,
  removals: readonly (ObjectName & Pick<KubernetesObject, 'key' | 'boundTo'>)[],
): Pick<Stack, 'formerKeys'> {
  const added = removals
    .filter(({ kind }) => WITH_VOLUMES.has(kind))
    .map((one) => [formerId(one), one.boundTo ? '' : one.key] as const);
  if (added.length === 0) return {};
  return { formerKeys: [...new Map([...(stack?.formerKeys ?? []), ...added])].slice(-FORMER_KEYS_MAX) };
}

/** Throws unless `name` can name a stored object. */
export function checkObjectName({ kind, namespace, name }: ObjectName): void {
  const traits = storedKinds.get(kind);
  if (traits === undefined)
    throw invalidArgument(`swarmd stores no objects of the kind ${kind.slice(0, 100)}`);
  if (!/^[^/\p{Cc}]{1,253}$/u.test(name))
    throw invalidArgument(`the name of a ${kind} has 1 to 253 characters, and no "/"`);
  if (traits.isNamespaced ? !/^[A-Za-z0-9][\w.-]{0,62}$/.test(namespace) : namespace !== '')
    throw invalidArgument(`${kind} ${name}: invalid namespace ${JSON.stringify(namespace.slice(0, 100))}`);
}

function jsonOf(draft: ObjectDraft): string {
  checkObjectName(draft);
  const { kind, name, document } = draft;
  if (
    !isObject(document) ||
    document.kind !== kind ||
    typeof document.apiVersion !== 'string' ||
    !isObject(document.metadata)
  )
    throw invalidArgument(`the document of ${kind} ${name} needs that kind, an apiVersion and metadata`);
  if (isDeeperThan(document, DEPTH_MAX))
    throw invalidArgument(`${kind} ${name} nests more than ${DEPTH_MAX} levels deep`);
  const { status: _status, ...given } = document;
  const metadata = Object.fromEntries(
    Object.entries(document.metadata).filter(([key]) => !SERVER_METADATA.includes(key)),
  );
  const masked = maskedPath(given);
  if (masked !== null)
    throw invalidArgument(
      `${kind} ${name}: ${masked.join('.')} has ${MASK}, which a viewer gets in place of a value; read it as a deployer, or give the real value`,
    );
  const json = JSON.stringify({ ...given, metadata });
  const bytes = Buffer.byteLength(json);
  if (bytes <= KUBERNETES_OBJECT_BYTES_MAX) return json;
  throw new SwarmdError(
    'RESOURCE_EXHAUSTED',
    `${kind} ${name} has ${bytes} bytes, over the limit of ${KUBERNETES_OBJECT_BYTES_MAX}`,
    { details: { bytes, limit: KUBERNETES_OBJECT_BYTES_MAX } },
  );
}
