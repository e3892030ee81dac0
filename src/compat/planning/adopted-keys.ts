/** Gives tasks the keys that their service has adopted, so that they stay up to date (ignored-keys.ts). */
import { taskSpecOf } from '../../model/workload/identity.ts';
import { withAdoptedKeys } from '../stacks/key-adoption.ts';
import type { Plan, PlanContext } from '../../manager/state/planner.ts';
import type { StateView } from '../../manager/state/view.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  patchTask,
  updateService,
} from '../../manager/planning/orchestrator/plan-builder.ts';

export function planAdoptedKeys(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    if (service.adoptsKeys !== true) continue;
    for (const task of view.tasksOfService(service.id)) {
      const spec = withAdoptedKeys(task.spec, taskSpecOf(service.spec).container);
      if (spec !== task.spec) patchTask(builder, task, { spec });
    }
    const { adoptsKeys: _done, ...rest } = service;
    updateService(builder, rest);
  }
  return finishPlan(builder);
}
