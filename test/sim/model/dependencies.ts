/** Finds the dependency that holds a service back (docs/guides/workloads/dependencies.md). */
import type { Service, Task } from '../../../src/model/objects.ts';
import type { ServiceDependency } from '../../../src/model/stack/dependencies.ts';
import {
  hasSucceededEarly,
  type Healed,
  isGlobal,
  isJob,
  isPaused,
  isWanted,
  serviceNamed,
  tasksOf,
} from './state.ts';
import { eligibleNodes } from './rules.ts';

/** The name of a direct or indirect dependency that is not ready; null if there is none. */
export function dependencyBlocker(state: Healed, service: Service): string | null {
  for (const dependency of service.spec.dependsOn ?? []) {
    const other = serviceNamed(state, dependency.service);
    if (other === undefined || isInTrouble(state, other)) {
      // An optional dependency is skipped then, unless its next version only waits for its own dependencies.
      const isHeld = other?.dependencyStatus?.hold !== undefined && dependencyBlocker(state, other) !== null;
      if (!dependency.required && !isHeld) continue;
      if (other === undefined || other.updateStatus?.state === 'rollback_completed')
        return dependency.service;
    }
    if (!meets(state, other, dependency)) return dependency.service;
    const indirect = dependencyBlocker(state, other);
    if (indirect !== null) return indirect;
  }
  return null;
}

function isInTrouble(state: Healed, service: Service): boolean {
  const isRefused = (task: Task): boolean =>
    isWanted(task) && task.status.state === 'pending' && task.status.error !== '';
  return isPaused(service) || tasksOf(state, service.id).some(isRefused);
}

function meets(state: Healed, service: Service, { condition }: ServiceDependency): boolean {
  const { spec, updateStatus, scheduleStatus, jobIteration } = service;
  const { mode, selector } = spec;
  if (selector !== undefined) {
    if (updateStatus?.state === 'rollback_completed') return false;
    if (selector.labels === undefined) return true;
    const isSelected = (task: Task): boolean =>
      task.spec.networks.some(({ target }) => spec.task.networks.some((one) => one.target === target)) &&
      Object.entries(selector.labels ?? {}).every(
        ([key, value]) => task.spec.container.labels[key] === value,
      );
    return condition !== 'completed' && state.tasks.some((task) => isSelected(task) && state.serves(task));
  }
  if (scheduleStatus !== undefined && scheduleStatus.lastRun === undefined) return condition !== 'completed';
  if (hasSucceededEarly(state, service)) return true;
  // A rollback holds the change that was waiting for it.
  if (updateStatus !== undefined && updateStatus.state !== 'completed' && !isJob(service)) return false;
  const good = tasksOf(state, service.id).filter(
    (task) =>
      task.jobIteration === jobIteration &&
      task.desiredState !== 'remove' &&
      (isJob(service) || task.spec.container.env[0] === spec.task.container.env[0]) &&
      ((task.status.state === 'complete' && (isJob(service) || task.finished === true)) ||
        (condition !== 'completed' && state.serves(task))),
  );
  if (isGlobal(service)) {
    const nodes = eligibleNodes(state, spec.task);
    return nodes.length > 0 && nodes.every(({ id }) => good.some(({ nodeId }) => nodeId === id));
  }
  const slots = new Set(good.map(({ slot }) => slot)).size;
  if (mode.kind !== 'replicated-job') return mode.kind === 'replicated' && slots >= mode.replicas;
  return slots >= Math.min(mode.totalCompletions, condition === 'completed' ? Infinity : mode.maxConcurrent);
}
