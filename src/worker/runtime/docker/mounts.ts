/** Converts mounts to the engine's format. */
import { engineImage } from '../../../model/images/reference.ts';
import { resolve } from 'node:path/posix';
import type Dockerode from 'dockerode';
import type { Mount } from '../../../model/spec.ts';
import { tmpfsOptions } from '../../../model/workload/mount-options.ts';
import { SUBPATHS_ROOT } from './storage/host-mounts.ts';

/** Converts one mount. Fields that the spec omits keep the engine's defaults. */
export function mountSettings(mount: Mount): Dockerode.MountSettings {
  const bind = bindOptions(mount);
  const { volume, tmpfs } = mount;
  return {
    Type: mount.type,
    Target: mount.target,
    Source: engineImage(mount.source ?? ''),
    ReadOnly: mount.readOnly,
    ...(mount.consistency === undefined ? {} : { Consistency: mount.consistency }),
    ...(Object.keys(bind).length === 0 ? {} : { BindOptions: bind }),
    ...(volume === undefined ? {} : { VolumeOptions: volumeOptions(volume) }),
    ...(tmpfs === undefined
      ? {}
      : {
          TmpfsOptions: {
            ...(tmpfs.sizeBytes === undefined ? {} : { SizeBytes: tmpfs.sizeBytes }),
            ...(tmpfs.mode === undefined ? {} : { Mode: tmpfs.mode }),
          },
        }),
  } as Dockerode.MountSettings;
}

/** `source:target:ro,rprivate`, for mounts that have this form. */
export function shortBind({ source = '', target, readOnly, bindPropagation, bind }: Mount): string {
  const options = [readOnly ? 'ro' : 'rw', bind?.selinux ?? [], bindPropagation ?? []].flat();
  return `${source}:${target}:${options.join(',')}`;
}

/** An entry of `HostConfig.Tmpfs`, which takes more options than a mount. */
export function shortTmpfs(mount: Mount): [target: string, options: string] {
  return [mount.target, [mount.readOnly ? 'ro' : 'rw', ...tmpfsOptions(mount)].join()];
}

function bindOptions({ bindPropagation, bind = {} }: Mount): object {
  const { createMountpoint, nonRecursive, readOnlyNonRecursive, readOnlyForceRecursive } = bind;
  return {
    ...(bindPropagation === undefined ? {} : { Propagation: bindPropagation }),
    ...(createMountpoint === undefined ? {} : { CreateMountpoint: createMountpoint }),
    ...(nonRecursive === undefined ? {} : { NonRecursive: nonRecursive }),
    ...(readOnlyNonRecursive === undefined ? {} : { ReadOnlyNonRecursive: readOnlyNonRecursive }),
    ...(readOnlyForceRecursive === undefined ? {} : { ReadOnlyForceRecursive: readOnlyForceRecursive }),
  };
}

function volumeOptions(volume: NonNullable<Mount['volume']>): object {
  const { noCopy = false, labels, driver, driverOptions, subpath } = volume;
  return {
    NoCopy: noCopy,
    Labels: { ...labels },
    ...(subpath === undefined ? {} : { Subpath: subpath }),
    // Options without a driver apply to the default driver.
    ...(driver === undefined && driverOptions === undefined
      ? {}
      : { DriverConfig: { Name: driver ?? 'local', Options: { ...driverOptions } } }),
  };
}

/** A secret or config: a file that the engine sees at `source`. */
export interface FileMount {
  readonly source: string;
  readonly target: string;
}

export function targetOf(mount: string | Dockerode.MountSettings): string {
  return resolve('/', typeof mount === 'string' ? (mount.split(':')[1] ?? '') : mount.Target);
}

/**
 * The settings with files mounted read-only over their targets. A mount of the very same target is omitted: the engine
 * rejects duplicates. Only the short form takes `Z`, which makes the engine label the file for the container under SELinux.
 */
export function withFileMounts(
  config: Dockerode.HostConfig,
  files: readonly FileMount[],
): Dockerode.HostConfig {
  const byTarget = new Map(files.map(({ source, target }) => [resolve('/', target), source]));
  const isVisible = (mount: string | Dockerode.MountSettings): boolean => !byTarget.has(targetOf(mount));
  const Binds = (config.Binds ?? []).filter(isVisible);
  const Mounts = (config.Mounts ?? []).filter(isVisible);
  for (const [Target, Source] of byTarget) {
    if (`${Source}${Target}`.includes(':')) Mounts.push({ Type: 'bind', Source, Target, ReadOnly: true });
    else Binds.push(`${Source}:${Target}:ro,Z`);
  }
  return { ...config, Binds, Mounts };
}

/**
 * Settings for a helper container that creates mount points: the files that lie directly in a read-only bind mount or
 * named volume, with those mounts made writable. Null if there are no such files.
 */
export function mountPointSettings(
  config: Dockerode.HostConfig,
  files: readonly FileMount[],
): Dockerode.HostConfig | null {
  const outermostFirst = [...(config.Binds ?? []), ...(config.Mounts ?? [])].sort(
    (a, b) => targetOf(a).length - targetOf(b).length,
  );
  const Binds = new Set<string>();
  const Mounts = new Set<Dockerode.MountSettings>();
  const covered = files.filter(({ target }) => {
    // A directory of files has the mount points of what is inside it.
    if (files.some((other) => target.startsWith(`${other.target}/`))) return false;
    const beneath = outermostFirst.findLast((mount) => `${target}/`.startsWith(`${targetOf(mount)}/`));
    if (beneath === undefined || targetOf(beneath) === target) return false;
    if (typeof beneath === 'string') {
      const [source, path, options = ''] = beneath.split(':');
      // A subpath is mounted there only at the start, and the place must be empty until then.
      if (beneath.startsWith(`${SUBPATHS_ROOT}/`)) return false;
      return options.split(',').includes('ro') && Binds.add(`${source}:${path}`);
    }
    const isStored = beneath.Type === 'bind' || (beneath.Type === 'volume' && beneath.Source !== '');
    return isStored && beneath.ReadOnly === true && Mounts.add(beneath);
  });
  if (covered.length === 0) return null;
  const writable = [...Mounts].map((mount) => {
    const { BindOptions: options } = mount;
    const recursion = { ReadOnlyForceRecursive: false, ReadOnlyNonRecursive: false };
    return {
      ...mount,
      ReadOnly: false,
      ...(options === undefined ? {} : { BindOptions: { ...options, ...recursion } }),
    };
  });
  return withFileMounts({ Binds: [...Binds], Mounts: writable }, covered);
}
