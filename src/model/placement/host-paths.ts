/** The files and devices of its machine that a service uses. */
import { containersOf } from '../pod.ts';
import type { ServiceSpec } from '../spec.ts';
import { classifyMount, isSystemPath } from '../volumes/mounts.ts';

export interface HostPath {
  readonly path: string;
  /** Whether the service may keep data there. */
  readonly isWritten: boolean;
}

/** The paths of bind mounts, of devices, and of volumes that stand for either. */
export function hostPaths(spec: ServiceSpec): HostPath[] {
  const mounted = containersOf(spec.task)
    .flatMap(({ mounts }) => mounts)
    .flatMap((mount) => {
      const { kind, locality, isWritten } = classifyMount(mount);
      const device = locality === 'node' ? mount.volume?.driverOptions?.['device'] : undefined;
      const path = kind === 'bind' ? (mount.source ?? '') : device;
      return path === undefined ? [] : { path, isWritten: isWritten && !isSystemPath(path) };
    });
  const devices = containersOf(spec.task).flatMap((one) => one.devices ?? []);
  return [...mounted, ...devices.map(({ source }) => ({ path: source, isWritten: false }))];
}

/** One of them that another machine cannot be expected to have. */
export function immovablePath(spec: ServiceSpec): string | undefined {
  return hostPaths(spec).find(({ path }) => path.startsWith('/dev/') || !isSystemPath(path))?.path;
}
