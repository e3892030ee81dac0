/**
 * The status of PodDisruptionBudgets. A budget over whole workloads with replicas is a setting of their
 * services. For other pods, such as a Job's or one that is selected by name, evictions go by this status.
 */
import { compact } from '../../../../base/compact.ts';
import { valueAt } from '../../../../model/kubernetes/document.ts';
import { scalableKinds } from '../../../../model/kubernetes/kinds.ts';
import { type KubernetesObject, listedOverrides } from '../../../../model/kubernetes/objects.ts';
import { CONTROLLER_LABEL } from '../../../../model/kubernetes/pod-metadata.ts';
import type { Task } from '../../../../model/objects.ts';
import { slotKey } from '../../../../model/slots/slot.ts';
import { parseTaskCount, requiredTasks } from '../../../../model/workload/rollout-limits.ts';
import { kubernetesIndex } from '../../../state/kubernetes-index.ts';
import type { StateView } from '../../../state/view.ts';
import { workloadKinds } from '../../../../stacks/formats/kubernetes/kinds.ts';
import { type LabelSelector, matchesLabels } from '../../../../stacks/formats/kubernetes/label-selector.ts';
import { labelsAt, textAt } from './fields.ts';
import { type Pod, PodSet } from './pod-set.ts';
import { podLabels } from './pods.ts';
import { selectorAt } from './policies.ts';
import { templatesOf } from './templates.ts';
import {
  condition,
  overriddenConditions,
  pendingConditions,
  servedDocument,
  storedView,
  type View,
} from './view.ts';
import { replicasOf, type Workload } from './workloads.ts';

type Counts = Record<'disruptionsAllowed' | 'currentHealthy' | 'desiredHealthy' | 'expectedPods', number>;

const selectorOf = (budget: KubernetesObject): LabelSelector =>
  selectorAt(servedDocument(budget), 'spec', 'selector');

/** Whether the budget may select pods of the workload. */
export function isCoveredBy(budget: KubernetesObject, workload: KubernetesObject): boolean {
  const labels = labelsAt(templatesOf(workload).at(-1)?.template, 'metadata', 'labels');
  const ofTemplate = selectorOf(budget).filter(({ key }) => !CONTROLLER_LABEL.test(key));
  return (
    valueAt(servedDocument(budget), 'spec', 'selector') !== undefined && matchesLabels(ofTemplate, labels)
  );
}

function isOfService(budget: KubernetesObject, { kind }: KubernetesObject): boolean {
  return (
    (kind === 'Pod' || scalableKinds.has(kind)) &&
    !selectorOf(budget).some(({ key }) => CONTROLLER_LABEL.test(key))
  );
}

function selectedPods(budget: KubernetesObject, { pods }: Workload): Pod[] {
  const selector = selectorOf(budget);
  return [...(pods?.pods.values() ?? [])].filter(
    (pod) =>
      (pod.state === 'active' || pod.state === 'terminating') && matchesLabels(selector, podLabels(pod)),
  );
}

function countsOf(budget: KubernetesObject, covered: readonly Workload[]): Counts {
  let [expectedPods, currentHealthy] = [0, 0];
  for (const workload of covered) {
    const { object, service, pods } = workload;
    if (isOfService(budget, object)) {
      expectedPods += replicasOf(workload);
      currentHealthy += pods?.total.ready ?? 0;
    } else if (service !== undefined) {
      const selected = selectedPods(budget, workload);
      // An evicted pod is still expected, but only once with its successor.
      expectedPods += new Set(selected.map(({ task }) => `${task.jobIteration} ${slotKey(service, task)}`))
        .size;
      currentHealthy += selected.filter(({ isReady }) => isReady).length;
    }
  }
  const [only] = covered.length === 1 ? covered : [];
  const isOverridden =
    only && isOfService(budget, only.object) && listedOverrides(only.object).includes('disruptionBudget');
  const limits = isOverridden ? only.service?.spec.disruptionBudget : servedDocument(budget)['spec'];
  const [minAvailable, maxUnavailable] = ['minAvailable', 'maxUnavailable'].map(
    (key) => parseTaskCount(textAt(limits, key)) ?? undefined,
  );
  const hasLimit = (minAvailable ?? maxUnavailable) !== undefined;
  const desiredHealthy = hasLimit
    ? requiredTasks(compact({ minAvailable, maxUnavailable }), expectedPods)
    : 0;
  const disruptionsAllowed = Math.max(0, currentHealthy - desiredHealthy);
  return { disruptionsAllowed, currentHealthy, desiredHealthy, expectedPods };
}

export function budgetView(object: KubernetesObject, covered: readonly Workload[]): View {
  const counts = countsOf(object, covered);
  const isAllowed = counts.disruptionsAllowed > 0;
  const reason = isAllowed ? 'SufficientPods' : 'InsufficientPods';
  const conditions = [
    { ...condition('DisruptionAllowed', isAllowed, object.meta.createdAt, reason), message: '' },
    ...pendingConditions(object),
    ...overriddenConditions(
      covered.map((one) => one.object),
      'disruptionBudget',
    ),
  ];
  return storedView(object, { status: { observedGeneration: object.generation, ...counts, conditions } });
}

function workloadOf(view: StateView, object: KubernetesObject): Workload {
  const service = view.byName('service', object.service ?? '');
  const pods = service && new PodSet(view, service, object, false);
  for (const task of service ? view.tasksOfService(service.id) : []) pods?.note(task.id, task);
  return { object, service, pods };
}

/** A budget that forbids the task's eviction, and is no setting of its service; null if there is none. */
export function exceededPodBudget(
  view: StateView,
  owner: KubernetesObject,
  task: Task,
): { readonly owner: string; readonly required: number; readonly ready: number } | null {
  const objects = view
    .derived(kubernetesIndex)
    .ofStack(owner.stack)
    .filter(({ namespace }) => namespace === owner.namespace);
  for (const budget of objects.filter(({ kind }) => kind === 'PodDisruptionBudget')) {
    if (!isCoveredBy(budget, owner) || isOfService(budget, owner)) continue;
    const pod = selectedPods(budget, workloadOf(view, owner)).find((one) => one.task.id === task.id);
    if (pod?.isReady !== true) continue;
    const covered = objects.filter((one) => workloadKinds.has(one.kind) && isCoveredBy(budget, one));
    const counts = countsOf(
      budget,
      covered.map((one) => workloadOf(view, one)),
    );
    if (counts.disruptionsAllowed === 0)
      return {
        owner: `pod ${pod.name} (${budget.name})`,
        required: counts.desiredHealthy,
        ready: counts.currentHealthy,
      };
  }
  return null;
}
