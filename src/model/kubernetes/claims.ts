/**
 * PersistentVolumeClaims, and how workloads name them (ADR 145).
 * Invariant: a claim never changes its stack or its key, which together name its volume.
 */
import { listAt, podTemplateOf, valueAt } from './document.ts';
import { type ClaimPlace, documentOf, type KubernetesObject } from './objects.ts';

export const CLAIM = 'PersistentVolumeClaim';

export const BACKUP_ANNOTATION = 'swarmd.backup';

/** The annotations of a claim's policy. */
export const POLICY_ANNOTATIONS: ReadonlySet<string> = new Set([
  BACKUP_ANNOTATION,
  'swarmd.copies',
  'swarmd.capture',
]);

export function volumeAt({ stack, key }: ClaimPlace): string {
  return `${stack}_${key}`;
}

/** Whether it is a claim with a local volume: it neither has a PersistentVolume nor waits for one. */
export function isLocalClaim({ kind, boundTo, pending }: KubernetesObject): boolean {
  return kind === CLAIM && (boundTo ?? pending ?? '') === '';
}

/** The name or key of the claims that a StatefulSet's template gives its replicas, up to the ordinal. */
export function replicaStem(template: string, set: string): string {
  return `${template}-${set}-`;
}

/** Splits `data-db-0` into `data-db-` and 0. A name without an ordinal has the stem ''. */
export function splitOrdinal(name: string): { readonly stem: string; readonly ordinal: number } {
  const [, stem = '', ordinal] = /^(.+-)(0|[1-9]\d*)$/.exec(name) ?? [];
  return { stem, ordinal: Number(ordinal) };
}

export interface ClaimTemplate {
  readonly name: string;
  readonly document: unknown;
  /** Its key lacks the ordinal. */
  readonly place: ClaimPlace;
}

/** Files may have a number where Kubernetes wants a name. */
function nameAt(value: unknown, ...keys: readonly string[]): string {
  const name = valueAt(value, ...keys);
  return typeof name === 'string' || typeof name === 'number' ? String(name) : '';
}

const templates = new WeakMap<KubernetesObject, ReadonlyMap<string, ClaimTemplate>>();
const NO_TEMPLATES: ReadonlyMap<string, ClaimTemplate> = new Map();

/** The claim templates of a StatefulSet, by the stem of their claims' names. */
export function claimTemplates(set: KubernetesObject): ReadonlyMap<string, ClaimTemplate> {
  if (set.kind !== 'StatefulSet') return NO_TEMPLATES;
  return templates.getOrInsertComputed(set, () => {
    const places = new Map(set.claimPlaces);
    const all = listAt(documentOf(set), 'spec', 'volumeClaimTemplates').map((document) => {
      const name = nameAt(document, 'metadata', 'name');
      const stem = replicaStem(name, set.name);
      const place = places.get(stem) ?? { stack: set.stack, key: replicaStem(name, set.key) };
      return [stem, { name, document, place }] as const;
    });
    return new Map(all);
  });
}

/** True at least for claims, PersistentVolumes and the workloads with claims. It parses no document. */
export function mentionsClaims({ json }: KubernetesObject): boolean {
  return /persistentVolume|volumeClaimTemplates/i.test(json);
}

/** The claims that the volumes of a workload's pods name. */
export function namedClaims(workload: KubernetesObject): string[] {
  if (!workload.json.includes('"claimName"')) return [];
  return listAt(podTemplateOf(documentOf(workload)), 'spec', 'volumes').flatMap(
    (volume) => nameAt(volume, 'persistentVolumeClaim', 'claimName') || [],
  );
}

/** Where the StatefulSet has the claim of this name; undefined if none of its templates gives that name. */
export function replicaPlace(set: KubernetesObject, name: string): ClaimPlace | undefined {
  const { stem, ordinal } = splitOrdinal(name);
  const place = claimTemplates(set).get(stem)?.place;
  return place && { stack: place.stack, key: `${place.key}${ordinal}` };
}

/** The stack in which the workload has the claim of this name; undefined if it names no such claim. */
export function stackOfClaim(workload: KubernetesObject, name: string): string | undefined {
  if (!namedClaims(workload).includes(name)) return replicaPlace(workload, name)?.stack;
  return (new Map(workload.claimPlaces).get(name) ?? workload).stack;
}

export function usesClaim(workload: KubernetesObject, claim: KubernetesObject): boolean {
  return workload.namespace === claim.namespace && stackOfClaim(workload, claim.name) === claim.stack;
}

/** Whether the StatefulSet's `persistentVolumeClaimRetentionPolicy` deletes claims on this occasion. */
export function deletesClaims(set: KubernetesObject, when: 'whenDeleted' | 'whenScaled'): boolean {
  return (
    set.kind === 'StatefulSet' &&
    valueAt(documentOf(set), 'spec', 'persistentVolumeClaimRetentionPolicy', when) === 'Delete'
  );
}
