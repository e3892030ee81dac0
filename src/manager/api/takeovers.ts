/**
 * Notices a renamed service under `docker stack deploy`, which sends no file but creates or updates each service
 * of it. A new service waits for one that has its data and its program, until a deployment has both (ADR 169).
 */
import type { Service } from '../../model/objects.ts';
import { isStoppedService } from '../../model/stack/stopped.ts';
import { placeOf } from '../../model/slots/slot.ts';
import { hasLeftSlot, isDesired, isHeldBack, mayHaveStarted } from '../../model/task-state.ts';
import { isJob } from '../../model/workload/service-mode.ts';
import { heirOf } from '../../stacks/plan/renames.ts';
import { stackOf } from '../admission/patterns.ts';
import { put } from '../controllers/volumes/core/records.ts';
import type { Action } from '../state/actions.ts';
import { clusterSupports } from '../state/feature-levels.ts';
import { sharingWith } from '../state/former-writers.ts';
import type { StateView } from '../state/view.ts';

/** Now or later: a task that is held back starts once its gates are open, and a slot that has not finished gets a task. */
function mayWrite(view: StateView, { id, spec, pendingDelete }: Service): boolean {
  const tasks = [...view.tasksOfService(id)];
  if (tasks.some((task) => mayHaveStarted(task) || isHeldBack(task))) return true;
  if (pendingDelete || isStoppedService(spec)) return false;
  if (tasks.some((task) => isDesired(task) && task.finished !== true)) return true;
  const finished = new Set(tasks.filter((task) => task.finished === true && !hasLeftSlot(task)).map(placeOf));
  return finished.size < (spec.mode.kind === 'replicated' ? spec.mode.replicas : 1);
}

export function withTakeovers(view: StateView, created: Service, deployedWith?: readonly string[]): Service {
  if (deployedWith === undefined || !clusterSupports(view, 'takeovers')) return created;
  const takesOverFrom = [...view.all('service')]
    .filter(({ id, spec }) => stackOf(spec) === stackOf(created.spec) && !deployedWith.includes(id))
    .filter(({ spec }) => !isJob(spec) && heirOf(spec, [created.spec], []) !== undefined)
    .filter((old) => mayWrite(view, old))
    .map(({ id }) => id);
  return takesOverFrom.length === 0 ? created : { ...created, takesOverFrom };
}

/** The updated service and the others of its deployment share their data, so none waits for another. */
export function deployedTogether(
  view: StateView,
  updated: Service,
  deployedWith: readonly string[] = [],
): { readonly service: Service; readonly actions: readonly Action[] } {
  const actions = [...new Set(deployedWith)].flatMap((id) => {
    const other = view.get('service', id);
    return other?.takesOverFrom?.includes(updated.id) ? put('service', sharingWith(other, [updated.id])) : [];
  });
  return { service: sharingWith(updated, deployedWith), actions };
}
