/** Finds the volumes that the engine made for an image inside a container's written mounts. */
import type Dockerode from 'dockerode';
import { HIDDEN_PATHS_MAX, mountAbove } from '../../../model/volumes/hidden-paths.ts';
import { targetOf } from './mounts.ts';
import { sharedMounts } from './shared.ts';
import { ANONYMOUS } from './volumes.ts';

export function hiddenPathsOf(info: Dockerode.ContainerInspectInfo): string[] {
  if (!info.Config.Volumes) return [];
  // A project's lasting volumes are among these.
  const given = new Set([...(info.HostConfig.Mounts ?? []), ...(info.HostConfig.Binds ?? [])].map(targetOf));
  const { anonymous = [], named = [] } = Object.groupBy(sharedMounts(info), ({ source = '' }) =>
    ANONYMOUS.test(source) ? 'anonymous' : 'named',
  );
  return anonymous
    .map(({ target }) => target)
    .filter((path) => !given.has(path) && mountAbove(named, path)?.readOnly === false)
    .sort()
    .slice(0, HIDDEN_PATHS_MAX);
}
