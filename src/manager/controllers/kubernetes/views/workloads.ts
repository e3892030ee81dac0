/**
 * The status of Deployments, StatefulSets, DaemonSets and ReplicaSets.
 * Invariant: an object and its service change in one commit, so the counts always refer to the current generation.
 */
import { compact } from '../../../../base/compact.ts';
import type { Members } from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import type { Service } from '../../../../model/objects.ts';
import { rolloutVerdict } from '../../../../model/status/rollout-verdict.ts';
import { currentRollout, rolloutStall } from '../../../../model/status/rollout-status.ts';
import { isPaused } from '../../../../model/status/service-status.ts';
import { policyFor, updateLimits, updatePolicy } from '../../../../model/workload/update-policy.ts';
import { numberAt, textAt, unlessEmpty } from './fields.ts';
import { NO_PODS, type PodSet, type Tally } from './pod-set.ts';
import {
  controllerRevision,
  REVISION_ANNOTATION,
  replicaSet,
  replicaStatus,
  revisionName,
} from './revisions.ts';
import { type Template, templatesOf } from './templates.ts';
import { condition, derivedView, pendingConditions, servedDocument, storedView, type View } from './view.ts';

export interface Workload {
  readonly object: KubernetesObject;
  /** Both are undefined while nothing is derived from it. */
  readonly service: Service | undefined;
  readonly pods: PodSet | undefined;
}

/** The service's count, which `service scale` and autoscaling change too. */
export function replicasOf({ object, service }: Omit<Workload, 'pods'>): number {
  const mode = service?.spec.mode;
  return mode?.kind === 'replicated'
    ? mode.replicas
    : (numberAt(servedDocument(object), 'spec', 'replicas') ?? 1);
}

/** Only the leader knows which new pods have been ready for `minReadySeconds`. It counts them until all have. */
function availableOf({ object, service }: Workload, { ready, updatedReady }: Tally): number {
  const isDelayed = (numberAt(servedDocument(object), 'spec', 'minReadySeconds') ?? 0) > 0;
  if (!isDelayed || service === undefined) return ready;
  const { awaitsAvailability, isPaused: isSuspended } = updatePolicy(service);
  if (!awaitsAvailability || isSuspended) return ready;
  const rollout = currentRollout(service);
  return rollout?.state === 'complete'
    ? ready
    : Math.min(ready, ready - updatedReady + (rollout?.available ?? 0));
}

function changedAt({ object, service }: Workload): number {
  const update = service?.updateStatus;
  return update?.completedAt ?? update?.startedAt ?? object.meta.createdAt;
}

/** Why the rollout has stopped; null if it has not. */
export function stallOf(service: Service | undefined): string | null {
  if (service === undefined) return null;
  return (
    rolloutStall(service) ?? (isPaused(service.updateStatus) ? (service.updateStatus?.message ?? '') : null)
  );
}

function progressing(workload: Workload, replicas: number, pods: Tally, name: string): Members {
  const { service, object } = workload;
  const at = changedAt(workload);
  if (textAt(servedDocument(object), 'spec', 'paused') === 'true')
    return {
      ...condition('Progressing', false, at, 'DeploymentPaused', 'Deployment is paused'),
      status: 'Unknown',
    };
  const done = Math.min(pods.updated, availableOf(workload, pods));
  const slots = { done, desired: replicas, hasSurplus: pods.active > Math.min(pods.updated, replicas) };
  // The updater goes on watching the last pod, which Kubernetes' clients do not wait for.
  const isDone = rolloutVerdict({}, slots).state === 'converged';
  if (isDone || (service !== undefined && currentRollout(service)?.state === 'complete' && !slots.hasSurplus))
    return condition(
      'Progressing',
      true,
      at,
      'NewReplicaSetAvailable',
      `ReplicaSet "${name}" has successfully progressed.`,
    );
  const stall = stallOf(service);
  return stall !== null
    ? condition('Progressing', false, at, 'ProgressDeadlineExceeded', stall)
    : condition('Progressing', true, at, 'ReplicaSetUpdated', `ReplicaSet "${name}" is progressing.`);
}

function availability(workload: Workload, replicas: number, { ready }: Tally): Members {
  const spec = workload.service?.spec;
  const spare =
    spec && policyFor(spec, 'update').pacing === 'availability'
      ? updateLimits({ spec }, replicas).unavailable
      : 0;
  const at = changedAt(workload);
  return ready >= Math.max(Math.min(1, replicas), replicas - spare)
    ? condition('Available', true, at, 'MinimumReplicasAvailable', 'Deployment has minimum availability.')
    : condition(
        'Available',
        false,
        at,
        'MinimumReplicasUnavailable',
        'Deployment does not have minimum availability.',
      );
}

