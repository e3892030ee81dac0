/**
 * Tells specs of the directories that they mount: those of running tasks, and those that a rollback or an
 * older client brings. This is no update, so no task is replaced.
 */
import { basename } from 'node:path/posix';
import { type Service, STACK_LABEL, type Task } from '../../../model/objects.ts';
import { allMounts } from '../../../model/pod.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { isPinnedTo } from '../../../model/stack/project.ts';
import {
  boundPath,
  type Directory,
  isHome,
  overlaps,
  withDirectoriesOf,
  directoryAmong,
  directoryAt,
  mapMounts,
  pathInside,
  rebased,
} from '../../../model/volumes/directories.ts';
import { movedDirectories } from '../../state/directories.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { volumeIndex } from '../../state/volume-index.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  patchTask,
  updateService,
} from '../orchestrator/plan-builder.ts';
import { withTaskSpecs } from '../orchestrator/rejoined.ts';
import { deepEqual } from '../../../base/deep-equal.ts';

export function planDirectories(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    if (service.pendingDelete) continue;
    const next = withTaskSpecs(service, (spec) => completed(view, service, asEarlier(view, service, spec)));
    if (next !== service) updateService(builder, next);
    const { directories } = next.spec.task.placement;
    if (directories === undefined) continue;
    for (const task of view.tasksOfService(service.id)) {
      const spec = task.spec === next.spec.task ? task.spec : specFor(view, task, directories);
      if (spec !== task.spec) patchTask(builder, task, { spec });
    }
  }
  return finishPlan(builder);
}

/** The service already mounts what this adds, so it needs no further grant. */
function asEarlier(view: StateView, { spec: current }: Service, spec: TaskSpec): TaskSpec {
  const { directories } = current.task.placement;
  if (directories === undefined || spec === current.task) return spec;
  const moved = movedDirectories(view, current.labels[STACK_LABEL] ?? '');
  return keepMovedData(
    spec,
    current.task,
    directories.filter(({ name }) => moved.some((one) => one.name === name)),
  );
}

/** The target of a rollback, which may be from another checkout, with its binds led to the moved data. */
export function keepMovedData(target: TaskSpec, current: TaskSpec, moved: readonly Directory[]): TaskSpec {
  if (moved.length === 0) return target;
  const next = mapMounts(target, (mount) => {
    const own = directoryAt(target, mount);
    const same = moved.find(({ name }) => name === own?.name);
    if (own !== undefined && same !== undefined) return rebased(mount, own.path, same.path);
    // Without a name, only the target and the end of the path tell that it is the same bind.
    const now = allMounts(current).find((one) => one.target === mount.target && directoryAmong(moved, one));
    const [from, to] = [boundPath(mount), now && boundPath(now)];
    return from && to && basename(from) === basename(to) && own === undefined
      ? rebased(mount, from, to)
      : mount;
  });
  const others = (target.placement.directories ?? []).filter(
    ({ name, path }) => !moved.some((one) => one.name === name || pathInside(one.path, path) !== null),
  );
  const result = withDirectoriesOf(next, [...moved, ...others]);
  return deepEqual(result, target) ? target : result;
}

/** `first`, and those of `others` that have another name and other files. */
function merged(first: readonly Directory[], others: readonly Directory[]): Directory[] {
  const isNew = ({ name, path }: Directory): boolean =>
    !first.some((one) => one.name === name || overlaps(one.path, path));
  return [...first, ...others.filter(isNew)];
}

function completed(view: StateView, service: Service, spec: TaskSpec): TaskSpec {
  const bound = allMounts(spec).filter((one) => boundPath(one) !== undefined);
  if (bound.length === 0 || spec.runtime !== 'docker') return withDirectoriesOf(spec, []);
  const isWritten = ({ path }: Directory): boolean =>
    bound.some((one) => !one.readOnly && boundPath(one) === path);
  const moved = movedDirectories(view, service.spec.labels[STACK_LABEL] ?? '')
    .map(({ directory }) => directory)
    .filter((one) => !one.isFile || isWritten(one));
  const recorded = view
    .derived(volumeIndex)
    .ofService.get(service.spec.name)
    .flatMap(
      ({ directory, nodeId, abandoned }) => (!abandoned && isPinnedTo(spec, nodeId) && directory) || [],
    )
    .filter(isWritten);
  return withDirectoriesOf(spec, merged(spec.placement.directories ?? [], merged(moved, recorded)));
}

/** The mounts of a task that has a node must stay what they are there. */
function specFor(view: StateView, { spec, nodeId }: Task, directories: readonly Directory[]): TaskSpec {
  const { directories: own = [] } = spec.placement;
  const staysBound = ({ home }: Directory): boolean =>
    nodeId === '' || isHome(home, view.get('node', nodeId));
  return own.every(staysBound) ? withDirectoriesOf(spec, merged(directories.filter(staysBound), own)) : spec;
}
