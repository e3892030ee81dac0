/** The views that follow from one stored object: its own, and such as the ReplicaSets of a Deployment. */
import { utcText } from '../../../../model/cron.ts';
import { isScaledBy, type KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import type { Service } from '../../../../model/objects.ts';
import { defaultAccountView } from './accounts.ts';
import { namespaceView } from './cluster.ts';
import { mirroredSlices } from './endpoints.ts';
import { cronJobViews, jobView } from './jobs.ts';
import type { PodSet } from './pod-set.ts';
import { podWithoutTask } from './pods.ts';
import { autoscalerView } from './policies.ts';
import { ingressView, serviceView } from './services.ts';
import { claimView, volumeView } from './storage.ts';
import { storedView, type View } from './view.ts';
import {
  daemonSetViews,
  deploymentViews,
  replicaSetView,
  statefulSetViews,
  type Workload,
} from './workloads.ts';
import { budgetView, isCoveredBy } from './budgets.ts';
import { scalableKinds } from '../../../../model/kubernetes/kinds.ts';

/** What an object's views depend on besides the object. They are made again when something that they asked for changes. */
export interface Surroundings {
  service(object: KubernetesObject): Service | undefined;
  workload(object: KubernetesObject): Workload;
  /** The workloads of its stack and namespace, with its stored Pods. */
  workloads(object: KubernetesObject): readonly KubernetesObject[];
  /** The Service with the name of these Endpoints. */
  namesake(endpoints: KubernetesObject): KubernetesObject | undefined;
  /** The claim that is bound to a PersistentVolume. */
  claim(volume: KubernetesObject): KubernetesObject | undefined;
  addresses(): readonly string[];
  /** The number of nodes that are to run a DaemonSet. */
  nodeCount(object: KubernetesObject): number;
}

/** A workload that was deleted in the foreground is seen for as long as one of its pods is. */
export function deletedViews(pods: PodSet, around: Surroundings): View[] {
  const { owner: object, service } = pods;
  if (service.foregroundDeletedAt === undefined || pods.pods.size === 0) return [];
  const deletion = {
    deletionTimestamp: utcText(service.foregroundDeletedAt),
    deletionGracePeriodSeconds: 0,
    finalizers: ['foregroundDeletion'],
  };
  return objectViews(object, { ...around, workload: () => ({ object, service, pods }) }).map((view) => ({
    ...view,
    document: { ...view.document, metadata: { ...view.document.metadata, ...deletion } },
    order: view.order + 1,
  }));
}

export function objectViews(object: KubernetesObject, around: Surroundings): View[] {
  const scaled = (isMeant: typeof isScaledBy): Workload[] =>
    around
      .workloads(object)
      .filter((one) => isMeant(object, one))
      .map((one) => around.workload(one));
  switch (object.kind) {
    case 'Deployment':
      return deploymentViews(around.workload(object));
    case 'StatefulSet':
      return statefulSetViews(around.workload(object));
    case 'DaemonSet':
      return daemonSetViews(around.workload(object), around.nodeCount(object));
    case 'ReplicaSet':
    case 'ReplicationController':
      return [replicaSetView(around.workload(object))];
    case 'Job':
      return [jobView(around.workload(object))];
    case 'CronJob':
      return cronJobViews(around.workload(object));
    case 'Pod':
      return [podWithoutTask(object)];
    case 'Service':
      return [serviceView(object, around.service(object), around.addresses())];
    case 'Endpoints':
      return [storedView(object), ...mirroredSlices(object, around.namesake(object))];
    case 'Ingress':
      return [ingressView(object, around.addresses())];
    case 'PersistentVolumeClaim':
      return [claimView(object)];
    case 'PersistentVolume':
      return [volumeView(object, around.claim(object))];
    case 'HorizontalPodAutoscaler':
      return [
        autoscalerView(
          object,
          scaled(isScaledBy).find((one) => scalableKinds.has(one.object.kind)),
        ),
      ];
    case 'PodDisruptionBudget':
      return [budgetView(object, scaled(isCoveredBy))];
    case 'Namespace':
      return [namespaceView(object), defaultAccountView(object.name, object.stack, object.meta.createdAt)];
    default:
      return [storedView(object)];
  }
}
