/**
 * Records in each task the targets of its routes and published ports (ADR 143).
 * Invariant: the record follows the service's spec for as long as the task suits that, and then stays.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { Entrances } from '../../../model/network/entrances.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { runSameTasks } from '../../../model/task-currency.ts';
import { hasEnded, isDesired } from '../../../model/task-state.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { fitsService } from '../../state/kept-containers.ts';
import { emptyPlan, type Plan, type PlanContext } from '../../state/planner.ts';
import { entrancesOf, keepsTargets } from '../../state/task-entrances.ts';
import type { StateView } from '../../state/view.ts';
import { eachService, finishPlan, newPlanBuilder, patchTask } from '../orchestrator/plan-builder.ts';

export function planEntrances(view: StateView, context: PlanContext): Plan {
  if (!clusterSupports(view, 'safeUpdates')) return emptyPlan;
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    if (service.pendingDelete || !keepsTargets(service.spec)) continue;
    const current = entrancesOf(service.spec, service.endpoint.ports);
    for (const task of view.tasksOfService(service.id)) {
      const { endpointSpec } = task;
      if (endpointSpec === undefined || !isDesired(task) || hasEnded(task)) continue;
      const recorded = endpointSpec.entrances ?? {};
      if (deepEqual(recorded, current)) continue;
      const entrances = fitsService(service, task)
        ? current
        : (endpointSpec.entrances ?? earlierEntrances(view, service, task));
      if (!deepEqual(recorded, entrances))
        patchTask(builder, task, { endpointSpec: { ...endpointSpec, entrances } });
    }
  }
  return finishPlan(builder);
}

/** For a task that was outdated from the start, as while dependencies hold an update. */
function earlierEntrances(view: StateView, service: Service, task: Task): Entrances {
  const { previousSpec, endpoint } = service;
  if (previousSpec !== undefined && fitsService({ ...service, spec: previousSpec }, task))
    return entrancesOf(previousSpec, endpoint.ports);
  const template = { task: task.spec, endpoint: task.endpointSpec ?? service.spec.endpoint };
  const alike = [...view.tasksOfService(service.id)].filter(
    ({ spec, endpointSpec }) =>
      endpointSpec?.entrances !== undefined && runSameTasks({ task: spec, endpoint: endpointSpec }, template),
  );
  return alike.sort((a, b) => b.meta.version - a.meta.version)[0]?.endpointSpec?.entrances ?? {};
}
