/**
 * The stored objects of Kubernetes, from which services are derived (ADR 116).
 * Invariants:
 * - Each belongs to one stack, which has what is derived from it and decides who may see and change it.
 * - Two stacks may hold objects of one namespace, kind and name, as when the same files are deployed twice.
 */
import type { Random } from '../../base/random.ts';
import type { Caller } from '../access/caller.ts';
import { utcText } from '../cron.ts';
import type { Meta } from '../meta.ts';
import type { Placement } from '../spec.ts';
import { type KubernetesDocument, membersAt, type Members } from './document.ts';
import { storedKinds } from './kinds.ts';
import type { PodMetadata } from './pod-metadata.ts';
import type { VolumePolicy } from '../volumes/policy.ts';

/** The longest JSON text of an object. It fits a log entry, and a Secret of 1 MiB fits it. */
export const KUBERNETES_OBJECT_BYTES_MAX = 1_450_000;

/** The label of the secrets and configs that hold the keys of Secrets and ConfigMaps. They go once nothing uses them. */
export const DERIVED_LABEL = 'swarmd.derived';

/** Names the fields of a workload's service that other commands have changed, and its document cannot show. */
export const OVERRIDES_ANNOTATION = 'swarmd.overrides';

export function listedOverrides(object: KubernetesObject): string[] {
  const text = membersAt(documentOf(object), 'metadata', 'annotations')[OVERRIDES_ANNOTATION];
  return typeof text === 'string' && text !== 'none' ? text.split(', ') : [];
}

/** The digests of a service's fields, by their paths. */
export type FieldDigests = Readonly<Record<string, string>>;

/** What was last derived from a workload. Where its service differs, another command has changed it (ADR 150). */
export interface Baseline {
  readonly fields: FieldDigests;
  /** The digest of the differences that the object shows. */
  readonly shown: string;
  /** The differences that are earlier values of other objects. They end with the next rollout. */
  readonly outdated?: FieldDigests;
  /** What clients had stated in the fields in which the document has followed the service; '' for nothing. */
  readonly replaced?: FieldDigests;
}

/** What a service counts outside its baseline. */
export interface Counters {
  readonly replicas: number;
  readonly restarts: number;
}

export interface ObjectName {
  readonly kind: string;
  /** '' for a kind without namespaces. */
  readonly namespace: string;
  readonly name: string;
}

/** A pod template that a workload has or had. */
export interface TemplateRevision {
  readonly revision: number;
  /** Set if the workload has returned to it. It keeps the name that it got then. */
  readonly firstRevision?: number;
  /** The JSON text of `spec.template`. */
  readonly json: string;
  readonly createdAt: number;
  /** The `specVersion` of the service from which new tasks had it. */
  readonly specVersion: number;
  /** The same for its earlier revisions, whose tasks may still run. */
  readonly formerSpecVersions?: readonly number[];
  readonly changeCause?: string;
  /** Its Deployment has been paused since it was written, so the next template takes its place. */
  readonly isDraft?: true;
}

/** Digests of a workload's service and of its tasks, as they were derived when the object was first stored. */
export interface FormerTranslation {
  readonly spec: string;
  readonly task: string;
  /** Of a Job: its `templateDigest`, which the service of 0.2.0 lacks. */
  readonly template?: string;
}

/** What names the volume of a claim. */
export interface ClaimPlace {
  readonly stack: string;
  readonly key: string;
}

export type ClaimPolicy = Omit<VolumePolicy, 'source'>;

