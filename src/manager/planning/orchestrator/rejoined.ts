/**
 * Moves the constraints of a project's services to the new id of a machine that has rejoined (ADR 97), or to the node
 * that their volumes went to (ADR 101). A spec that a rollback brings back is corrected before any other planner sees it.
 * Invariants:
 * - A host name is no proof: a reinstalled machine would start them on empty directories.
 * - This is no update. The id changes in every copy of a spec, and versions and statuses stay, so nothing that has
 *   finished runs again.
 */
import type { Service } from '../../../model/objects.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { isPinnedTo, withPins, anonymousPattern, parseAnonymous } from '../../../model/stack/project.ts';
import { withDependencyStatus } from '../../../model/status/dependency-status.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { type Plan, type PlanContext, servicesOf } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { engineSuccessor, reportsVolume, volumeIndex } from '../../state/volume-index.ts';
import { finishPlan, newPlanBuilder, type PlanBuilder, updateService } from './plan-builder.ts';
import { lastMovedFirst, liveVolumes } from '../../state/managed-volumes.ts';
import { immovablePath } from '../../../model/placement/host-paths.ts';
import type { ManagedVolume } from '../../../model/volumes/objects.ts';
import { hasSlotLeft, lastUserOf, settledRecord } from '../../state/anonymous-volumes.ts';
import { isOutdatedOn } from '../../state/volume-holds.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import { isPerSlotRecord, localVolumeSources, volumeName } from '../../../model/placement/local-volumes.ts';
import { traitsOf } from '../../../model/workload/traits.ts';

export function planRejoined(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  const successors = new Map<string, string>();
  const successorOf = (id: string): string =>
    successors.getOrInsertComputed(id, () => engineSuccessor(view, id)?.id ?? id);
  // A new node marks no service.
  for (const service of context.scope?.nodes.size === 0 ? servicesOf(view, context) : view.all('service')) {
    if (service.pendingDelete || !traitsOf(service.spec).pinFollowsData) continue;
    const moved = (spec: TaskSpec): TaskSpec =>
      withPins(spec, (id) => ownerAfter(view, service, id) ?? successorOf(id));
    if (!changePins(builder, view, service, moved)) continue;
    builder.notes.push({
      message: 'service follows its data to another node',
      fields: { service: service.spec.name },
    });
  }
  return finishPlan(builder);
}

/** Applies `moved` to every copy of the service's spec. False if nothing changes. */
export function changePins(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  moved: (spec: TaskSpec) => TaskSpec,
): boolean {
  const next = withTaskSpecs(service, moved);
  if (next === service || wouldRunAgain(view, service)) return false;
  for (const task of view.tasksOfService(service.id)) {
    // One that finished there before it was pinned would be outdated by its node alone.
    const isKept = task.finished === true && isPinnedTo(service.spec.task, task.nodeId);
    const spec = moved(isKept ? { ...task.spec, placement: service.spec.task.placement } : task.spec);
    if (spec !== task.spec)
      builder.actions.push({ kind: 'patch-task', id: task.id, patch: { spec }, expect: null });
  }
  updateService(builder, next);
  return true;
}

/** The node that has the volumes which the service, or one that it shares with, had on node `id`. */
export function ownerAfter(view: StateView, service: Service, id: string): string | undefined {
  if (view.count('managedVolume') === 0 || immovablePath(service.spec) !== undefined) return undefined;
  const linked = view
    .derived(sharerIndex)
    .linkedWith(service)
    .map((one) => (one.id === service.id ? service : one));
  const records = linked
    .flatMap(({ spec }) => view.derived(volumeIndex).ofService.get(spec.name))
    .filter(({ abandoned }) => abandoned !== true);
  const names = linked.flatMap((one) => [anonymousPattern(one.id), ...localVolumeSources(one.spec.task)]);
  const mounted = records.filter((one) => isPerSlotRecord(one) || names.includes(volumeName(one)));
  const all = [...names, ...mounted.map(volumeName)].flatMap((name) => liveVolumes(view, name));
  // A volume that the tasks once left behind has the same name as the one that they use.
  const recorded = all.filter((one) => mounted.some(({ nodeId }) => nodeId === one.nodeId));
  const volumes = lastMovedFirst(recorded.length > 0 ? recorded : all);
  if ([...mounted, ...volumes].some(({ nodeId }) => nodeId === id)) return undefined;
  return volumes.find(
    (one) => one.left?.nodeIds.some((former) => former === id) && !mayBeSuperseded(view, one, id),
  )?.nodeId;
}

/** Whether an anonymous volume that came from node `id` may have a later version. */
function mayBeSuperseded(view: StateView, volume: ManagedVolume, id: string): boolean {
  const prefix = parseAnonymous(volume.name)?.prefix;
  if (prefix === undefined) return false;
  if (settledRecord(view, volume.name) ?? lastUserOf(view, prefix)) return hasSlotLeft(view, volume);
  const node = view.get('node', id);
  return node !== undefined && reportsVolume(node, volume.name) && !isOutdatedOn(view, volume, id);
}

/** The same object if `change` changes none of them. */
export function withTaskSpecs(service: Service, change: (spec: TaskSpec) => TaskSpec): Service {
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
