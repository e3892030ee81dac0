/**
 * Under Compose a health check holds back no traffic, and servers may need each other to become healthy. So the starting
 * tasks of a project's service are its endpoints while it has no ready task (ADR 96).
 */
import type { Task } from '../../../../model/objects.ts';
import type { Change } from '../../../state/actions.ts';
import type { Follower, StateView } from '../../../state/view.ts';
import { isServing } from '../../../../model/task-state.ts';
import { reverseIndex } from '../../../state/reverse-index.ts';
import { isBetweenRuns, isStarting } from '../../../../model/status/restarts.ts';
import { selectorsOfTask } from '../../../state/selector-index.ts';
import { unpublishedPorts } from '../../../../model/routes/task-ports.ts';
import { traitsOf } from '../../../../model/workload/traits.ts';

/** Routes, selectors and probes are swarmd's own, and keep their meaning. */
function isCandidate(task: Task): boolean {
  const { status, serviceAnnotations, spec, endpointSpec } = task;
  if (
    !isStarting(spec, status) ||
    isBetweenRuns(spec, status) ||
    task.desiredState !== 'running' ||
    !traitsOf(serviceAnnotations).servesWhileStarting
  )
    return false;
  const isRouted = endpointSpec !== undefined && unpublishedPorts(endpointSpec).length > 0;
  return spec.runtime === 'docker' && spec.container.probes === undefined && !isRouted;
}

/** Counts each service's ready tasks, so that a starting task need not scan its siblings. */
class ReadyTasks implements Follower {
  readonly #counts = new Map<Task['serviceId'], number>();

  constructor(view: StateView) {
    for (const task of view.all('task')) this.#count(task, 1);
  }

  changed({ table, before, after }: Change): void {
    if (table !== 'task') return;
    this.#count(before, -1);
    this.#count(after, 1);
  }

  has(serviceId: Task['serviceId']): boolean {
    return this.#counts.has(serviceId);
  }

  #count(task: Task | null, step: number): void {
    if (task === null || !isServing(task)) return;
    const count = (this.#counts.get(task.serviceId) ?? 0) + step;
    if (count === 0) this.#counts.delete(task.serviceId);
    else this.#counts.set(task.serviceId, count);
  }
}

const readyTasks = (view: StateView): ReadyTasks => new ReadyTasks(view);
const candidates = reverseIndex('task', (task) => (isCandidate(task) ? [task.serviceId] : []));

export function servesWhileStarting(view: StateView, task: Task): boolean {
  return (
    isCandidate(task) &&
    selectorsOfTask(view, task).length === 0 &&
    !view.derived(readyTasks).has(task.serviceId)
  );
}

/** The tasks for which {@link servesWhileStarting} may have changed because another task did. */
export function startingSiblings(view: StateView, changes: readonly Change[]): Task[] {
  const services = new Set<Task['serviceId']>();
  for (const { table, before, after } of changes) {
    if (table !== 'task') continue;
    const [task, both] = [before, after].filter((one) => one !== null && isServing(one));
    if (task && both === undefined) services.add(task.serviceId);
  }
  // The service may have left the project that these tasks still belong to.
  return [...services]
    .flatMap((id) => [...view.derived(candidates).ids.get(id)])
    .flatMap((id) => view.get('task', id) ?? []);
}
