/**
 * The objects of Kubernetes in a stack's revisions, and the history of their pod templates.
 * Invariant: a rollback removes no object that holds data, such as a Secret or a claim.
 */
import { hash } from 'node:crypto';
import { compact } from '../../../base/compact.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { helmReleaseOf, podTemplateOf, valueAt } from '../../../model/kubernetes/document.ts';
import {
  type Counters,
  documentOf,
  documentVersion,
  isDerivedFrom,
  isHelmRecord,
  KUBERNETES_OBJECT_BYTES_MAX,
  type KubernetesObject,
  type TemplateRevision,
} from '../../../model/kubernetes/objects.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { Service } from '../../../model/objects.ts';
import type { ObjectPart } from '../../../model/stack/objects.ts';
import type { Action } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import { lowersStandard } from '../../state/pod-security.ts';
import type { StateView } from '../../state/view.ts';
import { BACKUP_ANNOTATION, CLAIM } from '../../../model/kubernetes/claims.ts';
import { storesClaims } from '../../state/volume-claims.ts';

const WITH_TEMPLATES = new Set(['Deployment', 'StatefulSet', 'DaemonSet']);
const WITH_DATA = new Set(['Secret', 'ConfigMap', 'PersistentVolumeClaim', 'PersistentVolume', 'Namespace']);
/** Kubernetes' default of `revisionHistoryLimit`. A lower one does not count, because pods may still run those. */
const FORMER_TEMPLATES = 10;

