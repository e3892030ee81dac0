/** Finds the deployed services and tasks of a project by the names that its files use. */
import { failedPrecondition } from '../../../base/errors.ts';
import type { ServiceView } from '../../../model/api.ts';
import type { Task } from '../../../model/objects.ts';
import { isLive } from '../../../model/task-state.ts';
import { isStoppedService, startsNoTask, STOPPED_LABEL } from '../../../model/stack/stopped.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import { groupSlots } from '../../../model/slots/slot.ts';
import { naturalCompare } from '../../../presentation/format.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { projectName } from './find-project.ts';
import { hasStarted, keyOf } from '../../../model/stack/compose-names.ts';
import { nameOf } from '../../../projects/find.ts';

export { hasStarted, keyOf };

export const SERVICES_ARGUMENT = ['[service...]', 'names in the compose file (default: all)'] as const;
export const INDEX_FLAG = ['--index <number>', 'the replica, from 1'] as const;

export { STOPPED_LABEL };

export interface DeployedProject {
  readonly stack: string;
  readonly all: readonly ServiceView[];
  /** Those that the command names, or else all. */
  readonly services: readonly ServiceView[];
  /** The tasks of `services`, by slot, the newest first. */
  readonly tasks: readonly Task[];
}

export async function findDeployed(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  keys: readonly string[],
): Promise<DeployedProject> {
  const stack = await projectName(cli, command);
  const project = await readDeployed(api, stack);
  const names = project.all.map(({ spec }) => spec.name);
  const wanted = keys.length === 0 ? names : keys.map((key) => nameOf(stack, names, key));
  return narrowed(project, ({ spec }) => wanted.includes(spec.name));
}

/** The whole project, with the tasks of services that have just been removed. Null reads the whole cluster. */
export async function readDeployed(api: ApiConnection, stack: string | null): Promise<DeployedProject> {
  const [all, tasks] = await Promise.all([
    api.call('service.list', { stack }),
    api.call('task.list', { service: null, node: null, stack }),
  ]);
  return {
    stack: stack ?? '',
    all,
    services: all.toSorted((a, b) => naturalCompare(a.spec.name, b.spec.name)),
    tasks: tasks.toSorted((a, b) => a.slot - b.slot || b.meta.createdAt - a.meta.createdAt),
  };
}

/** The project with only some of its selected services. */
export function narrowed(
  project: DeployedProject,
  keeps: (service: ServiceView) => boolean,
): DeployedProject {
  const services = project.services.filter(keeps);
  const ids = new Set(services.map(({ id }) => id));
  return { ...project, services, tasks: project.tasks.filter(({ serviceId }) => ids.has(serviceId)) };
}

/** Whether the service was stopped or has ended. */
export function isStartable({ id, spec }: ServiceView, tasks: readonly Task[]): boolean {
  const own = tasks.filter(({ serviceId }) => serviceId === id);
  if (startsNoTask(spec) || isStoppedService(spec)) return true;
  return !spec.schedule && !own.some(isLive) && (own.length > 0 || STOPPED_LABEL in spec.labels);
}

/** Whether a replica has ended and is not restarted. Others may run. */
export function hasFinishedSlot(service: ServiceView, tasks: readonly Task[]): boolean {
  const own = tasks.filter(({ serviceId }) => serviceId === service.id);
  return !isJob(service.spec) && groupSlots(service, own, false).some(({ finished }) => finished !== null);
}

export function indexOf(command: SwarmdCommand): number | null {
  const { index } = command.opts<{ index?: string }>();
  if (index === undefined) return null;
  if (/^[1-9]\d{0,8}$/.test(index)) return Number(index);
  throw new UsageError(`--index takes a number from 1, not "${index}"`, fullName(command));
}

/** The running tasks of a service, or the one that `--index` names. Throws if there is none. */
export async function runningTasks(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  key: string,
  isUsable: (task: Task) => boolean = hasStarted,
): Promise<readonly [Task, ...Task[]]> {
  const index = indexOf(command);
  const { tasks } = await findDeployed(cli, api, command, [key]);
  const [first, ...others] = tasks.filter(
    (task) => isUsable(task) && (index === null || task.slot === index),
  );
  if (first !== undefined) return [first, ...others];
  throw notRunning('service', key, index);
}

/** The wording is Compose's, which scripts match. */
export function notRunning(kind: 'service' | 'container', name: string, index: number | null): Error {
  const replica = index === null ? '' : ` container #${index}`;
  return failedPrecondition(`${kind} "${name}" is not running${replica}; see "swarmd compose ps -a"`);
}
