/** The status of autoscalers. */
import { compact } from '../../../../base/compact.ts';
import type { AutoscaleView } from '../../../../model/api.ts';
import { basisOf, scaledResources } from '../../../../model/autoscale.ts';
import { utcText } from '../../../../model/cron.ts';
import {
  type KubernetesDocument,
  listAt,
  membersAt,
  valueAt,
} from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import { canonicalQuantity } from '../../../../model/kubernetes/quantity.ts';
import type { Service } from '../../../../model/objects.ts';
import {
  type LabelSelector,
  type Requirement,
  selectorOfLabels,
  selectorText,
} from '../../../../stacks/formats/kubernetes/label-selector.ts';
import { scaleOf } from '../schema/scale.ts';
import { labelsAt, textAt } from './fields.ts';
import { condition, overriddenConditions, pendingConditions, storedView, type View } from './view.ts';
import { replicasOf, type Workload } from './workloads.ts';

export function selectorAt(value: unknown, ...keys: readonly string[]): LabelSelector {
  const selector = valueAt(value, ...keys);
  const expressions = listAt(selector, 'matchExpressions').map((one) => ({
    key: textAt(one, 'key'),
    operator: textAt(one, 'operator') as Requirement['operator'],
    values: listAt(one, 'values') as readonly string[],
  }));
  return [...selectorOfLabels(labelsAt(selector, 'matchLabels')), ...expressions];
}

/** The subresource `scale`, with the selector by which clients find the pods. */
export function scaleView(workload: KubernetesDocument): KubernetesDocument {
  const selector =
    workload.kind === 'ReplicationController'
      ? selectorOfLabels(labelsAt(workload, 'spec', 'selector'))
      : selectorAt(workload, 'spec', 'selector');
  return scaleOf(workload, selectorText(selector));
}

/** It has no current metrics: only the leader measures, and measurements have no version. */
export function autoscalerView(object: KubernetesObject, target: Workload | undefined): View {
  const service = target?.service;
  const last = service?.autoscaleStatus;
  const at = last?.at ?? object.meta.createdAt;
  const active =
    service?.spec.autoscale === undefined
      ? condition('ScalingActive', false, at, 'ScalingDisabled', 'it scales no workload')
      : condition('ScalingActive', true, at, 'ValidMetricFound', last?.reason);
  const status = compact({
    observedGeneration: object.generation,
    lastScaleTime: last && utcText(last.at),
    currentReplicas: target?.pods?.total.active,
    desiredReplicas: target === undefined ? 0 : replicasOf(target),
    conditions: [
      active,
      ...pendingConditions(object),
      ...overriddenConditions(target ? [target.object] : [], 'autoscale'),
    ],
  });
  return storedView(object, { status }, service?.id);
}

/** The autoscaler with the leader's measurement. Clients expect an entry for each of its metrics, in their order. */
export function withCurrentMetrics(
  autoscaler: KubernetesDocument,
  { spec }: Service,
  { nanoCpus, memoryBytes }: AutoscaleView,
): KubernetesDocument {
  const currentMetrics = listAt(autoscaler, 'spec', 'metrics').map((metric) => {
    const type = textAt(metric, 'type');
    const key = type === 'Resource' ? 'resource' : 'containerResource';
    const { target, ...source } = membersAt(metric, key);
    const resource = scaledResources.find((one) => one === source['name']);
    const used = resource === 'cpu' ? nanoCpus : memoryBytes;
    if (resource === undefined || used === undefined) return { type: '' };
    const basis = valueAt(target, 'averageUtilization') ? basisOf(resource, spec.task.resources) : undefined;
    const amount = resource === 'cpu' ? `${Math.round(used / 1e6)}m` : `${Math.round(used / 1024)}Ki`;
    const current = compact({
      averageValue: canonicalQuantity(amount),
      averageUtilization: basis && Math.round((used / basis) * 100),
    });
    return { type, [key]: { ...source, current } };
  });
  return { ...autoscaler, status: { ...membersAt(autoscaler, 'status'), currentMetrics } };
}
