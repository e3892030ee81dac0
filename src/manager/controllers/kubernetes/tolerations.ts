/**
 * Finds the pods whose `tolerationSeconds` for a `NoExecute` taint have run out (ADR 151). The limit is read
 * from the object: in the task's spec, it would replace the pods of earlier releases.
 */
import { listAt, membersAt } from '../../../model/kubernetes/document.ts';
import type { Task } from '../../../model/objects.ts';
import type { Taint } from '../../../model/placement/taints.ts';
import { holdsPlace, isDesired } from '../../../model/task-state.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';
import { podSpecOf } from './surroundings.ts';

/** As in Kubernetes, the first toleration that matches counts. Without one, the orchestrators move the pod. */
function toleratedMs(podSpec: unknown, taint: Taint): number {
  const first = listAt(podSpec, 'tolerations')
    .map((one) => membersAt(one))
    .find(
      ({ key, operator, value, effect }) =>
        (!effect || effect === 'NoExecute') &&
        (!key || (key === taint.key && (operator === 'Exists' || (value ?? '') === taint.value))),
    );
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
      const limitMs = Math.min(...taints.map((taint) => toleratedMs(podSpecOf(owner), taint)));
      return Number.isFinite(limitMs)
        ? { task, atMs: Math.max(taintedAt, task.meta.createdAt) + limitMs }
        : [];
    });
  });
  return deadlines.sort((a, b) => a.atMs - b.atMs);
}
