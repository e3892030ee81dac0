/** Tasks as Pods. */
import { compact } from '../../../../base/compact.ts';
import { utcText } from '../../../../model/cron.ts';
import {
  type KubernetesDocument,
  listAt,
  type Members,
  membersAt,
  valueAt,
} from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import type { Task } from '../../../../model/objects.ts';
import { waitingFor } from '../../../../model/status/conditions.ts';
import { exceededDeadline, hasError } from '../../../../model/status/task-codes.ts';
import { pendingCause } from '../../../../model/status/task-origin.ts';
import { errorText } from '../../../../model/status/texts.ts';
import { foundNoNode, hasEnded, hasFailed } from '../../../../model/task-state.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import type { StateView } from '../../../state/view.ts';
import type { Entry } from './catalog.ts';
import { containersOfPod, memberName } from './containers.ts';
import { labelsAt, textAt, unlessEmpty } from './fields.ts';
import { jobLabels, jobOfRun } from './jobs.ts';
import type { Pod } from './pod-set.ts';
import { replicaSetOf, revisionName } from './revisions.ts';
import {
  condition,
  controlledBy,
  pendingConditions,
  type Reference,
  referenceTo,
  servedDocument,
  storedView,
  type View,
} from './view.ts';
import { awaitsImage } from '../../../../model/workload/run-labels.ts';
import { withChanges } from '../../../../model/meta.ts';

/** Of the pods of one name, a StatefulSet's next one appears once the last has stopped. */
const ORDER = { terminating: 1, active: 2, succeeded: 3, failed: 4 } as const;
/** A Pod that is stored is its task, and the one that stays if it has two. */
const OWN_ORDER = { active: -4, succeeded: -3, failed: -2, terminating: -1 } as const;

export interface FoundPod {
  readonly document: KubernetesDocument;
  /** Undefined for a stored Pod that has no task yet. */
  readonly task: Task | undefined;
  /** swarmd's name of each container, by Kubernetes' name. That of the main container is ''. */
  readonly containers: ReadonlyMap<string, string>;
}

export function foundPod(view: StateView, { taskId = '' }: Entry, document: KubernetesDocument): FoundPod {
  const task = view.get('task', taskId);
  const all = ['containers', 'initContainers'].flatMap((list) => listAt(document, 'spec', list));
  const names = all.map((container) => textAt(container, 'name'));
  const containers = new Map(names.map((name) => [name, task === undefined ? '' : memberName(task, name)]));
  return { document, task, containers };
}

export function podReference({ owner, task, name }: Pod): Reference {
  return { apiVersion: 'v1', kind: 'Pod', name, uid: owner.kind === 'Pod' ? owner.uid : task.id };
}

/** Its address on its stack's network, or its node's. A task's address on the ingress network is not for clients. */
export function podAddress({ task, node, template }: Pod): string | undefined {
  if (valueAt(template.template, 'spec', 'hostNetwork') === true) return node?.status.address;
  const own = task.networks.find(({ networkId }) => networkId === task.spec.networks[0]?.target);
  return node === undefined ? undefined : own?.address.split('/')[0];
}

function controllerOf({ owner, template, group }: Pod): Reference {
  if (owner.kind === 'Deployment') return replicaSetOf(owner, template);
  return owner.kind === 'CronJob' ? jobOfRun(owner, group) : referenceTo(servedDocument(owner));
}

/** A label and an annotation. */
function completionIndex({ owner, ordinal }: Pod): Record<string, string> {
  const hasIndex = ordinal !== undefined && owner.kind !== 'StatefulSet';
  return hasIndex ? { 'batch.kubernetes.io/job-completion-index': String(ordinal) } : {};
}

function addedLabels(pod: Pod, controller: Reference): Record<string, string> {
  const { owner, template, name, ordinal } = pod;
  switch (owner.kind) {
    case 'Deployment':
      return { 'pod-template-hash': template.hash };
    case 'DaemonSet':
      return {
        'controller-revision-hash': template.hash,
        'pod-template-generation': String(template.revision),
      };
    case 'StatefulSet':
      return {
        'controller-revision-hash': revisionName(owner, template),
        'statefulset.kubernetes.io/pod-name': name,
        'apps.kubernetes.io/pod-index': String(ordinal),
      };
    case 'Job':
    case 'CronJob':
      return { ...jobLabels(controller), ...completionIndex(pod) };
    default:
      return {};
  }
}