export function deploymentViews(workload: Workload): View[] {
  const { object, service, pods } = workload;
  const [total, replicas, templates] = [pods?.total ?? NO_PODS, replicasOf(workload), templatesOf(object)];
  const newest = templates.at(-1) as Template;
  const available = availableOf(workload, total);
  const conditions = [
    availability(workload, replicas, total),
    progressing(workload, replicas, total, revisionName(object, newest)),
    ...pendingConditions(object),
  ];
  const status = compact({
    observedGeneration: object.generation,
    replicas: total.active || undefined,
    updatedReplicas: total.updated || undefined,
    readyReplicas: total.ready || undefined,
    availableReplicas: available || undefined,
    unavailableReplicas: Math.max(replicas, total.active) - available || undefined,
    conditions: conditions.map((one) => ({ ...one, lastUpdateTime: one['lastTransitionTime'] })),
  });
  const { metadata } = servedDocument(object);
  const annotations = { ...metadata.annotations, [REVISION_ANNOTATION]: String(newest.revision) };
  const sets = templates.map((template) => {
    const own = pods?.tallyOf(template.revision) ?? NO_PODS;
    const isSettled = template === newest && own.active === total.active;
    return derivedView(object, replicaSet(object, template, own, isSettled ? replicas : own.active));
  });
  return [
    storedView(object, { metadata: { ...metadata, annotations }, spec: { replicas }, status }, service?.id),
    ...sets,
  ];
}

export function replicaSetView(workload: Workload): View {
  const { object, service, pods } = workload;
  const conditions = unlessEmpty(pendingConditions(object));
  const status = {
    ...replicaStatus(pods?.total ?? NO_PODS),
    observedGeneration: object.generation,
    ...compact({ conditions }),
  };
  return storedView(object, { spec: { replicas: replicasOf(workload) }, status }, service?.id);
}

/** These kinds have no condition of their own for an update that has stopped. */
function problems(workload: Workload): Members[] | undefined {
  const stall = stallOf(workload.service);
  const awaited = workload.service && workload.pods?.awaitedPod(workload.service);
  const advice = `scaling down waits until pod ${awaited} is ready; to go on without it, delete the surplus pods`;
  return unlessEmpty([
    ...(awaited === undefined
      ? []
      : [condition('ScalingDown', false, changedAt(workload), 'PodNotReady', advice)]),
    ...(stall === null
      ? []
      : [condition('Progressing', false, changedAt(workload), 'ProgressDeadlineExceeded', stall)]),
    ...pendingConditions(workload.object),
  ]);
}

function revisionViews(object: KubernetesObject): View[] {
  return templatesOf(object).map((template) => derivedView(object, controllerRevision(object, template)));
}

/** An ordinal or a node that has an old pod beside the new one is not updated yet. */
function updatedSlots({ active, updated }: Tally, slots: number): number {
  return Math.max(0, Math.min(updated, slots - (active - updated)));
}

export function statefulSetViews(workload: Workload): View[] {
  const { object, service, pods } = workload;
  const [total, replicas, templates] = [pods?.total ?? NO_PODS, replicasOf(workload), templatesOf(object)];
  const newest = templates.at(-1) as Template;
  const updated = updatedSlots(total, Math.max(replicas, total.updated));
  const isDone = updated >= replicas && total.ready >= replicas;
  const inUse = templates.find(({ revision }) => (pods?.tallyOf(revision).active ?? 0) > 0) ?? newest;
  const current = isDone ? newest : inUse;
  const status = compact({
    observedGeneration: object.generation,
    replicas: pods?.activeSlots ?? 0,
    readyReplicas: total.ready || undefined,
    availableReplicas: availableOf(workload, total),
    currentReplicas: pods?.tallyOf(current.revision).active || undefined,
    updatedReplicas: updated || undefined,
    currentRevision: revisionName(object, current),
    updateRevision: revisionName(object, newest),
    collisionCount: 0,
    conditions: problems(workload),
  });
  return [storedView(object, { spec: { replicas }, status }, service?.id), ...revisionViews(object)];
}

/** @param nodes the number of nodes that are to run it. */
export function daemonSetViews(workload: Workload, nodes: number): View[] {
  const { object, service, pods } = workload;
  const total = pods?.total ?? NO_PODS;
  // A node that gets no new pods may keep its own.
  const desired = Math.max(nodes, total.active - total.updated, total.updated);
  const available = Math.min(desired, availableOf(workload, total));
  const status = compact({
    observedGeneration: object.generation,
    desiredNumberScheduled: desired,
    currentNumberScheduled: Math.min(desired, total.active),
    numberMisscheduled: total.misscheduled,
    numberReady: Math.min(desired, total.ready),
    updatedNumberScheduled: updatedSlots(total, desired) || undefined,
    numberAvailable: available || undefined,
    numberUnavailable: desired - available || undefined,
    conditions: problems(workload),
  });
  return [storedView(object, { status }, service?.id), ...revisionViews(object)];
}
