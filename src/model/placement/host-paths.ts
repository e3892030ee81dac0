/** The files and devices of its machine that a service uses. */
import { allMounts, containersOf } from '../pod.ts';
import type { ServiceSpec, Annotations, TaskSpec } from '../spec.ts';
import { classifyMount, isSystemPath } from '../volumes/mounts.ts';
import { asVolumes, boundPath, DATA_NAME_MAX, escapedPath, isOfSystem } from '../volumes/directories.ts';
import { STACK_LABEL } from '../meta.ts';
import { copyAt } from '../stack/file-copies.ts';
import { traitsOf } from '../workload/traits.ts';

export interface HostPath {
  readonly path: string;
  /** Whether the service may keep data there. */
  readonly isWritten: boolean;
}

/** The paths of bind mounts, of devices, and of volumes that stand for either. A bind with a copy needs none. */
export function hostPaths(spec: ServiceSpec): HostPath[] {
  const mounted = allMounts(spec.task)
    .filter((mount) => copyAt(spec.task, mount) === undefined)
    .flatMap((mount) => {
      const { kind, locality, isWritten } = classifyMount(mount);
      const device = locality === 'node' ? mount.volume?.driverOptions?.['device'] : undefined;
      const path = kind === 'bind' ? (mount.source ?? '') : device;
      return path === undefined ? [] : { path, isWritten: isWritten && !isSystemPath(path) };
    });
  const devices = containersOf(spec.task).flatMap((one) => one.devices ?? []);
  return [...mounted, ...devices.map(({ source }) => ({ path: source, isWritten: false }))];
}

/** Those that another machine cannot be expected to have. */
export function immovablePaths(spec: ServiceSpec): HostPath[] {
  return hostPaths({ ...spec, task: asVolumes(spec.task) }).filter(
    ({ path }) => path.startsWith('/dev/') || !isSystemPath(path),
  );
}

export function immovablePath(spec: ServiceSpec): string | undefined {
  return immovablePaths(spec)[0]?.path;
}

/** `shop_host.srv.data` for `/srv/data`. The owner is a stack, or else a service. */
export function hostVolume(owner: string, path: string): string {
  const prefix = `${owner}_host.`;
  return prefix + (escapedPath(path.slice(1)) || '_').slice(prefix.length - DATA_NAME_MAX);
}

/**
 * The binds that are neither directories of a project nor copied, with their names as volumes. A read-only
 * bind counts if it ties a project's service to its node.
 */
export function hostData(service: Annotations, spec: TaskSpec): { name: string; path: string }[] {
  return allMounts(asVolumes(spec)).flatMap((mount) => {
    const path = mount.type === 'bind' && copyAt(spec, mount) === undefined ? boundPath(mount) : undefined;
    if (path === undefined || isSystemPath(path)) return [];
    if (mount.readOnly && (isOfSystem(path) || !traitsOf(service).pinFollowsData)) return [];
    return { name: hostVolume(service.labels[STACK_LABEL] || service.name, path), path };
  });
}
