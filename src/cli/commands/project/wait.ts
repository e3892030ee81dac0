/** `compose wait`. */
import { sleep } from '../../../base/clock.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import type { Task } from '../../../model/objects.ts';
import { currentTasks } from '../../../model/stack/compose-names.ts';
import { exitCodeOf, exitsBetween, isSameReplica } from '../../../model/status/exits.ts';
import { isStopped } from '../../../model/task-state.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import { POLL_MS } from '../../wait/poll.ts';
import { passStopHooks } from './remove.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printLine } from '../../output/format.ts';
import { removeExisting } from '../stack/remove.ts';
import { pollTasks } from './replicas.ts';
import type { DeployedProject } from './deployed.ts';
import { findDeclared } from './declared.ts';

export function registerProjectWait(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('wait', "wait until the containers of services exit, and return the last one's exit code")
    .argument('<service...>', 'names in the compose file')
    .flag('--down-project', 'then remove the project, as "down" does');
  runWithApi(command, run, async (api, cli, keys) => {
    const project = await findDeclared(cli, api, command, keys);
    if (project.tasks.length === 0) throw failedPrecondition(`no containers for project "${project.stack}"`);
    const exitCode = await awaitExits(cli, api, project);
    if (command.opts<{ downProject?: boolean }>().downProject !== true) return exitCode;
    if (!(await passStopHooks(cli, api, project.stack))) return exitCode || 1;
    return (await removeExisting(cli, api, project.stack, false)) ? exitCode : exitCode || 1;
  });
}

/** A container that has exited already counts, because `up` may return only after a short command has ended. */
async function awaitExits(cli: CliEnv, api: ApiConnection, project: DeployedProject): Promise<number> {
  const awaited = new Set(currentTasks(project.tasks).toSorted((a, b) => a.status.at - b.status.at));
  let [before, now] = [project.tasks, project.tasks];
  let exitCode = 0;
  const report = (replica: Task, { id, status }: Task, code: number): void => {
    printLine(cli, `container "${status.container?.containerId || id}" exited with status code ${code}`);
    awaited.delete(replica);
    exitCode = code;
  };
  for (;;) {
    for (const { task, code, isReplaced } of exitsBetween(before, now)) {
      const replica = awaited.values().find((one) => isSameReplica(one, task));
      if (replica !== undefined && !isReplaced) report(replica, task, code);
    }
    for (const replica of awaited) {
      const own = now.filter((task) => isSameReplica(task, replica));
      const [last = replica] = currentTasks(own);
      if (own.every(isStopped)) report(replica, last, exitCodeOf(last));
    }
    if (awaited.size === 0) return exitCode;
    await sleep(cli.clock, POLL_MS, cli.interrupt);
    [before, now] = [now, await pollTasks(cli, api, project.stack)];
  }
}
