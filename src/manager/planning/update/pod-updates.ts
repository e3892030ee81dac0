/**
 * Gives the task of a bare Pod its new images and tolerations, so that the Pod keeps its volumes (ADR 153).
 * Invariants:
 * - A task keeps its spec version, and one that has finished does not run again.
 * - A task that has not begun has nothing to lose, and is replaced like any other.
 */
import { compact } from '../../../base/compact.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { LEVEL_0_4, reportedLevel } from '../../../base/feature-level.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { containerNamed, mapContainers } from '../../../model/pod.ts';
import type { ContainerSpec, TaskSpec } from '../../../model/spec.ts';
import { isSameProgram } from '../../../model/task-currency.ts';
import { isDesired } from '../../../model/task-state.ts';
import { FIRST_IMAGE_LABEL } from '../../../model/workload/run-labels.ts';
import { clusterLevel } from '../../state/feature-levels.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { eachService, finishPlan, newPlanBuilder } from '../orchestrator/plan-builder.ts';

export function planPodUpdates(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    for (const task of updatesInPlace(view, service) ? view.tasksOfService(service.id) : []) {
      const spec = specInPlace(view, service, task);
      if (spec !== task.spec)
        builder.actions.push({ kind: 'patch-task', id: task.id, patch: { spec }, expect: null });
    }
  }
  return finishPlan(builder);
}

/** The spec that the task gets without being replaced. That is its own, unless it is a bare Pod's. */
export function specInPlace(view: StateView, service: Service, task: Task): TaskSpec {
  const { spec, status, finished } = task;
  if (task.specVersion === service.specVersion || status.members === undefined) return spec;
  if (!updatesInPlace(view, service)) return spec;
  const node = view.get('node', task.nodeId);
  if (finished !== true && (!isDesired(task) || node === undefined || reportedLevel(node) < LEVEL_0_4))
    return spec;
  const latest = service.spec.task;
  const { platforms, tolerations } = latest.placement;
  const next: TaskSpec = {
    ...mapContainers(spec, (container, name) => withImageOf(containerNamed(latest, name), container)),
    placement: compact({ ...spec.placement, platforms, tolerations }) as TaskSpec['placement'],
  };
  return isSameProgram(next, latest) && !deepEqual(next, spec) ? next : spec;
}

/** A deployment of files is an update of the service, which `--atomic` can watch and undo. */
function updatesInPlace(view: StateView, { spec, pendingDelete }: Service): boolean {
  if (spec.task.pod === undefined || pendingDelete) return false;
  const { kind, fromFiles } = view.derived(kubernetesIndex).ownerOf(spec.name) ?? {};
  const isAsDeployed = fromFiles !== undefined && fromFiles.json === undefined;
  return kind === 'Pod' && !isAsDeployed && clusterLevel(view) >= LEVEL_0_4;
}

/** The default pull policy depends on the tag, so a change of one image may spell out all the policies. */
function withImageOf(latest: ContainerSpec | undefined, container: ContainerSpec): ContainerSpec {
  if (latest === undefined) return container;
  const { pullPolicy: _former, ...rest } = container;
  const first = latest.image !== container.image && { [FIRST_IMAGE_LABEL]: container.image };
  const labels = { ...first, ...container.labels };
  return { ...rest, image: latest.image, labels, ...compact({ pullPolicy: latest.pullPolicy }) };
}
