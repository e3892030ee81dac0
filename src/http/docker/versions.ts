/** Drops the fields of a request that are newer than the client's API version, as Docker does. */
import type { ServiceSpec } from '../../model/spec.ts';
import type { DockerContainerSpec, DockerMount, DockerServiceSpec, DockerTaskSpec } from './schema.ts';

/** Container spec fields, by the minor version that introduced them. */
const containerMembers: readonly (readonly [since: number, names: readonly (keyof DockerContainerSpec)[]])[] =
  [
    [40, ['Sysctls']],
    [41, ['CapabilityAdd', 'CapabilityDrop', 'Ulimits']],
    [46, ['OomScoreAdj']],
  ];

const CONFIG_RUNTIME = 40;
const JOBS_AND_PIDS = 41;
const SECURITY_PROFILES = 44;
const SWAP = 52;

/** What an update may keep of the stored spec. A client that knows the swap settings removes them by omission. */
export function keptForVersion(stored: ServiceSpec, update: DockerServiceSpec, version: number): ServiceSpec {
  const { resources } = stored.task;
  if (version < SWAP || resources.limits === undefined) return stored;
  const limits = { ...resources.limits };
  if (update.TaskTemplate?.Resources?.SwapBytes === undefined) delete limits.swapBytes;
  if (update.TaskTemplate?.Resources?.MemorySwappiness === undefined) delete limits.swappiness;
  return { ...stored, task: { ...stored.task, resources: { ...resources, limits } } };
}

/** Returns the spec without the fields that `version` lacks. */
export function forVersion(spec: DockerServiceSpec, version: number): DockerServiceSpec {
  if (version >= 46) return spec;
  const task = spec.TaskTemplate;
  const isOld = version < JOBS_AND_PIDS;
  const { ReplicatedJob: _jobs, GlobalJob: _globalJobs, ...mode } = spec.Mode ?? {};
  return {
    ...spec,
    ...(isOld && spec.Mode !== undefined ? { Mode: mode } : {}),
    ...(task === undefined ? {} : { TaskTemplate: taskFor(task, version) }),
  };
}

function taskFor(task: DockerTaskSpec, version: number): DockerTaskSpec {
  const { ContainerSpec: container, Placement: placement, Resources: resources } = task;
  const { MaxReplicas: _max, ...oldPlacement } = placement ?? {};
  const { Pids: _pids, ...oldLimits } = resources?.Limits ?? {};
  const isOld = version < JOBS_AND_PIDS;
  return {
    ...task,
    ...(container === undefined ? {} : { ContainerSpec: containerFor(container, version) }),
    ...(placement !== undefined && version < 40 ? { Placement: oldPlacement } : {}),
    ...(isOld && resources?.Limits !== undefined ? { Resources: { ...resources, Limits: oldLimits } } : {}),
  };
}

function containerFor(container: DockerContainerSpec, version: number): DockerContainerSpec {
  const unknown = containerMembers.filter(([since]) => version < since).flatMap(([, names]) => names);
  const known = Object.fromEntries(
    Object.entries(container).filter(([name]) => !unknown.some((one) => one === name)),
  ) as DockerContainerSpec;
  const { Privileges: privileges, Healthcheck: health, Mounts: mounts, Configs: configs } = known;
  const { Seccomp: _seccomp, AppArmor: _armor, NoNewPrivileges: _none, ...oldPrivileges } = privileges ?? {};
  const { StartInterval: _interval, ...oldHealth } = health ?? {};
  const isOld = version < SECURITY_PROFILES;
  return {
    ...known,
    ...(isOld && privileges !== undefined ? { Privileges: oldPrivileges } : {}),
    ...(isOld && health !== undefined ? { Healthcheck: oldHealth } : {}),
    ...(isOld && mounts !== undefined ? { Mounts: mounts.map(mountFor) } : {}),
    ...(version < CONFIG_RUNTIME && configs !== undefined
      ? { Configs: configs.filter((config) => config.Runtime === undefined) }
      : {}),
  };
}

function mountFor(mount: DockerMount): DockerMount {
  if (mount.BindOptions === undefined) return mount;
  const { ReadOnlyNonRecursive: _plain, ReadOnlyForceRecursive: _forced, ...options } = mount.BindOptions;
  return { ...mount, BindOptions: options };
}
