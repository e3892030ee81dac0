/**
 * Finds the pods that a `NoExecute` taint deletes, and when (ADR 151). `tolerationSeconds` is read
 * from the object: in the task's spec, it would replace the pods of earlier releases.
 */
import { listAt, membersAt } from '../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../model/kubernetes/objects.ts';
import type { Task } from '../../../model/objects.ts';
import { evictingTaint, type Taint, taintText, tolerates } from '../../../model/placement/taints.ts';
import { holdsPlace, isDesired } from '../../../model/task-state.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';
import { podSpecOf } from './surroundings.ts';
import { tolerationOf } from '../../../model/kubernetes/tolerations.ts';

/** The orchestrators move the pods of other kinds that have no toleration. */
const UNMOVED_KINDS: ReadonlySet<string> = new Set(['Pod', 'Job', 'CronJob']);

/** As in Kubernetes, the first toleration that matches counts. */
function toleratedMs(owner: KubernetesObject, task: Task, taint: Taint): number {
  const first = listAt(podSpecOf(owner), 'tolerations')
    .map((one) => membersAt(one))
    .find((one) => tolerates(tolerationOf(one), taint));
  // `service update` can add a toleration that the object does not show.
  const isTolerated = first !== undefined || !evictingTaint([taint], task.spec.placement.tolerations);
  if (!isTolerated && UNMOVED_KINDS.has(owner.kind)) return 0;
  return Number(first?.['tolerationSeconds'] ?? Infinity) * 1_000;
}

/** The tasks that may stay on their tainted nodes only until some time, earliest first. */
export function tolerationDeadlines(view: StateView): { readonly task: Task; readonly atMs: number }[] {
  const deadlines = [...view.all('node')].flatMap(({ id, spec, taintedAt }) => {
    if (taintedAt === undefined) return [];
    const taints = (spec.taints ?? []).filter(({ effect }) => effect === 'no-execute');
    return [...view.tasksOfNode(id)].flatMap((task) => {
      const owner = view.derived(kubernetesIndex).ownerOf(task.serviceAnnotations.name);
      if (owner === undefined || !isDesired(task) || !holdsPlace(task) || task.removedAt !== undefined)
        return [];
      const sinceMs = (taint: Taint): number =>
        Math.max(taintedAt[taintText(taint)] ?? 0, task.meta.createdAt);
      const atMs = Math.min(...taints.map((taint) => sinceMs(taint) + toleratedMs(owner, task, taint)));
      return Number.isFinite(atMs) ? { task, atMs } : [];
    });
  });
  return deadlines.sort((a, b) => a.atMs - b.atMs);
}
