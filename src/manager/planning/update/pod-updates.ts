/**
 * Gives the task of a bare Pod its new images and tolerations, so that the Pod keeps its volumes (ADR 153).
 * Invariants:
 * - A task keeps its spec version, and one that has finished runs again only for a deployment of files.
 * - A task that has not begun has nothing to lose, and is replaced like any other.
 */
import { compact } from '../../../base/compact.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { nodeSupports } from '../../../base/feature-level.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { containerNamed, mapContainers, containersOf } from '../../../model/pod.ts';
import type { ContainerSpec, TaskSpec } from '../../../model/spec.ts';
import { isSameProgram } from '../../../model/task-currency.ts';
import { isDesired } from '../../../model/task-state.ts';
import { FIRST_IMAGE_LABEL, awaitsImage } from '../../../model/workload/run-labels.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { eachService, finishPlan, newPlanBuilder } from '../orchestrator/plan-builder.ts';
import { isTaskVolume } from '../../../model/volumes/mounts.ts';
import { isAsDeployed, type KubernetesObject } from '../../../model/kubernetes/objects.ts';

export function planPodUpdates(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    for (const task of podOf(view, service) ? view.tasksOfService(service.id) : []) {
      const spec = specInPlace(view, service, task);
      if (spec !== task.spec)
        builder.actions.push({ kind: 'patch-task', id: task.id, patch: { spec }, expect: null });
    }
  }
  return finishPlan(builder);
}

/** The spec that the task gets without being replaced. That is its own, unless it is a bare Pod's. */
export function specInPlace(view: StateView, service: Service, task: Task): TaskSpec {
  const next = changedSpec(view, service, task);
  return next !== task.spec && awaitedUpgrade(view, task) === null ? next : task.spec;
}

/** Whether the task stays, and one of its containers has yet to restart with the service's image. */
export function awaitsImageOf(view: StateView, service: Service, task: Task): boolean {
  return isDesired(task) && awaitsImage({ spec: specInPlace(view, service, task), status: task.status });
}

/** For a service that is about to be stored. */
export function replacedPodWarnings(view: StateView, next: Service): string[] {
  const pod = podOf(view, next);
  if (pod === undefined) return [];
  return [...view.tasksOfService(next.id)].filter(isDesired).flatMap((task) => {
    const awaited = changedSpec(view, next, task) === task.spec ? null : awaitedUpgrade(view, task);
    return awaited !== null && containersOf(task.spec).some(({ mounts }) => mounts.some(isTaskVolume))
      ? `Pod ${pod.name} is replaced, which empties its emptyDirs; it can change in place once you have upgraded ${awaited}`
      : [];
  });
}

/** Who is too old to change the task in place; null if nobody is. */
function awaitedUpgrade(view: StateView, { nodeId, finished }: Task): string | null {
  if (!clusterSupports(view, 'kubernetesWrites')) return 'all managers';
  const node = view.get('node', nodeId);
  return finished === true || (node !== undefined && nodeSupports(node, 'kubernetesWrites'))
    ? null
    : 'its node';
}

function changedSpec(view: StateView, service: Service, task: Task): TaskSpec {
  const { spec, status, finished } = task;
  if (task.specVersion === service.specVersion) return spec;
  const pod = status.members && podOf(view, service);
  if (pod === undefined || (finished === true ? isAsDeployed(pod) : !isDesired(task))) return spec;
  const latest = service.spec.task;
  const { platforms, tolerations } = latest.placement;
  const next: TaskSpec = {
    ...mapContainers(spec, (container, name) => withImageOf(containerNamed(latest, name), container)),
    placement: compact({ ...spec.placement, platforms, tolerations }) as TaskSpec['placement'],
  };
  return isSameProgram(next, latest) && !deepEqual(next, spec) ? next : spec;
}

function podOf(view: StateView, { spec, pendingDelete }: Service): KubernetesObject | undefined {
  if (spec.task.pod === undefined || pendingDelete) return undefined;
  const owner = view.derived(kubernetesIndex).ownerOf(spec.name);
  return owner?.kind === 'Pod' ? owner : undefined;
}

/** The default pull policy depends on the tag, so a change of one image may spell out all the policies. */
function withImageOf(latest: ContainerSpec | undefined, container: ContainerSpec): ContainerSpec {
  if (latest === undefined) return container;
  const { pullPolicy: _former, ...rest } = container;
  const first = latest.image !== container.image && { [FIRST_IMAGE_LABEL]: container.image };
  const labels = { ...first, ...container.labels };
  return { ...rest, image: latest.image, labels, ...compact({ pullPolicy: latest.pullPolicy }) };
}
