/** The files and devices of its machine that a service uses. */
import { containersOf } from '../pod.ts';
import type { ServiceSpec } from '../spec.ts';
import { isLocalStorage } from './local-volumes.ts';

export interface HostPath {
  readonly path: string;
  /** Whether the service may keep data there. */
  readonly isWritten: boolean;
}

/** Sockets, the kernel's files and the time zone are often mounted without `ro`, and hold no data. */
const NO_DATA = /\.sock$|^\/(?:dev|proc|sys)(?:\/|$)|^\/etc\/(?:localtime|timezone)$/;

/** The paths of bind mounts, of devices, and of volumes that stand for either. */
export function hostPaths(spec: ServiceSpec): HostPath[] {
  const mounted = containersOf(spec.task)
    .flatMap(({ mounts }) => mounts)
    .flatMap(({ type, source = '', readOnly, volume = {} }) => {
      const device = isLocalStorage(volume) ? volume.driverOptions?.['device'] : undefined;
      const path = type === 'bind' ? source : device;
      return path === undefined ? [] : { path, isWritten: !readOnly && !NO_DATA.test(path) };
    });
  const devices = containersOf(spec.task).flatMap((one) => one.devices ?? []);
  return [...mounted, ...devices.map(({ source }) => ({ path: source, isWritten: false }))];
}

/** One of them that another machine cannot be expected to have. */
export function immovablePath(spec: ServiceSpec): string | undefined {
  return hostPaths(spec).find(({ path }) => path.startsWith('/dev/') || !NO_DATA.test(path))?.path;
}
