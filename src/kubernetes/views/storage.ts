/** Claims and PersistentVolumes. A claim needs no provisioning, so it is bound unless it waits for something. */
import { compact } from '../../base/compact.ts';
import { valueAt } from '../../model/kubernetes/document.ts';
import { type KubernetesObject, timestampOf } from '../../model/kubernetes/objects.ts';
import type { StateView } from '../../manager/state/view.ts';
import { labelsAt, listAt, type Members, membersAt, numberAt, textAt } from './fields.ts';
import {
  derivedView,
  pendingConditions,
  referenceTo,
  servedDocument,
  storedView,
  uidOf,
  type View,
} from './view.ts';
import { replicasOf, type Workload } from './workloads.ts';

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
  return storedView(object, { spec: { claimRef }, status: { phase: 'Bound' } });
}

/** The claims of a StatefulSet's replicas, and those above them whose volumes are kept. */
export function templateClaimViews(view: StateView, workload: Omit<Workload, 'pods'>): View[] {
  const { object } = workload;
  const set = servedDocument(object);
  const first = numberAt(set, 'spec', 'ordinals', 'start') ?? 0;
  const end = first + (workload.service === undefined ? 0 : replicasOf(workload));
  const views: View[] = [];
  for (const claim of listAt(set, 'spec', 'volumeClaimTemplates')) {
    const own = textAt(claim, 'metadata', 'name');
    const labels = {
      ...labelsAt(claim, 'metadata', 'labels'),
      ...labelsAt(set, 'spec', 'selector', 'matchLabels'),
    };
    const common = { spec: membersAt(claim, 'spec'), status: boundStatus(claim) };
    const isKept = (ordinal: number): boolean =>
      view.get('volume', `${object.stack}_${own}-${object.key}-${ordinal}`) !== undefined;
    for (let ordinal = first; ordinal < end || isKept(ordinal); ordinal++) {
      const name = `${own}-${object.name}-${ordinal}`;
      const creationTimestamp = timestampOf(object.meta.createdAt);
      const metadata = {
        name,
        namespace: object.namespace,
        uid: uidOf(object.uid, name),
        creationTimestamp,
        labels,
      };
      views.push(
        derivedView(object, { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata, ...common }),
      );
    }
  }
  return views;
}
