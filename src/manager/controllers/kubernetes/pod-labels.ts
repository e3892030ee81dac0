/**
 * Changes of the labels and annotations of a pod that runs, and of other computed objects.
 * Invariant: none replaces the pod, and none is accepted that a selector would overlook.
 */
import { Buffer } from 'node:buffer';
import { deepEqual } from '../../../base/deep-equal.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { LEVEL_0_4 } from '../../../base/feature-level.ts';
import { type Caller, isInScope } from '../../../model/access/caller.ts';
import type { ObjectWrite } from '../../../model/kubernetes/api.ts';
import { type KubernetesDocument, listAt, membersAt, valueAt } from '../../../model/kubernetes/document.ts';
import { documentOf, documentVersion, type KubernetesObject } from '../../../model/kubernetes/objects.ts';
import { CONTROLLER_LABEL, type PodMetadata } from '../../../model/kubernetes/pod-metadata.ts';
import { NAMESPACE_LABEL } from '../../../model/network/reach.ts';
import { frontPorts, selectsSpec } from '../../../model/network/selection.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import type { ServiceSpec, TaskSpec } from '../../../model/spec.ts';
import { isSameProgram } from '../../../model/task-currency.ts';
import { RUN_LABELS } from '../../../model/workload/run-labels.ts';
import type { Action } from '../../state/actions.ts';
import { requireLevel } from '../../state/feature-levels.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import { selectorsOfTask } from '../../state/selector-index.ts';
import type { StateView } from '../../state/view.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';

/** They are part of the task, which every manager and its node have. */
const METADATA_LENGTH_MAX = 16 * 1024;
/** For all dependents of one object. Those that are gone give way. */
const DEPENDENTS_LENGTH_MAX = 4 * METADATA_LENGTH_MAX;
/** These kinds act on whole workloads. */
const SELECTS_WORKLOADS: ReadonlySet<string> = new Set(['NetworkPolicy', 'PodDisruptionBudget']);

function invalid(message: string, field = 'metadata.labels'): SwarmdError {
  return new SwarmdError('INVALID_ARGUMENT', message, { details: { field } });
}

/** The keys of all selectors of pods in a part of a document. */
function selectedKeys(value: unknown): unknown[] {
  if (typeof value !== 'object' || value === null) return [];
  return [
    ...Object.keys(membersAt(value, 'matchLabels')),
    ...listAt(value, 'matchExpressions').map((one) => valueAt(one, 'key')),
    ...Object.entries(value).flatMap(([key, member]) =>
      key === 'namespaceSelector' ? [] : selectedKeys(member),
    ),
  ];
}

function belongsToOwner(owner: KubernetesObject, key: string): boolean {
  const selector = membersAt(documentOf(owner), 'spec', 'selector');
  const keys = owner.kind === 'ReplicationController' ? Object.keys(selector) : selectedKeys(selector);
  return [...keys, NAMESPACE_LABEL, STACK_LABEL].includes(key) || CONTROLLER_LABEL.test(key);
}

function requireRoom(metadata: PodMetadata): void {
  if (JSON.stringify(metadata).length > METADATA_LENGTH_MAX)
    throw invalid(
      `its own labels and annotations have at most ${METADATA_LENGTH_MAX} characters`,
      'metadata',
    );
}

/** For a ReplicaSet, a Job or endpoints. The write names their owner, whose document stays as it is. */
export function dependentMetadataActions(
  view: StateView,
  caller: Caller,
  write: ObjectWrite,
  changes: PodMetadata,
): Action[] {
  const { kind, name, uid, dependent = '' } = write;
  const owner = view
    .derived(kubernetesIndex)
    .namesakes(write)
    .find((one) => one.uid === uid);
  if (owner === undefined || !isInScope(caller, owner.stack))
    throw new SwarmdError('NOT_FOUND', `${kind} ${name} not found`);
  const tie = Object.keys(changes.labels).find((key) => belongsToOwner(owner, key));
  if (tie !== undefined)
    throw invalid(`the label ${tie} ties it to its ${kind}, which it cannot leave; use another label`);
  if (Object.keys({ ...changes.labels, ...changes.annotations }).length === 0) return [];
  const others = new Map(owner.dependents);
  const before = others.get(dependent);
  others.delete(dependent);
  const metadata = {
    labels: { ...before?.labels, ...changes.labels },
    annotations: { ...before?.annotations, ...changes.annotations },
  };
  requireRoom(metadata);
  const all = [[dependent, metadata] as const, ...others];
  const fits = (list: unknown): boolean => Buffer.byteLength(JSON.stringify(list)) <= DEPENDENTS_LENGTH_MAX;
  const gone = new Set(write.goneDependents);
  const dependents = fits(all) ? all : all.filter(([one]) => !gone.has(one));
  if (!fits(dependents))
    throw invalid(
      `the objects of ${kind} ${name} have at most ${DEPENDENTS_LENGTH_MAX} bytes of own labels and annotations together; remove some`,
      'metadata',
    );
  const object = { ...owner, dependents, documentVersion: documentVersion(owner) };
  return [{ kind: 'update', table: 'kubernetesObject', object, expect: owner.meta.version }];
}

