/** The subresource `scale` of a workload. */
import { type KubernetesDocument, valueAt } from '../../../../model/kubernetes/document.ts';

export const SCALE = { kind: 'Scale', group: 'autoscaling', version: 'v1', plural: 'scales' } as const;

/** @param selector that of its pods, as text. */
export function scaleOf(workload: KubernetesDocument, selector?: string): KubernetesDocument {
  const { name, namespace, uid, resourceVersion, creationTimestamp } = workload.metadata;
  return {
    apiVersion: 'autoscaling/v1',
    kind: 'Scale',
    metadata: { name, namespace, uid, resourceVersion, creationTimestamp },
    spec: { replicas: valueAt(workload, 'spec', 'replicas') },
    status: { replicas: valueAt(workload, 'status', 'replicas') ?? 0, ...(selector && { selector }) },
  } as KubernetesDocument;
}
