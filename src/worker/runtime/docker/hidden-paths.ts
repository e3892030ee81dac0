/** Finds the volumes that the engine made for an image. */
import { resolve } from 'node:path/posix';
import type Dockerode from 'dockerode';
import type { ContainerPath } from '../../../model/objects.ts';
import { IMAGE_VOLUMES_MAX, mountAbove } from '../../../model/volumes/hidden-paths.ts';
import { targetOf } from './mounts.ts';
import { sharedMounts } from './shared.ts';
import { ANONYMOUS } from './volumes.ts';

export function imageVolumesOf(info: Dockerode.ContainerInspectInfo): ContainerPath[] {
  if (!info.Config.Volumes) return [];
  // A project's lasting volumes are among these.
  const given = new Set([...(info.HostConfig.Mounts ?? []), ...(info.HostConfig.Binds ?? [])].map(targetOf));
  for (const path of Object.keys(info.HostConfig.Tmpfs ?? {})) given.add(resolve('/', path));
  return sharedMounts(info)
    .flatMap(({ source = '', target }) => (ANONYMOUS.test(source) && !given.has(target) ? target : []))
    .sort()
    .slice(0, IMAGE_VOLUMES_MAX)
    .map((path) => ({ path }));
}

/** Those inside the container's written mounts. */
export function hiddenPathsOf(info: Dockerode.ContainerInspectInfo): ContainerPath[] {
  return imageVolumesOf(info).filter(({ path }) => {
    const named = sharedMounts(info).filter(({ source = '' }) => !ANONYMOUS.test(source));
    return mountAbove(named, path)?.readOnly === false;
  });
}
