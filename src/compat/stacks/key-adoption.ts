/**
 * The keys of a project's files that 0.3.0 ignored: `domainname`, `post_start` and `pre_stop`.
 *
 * Nothing tells whether a service's file had them then, so they must not restart that service. Its first
 * deployment after the upgrade adopts them instead: the service and its tasks get them without an update.
 * Hooks apply at the next stop or start, and the domain in the next container. From then on they are ordinary
 * settings.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import type { ContainerSpec, TaskSpec } from '../../model/spec.ts';
import { hasHookCommands, withoutHookCommands } from '../../model/workload/hook-commands.ts';

/** `stated` without those of the keys that `deployed` lacks. */
export function withoutIgnored(stated: ContainerSpec, deployed: ContainerSpec): ContainerSpec {
  const { domainname: _domainname, ...rest } = stated;
  const container = deployed.domainname === undefined ? rest : stated;
  return hasHookCommands(deployed) ? container : withoutHookCommands(container);
}

/** `task` with `container`, if that only adds such keys; otherwise the same object. */
export function withAdoptedKeys(task: TaskSpec, container: ContainerSpec): TaskSpec {
  const own = task.container;
  return !deepEqual(container, own) && deepEqual(withoutIgnored(container, own), own)
    ? { ...task, container }
    : task;
}
