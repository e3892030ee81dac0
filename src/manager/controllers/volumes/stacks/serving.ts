/** The versions that run on a stack's data while an update has failed. Its backup saves those, and not the failed ones. */
import type { Service } from '../../../../model/objects.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import { cycleWith, takenPort } from '../../../admission/service-conflicts.ts';
import { servesPreviousSpec } from '../../../planning/replacement/trial.ts';
import { startRollback } from '../../../planning/update/start.ts';
import { objectParts } from '../../../records/stacks/kubernetes-objects.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import type { StateView } from '../../../state/view.ts';
import { defaultTarget } from '../../../state/volume-policy.ts';
import { hasCompleted } from '../../stacks/migrations.ts';

/** The services that differ from what runs, by name, each as a rollback would leave it. */
export function servingVersions(
  view: StateView,
  stack: string,
  services: readonly Service[],
  nowMs: number,
): Map<string, Service> {
  const versions = new Map<string, Service>();
  if (!clusterSupports(view, 'failedVersions')) return versions;
  // Its objects would name the failed version.
  if (objectParts(view, stack).length > 0) return versions;
  const found = new Set(
    services.filter((one) => servesPreviousSpec(one, view.tasksOfService(one.id), nowMs)),
  );
  const asked = new Set<Service>();
  for (const service of found) {
    const back = startRollback(service, nowMs, defaultTarget(view));
    if (!back.ok) continue;
    const { name, dependsOn = [] } = service.spec;
    versions.set(name, { ...service, spec: fitted(view, service, back.value.spec) });
    // A migration that has not completed would keep the service from starting.
    for (const { service: needed, condition } of dependsOn) {
      const one = condition === 'completed' && services.find(({ spec }) => spec.name === needed);
      if (!one || asked.has(one)) continue;
      asked.add(one);
      if (!hasCompleted(view, one, nowMs)) found.add(one);
    }
  }
  return versions;
}

/** The previous spec, with the deployed ports and dependencies where its own no longer fit the other services. */
function fitted(view: StateView, { id, spec }: Service, previous: ServiceSpec): ServiceSpec {
  const { mode, endpoint, dependsOn = [] } = spec;
  const lacksDependency = previous.dependsOn?.some(
    ({ service }) => view.byName('service', service) === undefined,
  );
  return {
    ...previous,
    mode,
    ...(takenPort(view, previous, id) !== null && { endpoint }),
    ...((lacksDependency || cycleWith(view, [previous]) !== null) && { dependsOn }),
  };
}