export function podLabels(pod: Pod, controller = controllerOf(pod)): Readonly<Record<string, string>> {
  return withChanges(
    { ...labelsAt(pod.template.template, 'metadata', 'labels'), ...addedLabels(pod, controller) },
    pod.task.podMetadata?.labels,
  );
}

function metadataOf(pod: Pod): KubernetesDocument['metadata'] {
  const { owner, task, name } = pod;
  const { template } = pod.template;
  const isDeleted = owner.kind === 'Pod' ? pod.isOrphan : pod.state === 'terminating';
  const graceMs = task.spec.container.stopGraceMs;
  const deletion = isDeleted && {
    deletionTimestamp: utcText((task.removedAt ?? task.meta.updatedAt) + graceMs),
    deletionGracePeriodSeconds: Math.round(graceMs / 1000),
  };
  if (owner.kind === 'Pod') return { ...servedDocument(owner).metadata, ...deletion };
  const controller = controllerOf(pod);
  return compact({
    name,
    generateName: `${owner.name}-`,
    namespace: owner.namespace,
    uid: task.id,
    creationTimestamp: utcText(task.meta.createdAt),
    ...deletion,
    labels: podLabels(pod, controller),
    annotations: unlessEmpty(
      withChanges(
        withChanges(labelsAt(template, 'metadata', 'annotations'), unlessEmpty(completionIndex(pod))),
        task.podMetadata?.annotations,
      ),
    ),
    ownerReferences: controlledBy(controller),
  });
}

function specOf({ owner, template, node, name, ordinal }: Pod): Members {
  const spec = {
    ...membersAt(template.template, 'spec'),
    ...(node && { nodeName: node.description.hostname }),
  };
  if (owner.kind !== 'StatefulSet') return ordinal === undefined ? spec : { hostname: name, ...spec };
  const set = servedDocument(owner);
  const claims = new Set(
    listAt(set, 'spec', 'volumeClaimTemplates').map((claim) => textAt(claim, 'metadata', 'name')),
  );
  const volumes = [
    ...Array.from(claims, (own) => ({
      name: own,
      persistentVolumeClaim: { claimName: `${own}-${owner.name}-${ordinal}` },
    })),
    ...listAt(spec, 'volumes').filter((volume) => !claims.has(textAt(volume, 'name'))),
  ];
  const subdomain = textAt(set, 'spec', 'serviceName') || undefined;
  return { ...spec, hostname: name, ...compact({ subdomain, volumes: unlessEmpty(volumes) }) };
}

/** Why a pod has no node. */
export function schedulingProblem({ task, node }: Pod): { reason: string; message: string } | undefined {
  if (foundNoNode(task)) return { reason: 'Unschedulable', message: pendingCause(task) };
  if (node !== undefined) return undefined;
  return { reason: 'Waiting', message: task.spec.waitsFor ?? (task.status.error || waitingFor(task)) };
}

function qosClass(spec: unknown): string {
  const all = listAt(spec, 'containers').map((container) => membersAt(container, 'resources'));
  const amounts = all.flatMap((resources) =>
    ['cpu', 'memory'].map((name) => [textAt(resources, 'limits', name), textAt(resources, 'requests', name)]),
  );
  if (amounts.flat().every((amount) => amount === '')) return 'BestEffort';
  const isExact = amounts.every(([limit, request]) => limit !== '' && (request || limit) === limit);
  return isExact ? 'Guaranteed' : 'Burstable';
}

