/** `compose exec` and `compose cp`. */
import { Option } from 'commander';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import type { CliEnv } from '../../context.ts';
import { isKept } from '../../../model/slots/kept-container.ts';
import type { Lookup } from '../../../stacks/compose/substitute.ts';
import { type ProjectFlags, projectVariables } from '../../../projects/find.ts';
import { copyIn, copyOut, parseCopyEnd } from '../copy.ts';
import { DETACH_KEYS, exec } from '../exec.ts';
import { hasStarted, INDEX_FLAG, runningTasks } from './deployed.ts';
import { guardFiles } from './files-guard.ts';
import { taskToEnter } from './containers.ts';
import { workspaceOf } from '../stack/compose-files.ts';

export interface SessionFlags {
  readonly interactive: boolean;
  readonly tty: boolean;
  readonly env: readonly string[];
  readonly user?: string;
  readonly workdir?: string;
}

/** Adds the flags that `exec` and `run` share. */
export function withSessionFlags(command: SwarmdCommand): SwarmdCommand {
  return command
    .flag('-i, --interactive', 'forward standard input (default)', true)
    .option('-t, --tty', 'allocate a pseudo-terminal if input and output are terminals (default)')
    .flag('-T, --no-tty', 'allocate no pseudo-terminal', true)
    .addOption(new Option('--no-TTY').hideHelp())
    .on('option:no-TTY', () => command.setOptionValue('tty', false))
    .list('-e, --env <NAME[=VALUE]>', 'set an environment variable')
    .value('-u, --user <user[:group]>', 'user to run as')
    .value('-w, --workdir <dir>', 'working directory inside the container')
    .stopAtOperand();
}

/** A name without a value gets the project's value, or is dropped. */
export function withValues(variables: Lookup, entries: readonly string[]): string[] {
  return entries.flatMap((entry) => {
    if (entry.includes('=')) return entry;
    const value = variables(entry);
    return value === undefined ? [] : `${entry}=${value}`;
  });
}

export function sessionFlagsOf(cli: CliEnv, command: SwarmdCommand): SessionFlags {
  const flags = command.opts<SessionFlags>();
  return { ...flags, tty: flags.tty && cli.terminal.isTty && cli.terminal.isInputTty === true };
}

export function registerProjectExec(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('exec', 'run a command in a running service')
    .argument('<service>', 'name in the compose file')
    .argument('<command...>', 'command and arguments')
    .flag('-d, --detach', 'start the command in the background')
    .value(...INDEX_FLAG);
  runWithApi(withSessionFlags(command), run, async (api, cli, [key = '', ...words]) => {
    await guardFiles(cli, api, command);
    const task = await taskToEnter(cli, api, command, key);
    const flags = sessionFlagsOf(cli, command);
    const env = flags.env.every((entry) => entry.includes('='))
      ? flags.env
      : withValues(await projectVariables(workspaceOf(cli), command.opts<ProjectFlags>()), flags.env);
    return await exec(cli, command, () => Promise.resolve(task.id), words, {
      ...flags,
      env,
      detachKeys: DETACH_KEYS,
    });
  });
}

export function registerProjectCopy(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('cp', "copy files to all of a service's replicas, or from its first")
    .argument('<source>', 'SERVICE:PATH or PATH; - is a tar archive from standard input')
    .argument('<target>', 'PATH or SERVICE:PATH; - is a tar archive to standard output')
    .value(...INDEX_FLAG);
  runWithApi(command, run, async (api, cli, [source = '', target = '']) => {
    const [from, to] = [parseCopyEnd(source), parseCopyEnd(target)];
    const usage = (message: string): Error => new UsageError(message, fullName(command), 1);
    if ((from.ref === null) === (to.ref === null))
      throw usage('one path must be in a service (SERVICE:PATH) and the other on this machine');
    if (to.ref !== null) await guardFiles(cli, api, command);
    const tasks = await runningTasks(
      cli,
      api,
      command,
      from.ref ?? to.ref ?? '',
      (task) => hasStarted(task) || isKept(task),
    );
    if (source === '-' && tasks.length > 1)
      throw usage('standard input can go to one replica only; name it with --index');
    if (from.ref !== null) await copyOut(cli, api, tasks[0].id, from.path, to.path);
    else
      for (const { id, spec } of tasks)
        await copyIn(cli, api, from.path, id, to.path, { keepsOwners: spec.runtime === 'docker' });
  });
}
