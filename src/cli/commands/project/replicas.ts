/** What the commands on a project's containers share. */
import { errorMessage } from '../../../base/errors.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import type { Task } from '../../../model/objects.ts';
import { composeName } from '../../../model/stack/compose-names.ts';
import { isBetweenRuns } from '../../../model/status/restarts.ts';
import { nextPage } from '../../connection/long-poll.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError, printWarnings } from '../../output/format.ts';
import { POLL_MS } from '../../wait/poll.ts';
import { type DeployedProject, hasStarted } from './deployed.ts';
import { clusterDigest, shownName } from '../../../model/images/reference.ts';
import { familiarImage } from '../../../model/summary/texts.ts';
import { sleep } from '../../../base/clock.ts';
import { isStopped } from '../../../model/task-state.ts';
import { engineHolds, oncePrinter } from '../../output/engine-holds.ts';
import { lastingWarnings } from '../../output/rows.ts';

const CALLS_MAX = 8;

export function containerName({ all }: DeployedProject, task: Task): string {
  return composeName(task, all.find(({ id }) => id === task.serviceId)?.spec);
}

/** The name of the task's image, without its digest and the prefix of a cluster image. */
export function imageOf({ spec }: Task): string {
  const { image } = spec.container;
  return familiarImage(clusterDigest(image) === null ? image : shownName(image));
}

/** The tasks whose containers run, by service. */
export function runningContainers({ services, tasks }: DeployedProject): Task[] {
  const running = tasks.filter((task) => hasStarted(task) && !isBetweenRuns(task.spec, task.status));
  return services.flatMap(({ id }) => running.filter(({ serviceId }) => serviceId === id));
}

/** The stack's tasks. It outlasts a restart of the daemon. */
export function pollTasks(cli: CliEnv, api: ApiConnection, stack: string): Promise<Task[]> {
  return nextPage(cli, cli.interrupt, () => api.call('task.list', { service: null, node: null, stack }));
}

/** Waits until the replicas that a scale-down removes have stopped, except on nodes that are down. */
export async function awaitScaleDown(cli: CliEnv, api: ApiConnection, stack: string): Promise<void> {
  const printOnce = oncePrinter(cli);
  while (!cli.interrupt.aborted) {
    const left = (await pollTasks(cli, api, stack)).filter(
      (task) => task.desiredState === 'remove' && !isStopped(task),
    );
    const nodes = (await api.call('node.list', {})).filter(({ status }) => status.state !== 'down');
    if (!nodes.some(({ id }) => left.some(({ nodeId }) => nodeId === id))) return;
    printOnce(engineHolds(nodes, left));
    await sleep(cli.clock, POLL_MS, cli.interrupt);
  }
}

/** Calls `work` for all tasks, and returns its results in order. A failure is printed, and stops no other call. */
export async function forContainers<T>(
  cli: CliEnv,
  project: DeployedProject,
  tasks: readonly Task[],
  work: (task: Task) => Promise<T>,
): Promise<{ readonly results: ReadonlyMap<Task, T>; readonly exitCode: number }> {
  const calls = new Semaphore(CALLS_MAX);
  const attempt = async (task: Task): Promise<[Task, T][]> => {
    try {
      return [[task, await calls.run(cli.interrupt, () => work(task))]];
    } catch (error) {
      cli.interrupt.throwIfAborted();
      printError(cli, `Error: ${containerName(project, task)}: ${errorMessage(error)}`);
      return [];
    }
  };
  const results = new Map((await Promise.all(tasks.map(attempt))).flat());
  return { results, exitCode: results.size === tasks.length ? 0 : 1 };
}

/** People restart or signal a service to apply an edit, which does not reach a task on a copy of its binds. */
export function warnOfCopies(cli: CliEnv, tasks: readonly Task[]): void {
  printWarnings(cli, new Set(tasks.filter(({ spec }) => spec.placement.copies).flatMap(lastingWarnings)));
}
