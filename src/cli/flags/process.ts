/** Flags and warnings for services of the process runtime. */
import type { ServiceSpec, TaskSpec } from '../../model/spec.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import type { FlagReader } from './values.ts';
import { printError } from '../output/format.ts';

/** `task` with `--api-access` applied. Off is stored as absent, so that it does not count as a change. */
export function withApiAccess(flags: FlagReader, task: TaskSpec): TaskSpec {
  const { apiAccess, ...rest } = task;
  return (flags.bool('api-access') ?? apiAccess) === true ? { ...rest, apiAccess: true } : rest;
}

/** Warns about each of these services whose processes would run as root. */
export async function warnOfRootProcesses(
  cli: CliEnv,
  api: ApiConnection,
  services: readonly ServiceSpec[],
): Promise<void> {
  const processes = services.filter(({ task }) => task.runtime === 'process');
  if (processes.length === 0) return;
  const { spec } = await api.call('cluster.inspect', {}, { signal: cli.interrupt });
  for (const { name, task } of processes) {
    const user = task.container.user || spec.defaultProcessUser;
    if (user === undefined) {
      printError(
        cli,
        `warning: service ${name} names no user, so its processes run as root on every node where swarmd does; set its user, or a default with "swarmd swarm update --default-process-user USER"`,
      );
    } else if (/^(root|0+)(:|$)/.test(user)) {
      printError(
        cli,
        `warning: the processes of service ${name} run as root, with full control of their nodes; set another user unless they need that`,
      );
    }
  }
}