/** Why the managers have ended a pod. */
function interruption({ task, node, state }: Pod): { reason: string; message: string } | undefined {
  const { eviction } = task;
  if (exceededDeadline(task))
    return { reason: 'DeadlineExceeded', message: errorText({ code: 'DeadlineExceeded' }) };
  if (state === 'failed' && task.outage === 'given-up')
    return { reason: 'NodeLost', message: 'it was given up while its node was down' };
  if (state !== 'failed' || hasFailed(task)) return undefined;
  if (eviction !== undefined) return { reason: 'Evicted', message: eviction };
  if (isLost(node)) return { reason: 'NodeLost', message: 'its node is down' };
  return { reason: 'Terminated', message: 'it was stopped because its node was drained or down' };
}

function initialized(incomplete: readonly string[], atMs: number): Members {
  if (incomplete.length === 0) return condition('Initialized', true, atMs);
  const message = `containers with incomplete status: [${incomplete.join(' ')}]`;
  return condition('Initialized', false, atMs, 'ContainersNotInitialized', message);
}

/** Only a stored Pod has generations. Its last one counts once its containers have it. */
function observedGeneration({ owner, task, hasLatestSpec }: Pod): number | undefined {
  if (owner.kind !== 'Pod') return undefined;
  const isApplied = hasLatestSpec && !awaitsImage(task);
  return owner.generation - (isApplied ? 0 : 1) || undefined;
}

function statusOf(pod: Pod): Members {
  const { task, node, state, isReady, owner } = pod;
  const { at, error } = task.status;
  const { createdAt } = task.meta;
  const { init, others, incomplete, hasStarted } = containersOfPod(pod);
  const [podIP, hostIP] = [podAddress(pod), node?.status.address];
  const unready = isReady
    ? ''
    : state === 'succeeded'
      ? 'PodCompleted'
      : state === 'failed'
        ? 'PodFailed'
        : 'ContainersNotReady';
  const unscheduled = schedulingProblem(pod);
  const isRetried = task.origin?.kind === 'ended' && !foundNoNode(task);
  const isListed = node !== undefined || task.spec.waitsFor !== undefined || isRetried;
  const phases = { succeeded: 'Succeeded', failed: 'Failed' };
  return compact({
    phase: state === 'succeeded' || state === 'failed' ? phases[state] : hasStarted ? 'Running' : 'Pending',
    observedGeneration: observedGeneration(pod),
    message: hasEnded(task) || hasError(task.status, 'ImageChangeFailed') ? error || undefined : undefined,
    ...interruption(pod),
    conditions: [
      initialized(incomplete, createdAt),
      condition('Ready', isReady, at, unready, isReady || unscheduled ? '' : error),
      condition('ContainersReady', isReady, at, unready),
      condition(
        'PodScheduled',
        unscheduled === undefined,
        createdAt,
        unscheduled?.reason,
        unscheduled?.message,
      ),
      ...(owner.kind === 'Pod' ? pendingConditions(owner) : []),
    ],
    hostIP,
    hostIPs: hostIP && [{ ip: hostIP }],
    podIP,
    podIPs: podIP && [{ ip: podIP }],
    startTime: node && utcText(createdAt),
    initContainerStatuses: isListed ? unlessEmpty(init) : undefined,
    containerStatuses: isListed ? others : undefined,
    qosClass: qosClass(pod.template.template['spec']),
  });
}

export function podView(pod: Pod): View {
  const { owner, task, state, isOrphan } = pod;
  const metadata = metadataOf(pod);
  // The fraction puts a task that was never released after the one that it replaces, and otherwise the newer one first.
  const fraction = (task.desiredState === 'ready' ? 0.5 : 0) + 1 / (2 + task.meta.createdAt / 1e12);
  const order = (owner.kind === 'Pod' && !isOrphan ? OWN_ORDER : ORDER)[state] + fraction;
  return {
    document: { apiVersion: 'v1', kind: 'Pod', metadata, spec: specOf(pod), status: statusOf(pod) },
    stack: owner.stack,
    owner,
    order,
    serviceId: task.serviceId,
    taskId: task.id,
  };
}

/** A stored Pod while it has no task. */
export function podWithoutTask(object: KubernetesObject): View {
  const conditions = unlessEmpty(pendingConditions(object));
  const { spec } = servedDocument(object);
  return storedView(object, { status: compact({ phase: 'Pending', conditions, qosClass: qosClass(spec) }) });
}