/** For a workload's pod, whose uid is the id of its task. */
export function podMetadataActions(
  view: StateView,
  caller: Caller,
  { name, namespace, uid = '' }: ObjectWrite,
  changes: PodMetadata,
): Action[] {
  const task = view.get('task', uid);
  const owner = task && view.derived(kubernetesIndex).ownerOf(task.serviceAnnotations.name);
  if (!task || owner?.namespace !== namespace || owner.kind === 'Pod' || !isInScope(caller, owner.stack))
    throw new SwarmdError('NOT_FOUND', `Pod ${name} not found`);
  const selectors = [...view.all('kubernetesObject')].filter(({ kind }) => SELECTS_WORKLOADS.has(kind));
  for (const [key, value] of Object.entries(changes.labels)) {
    const inherited = valueAt(task.spec.container.labels, key) ?? null;
    if (belongsToOwner(owner, key))
      throw invalid(
        `the label ${key} ties the pod to its ${owner.kind}, which it cannot leave; use another label`,
      );
    const user = selectors.find(
      (one) =>
        (one.namespace === namespace || (inherited !== null && one.json.includes('"namespaceSelector"'))) &&
        selectedKeys(documentOf(one)['spec']).includes(key),
    );
    if (user !== undefined && value !== inherited)
      throw invalid(
        `a ${user.kind} selects whole workloads by the label ${key}; change it in the pod's template`,
      );
  }
  const labels = Object.entries({ ...task.podMetadata?.labels, ...changes.labels }).filter(
    ([key, value]) => value !== (valueAt(task.spec.container.labels, key) ?? null),
  );
  const podMetadata = {
    labels: Object.fromEntries(labels),
    annotations: { ...task.podMetadata?.annotations, ...changes.annotations },
  };
  requireRoom(podMetadata);
  const selecting = selectorsOfTask(view, task);
  for (const service of selectorsOfTask(view, { ...task, podMetadata })) {
    const { spec } = service;
    const isNew =
      !selecting.includes(service) && !selectsSpec(spec, { ...task.serviceAnnotations, task: task.spec });
    if (needsPorts(spec) && isNew)
      throw invalid(
        `service ${spec.name} has a named, published or routed port, so it selects whole workloads; set the label in the pod's template`,
      );
  }
  return [{ kind: 'patch-task', id: task.id, patch: { podMetadata }, expect: null }];
}

/** For a policy, budget or Service that comes after the label. */
export function overlookedLabelWarnings(
  view: StateView,
  stack: string,
  document: KubernetesDocument,
  actions: readonly Action[],
): string[] {
  const isService = document.kind === 'Service';
  const writesPorts = (one: Action): boolean =>
    'object' in one && one.table === 'service' && needsPorts(one.object.spec);
  if (!(isService ? actions.some(writesPorts) : SELECTS_WORKLOADS.has(document.kind))) return [];
  const keys = isService
    ? Object.keys(membersAt(document, 'spec', 'selector'))
    : selectedKeys(document['spec']);
  const subject = isService ? 'a named, published or routed port' : 'it';
  const own = objectsOf(view, stack)
    .services.flatMap(({ id }) => [...view.tasksOfService(id)])
    .flatMap(({ podMetadata }) => Object.keys(podMetadata?.labels ?? {}));
  return Array.from(
    new Set(own).intersection(new Set(keys)),
    (key) =>
      `${subject} does not see the label ${key} on single pods of a workload; set the label in their template`,
  );
}

/** Gives the tasks of a stored Pod the labels that `actions` give its service, so that they stay up to date. */
export function relabelledTasks(
  view: StateView,
  pod: KubernetesObject,
  actions: readonly Action[],
): Action[] {
  const service = view.byName('service', pod.service ?? '');
  const [next] = actions.flatMap((one) =>
    one.kind === 'update' && one.table === 'service' && one.object.id === service?.id
      ? one.object.spec.task
      : [],
  );
  if (!service || !next || deepEqual(service.spec.task.container.labels, next.container.labels)) return [];
  requireLevel(view, LEVEL_0_4, "a change of a Pod's labels");
  const relabelled = (spec: TaskSpec): TaskSpec => {
    const labels = Object.fromEntries([
      ...Object.entries(next.container.labels).filter(([key]) => !RUN_LABELS.includes(key)),
      ...Object.entries(spec.container.labels).filter(([key]) => RUN_LABELS.includes(key)),
    ]);
    return { ...spec, container: { ...spec.container, labels } };
  };
  const isPodSame = actions.some(
    (one) =>
      one.kind === 'update' &&
      one.table === 'kubernetesObject' &&
      one.object.id === pod.id &&
      deepEqual(documentOf(one.object)['spec'], documentOf(pod)['spec']),
  );
  if (isPodSame && !isSameProgram(relabelled(service.spec.task), next))
    throw invalid('a variable or a subPath of the Pod has this label, so the change would replace the Pod');
  return Array.from(view.tasksOfService(service.id), ({ id, spec }) => ({
    kind: 'patch-task',
    id,
    patch: { spec: relabelled(spec) },
    expect: null,
  }));
}

/** Whether it is a Service with ports that only a workload which it selects declares. */
function needsPorts(spec: ServiceSpec): boolean {
  if (spec.selector === undefined) return false;
  return frontPorts(spec).length > 0 || spec.selector.ports.some(({ target }) => typeof target === 'string');
}