export function objectParts(view: StateView, stack: string, isTaken = isDerivedFrom): ObjectPart[] {
  return view
    .derived(kubernetesIndex)
    .ofStack(stack)
    .filter(isTaken)
    .map(objectPart)
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

export function objectPart({
  id,
  meta: _m,
  uid: _u,
  generation: _g,
  documentVersion: _d,
  templates: _t,
  deletedAt: _x,
  isRolledBack: _r,
  counters: _c,
  dependents: _p,
  ...object
}: KubernetesObject): ObjectPart {
  return { name: id, object };
}

/** A backup has Helm's current records too, so that Helm agrees with a restored stack. */
export function isBackedUp(object: KubernetesObject): boolean {
  if (!isHelmRecord(object)) return isDerivedFrom(object);
  return valueAt(documentOf(object), 'metadata', 'labels', 'status') !== 'superseded';
}

/** The actions that remove the records which Helm has added since a backup. */
export function dropLaterHelmRecords(view: StateView, stack: string, parts: readonly ObjectPart[]): Action[] {
  const split = (id: string): [string, number] => [
    id.replace(/\.v\d+(?=\/|$)/, ''),
    Number(/\.v(\d+)(\/|$)/.exec(id)?.[1]),
  ];
  const saved = parts.map(({ name }) => split(name));
  const isLater = ([release, version]: [string, number]): boolean =>
    !saved.some((one) => one[0] === release && one[1] >= version);
  return view
    .derived(kubernetesIndex)
    .ofStack(stack)
    .filter((one) => isHelmRecord(one) && isLater(split(one.id)))
    .map(objectRemoval);
}

/** The services that have followed changes outside their stack since the revision of these parts. */
export function rederivedServices(view: StateView, parts: readonly ObjectPart[]): Set<string> {
  return new Set(
    parts.flatMap(({ name, object: { service = [], derivation } }) =>
      (view.get('kubernetesObject', name)?.derivation ?? derivation) === derivation ? [] : service,
    ),
  );
}

export function objectRemoval({ id, meta }: KubernetesObject): Action {
  return { kind: 'delete', table: 'kubernetesObject', id, expect: meta.version };
}

/** What identifies `json` as the next document of `before`. */
export function succession(
  before: KubernetesObject | undefined,
  json: string,
  newUid: () => string,
): Pick<KubernetesObject, 'meta' | 'uid' | 'generation' | 'json'> {
  if (before === undefined) return { meta: NEW_META, uid: newUid(), generation: 1, json };
  const { meta, uid, generation } = before;
  const [was, is] = [before.json, json].map((text) => JSON.parse(text) as object);
  if (deepEqual(was, is)) return { meta, uid, generation, json: before.json };
  const isSame = deepEqual({ ...was, metadata: null }, { ...is, metadata: null });
  return { meta, uid, generation: generation + Number(!isSame), json };
}

export function countersOf({ spec: { mode, task } }: Service): Counters {
  return { replicas: mode.kind === 'replicated' ? mode.replicas : 0, restarts: task.forceUpdate };
}

/** Identifies the document as a client last wrote it. */
export function writtenDigest({ json, writtenAs }: Pick<KubernetesObject, 'json' | 'writtenAs'>): string {
  return writtenAs ?? hash('sha256', json, 'base64url');
}

/**
 * The action that stores an object; none if it is stored so.
 * @param written the services that are written with it, by name.
 */
export function objectWrite(
  view: StateView,
  next: KubernetesObject,
  written: ReadonlyMap<string, Service>,
  nowMs: number,
): Action[] {
  const before = view.get('kubernetesObject', next.id);
  const { documentVersion: _, ...rest } = next;
  const templates = templatesOf(view, next, before?.templates ?? [], written, nowMs);
  const service = written.get(next.service ?? '');
  const running = view.byName('service', next.service ?? '');
  const counters = service ? countersOf(service) : (next.counters ?? (running && countersOf(running)));
  const object = {
    ...rest,
    ...compact({ templates, dependents: before?.dependents, counters: next.baseline && counters }),
  };
  if (before === undefined) return [{ kind: 'create', table: 'kubernetesObject', object }];
  if (deepEqual({ ...before, documentVersion: 0 }, { ...object, documentVersion: 0 })) return [];
  const kept = before.json === next.json ? { documentVersion: documentVersion(before) } : {};
  return [
    {
      kind: 'update',
      table: 'kubernetesObject',
      object: { ...object, ...kept },
      expect: before.meta.version,
    },
  ];
}

/** Whether its template changes to show what its service has already. */
function isCatchingUp(view: StateView, object: KubernetesObject): boolean {
  const before = view.get('kubernetesObject', object.id);
  if (before === undefined || object.writtenAs === undefined) return false;
  return !deepEqual(podTemplateOf(documentOf(before)), podTemplateOf(documentOf(object)));
}

/** A template that has been changed through the API has `resources: {}` where its file had nothing. */
function comparable(json: string): unknown {
  return JSON.parse(json, (key, value: unknown) =>
    key === 'resources' && deepEqual(value, {}) ? undefined : value,
  );
}

function templatesOf(
  view: StateView,
  object: KubernetesObject,
  stored: readonly TemplateRevision[],
  written: ReadonlyMap<string, Service>,
  nowMs: number,
): readonly TemplateRevision[] | undefined {
  if (!WITH_TEMPLATES.has(object.kind)) return undefined;
  const running = view.byName('service', object.service ?? '');
  const service = written.get(object.service ?? '') ?? running;
  const document = documentOf(object);
  const template = valueAt(document, 'spec', 'template');
  const current = comparable(JSON.stringify(template ?? null));
  const isOther = ({ json }: TemplateRevision): boolean => !deepEqual(comparable(json), current);
  const last = stored.at(-1);
  const isPaused = valueAt(document, 'spec', 'paused') === true;
  const changeCause = valueAt(document, 'metadata', 'annotations', 'kubernetes.io/change-cause');
  const cause = typeof changeCause === 'string' && { changeCause };
  // A template may also differ only in the defaults that it spells out. `kubectl annotate` gives a cause afterwards.
  const isRespelt =
    deepEqual(running?.spec.task, service?.spec.task) && !isCatchingUp(view, object) && stored.every(isOther);
  if (last !== undefined && (isRespelt || !isOther(last))) {
    const { isDraft: _, ...released } = last;
    return stored.with(-1, { ...(isPaused ? last : released), ...cause });
  }
  const known = stored.filter(({ isDraft }) => isDraft !== true);
  const same = known.findLast((one) => !isOther(one));
  const returns = same?.formerSpecVersions?.length ?? 0;
  const added = {
    revision: (known.at(-1)?.revision ?? 0) + 1,
    json: JSON.stringify(template),
    createdAt: nowMs,
    specVersion: service?.specVersion ?? 1,
    // The first is kept, since its tasks outlast any number of failed rollouts.
    ...(same && {
      formerSpecVersions: [...(same.formerSpecVersions ?? []), same.specVersion].toSpliced(
        1,
        returns - FORMER_TEMPLATES,
      ),
    }),
    ...(same &&
      clusterSupports(view, 'kubernetesWrites') && {
        firstRevision: same.firstRevision ?? same.revision,
        createdAt: same.createdAt,
      }),
    ...cause,
    ...(isPaused && known.length > 0 && same === undefined && { isDraft: true as const }),
  };
  let room = KUBERNETES_OBJECT_BYTES_MAX / 2 - object.json.length - added.json.length;
  const limit = Math.max(FORMER_TEMPLATES, Number(valueAt(document, 'spec', 'revisionHistoryLimit')) || 0);
  const former = known.filter(isOther).slice(-limit).toReversed();
  return [...former.filter(({ json }) => (room -= json.length) > 0).toReversed(), added];
}

/** Those that a return to the revision of these parts removes. */
function laterObjects(view: StateView, stack: string, parts: readonly ObjectPart[]): KubernetesObject[] {
  const ids = new Set(parts.map(({ name }) => name));
  return view
    .derived(kubernetesIndex)
    .ofStack(stack)
    .filter((one) => isDerivedFrom(one) && !ids.has(one.id) && !WITH_DATA.has(one.kind));
}

/**
 * A rollback leaves a claim as it is: an earlier policy could end its backups, or delete some. Nor does it
 * lower a level of Pod Security.
 */
function restoredParts(view: StateView, parts: readonly ObjectPart[]): ObjectPart[] {
  return parts.filter(
    (part) =>
      (view.get('kubernetesObject', part.name)?.kind !== CLAIM || !storesClaims(view)) &&
      !lowersStandard(view, part),
  );
}

/**
 * What a return to the revision of these parts undoes of kubectl's work. Throws for Helm's, whose record would
 * be wrong, unless a backup brings that record back too.
 */
export function undoneWriteWarnings(
  view: StateView,
  stack: string,
  parts: readonly ObjectPart[],
  isOfBackup: boolean,
): string[] {
  const isOfHelm = (one: KubernetesObject): boolean =>
    isHelmRecord(one) || helmReleaseOf(documentOf(one)) !== undefined;
  const changed = restoredParts(view, parts).flatMap(({ name, object }) => {
    const stored = view.get('kubernetesObject', name);
    return stored === undefined || writtenDigest(stored) === writtenDigest(object) ? [] : stored;
  });
  const ofApi = (all: KubernetesObject[]): KubernetesObject[] =>
    all.filter((one) => one.fromFiles === undefined && !(isOfBackup && isOfHelm(one)));
  const undone = { removes: ofApi(laterObjects(view, stack, parts)), reverts: ofApi(changed) };
  for (const one of Object.values(undone).flat()) {
    const release = helmReleaseOf(documentOf(one));
    if (release === undefined) continue;
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      `this would undo a change of ${one.kind} ${one.name}, which belongs to the Helm release ${JSON.stringify(release)}; use helm rollback, or deploy the earlier files`,
    );
  }
  return Object.entries(undone).flatMap(([verb, all]) =>
    all.length === 0
      ? []
      : `this ${verb} what kubectl wrote: ${all.map(({ kind, name }) => `${kind} ${name}`).join(', ')}`,
  );
}

/** The actions that return the stack's objects to those of a revision. */
export function restoreObjects(
  view: StateView,
  stack: string,
  parts: readonly ObjectPart[],
  written: ReadonlyMap<string, Service>,
  { nowMs, newUid }: { readonly nowMs: number; newUid(): string },
): Action[] {
  return [
    ...laterObjects(view, stack, parts).map(objectRemoval),
    ...restoredParts(view, parts).flatMap(({ name: id, object }) => {
      const before = view.get('kubernetesObject', id);
      const next = { ...object, id, ...succession(before, object.json, newUid) };
      const hasPolicy = next.kind === 'StatefulSet' && next.json.includes(BACKUP_ANNOTATION);
      const isRolledBack =
        hasPolicy && storesClaims(view) && (before?.isRolledBack ?? before?.json !== next.json);
      return objectWrite(view, { ...next, ...(isRolledBack && { isRolledBack }) }, written, nowMs);
    }),
  ];
}
