/** Claims and PersistentVolumes. A claim needs no provisioning, so it is bound unless it waits for something. */
import { compact } from '../../../../base/compact.ts';
import { utcText } from '../../../../model/cron.ts';
import { listAt, type Members, membersAt, valueAt } from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import { labelsAt, textAt } from './fields.ts';
import {
  derivedView,
  pendingConditions,
  referenceTo,
  servedDocument,
  storedView,
  uidOf,
  type View,
} from './view.ts';
import { replicaStem } from '../../../../model/kubernetes/claims.ts';

function boundStatus(claim: unknown): Members {
  return compact({
    phase: 'Bound',
    accessModes: valueAt(claim, 'spec', 'accessModes'),
    capacity: valueAt(claim, 'spec', 'resources', 'requests'),
  });
}

export function claimView(object: KubernetesObject): View {
  const conditions = pendingConditions(object);
  const isBound = conditions.length === 0 || object.boundTo !== undefined;
  const status = isBound ? boundStatus(servedDocument(object)) : { phase: 'Pending', conditions };
  return storedView(object, { ...(object.boundTo && { spec: { volumeName: object.boundTo } }), status });
}

export function volumeView(object: KubernetesObject, claim: KubernetesObject | undefined): View {
  if (claim === undefined) return storedView(object, { status: { phase: 'Available' } });
  const claimRef = { ...referenceTo(servedDocument(claim)), namespace: claim.namespace };
  return {
    ...storedView(object, { spec: { claimRef }, status: { phase: 'Bound' } }),
    claimStack: claim.stack,
  };
}

const templates = new WeakMap<KubernetesObject, ReadonlyMap<string, unknown>>();
const claimLabels = new WeakMap<object, Readonly<Record<string, string>>>();

/** The claim templates of a StatefulSet, by the name of their volumes up to the ordinal. */
export function claimTemplatesOf(set: KubernetesObject): ReadonlyMap<string, unknown> {
  return templates.getOrInsertComputed(set, () => {
    const stemOf = (claim: unknown): string =>
      `${set.stack}_${replicaStem(textAt(claim, 'metadata', 'name'), set.key)}`;
    const claims = listAt(servedDocument(set), 'spec', 'volumeClaimTemplates');
    return new Map(claims.map((claim) => [stemOf(claim), claim]));
  });
}

/** The claim of a replica's volume, in a cluster that does not store such claims yet. */
export function replicaClaimView(
  set: KubernetesObject,
  stem: string,
  ordinal: string,
  createdAt: number,
): View {
  const claim = claimTemplatesOf(set).get(stem);
  const name = `${textAt(claim, 'metadata', 'name')}-${set.name}-${ordinal}`;
  const labels = claimLabels.getOrInsertComputed(claim as object, () => ({
    ...labelsAt(claim, 'metadata', 'labels'),
    ...labelsAt(servedDocument(set), 'spec', 'selector', 'matchLabels'),
  }));
  const creationTimestamp = utcText(createdAt);
  return derivedView(set, {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name, namespace: set.namespace, uid: uidOf(set.uid, name), creationTimestamp, labels },
    spec: membersAt(claim, 'spec'),
    status: boundStatus(claim),
  });
}
