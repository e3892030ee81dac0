/** Lets `exec` and `logs` take a container's name or id where they take a service. */
import type { Task } from '../../../model/objects.ts';
import { currentTasks, findContainer, projectContainers } from '../../../model/stack/compose-names.ts';
import { originOf } from '../../../model/stack/one-off.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { type DeployedProject, findDeployed, hasStarted, indexOf, keyOf, notRunning } from './deployed.ts';
import { nameOf } from '../../../projects/find.ts';
import { isBetweenRuns } from '../../../model/status/restarts.ts';

/** The task of the container that `ref` names, unless a service has that name. */
export function containerTask({ stack, all, tasks }: DeployedProject, ref: string): Task | undefined {
  if (all.some(({ spec }) => keyOf(stack, spec.name) === ref)) return undefined;
  const services = new Map(all.map((one) => [one.id, one]));
  return findContainer(
    projectContainers(tasks, ({ serviceId }) => services.get(serviceId)),
    ref,
  )?.task;
}

/** A replica of the service, or else a one-off of it; or the container of that name. Throws unless it runs. */
export async function taskToEnter(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  ref: string,
): Promise<Task> {
  const index = indexOf(command);
  const project = await findDeployed(cli, api, command, []);
  const { stack, all, tasks } = project;
  const container = containerTask(project, ref);
  const ofService = (name: string): Task[] => [
    ...currentTasks(tasks.filter(({ serviceAnnotations }) => serviceAnnotations.name === name)),
    ...tasks.filter(({ serviceAnnotations }) => originOf(serviceAnnotations) === name),
  ];
  const names = all.flatMap(({ spec }) => [spec.name, originOf(spec) ?? spec.name]);
  const candidates = container === undefined ? ofService(nameOf(stack, names, ref)) : [container];
  const found = candidates.find(
    (task) =>
      hasStarted(task) && !isBetweenRuns(task.spec, task.status) && (index === null || task.slot === index),
  );
  if (found !== undefined) return found;
  throw notRunning(container === undefined ? 'service' : 'container', ref, index);
}
