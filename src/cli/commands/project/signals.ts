/** `compose kill`, `pause` and `unpause`. */
import { sleep } from '../../../base/clock.ts';
import type { Task } from '../../../model/objects.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { exitsBetween, signalEffectMs } from '../../../model/status/exits.ts';
import { isLive, isStopped } from '../../../model/task-state.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError, printLine } from '../../output/format.ts';
import { POLL_MS } from '../../wait/poll.ts';
import { isFrozen } from '../stack/paused.ts';
import { containerName, forContainers, pollTasks, runningContainers, warnOfCopies } from './replicas.ts';
import { type DeployedProject, findDeployed, narrowed, SERVICES_ARGUMENT } from './deployed.ts';
import { guardFiles } from './files-guard.ts';
import { canStop, stop as stopServices } from './lifecycle.ts';
import { findDeclared } from './declared.ts';

const KILL = /^(?:(?:SIG)?KILL|9)$/i;
/** How long a node gets to report a pause. */
const REPORT_MS = 10_000;

export function registerSignals(compose: SwarmdCommand, run: Run): void {
  const kill = compose
    .sub('kill', 'send a signal to services; one that it ends stays down until "start" or "up"')
    .argument(...SERVICES_ARGUMENT)
    .value('-s, --signal <signal>', 'name or number', 'SIGKILL')
    .flag('--force', 'go on even if anonymous volumes may be lost')
    .flag('--remove-orphans', 'with -f, also signal the services that are not in those files');
  runWithApi(kill, run, async (api, cli, keys) => {
    const {
      signal,
      force = false,
      removeOrphans,
    } = kill.opts<{ signal: string; force?: boolean; removeOrphans?: boolean }>();
    await guardFiles(cli, api, kill);
    const project = await (removeOrphans && keys.length === 0 ? findDeployed : findDeclared)(
      cli,
      api,
      kill,
      keys,
    );
    if (project.tasks.every(isStopped)) return printError(cli, 'No container to kill');
    return await (KILL.test(signal)
      ? killServices(cli, api, project, force)
      : signalServices(cli, api, project, signal, force));
  });
  for (const [kind, description] of [
    ['pause', 'freeze the containers of services'],
    ['unpause', 'let paused containers go on'],
  ] as const) {
    const command = compose.sub(kind, description).argument(...SERVICES_ARGUMENT);
    runWithApi(command, run, async (api, cli, keys) => {
      await guardFiles(cli, api, command);
      const found = await findDeclared(cli, api, command, keys);
      return await setPaused(
        cli,
        api,
        narrowed(found, ({ spec }) => keys.length > 0 || !isOneOff(spec)),
        kind,
      );
    });
  }
}

function send(api: ApiConnection, { id: ref }: Task, signal: string): Promise<unknown> {
  return api.call('task.control', { ref, action: { kind: 'signal', signal } });
}

/** Kills the containers, and stops their services so that nothing starts them again. */
export async function killServices(
  cli: CliEnv,
  api: ApiConnection,
  project: DeployedProject,
  force = false,
): Promise<number> {
  const tasks = project.tasks.filter((task) => !isStopped(task));
  const active = narrowed(
    project,
    ({ id, launch }) => !launch && tasks.some(({ serviceId }) => serviceId === id),
  );
  // What cannot be stopped would only start again.
  const doomed = narrowed({ ...active, tasks }, (one) => canStop(one) || isOneOff(one.spec)).tasks;
  // Where the signal fails, as on an older node, the stop ends the container.
  const kill = (): Promise<unknown> => Promise.allSettled(doomed.map((task) => send(api, task, 'SIGKILL')));
  return await stopServices(cli, api, active, { timeout: '0', force, kill });
}

/** As under Docker, no restart policy undoes the signal: a service is stopped if it ends all its containers. */
async function signalServices(
  cli: CliEnv,
  api: ApiConnection,
  project: DeployedProject,
  signal: string,
  force: boolean,
): Promise<number> {
  const running = runningContainers(project);
  const { results, exitCode } = await forContainers(cli, project, running, (task) => send(api, task, signal));
  for (const task of results.keys()) printLine(cli, `Sent ${signal} to ${containerName(project, task)}`);
  warnOfCopies(cli, running);
  const keepDown = async ({ id, spec }: DeployedProject['services'][number]): Promise<void> => {
    const own = running.filter(({ serviceId }) => serviceId === id);
    const { container, restart } = spec.task;
    if (own.length === 0 || !own.every((task) => results.has(task)) || restart.condition === 'none') return;
    const limitMs = signalEffectMs(signal, container);
    const haveExited = (now: readonly Task[]): boolean => exitsBetween(own, now).length === now.length;
    if (await reaches(cli, api, project.stack, own, limitMs, haveExited))
      await stopServices(
        cli,
        api,
        narrowed(project, (one) => one.id === id),
        { force },
      );
  };
  await Promise.all(project.services.map(keepDown));
  return exitCode;
}

async function setPaused(
  cli: CliEnv,
  api: ApiConnection,
  project: DeployedProject,
  kind: 'pause' | 'unpause',
): Promise<number> {
  const pauses = kind === 'pause';
  const running = runningContainers(project);
  // If only some containers are paused, resuming those is a success.
  const tasks = !pauses && running.some(isFrozen) ? running.filter(isFrozen) : running;
  const { results, exitCode } = await forContainers(cli, project, tasks, ({ id: ref }) =>
    api.call('task.control', { ref, action: { kind } }),
  );
  // The script's next command may be "ps".
  await reaches(cli, api, project.stack, [...results.keys()], REPORT_MS, (now) =>
    now.filter(isLive).every(({ status }) => (status.container?.paused === true) === pauses),
  );
  for (const task of results.keys())
    printLine(cli, `${pauses ? 'Paused' : 'Unpaused'} ${containerName(project, task)}`);
  return exitCode;
}

/** Whether those of `tasks` that still exist meet the condition within the limit. */
async function reaches(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  tasks: readonly Task[],
  limitMs: number,
  isMet: (now: readonly Task[]) => boolean,
): Promise<boolean> {
  const ids = new Set(tasks.map(({ id }) => id));
  const deadlineMs = cli.clock.monotonicMs() + limitMs;
  while (!isMet((await pollTasks(cli, api, stack)).filter(({ id }) => ids.has(id)))) {
    if (cli.clock.monotonicMs() >= deadlineMs) return false;
    await sleep(cli.clock, POLL_MS, cli.interrupt);
  }
  return true;
}
