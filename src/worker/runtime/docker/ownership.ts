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

type Info = Dockerode.ContainerInspectInfo;
type Labels = Readonly<Record<string, string>> | null | undefined;

const UNSTARTED = /\.after-\d+$/;

/** Undefined for a container that is no task's. */
export function taskOfContainer(name: string | undefined, labels: Labels): string | undefined {
  const { [TASK_LABEL]: creator, 'com.docker.swarm.task.name': firstName = '' } = labels ?? {};
  if (!creator || !firstName.endsWith(creator)) return creator;
  const [slot, now] = [firstName.slice(0, -creator.length), name?.replace(/^\//, '') ?? ''];
  return (now.startsWith(slot) ? parseId(now.slice(slot.length).replace(UNSTARTED, '')) : null) ?? creator;
}

export function taskOfListed({
  Names,
  Labels,
}: {
  readonly Names: readonly string[];
  readonly Labels: Labels;
}): string | undefined {
  // A link adds a name of the form /other/alias.
  return taskOfContainer(
    Names.find((name) => name.lastIndexOf('/') <= 0),
    Labels,
  );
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
