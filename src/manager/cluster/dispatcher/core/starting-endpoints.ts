/**
 * Under Compose a health check holds back no traffic, and servers may need each other to become healthy. So the starting
 * tasks of a project's service are its endpoints while it has no ready task (ADR 96).
 */
import { tally } from '../../../../base/tally.ts';
import type { Task } from '../../../../model/objects.ts';
import type { Change } from '../../../state/actions.ts';
import type { DerivedState, StateView } from '../../../state/view.ts';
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
class ReadyTasks implements DerivedState {
  readonly #counts = new Map<Task['serviceId'], number>();

  constructor(view: StateView) {
    for (const task of view.all('task')) countReady(this.#counts, task, 1);
  }

  changed({ table, before, after }: Change): void {
    if (table !== 'task') return;
    countReady(this.#counts, before, -1);
    countReady(this.#counts, after, 1);
  }

  of(serviceId: Task['serviceId']): number {
    return this.#counts.get(serviceId) ?? 0;
  }
}

function countReady(counts: Map<Task['serviceId'], number>, task: Task | null, step: 1 | -1): void {
  if (task !== null && isServing(task)) tally(counts, task.serviceId, step);
}

const readyTasks = (view: StateView): ReadyTasks => new ReadyTasks(view);
const candidates = reverseIndex('task', (task) => (isCandidate(task) ? [task.serviceId] : []));

export function servesWhileStarting(view: StateView, task: Task): boolean {
  return (
    isCandidate(task) &&
    selectorsOfTask(view, task).length === 0 &&
    view.derived(readyTasks).of(task.serviceId) === 0
  );
}

/**
 * The tasks for which {@link servesWhileStarting} may have changed, because their service got its first ready
 * task or lost its last. `view` is the state after the changes.
 */
export function startingSiblings(view: StateView, changes: readonly Change[]): Task[] {
  const gains = new Map<Task['serviceId'], number>();
  for (const { table, before, after } of changes) {
    if (table !== 'task') continue;
    countReady(gains, before, -1);
    countReady(gains, after, 1);
  }
  return [...gains]
    .flatMap(([id, gain]) => {
      // The service may have left the project that these tasks still belong to.
      const starting = view.derived(candidates).ids.get(id);
      if (starting.size === 0) return [];
      const ready = view.derived(readyTasks).of(id);
      return ready === 0 || ready === gain ? [...starting] : [];
    })
    .flatMap((id) => view.get('task', id) ?? []);
}
