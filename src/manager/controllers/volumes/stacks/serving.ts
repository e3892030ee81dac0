/** The versions that run on a stack's data while an update has failed. Its backup saves those, and not the failed ones. */
import type { Service } from '../../../../model/objects.ts';
import { readinessOf } from '../../../planning/dependencies/readiness.ts';
import { servesPreviousSpec } from '../../../planning/replacement/trial.ts';
import { startRollback } from '../../../planning/update/start.ts';
import { objectParts } from '../../../records/stacks/kubernetes-objects.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import type { StateView } from '../../../state/view.ts';
import { defaultTarget } from '../../../state/volume-policy.ts';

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
  for (const service of found) {
    const back = startRollback(service, nowMs, defaultTarget(view));
    if (!back.ok) continue;
    const { name, mode, dependsOn = [] } = service.spec;
    versions.set(name, { ...service, spec: { ...back.value.spec, mode } });
    // A migration that has not completed would keep the service from starting.
    for (const { service: needed, condition } of dependsOn) {
      const one = condition === 'completed' && services.find(({ spec }) => spec.name === needed);
      if (one && readinessOf(view, one, condition, nowMs).state !== 'ready') found.add(one);
    }
  }
  return versions;
}
