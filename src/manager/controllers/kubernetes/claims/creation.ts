/**
 * Creates the claims that nobody declares: those of StatefulSets' replicas, and those that files only name.
 * Invariant: a claim is created for a volume that has a location record, so there are no more claims than
 * records, and the volumes of earlier releases get theirs in the same way.
 */
import { compact } from '../../../../base/compact.ts';
import type { Random } from '../../../../base/random.ts';
import { isInScope } from '../../../../model/access/caller.ts';
import {
  CLAIM,
  claimTemplates,
  POLICY_ANNOTATIONS,
  replicaStem,
  splitOrdinal,
  volumeAt,
} from '../../../../model/kubernetes/claims.ts';
import { type Members, membersAt } from '../../../../model/kubernetes/document.ts';
import {
  type ClaimPlace,
  documentOf,
  type KubernetesObject,
  newUid,
  objectId,
} from '../../../../model/kubernetes/objects.ts';
import { NEW_META } from '../../../../model/meta.ts';
import { isPerSlotRecord, volumeName } from '../../../../model/placement/local-volumes.ts';
import type { VolumeLocation } from '../../../../model/objects.ts';
import { foreignVolume } from '../../../admission/names.ts';
import { lazy, ProposedState } from '../../../admission/proposed-state.ts';
import { deployersOf } from '../../../admission/reach-grants.ts';
import { objectPartsOf, revisionsOf } from '../../../records/stacks/revisions.ts';
import type { StateView } from '../../../state/view.ts';
import { claimOfVolume } from '../../../state/volume-claims.ts';
import { namedRecords } from '../../../state/volume-locations.ts';
import { withPolicy } from './policies.ts';

/** A larger template gives its claims only their policy, since each replica stores a copy. */
const COPIED_LENGTH_MAX = 16_384;
/** The API demands a size, which nothing enforces. */
const PLAIN_SPEC = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };

/** A claim to be, and the StatefulSet that it is from, if that is known. */
interface Origin extends ClaimPlace {
  readonly namespace: string;
  readonly name: string;
  readonly isReplica: boolean;
  readonly set?: KubernetesObject | undefined;
}

/** The StatefulSets by the stems of their volumes' names. */
export function setsByStem(objects: Iterable<KubernetesObject>): Map<string, KubernetesObject> {
  return new Map(
    [...objects].flatMap((set) =>
      Array.from(claimTemplates(set).values(), ({ place }) => [volumeAt(place), set] as const),
    ),
  );
}

export function missingClaims(
  view: StateView,
  sets: ReadonlyMap<string, KubernetesObject>,
  random: Random,
): KubernetesObject[] {
  const state = lazy(() => new ProposedState(view));
  const claims = new Map<string, KubernetesObject>();
  for (const record of namedRecords(view)) {
    const volume = volumeName(record);
    if (record.abandoned === true || claimOfVolume(view, volume) !== undefined) continue;
    const origin = replicaOrigin(sets.get(splitOrdinal(volume).stem), volume) ?? formerOrigin(view, record);
    if (origin === undefined || foreignVolume(state(), origin.stack, volume) !== null) continue;
    const id = objectId(origin.stack, { ...origin, kind: CLAIM });
    if (view.get('kubernetesObject', id) === undefined) claims.set(id, newClaim(view, id, origin, random));
  }
  return [...claims.values()];
}

function replicaOrigin(set: KubernetesObject | undefined, volume: string): Origin | undefined {
  if (set === undefined) return undefined;
  const { stem: volumeStem, ordinal } = splitOrdinal(volume);
  for (const [stem, { place }] of claimTemplates(set)) {
    if (volumeAt(place) !== volumeStem) continue;
    const [name, key] = [`${stem}${ordinal}`, `${place.key}${ordinal}`];
    return { stack: place.stack, key, namespace: set.namespace, name, isReplica: true, set };
  }
  return undefined;
}

/** Goes by what a stack remembers of its removed objects, and of the claims that its files only name. */
function formerOrigin(view: StateView, record: VolumeLocation): Origin | undefined {
  const volume = volumeName(record);
  for (const { index } of volume.matchAll(/_/g)) {
    const [stack, key] = [volume.slice(0, index), volume.slice(index + 1)];
    const { stem, ordinal } = splitOrdinal(key);
    // The volume `data-test-db-0` is that of the key `test-db`, and not of `db`.
    const longestFirst = view
      .get('stack', stack)
      ?.formerKeys?.toSorted(([, a], [, b]) => b.length - a.length);
    for (const [id, former] of longestFirst ?? []) {
      const [kind, name = '', namespace = ''] = id.split('/');
      if (kind === CLAIM && former === key) return { stack, key, namespace, name, isReplica: false };
      const suffix = replicaStem('', former);
      if (kind === CLAIM || !isPerSlotRecord(record) || !stem.endsWith(suffix)) continue;
      const claim = `${replicaStem(stem.slice(0, -suffix.length), name)}${ordinal}`;
      const set = setsByStem(earlierObjects(view, stack)).get(volumeAt({ stack, key: stem }));
      return replicaOrigin(set, volume) ?? { stack, key, namespace, name: claim, isReplica: true };
    }
  }
  return undefined;
}

/** Those of the stack's revisions, oldest first. */
export function earlierObjects(view: StateView, stack: string): KubernetesObject[] {
  return revisionsOf(view, stack)
    .flatMap((revision) => objectPartsOf(view, revision))
    .map(({ name, object }) => ({ ...object, id: name, meta: NEW_META, uid: '', generation: 1 }));
}

/** The annotations of a template that give a policy. */
export function policyAnnotations(template: unknown): Members {
  const all = Object.entries(membersAt(template, 'metadata', 'annotations'));
  return Object.fromEntries(all.filter(([name]) => POLICY_ANNOTATIONS.has(name)));
}

function newClaim(view: StateView, id: string, origin: Origin, random: Random): KubernetesObject {
  const { stack, key, namespace, name, isReplica, set } = origin;
  const template = set && claimTemplates(set).get(splitOrdinal(name).stem)?.document;
  const inherited = policyAnnotations(template);
  const textOf = (metadata: Members, spec: Members): string =>
    JSON.stringify({
      apiVersion: 'v1',
      kind: CLAIM,
      metadata: { name, namespace, ...metadata },
      spec: { ...PLAIN_SPEC, ...spec },
    });
  const labels = {
    ...membersAt(template, 'metadata', 'labels'),
    ...membersAt(set && documentOf(set), 'spec', 'selector', 'matchLabels'),
  };
  const whole = textOf(
    { labels, annotations: membersAt(template, 'metadata', 'annotations') },
    membersAt(template, 'spec'),
  );
  const isPrivate = set
    ? set.isPrivate
    : deployersOf(view, stack).some((stacks) => !isInScope({ stacks }, namespace));
  const isFromFiles = set ? set.fromFiles !== undefined : !isReplica || stack !== namespace;
  return withPolicy({
    ...{ id, meta: NEW_META, stack, key, kind: CLAIM, namespace, name, uid: newUid(random), generation: 1 },
    json: whole.length > COPIED_LENGTH_MAX ? textOf({ annotations: inherited }, {}) : whole,
    boundTo: '',
    isUndeclared: true,
    ...compact({
      heldSince: set?.meta.createdAt || view.get('stack', stack)?.meta.createdAt,
      isPrivate: isPrivate || undefined,
      // No file has had any of its fields.
      fromFiles: isFromFiles ? { json: '{}' } : undefined,
      replica: isReplica ? { inherited } : undefined,
    }),
  });
}
