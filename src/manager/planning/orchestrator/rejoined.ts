/**
 * Moves the constraints of a project's services to the new id of a machine that has rejoined (ADR 97).
 * Invariants:
 * - A host name is no proof: a reinstalled machine would start them on empty directories.
 * - This is no update. The id changes in every copy of a spec, and versions and statuses stay, so nothing that has
 *   finished runs again.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { Service } from '../../../model/objects.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { isOfProject, isPinnedTo, PIN } from '../../../model/stack/project.ts';
import { withDependencyStatus } from '../../../model/status/dependency-status.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { type Plan, type PlanContext, servicesOf } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { engineSuccessor } from '../../state/volume-index.ts';
import { finishPlan, newPlanBuilder, updateService } from './plan-builder.ts';

export function planRejoined(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  const successors = new Map<string, string>();
  const successorOf = (id: string): string =>
    successors.getOrInsertComputed(id, () => engineSuccessor(view, id)?.id ?? id);
  const moved = (spec: TaskSpec): TaskSpec => {
    const { placement } = spec;
    const constraints = placement.constraints.map((one) =>
      one.startsWith(PIN) ? PIN + successorOf(one.slice(PIN.length)) : one,
    );
    return deepEqual(constraints, placement.constraints)
      ? spec
      : { ...spec, placement: { ...placement, constraints } };
  };
  // A new node marks no service.
  for (const service of context.scope?.nodes.size === 0 ? servicesOf(view, context) : view.all('service')) {
    if (service.pendingDelete || !isOfProject(service.spec)) continue;
    const next = withTaskSpecs(service, moved);
    if (next === service || wouldRunAgain(view, service)) continue;
    for (const task of view.tasksOfService(service.id)) {
      // One that finished there before it was pinned would be outdated by its node alone.
      const isKept = task.finished === true && isPinnedTo(service.spec.task, task.nodeId);
      const spec = moved(isKept ? { ...task.spec, placement: service.spec.task.placement } : task.spec);
      if (spec !== task.spec)
        builder.actions.push({ kind: 'patch-task', id: task.id, patch: { spec }, expect: null });
    }
    updateService(builder, next);
    builder.notes.push({
      message: 'service follows a rejoined node',
      fields: { service: service.spec.name },
    });
  }
  return finishPlan(builder);
}

/** The same object if `change` changes none of them. */
function withTaskSpecs(service: Service, change: (spec: TaskSpec) => TaskSpec): Service {
  const { spec, previousSpec, dependencyStatus: { hold } = {} } = service;
  if ([spec, previousSpec, hold?.released].every((one) => one === undefined || change(one.task) === one.task))
    return service;
  const changed = <T extends { readonly task: TaskSpec }>(one: T): T => ({ ...one, task: change(one.task) });
  return withDependencyStatus(
    { ...service, spec: changed(spec), ...(previousSpec && { previousSpec: changed(previousSpec) }) },
    hold?.released ? { hold: { ...hold, released: changed(hold.released) } } : {},
  );
}

/** The runs of a global job or one-shot are counted by node id. */
function wouldRunAgain(view: StateView, service: Service): boolean {
  const { mode, schedule } = service.spec;
  if (mode.kind === 'global-job') return schedule === undefined;
  return (
    isGlobal(service) &&
    [...view.tasksOfService(service.id)].some(
      ({ finished, specVersion }) => finished === true && specVersion === service.specVersion,
    )
  );
}
