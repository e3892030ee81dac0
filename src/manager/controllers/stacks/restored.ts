/** An earlier revision as it is deployed again, and the files that it cannot bring back. */
import type { Service } from '../../../model/objects.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';
import type { StoredRevision } from '../../../model/stack/objects.ts';
import { withOwnGeneration } from '../../../stacks/plan/project/volume-generations.ts';
import { keepInProject, PIN, withPins } from '../../../model/stack/project.ts';
import {
  hasStoppedSchedule,
  isStoppedService,
  startsNoTask,
  withoutStop,
} from '../../../model/stack/stopped.ts';
import { keepRetention } from '../../../model/volumes/retention.ts';
import type { DeploymentPlan } from '../../../stacks/plan/plan.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { immovablePath } from '../../../model/placement/host-paths.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StateView } from '../../state/view.ts';
import { ownerAfter } from '../../planning/orchestrator/rejoined.ts';
import { keptFileWarnings } from '../../planning/update/undone-files.ts';
import { definitionOf, revisionsOf, servicesOf } from '../../records/stacks/revisions.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import { servicesWithKeys } from '../../../compat/controllers/adopted-keys.ts';
import { keepMovedData } from '../../planning/volumes/directories.ts';
import { movedDirectories } from '../../state/directories.ts';
import { defaultTarget } from '../../state/volume-policy.ts';

export function restored(view: StateView, revision: StoredRevision): StackDefinition {
  const { stack, backup } = revision;
  const definition = definitionOf(view, revision);
  const newestFirst = [
    ...objectsOf(view, stack).services.map(({ spec }) => spec),
    ...revisionsOf(view, stack)
      .reverse()
      .flatMap((one) => servicesOf(view, one)),
  ];
  const moved = movedDirectories(view, stack).map(({ directory }) => directory);
  const services = (backup ? definition.services : servicesWithKeys(view, stack, revision.number)).map(
    (spec) => {
      const service = view.byName('service', spec.name);
      const placed = backup ? withLivePins(view, spec, service) : spec;
      const task = keepMovedData(placed.task, (service?.spec ?? spec).task, moved);
      const own = withOwnGeneration({ ...spec, task }, revision.meta.createdAt, service);
      return keepRetention(keepInProject(own, service?.spec ?? spec), newestFirst, defaultTarget(view));
    },
  );
  return { ...definition, services };
}

/**
 * People stop a service for a backup or before a release, so that stop is nothing to return to.
 * @param saved the revision that a restore brings back; undefined for a rollback.
 */
export function withoutPastStops(
  view: StateView,
  definition: StackDefinition,
  saved: StoredRevision | undefined,
): StackDefinition {
  const services = definition.services.map((spec) => {
    const now = view.byName('service', spec.name)?.spec;
    if (now !== undefined && (isStoppedService(now) || hasStoppedSchedule(now) || startsNoTask(now)))
      return spec;
    const started = withoutStop(spec);
    const { mode } = started;
    if (saved === undefined || mode.kind !== 'replicated' || mode.replicas > 0) return started;
    const { formerReplicas = 0 } = saved.backup?.services.find(({ name }) => name === spec.name) ?? {};
    const replicas = now?.mode.kind === 'replicated' ? now.mode.replicas : formerReplicas;
    return { ...started, mode: { ...mode, replicas } };
  });
  return { ...definition, services };
}

/** Since the backup, a service's data may have moved, or its node may be gone. It then stays where it is now. */
function withLivePins(view: StateView, spec: ServiceSpec, current: Service | undefined): ServiceSpec {
  if (current === undefined || !traitsOf(spec).pinFollowsData || immovablePath(spec)) return spec;
  const { placement } = withPins(spec.task, (id) => ownerAfter(view, { ...current, spec }, id) ?? id);
  const pins = current.spec.task.placement.constraints.filter((one) => one.startsWith(PIN));
  const constraints = placement.constraints.flatMap((one) =>
    one.startsWith(PIN) && view.get('node', one.slice(PIN.length)) === undefined ? pins : one,
  );
  return { ...spec, task: { ...spec.task, placement: { ...placement, constraints } } };
}

export function undoneFileWarnings(
  view: StateView,
  target: StoredRevision,
  { services }: DeploymentPlan,
): string[] {
  const undone = (): ServiceSpec[] => [
    ...revisionsOf(view, target.stack).flatMap((one) =>
      one.number > target.number ? servicesOf(view, one) : [],
    ),
    ...objectsOf(view, target.stack).services.map(({ spec }) => spec),
  ];
  return keptFileWarnings(
    services.map(({ spec }) => spec),
    undone,
  );
}
