/** Where a project's directories are, and the form in which a node gets them (ADR 144). */
import {
  type ClusterNode,
  STACK_LABEL,
  type Service,
  type Task,
  type VolumeLocation,
} from '../../model/objects.ts';
import type { LocalVolume } from '../../model/placement/local-volumes.ts';
import { allMounts } from '../../model/pod.ts';
import type { TaskSpec } from '../../model/spec.ts';
import {
  boundPath,
  isOfSystem,
  overlaps,
  type Directory,
  directoryAt,
  isBindName,
  isHome,
  isSameHome,
  mapMounts,
  volumeMountOf,
  withDirectoriesOf,
  NO_HOME,
} from '../../model/volumes/directories.ts';
import type { ManagedVolume } from '../../model/volumes/objects.ts';
import { reverseIndex } from './reverse-index.ts';
import type { StateView } from './view.ts';
import { volumeIndex } from './volume-index.ts';
import { withCopiesMounted } from '../../model/stack/file-copies.ts';
import type { NodeId } from '../../model/ids.ts';
import { isPinnedTo } from '../../model/stack/project.ts';
import { isLive } from '../../model/task-state.ts';

export type MovedVolume = ManagedVolume & { readonly directory: Directory };

/** Whether swarmd has taken the data from its machine, or is about to. From then on, no checkout replaces it. */
export function hasMoved(volume: ManagedVolume): volume is MovedVolume {
  const { directory, isHostPath, removed, awaitsRecovery, left } = volume;
  if (directory === undefined || isHostPath || removed) return false;
  return awaitsRecovery === true || isSameHome(directory.home, NO_HOME) || (left?.nodeIds.length ?? 0) > 0;
}

const movedIndex = reverseIndex('managedVolume', (one) =>
  hasMoved(one) ? ['', one.name, `stack ${one.stack}`] : [],
);

function moved(view: StateView, key: string): MovedVolume[] {
  if (view.count('managedVolume') === 0) return [];
  const isAbandoned = ({ name, nodeId }: ManagedVolume): boolean => {
    const records = view.derived(volumeIndex).records(name);
    return records.length > 0 && records.every((one) => one.abandoned === true || one.nodeId !== nodeId);
  };
  return [...view.derived(movedIndex).ids.get(key)]
    .sort()
    .flatMap((id) => view.get('managedVolume', id) ?? [])
    .filter(hasMoved)
    .filter((one) => !isAbandoned(one));
}

export function allMovedDirectories(view: StateView): MovedVolume[] {
  return moved(view, '');
}

/** @param names the stack's named volumes. One that was first moved after `down` has no stack. */
export function movedDirectories(
  view: StateView,
  stack: string,
  names: readonly string[] = [],
): MovedVolume[] {
  return [...new Set([`stack ${stack}`, ...names].flatMap((key) => moved(view, key)))];
}

/** Whether an `up` on another machine has put its own directory in the place of the record's. */
export function isOfOtherCheckout(
  view: StateView,
  record: VolumeLocation,
  { name, directory }: LocalVolume,
): boolean {
  if (record.directory === undefined || !isBindName(name) || moved(view, name).length > 0) return false;
  return directory === undefined || !isSameHome(directory.home, record.directory.home);
}

/** The task's spec for its node: away from home, binds become volumes and copies. */
export function specOnNode(view: StateView, task: Task): TaskSpec {
  const spec = withDirectoriesMounted(view, task);
  return spec.placement.copies ? withCopiesMounted(spec, view.get('node', task.nodeId)) : spec;
}

/** Whether a spec's directory is a bind on the node. A rollback may bring back an earlier checkout's home. */
export function isBoundOn(view: StateView, own: Directory, node: ClusterNode | undefined): boolean {
  return [own, ...moved(view, own.name).map((one) => one.directory)].every(({ home }) => isHome(home, node));
}

/** Only the directories that are at home there remain, and remain binds. */
function withDirectoriesMounted(view: StateView, { spec, nodeId, serviceAnnotations }: Task): TaskSpec {
  const { directories } = spec.placement;
  if (directories === undefined) return spec;
  const node = view.get('node', nodeId);
  const atHome = directories.filter((own) => isBoundOn(view, own, node));
  if (atHome.length === directories.length) return spec;
  const labels = { [STACK_LABEL]: serviceAnnotations.labels[STACK_LABEL] ?? '' };
  const substituted = mapMounts(spec, (mount) => {
    const directory = directoryAt(spec, mount);
    return directory === undefined || atHome.includes(directory)
      ? mount
      : volumeMountOf(mount, directory, labels);
  });
  return withDirectoriesOf(substituted, atHome);
}

/** The services that see a directory on its home node through a bind which does not follow it elsewhere. */
export function stayingBinds(
  view: StateView,
  directory: Directory | undefined,
  nodeId: NodeId,
): { readonly service: Service; readonly path: string }[] {
  const node = view.get('node', nodeId);
  if (directory === undefined || !isHome(directory.home, node)) return [];
  const follows = (one?: Directory): boolean =>
    one !== undefined && (one.name === directory.name || !isHome(one.home, node));
  const running = new Set([...view.tasksOfNode(nodeId)].filter(isLive).map(({ serviceId }) => serviceId));
  return [...view.all('service')].flatMap((service) => {
    const { id, spec, pendingDelete } = service;
    if (pendingDelete || !(running.has(id) || isPinnedTo(spec.task, nodeId))) return [];
    const path = allMounts(spec.task)
      .flatMap((one) => (follows(directoryAt(spec.task, one)) ? [] : (boundPath(one) ?? [])))
      .find((one) => !isOfSystem(one) && overlaps(one, directory.path));
    return path === undefined ? [] : { service, path };
  });
}
