/**
 * Tells which task has a container (ADR 140). Labels cannot change, so they name the task that created it. A
 * task that takes the container over gives it its own name.
 *
 * Until that task starts it, the name ends with the time of the previous start, as in
 * `shop_db.1.TASK.after-1767225600000`. So even a new daemon does not take the exit of the earlier run
 * for the new task's.
 */
import type Dockerode from 'dockerode';
import { parseId, type TaskId } from '../../../model/ids.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';
import type { Task } from '../../../model/objects.ts';
import type { PodPlace, PodShape } from '../../types.ts';
import { taskName } from '../../../model/task-template.ts';
import { parseShape } from '../../core/pod.ts';
import { POD_LABEL } from './container-options.ts';

type Info = Dockerode.ContainerInspectInfo;
type Labels = Readonly<Record<string, string>> | null | undefined;

const UNSTARTED = /\.after-\d+$/;

/** What follows the service and the slot in a name that {@link inheritedName} made. */
const OWNER = /^(?<task>[a-z\d]+)(_.+\.(?<member>[a-z\d]{25}))?(\.after-\d+)?(\.partial)?$/;

/** The task that created the container, or the first containers of its pod. */
export function firstTaskOf(labels: Labels): TaskId | undefined {
  return parseId<TaskId>(labels?.['com.docker.swarm.task.name']?.split('.').at(-1) ?? '') ?? undefined;
}

/** A sidecar or an init container also has its own id in the name, so that the engine can search for it. */
export function inheritedName(task: Task, pod: PodPlace | undefined): string {
  if (pod === undefined || pod.name === '') return taskName(task);
  return `${taskName({ ...task, id: pod.shape.taskId })}_${pod.name}.${task.id}`;
}

/** The later task that the name shows, and the container's id within that task. */
function heirOf(name: string | undefined, labels: Labels): { task: TaskId; member: string } | null {
  const first = firstTaskOf(labels);
  const slot = first && labels?.['com.docker.swarm.task.name']?.slice(0, -first.length);
  const now = name?.replace(/^\//, '') ?? '';
  if (!slot || !now.startsWith(slot)) return null;
  const groups = OWNER.exec(now.slice(slot.length))?.groups;
  const task = parseId<TaskId>(groups?.['task'] ?? '');
  return task === null || task === first ? null : { task, member: groups?.['member'] ?? task };
}

/** Undefined for a container that is no task's. */
export function taskOfContainer(name: string | undefined, labels: Labels): string | undefined {
  const creator = labels?.[TASK_LABEL];
  return creator && (heirOf(name, labels)?.member ?? creator);
}

/** The pod to which the container belongs now; null if none. */
export function shapeOfContainer(name: string | undefined, labels: Labels): PodShape | null {
  const shape = parseShape(labels?.[POD_LABEL], labels?.[TASK_LABEL] as TaskId);
  return shape && { ...shape, taskId: heirOf(name, labels)?.task ?? shape.taskId };
}

/** A link adds a name of the form /other/alias. */
export function ownName(names: readonly string[]): string | undefined {
  return names.find((name) => name.lastIndexOf('/') <= 0);
}

export function taskOfListed({
  Names,
  Labels,
}: {
  readonly Names: readonly string[];
  readonly Labels: Labels;
}): string | undefined {
  return taskOfContainer(ownName(Names), Labels);
}

export function isOfOtherTask(taskId: TaskId, { Name, Config }: Info): boolean {
  return (taskOfContainer(Name, Config.Labels) ?? taskId) !== taskId;
}

/** The task after which the files and directories that the container mounts are named. */
export function creatorOf({ Config }: Info): TaskId {
  return Config.Labels[TASK_LABEL] as TaskId;
}

export function unstartedSuffix({ State }: Info): string {
  return `.after-${Math.max(0, Date.parse(State.StartedAt))}`;
}

/** Whether its task has taken the container over, and has not started it yet. */
export function isInherited(info: Info): boolean {
  return UNSTARTED.test(info.Name) && info.Name.endsWith(unstartedSuffix(info));
}

/** The name that the container gets once it has started; null if it has that name. */
export function startedName({ Name }: Info): string | null {
  return UNSTARTED.test(Name) ? Name.slice(1).replace(UNSTARTED, '') : null;
}
