/** How a deployment adopts the keys that 0.3.0 ignored. See compat/stacks/key-adoption.ts. */
import { deepEqual } from '../../base/deep-equal.ts';
import type { Service } from '../../model/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { isOfProject } from '../../model/stack/project.ts';
import { withDependencyStatus } from '../../model/status/dependency-status.ts';
import { withAdoptedKeys, withoutIgnored } from './key-adoption.ts';
import { keepEquivalent } from '../../stacks/plan/equivalent.ts';

/** `spec` with the task of `found`, if only such keys would change that task. */
export function keepIgnoredKeys(spec: ServiceSpec, found: Service): ServiceSpec {
  if (found.hasAllKeys || !isOfProject(spec)) return spec;
  const task = { ...spec.task, container: withoutIgnored(spec.task.container, found.spec.task.container) };
  const former = keepEquivalent({ ...spec, task }, found.spec);
  return deepEqual({ ...former.task, placement: found.spec.task.placement }, found.spec.task) ? former : spec;
}

/**
 * The planned service with the keys that {@link keepIgnoredKeys} has kept out of its update.
 * @param isComplete whether `stated` has all keys of the files. `up` omits hooks during an upgrade.
 */
export function adoptKeys(planned: Service, stated: ServiceSpec, isComplete: boolean): Service {
  const { spec, previousSpec, hasAllKeys } = planned;
  if (hasAllKeys || !isOfProject(spec)) return planned;
  const service: Service = isComplete ? { ...planned, hasAllKeys: true } : planned;
  const { domainname, hooks } = stated.task.container;
  const container = { ...spec.task.container, ...(domainname && { domainname }), ...(hooks && { hooks }) };
  const task = withAdoptedKeys(spec.task, container);
  if (task === spec.task) return service;
  const { hold } = service.dependencyStatus ?? {};
  const released = hold?.released && {
    ...hold.released,
    task: withAdoptedKeys(hold.released.task, container),
  };
  return {
    ...(released ? withDependencyStatus(service, { hold: { ...hold, released } }) : service),
    spec: { ...spec, task },
    ...(previousSpec && {
      previousSpec: { ...previousSpec, task: withAdoptedKeys(previousSpec.task, container) },
    }),
    adoptsKeys: true,
  };
}
