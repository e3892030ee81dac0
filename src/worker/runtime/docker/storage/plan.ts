/** How task volumes and subpaths appear among a container's mounts, and how they are found there again. */
import type Dockerode from 'dockerode';
import type { TaskId } from '../../../../model/ids.ts';
import type { Mount } from '../../../../model/spec.ts';
import { isTaskVolume } from '../../../../model/volumes/mounts.ts';
import { TASK_VOLUME_MODE } from '../../../../model/workload/volumes.ts';

export const TASK_VOLUME_PREFIX = 'swarmd-task-';

/**
 * Where the worker mounts a subpath, the container also has the whole volume, masked, at `INDEX/SUBPATH` below this
 * directory. The engine then knows that the volume is in use, and never prunes it.
 */
export const MASKED_VOLUMES = '/dev/.volumes';

/** Gives a task volume its name on the engine. `owner` is the container that is removed last. */
export function engineMount(mount: Mount, owner: TaskId): Mount {
  if (!isTaskVolume(mount)) return mount;
  const volume = { uid: 0, gid: 0, mode: TASK_VOLUME_MODE, ...mount.volume, noCopy: true };
  return { ...mount, source: `${TASK_VOLUME_PREFIX}${owner}-${mount.source}`, volume };
}

export function memoryOptions({ volume: { memory, uid, gid, mode = 0 } = {} }: Mount): string {
  const size = memory?.sizeBytes ? [`size=${memory.sizeBytes}`] : [];
  return [...size, `uid=${uid}`, `gid=${gid}`, `mode=${mode.toString(8)}`, 'nosuid', 'nodev'].join(',');
}

/** Replaces each subpath by a bind mount of a place in `directory`, which the worker fills at the start. */
export function withBoundSubpaths(mounts: readonly Mount[], directory: string): Mount[] {
  return mounts.flatMap((mount, index): Mount[] => {
    const { subpath, ...volume } = mount.volume ?? {};
    if (subpath === undefined) return [mount];
    const { target, readOnly } = mount;
    const masked = `${MASKED_VOLUMES}/${index}/${subpath}`;
    return [
      // The engine checks this form only at the start, when it is known whether the subpath is a file.
      { type: 'bind', source: `${directory}/${index}`, target, readOnly, bind: { createMountpoint: true } },
      { ...mount, target: masked, readOnly: true, volume: { ...volume, noCopy: true } },
    ];
  });
}

export interface Subpath {
  readonly volume: string;
  readonly subpath: string;
  /** Where the worker mounts it; absent if the engine does. */
  readonly place?: string;
}

/** The subpaths of a container, whose places are in `directory`. */
export function subpathsOf({ Mounts, Binds }: Dockerode.HostConfig, directory: string): Subpath[] {
  return (Mounts ?? []).flatMap(({ Type, Source: volume, Target, VolumeOptions }): Subpath[] => {
    if (Type !== 'volume') return [];
    const { Subpath: subpath } = (VolumeOptions ?? {}) as { Subpath?: string };
    if (subpath) return [{ volume, subpath }];
    if (!Target.startsWith(`${MASKED_VOLUMES}/`)) return [];
    const [index, ...parts] = Target.slice(MASKED_VOLUMES.length + 1).split('/');
    const place = `${directory}/${index}`;
    const isBound = (Binds ?? []).some((bind) => bind.startsWith(`${place}:`));
    return isBound ? [{ volume, subpath: parts.join('/'), place }] : [];
  });
}
