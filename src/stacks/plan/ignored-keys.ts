/**
 * 0.3.0 ignored some keys of a project's files. They must not restart a service that it has deployed, so they
 * apply with the next other change of that service's tasks.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { LEVEL_0_4 } from '../../base/feature-level.ts';
import type { Service } from '../../model/objects.ts';
import type { ContainerSpec, ServiceSpec } from '../../model/spec.ts';
import { withoutHookCommands } from '../../model/workload/hook-commands.ts';
import { isOfProject } from '../../model/stack/project.ts';
import { keepEquivalent } from './equivalent.ts';

function withoutIgnored({ domainname: _domainname, ...container }: ContainerSpec): ContainerSpec {
  return withoutHookCommands(container);
}

/** `spec` with the task of `found`, if only such keys would change that task. */
export function keepIgnoredKeys(spec: ServiceSpec, found: Service): ServiceSpec {
  if (found.taskLevel !== undefined || !isOfProject(spec)) return spec;
  const task = { ...spec.task, container: withoutIgnored(spec.task.container) };
  const former = keepEquivalent({ ...spec, task }, found.spec);
  return deepEqual({ ...former.task, placement: found.spec.task.placement }, found.spec.task) ? former : spec;
}

/** Records that a deployment has created the service or changed its container, with all keys. */
export function withTaskLevel(service: Service, before: Service | undefined, taskLevel: number): Service {
  const isNew = !deepEqual(service.spec.task.container, before?.spec.task.container);
  if (!isNew || taskLevel < LEVEL_0_4 || !isOfProject(service.spec)) return service;
  return { ...service, taskLevel, ...(before === undefined && { firstLevel: taskLevel }) };
}

/** Names the services that are `planned` without such keys, although they are `written` with them. */
export function withheldKeyWarnings(
  written: readonly ServiceSpec[],
  planned: readonly ServiceSpec[],
): string[] {
  const hasKeys = ({ task: { container } }: ServiceSpec): boolean =>
    !deepEqual(container, withoutIgnored(container));
  const asking = new Set(written.filter(hasKeys).map(({ name }) => name));
  return planned
    .filter((spec) => asking.has(spec.name) && !hasKeys(spec))
    .map(
      ({ name }) =>
        `${name} is not restarted only to apply its domainname or hooks; to apply them, change another setting of its container, such as a label`,
    );
}
