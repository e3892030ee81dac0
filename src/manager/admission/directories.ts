/**
 * Refuses a mount that would miss a directory's data (ADR 144). Only `up` knows where a project's paths lead.
 * Viewers may read a refusal, so it has no host path and no name of another stack.
 */
import { basename } from 'node:path/posix';
import { deepEqual } from '../../base/deep-equal.ts';
import { failedPrecondition, type SwarmdError } from '../../base/errors.ts';
import { placementCheck } from '../../model/placement/requirements.ts';
import { allMounts } from '../../model/pod.ts';
import type { Mount, ServiceSpec } from '../../model/spec.ts';
import {
  boundPath,
  directoryAmong,
  directoryAt,
  isBindName,
  isHome,
} from '../../model/volumes/directories.ts';
import { isNamedVolume } from '../../model/volumes/mounts.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { dataNamed, hostPathsNamed } from '../state/data-list.ts';
import { allMovedDirectories, type MovedVolume } from '../state/directories.ts';
import type { StateView } from '../state/view.ts';
import { volumeIndex } from '../state/volume-index.ts';
import { stackOf } from './patterns.ts';
import type { Proposal } from './proposal.ts';
import { isOneOff } from '../../model/stack/one-off.ts';

interface Scene {
  readonly view: StateView;
  readonly moved: readonly MovedVolume[];
  readonly spec: ServiceSpec;
  readonly before: ServiceSpec | undefined;
}

export function checkDirectories({ view, changes }: Proposal): SwarmdError | null {
  for (const { table, before, after } of changes) {
    if (table !== 'service' || after === null || after.pendingDelete) continue;
    const { spec } = after;
    const mounts = allMounts(spec.task).filter((one) => !isUnchanged(before?.spec, spec, one));
    if (mounts.length === 0) continue;
    const scene = { view, moved: allMovedDirectories(view), spec, before: before?.spec };
    for (const mount of mounts) {
      const problem = boundPath(mount) === undefined ? emptyVolume(scene, mount) : wrongPath(scene, mount);
      if (problem !== null) return failedPrecondition(`service ${spec.name}: ${mount.target} ${problem}`);
    }
  }
  return null;
}

function isUnchanged(before: ServiceSpec | undefined, { task }: ServiceSpec, mount: Mount): boolean {
  if (before === undefined || !allMounts(before.task).some((one) => deepEqual(one, mount))) return false;
  return directoryAt(before.task, mount) === undefined || directoryAt(task, mount) !== undefined;
}

/** At home, the data is in the path, and the engine would create a volume of that name. */
function emptyVolume({ view, moved }: Scene, mount: Mount): string | null {
  if (!isNamedVolume(mount)) return null;
  const { source: name = '' } = mount;
  const isBound = isBindName(name) && dataNamed(view, name).some(({ kind }) => kind === 'directory');
  const places = [
    ...moved.filter((one) => one.name === name && isBindName(name)),
    ...(isBound ? view.derived(volumeIndex).records(name) : []),
  ];
  const isAtHome = places.some(({ directory, nodeId }) => isHome(directory?.home, view.get('node', nodeId)));
  return isAtHome || hostPathsNamed(view, name).length > 0
    ? `would be empty, because ${name} stands for a path of its node; bind that path, which "swarmd volume inspect ${name}" shows`
    : null;
}

function wrongPath(scene: Scene, mount: Mount): string | null {
  const { view, spec } = scene;
  const stated = directoryAt(spec.task, mount);
  if (scene.moved.some(({ name }) => name === stated?.name)) return null;
  // With ":ro", a file is configuration again.
  const moved = scene.moved.filter(({ directory }) => !(directory.isFile && mount.readOnly));
  const own = moved.filter(({ stack }) => stack === stackOf(spec));
  const holding = moved.filter(({ directory }) => directoryAmong([directory], mount));
  // A planner leads that mount to the data.
  if (holding.some((one) => own.includes(one))) return null;
  const meant = stated === undefined ? own.find((one) => isMeant(scene, mount, one)) : undefined;
  if (meant !== undefined)
    return `would lack its data, which has moved into volume ${meant.name}; deploy with "swarmd up" of the cluster's version. To use other files, run "swarmd down" before that`;
  const mayRunOn = placementCheck(spec.task.placement);
  const home = holding
    .filter(({ directory, nodeId }) => !isHome(directory.home, view.get('node', nodeId)))
    .flatMap(({ directory }) => [...view.all('node')].filter((node) => isHome(directory.home, node)))
    .find(mayRunOn)?.description.hostname;
  return home === undefined
    ? null
    : `would have outdated files, because another project's data has moved away from that path of node ${home}. Find its volume with "swarmd volume ls", and run "swarmd volume move VOLUME ${home}"; or rename the path to use its files as they are`;
}

/** Whether the mount is the same bind in another checkout. Only its target and the end of its path tell. */
function isMeant({ view, spec, before }: Scene, mount: Mount, { name, directory }: MovedVolume): boolean {
  const endsLike = (path = ''): boolean => basename(path) === basename(boundPath(mount) ?? '');
  const isFromUp = traitsOf(spec).pinFollowsData || isOneOff(spec);
  if (before === undefined)
    return !isFromUp && endsLike(directory.path) && dataNamed(view, name).length === 0;
  return allMounts(before.task).some(
    (one) =>
      one.target === mount.target && directoryAt(before.task, one)?.name === name && endsLike(boundPath(one)),
  );
}