export interface KubernetesObject extends ObjectName {
  /** @see objectId */
  readonly id: string;
  readonly meta: Meta;
  /** '' for an object without a namespace that came through the API, except a Namespace. */
  readonly stack: string;
  readonly uid: string;
  /** Rises when anything but its metadata changes. */
  readonly generation: number;
  /** The document as it was given, without `status` and the metadata that a server sets. A Secret's has its values. */
  readonly json: string;
  /** The `meta.version` at which the document last changed, if only other members have changed since. */
  readonly documentVersion?: number;
  /** Its name within the stack. It never changes, because the names of services and volumes follow from it. */
  readonly key: string;
  /** Its place among the objects that were created with it. Their order decides who gets a port or a route. */
  readonly rank?: number;
  /** The full name of the service that is derived from it. */
  readonly service?: string;
  /** Identifies that derivation. A service is written only when it changes. */
  readonly derivation?: string;
  /** A workload or Service has both, from feature level 9. */
  readonly baseline?: Baseline;
  readonly counters?: Counters;
  /** Set while the document has edits that follow its service: the digest of `json` before them. */
  readonly writtenAs?: string;
  /** Those edits have further effects, so its stack is to be derived again. */
  readonly isAhead?: true;
  /** Set if `stack deploy` applied it: the JSON text that the files had, if that differs from the document. */
  readonly fromFiles?: { readonly json?: string };
  /** The pinned image for each image that it names. */
  readonly images?: Readonly<Record<string, string>>;
  /** The platforms that those images run on. */
  readonly platforms?: Placement['platforms'];
  /** Set while its service has the tasks that 0.2.0 made of it. */
  readonly former?: FormerTranslation;
  /** The non-admin who wrote it, within whose rights its service is derived. */
  readonly by?: Caller;
  /** Its writer's stacks do not include its namespace, so other stacks do not get it by that name. */
  readonly isPrivate?: true;
  /** Of a private object: the patterns of its last writer who had some. The pods of those stacks still find it. */
  readonly privateTo?: readonly string[];
  /** The patterns of whoever created it, if they had some. Unlike `by`, no edit changes which namesake others get. */
  readonly creatorStacks?: readonly string[];
  /** Of a claim that is in use: its PersistentVolume, or '' for a local volume. */
  readonly boundTo?: string;
  /** Of a claim that the managers created, or that outlives its files or its stack. No revision has it. */
  readonly isUndeclared?: true;
  /** A rollback gave this StatefulSet the policies of its claim templates, so they lower no `keep`. */
  readonly isRolledBack?: true;
  /**
   * Of a claim: the age by which it ranks among namesakes, so that clients see it beside its own
   * workload.
   */
  readonly heldSince?: number;
  /** Of a claim: what its annotations ask for. */
  readonly policy?: ClaimPolicy;
  /** Of the claim of a StatefulSet's replica. */
  readonly replica?: {
    /** The annotations of a policy that its template had last. */
    readonly inherited: Members;
    /** The uid of the set, if the claim's replica has existed under `whenScaled: Delete`. */
    readonly scalesWith?: string;
  };
  /**
   * When a claim or a Namespace was deleted. It stays until no pod uses the claim, or the namespace's
   * claims.
   */
  readonly deletedAt?: number;
  /** Of a workload: its claims in other stacks, by name, and the templates with unusual places, by stem. */
  readonly claimPlaces?: readonly (readonly [name: string, place: ClaimPlace])[];
  /** Why it has no effect yet, or not its whole effect: `waits for ConfigMap app`. */
  readonly pending?: readonly string[];
  /** The objects that it has looked for in other stacks, as `KIND/NAMESPACE/NAME`. */
  readonly uses?: readonly string[];
  /** Of a Deployment, StatefulSet or DaemonSet; oldest first. */
  readonly templates?: readonly TemplateRevision[];
  /** What clients have put on its ReplicaSets, Jobs or endpoints, by their uids; last changed first. */
  readonly dependents?: readonly (readonly [uid: string, metadata: PodMetadata])[];
}

export function objectId(stack: string, { namespace, kind, name }: ObjectName): string {
  return `${stack}/${namespace}/${kind}/${name}`;
}

/** The name within a stack of an object that has a namesake in another namespace there, or has none. */
export function keyOf({ namespace, name }: ObjectName, hasNamesake: boolean): string {
  return hasNamesake ? `${namespace}-${name}` : name;
}

/** Its entry in a stack's `formerKeys`. */
export function formerId({ kind, namespace, name }: ObjectName): string {
  return `${kind}/${name}/${namespace}`;
}

/** The version against which a client's `resourceVersion` is checked: a lower one is stale. */
export function documentVersion(object: KubernetesObject): number {
  return object.documentVersion ?? object.meta.version;
}

const parsed = new WeakMap<KubernetesObject, KubernetesDocument>();

/** The document with the metadata that a server sets. Callers share it, and must not change it. */
export function documentOf(object: KubernetesObject): KubernetesDocument {
  return parsed.getOrInsertComputed(object, () => {
    const { name, namespace, uid, generation, meta, deletedAt } = object;
    const given = JSON.parse(object.json) as KubernetesDocument;
    const metadata = {
      ...given.metadata,
      name,
      ...(namespace !== '' && { namespace }),
      uid,
      generation,
      resourceVersion: String(documentVersion(object)),
      creationTimestamp: utcText(meta.createdAt),
      ...(deletedAt !== undefined && { deletionTimestamp: utcText(deletedAt) }),
    };
    return { ...given, metadata };
  });
}

/** False for the objects that no service depends on, such as the Secrets in which Helm keeps its releases. */
export function isDerivedFrom(object: KubernetesObject): boolean {
  if (storedKinds.get(object.kind)?.isInert === true || object.isUndeclared === true) return false;
  return !isHelmRecord(object);
}

export function isHelmRecord({ kind, name }: KubernetesObject): boolean {
  return kind === 'Secret' && name.startsWith('sh.helm.release.v1.');
}

/** False for what may be left of a stack that was removed. */
export function isPartOfStack({ isUndeclared, deletedAt }: KubernetesObject): boolean {
  return isUndeclared !== true && deletedAt === undefined;
}

/** A UUID of version 4. */
export function newUid(random: Random): string {
  const hex = Array.from({ length: 4 }, () => random.uint32().toString(16).padStart(8, '0')).join('');
  return hex.replace(/^(.{8})(.{4}).(.{3}).(.{3})/, '$1-$2-4$3-8$4-');
}

export function isScaledBy(
  autoscaler: KubernetesObject,
  { kind, namespace, name }: KubernetesObject,
): boolean {
  if (autoscaler.kind !== 'HorizontalPodAutoscaler' || autoscaler.namespace !== namespace) return false;
  const target = membersAt(documentOf(autoscaler), 'spec', 'scaleTargetRef');
  return target['kind'] === kind && target['name'] === name;
}

/** Whether the object is as `stack deploy` left it. */
export function isAsDeployed({ fromFiles }: KubernetesObject): boolean {
  return fromFiles !== undefined && fromFiles.json === undefined;
}
