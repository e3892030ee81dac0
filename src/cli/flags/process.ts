/** Warnings for services of the process runtime. */
import type { ServiceSpec } from '../../model/spec.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { printError } from '../output/format.ts';

/** Warns about each of these services whose processes would run as root. */
export async function warnOfRootProcesses(
  cli: CliEnv,
  api: ApiConnection,
  services: readonly ServiceSpec[],
): Promise<void> {
  const processes = services.filter(({ task }) => task.runtime === 'process');
  if (processes.length === 0) return;
  const { spec } = await api.call('cluster.inspect', {});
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
