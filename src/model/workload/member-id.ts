/** How a runtime names the containers of a pod. */
import { hash } from 'node:crypto';
import { ID_LENGTH, type TaskId } from '../ids.ts';

/** The name of the container that only holds a pod's namespaces. No container of a spec can have it. */
export const PAUSE = '_pause';

/** The runtime's id for a container of a pod. The main container, named '', has the task's id. */
export function memberId({ taskId }: { readonly taskId: TaskId }, name: string): TaskId {
  return name === '' ? taskId : (hash('sha256', `${taskId}/${name}`).slice(0, ID_LENGTH) as TaskId);
}
