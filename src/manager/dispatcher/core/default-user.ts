/** PURE: the cluster's default user for process tasks. It is applied on dispatch, so workers of any version honor it. */
import type { Task } from '../../../model/objects.ts';
import type { StateView } from '../../state/view.ts';

/** The task as its node receives it. A node reads the user once, when it creates the task. */
export function withDefaultUser(view: StateView, task: Task): Task {
  const { runtime, container } = task.spec;
  if (runtime !== 'process' || (container.user ?? '') !== '') return task;
  const [cluster] = view.all('cluster');
  const user = cluster?.spec.defaultProcessUser;
  return user === undefined ? task : { ...task, spec: { ...task.spec, container: { ...container, user } } };
}
