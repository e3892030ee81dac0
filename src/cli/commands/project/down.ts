/** `swarmd down`: removes the stack of the Compose project in the working directory. */
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { loadSources } from '../stack/compose-files.ts';
import { removeExisting } from '../stack/remove.ts';
import { announceVolumes, deleteVolumes } from './delete-volumes.ts';
import {
  findProject,
  type Project,
  type ProjectFlags,
  projectName,
  withProjectFlags,
} from './find-project.ts';
import { withOtherFlags } from './other-flags.ts';
import { applyTimeout, STOP_TIMEOUT } from './stop-timeout.ts';

export function registerDown(program: SwarmdCommand, run: Run): void {
  const command = program.sub(
    'down',
    'remove the stack of the compose file in this directory; its volumes stay, unless -v',
  );
  withOtherFlags(withProjectFlags(command))
    .allowExcessArguments()
    .value('-t, --timeout <seconds>', STOP_TIMEOUT)
    .oneOf('--rmi <type>', 'only warns: nodes remove unused images themselves', ['local', 'all'])
    .flag('--remove-orphans', 'has no effect: all services of the stack are removed')
    .flag('-v, --volumes', "also delete the project's volumes on all nodes, except external and shared ones");
  withConnectionFlags(command).run(run, (_args, self) => down(run.cli, self));
}

async function down(cli: CliEnv, command: SwarmdCommand): Promise<number> {
  const flags = command.opts<
    ProjectFlags & { readonly volumes?: boolean; readonly timeout?: string; readonly rmi?: string }
  >();
  if (command.args.length > 0)
    throw new UsageError(
      '"down" removes the whole project; for one service, use "swarmd compose stop SERVICE" or "swarmd service rm"',
      fullName(command),
      1,
    );
  if (flags.rmi !== undefined)
    printError(cli, 'warning: --rmi removes no image; see "swarmd image ls" for those that were built');
  const project = await projectOf(cli, flags, flags.volumes === true);
  const name = await projectName(cli, flags, project);
  const plan =
    project && flags.volumes === true ? await loadSources(cli, project.input, project.files) : null;
  const disabled = plan?.disabledServices ?? (project ? await disabledServices(project) : []);
  return await withApi(command, cli, async (api) => {
    const volumes = flags.volumes === true ? await announceVolumes(cli, api, name, plan) : [];
    const deployed = disabled.length === 0 ? [] : await api.call('service.list', { stack: name });
    const extra = disabled.filter((one) => deployed.some(({ spec }) => spec.name === one));
    if (extra.length > 0)
      printError(
        cli,
        `warning: unlike under Compose, the services of inactive profiles are removed too: ${extra.join(', ')}`,
      );
    if (flags.timeout !== undefined) await applyTimeout(cli, api, name, flags.timeout);
    const isRemoved = await removeProject(cli, api, name, volumes.length === 0);
    return (await deleteVolumes(cli, api, name, volumes)) && isRemoved ? 0 : 1;
  });
}

/** Null for a project that is only named: there is no compose file, or the command can do without it. */
async function projectOf(cli: CliEnv, flags: ProjectFlags, deletesVolumes: boolean): Promise<Project | null> {
  const isNamed = flags.projectName !== undefined;
  if (isNamed && !deletesVolumes && flags.file.includes('-')) return null;
  return await findProject(cli, flags).catch((error: unknown) => {
    if (isNamed && (!deletesVolumes || (flags.file.length === 0 && hasCode(error, 'COMPOSE')))) return null;
    throw error;
  });
}

/** The services without an active profile. Files that do not load name none, and must not prevent the removal. */
async function disabledServices({ input }: Project): Promise<readonly string[]> {
  const { loadStack } = await import('../../../stacks/compose/load-stack.ts');
  try {
    return loadStack(input).disabledServices;
  } catch (error) {
    if (error instanceof SwarmdError) return [];
    throw error;
  }
}

async function removeProject(
  cli: CliEnv,
  api: ApiConnection,
  name: string,
  keepsData: boolean,
): Promise<boolean> {
  try {
    return await removeExisting(cli, api, name, false, keepsData);
  } catch (error) {
    if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') throw error;
    // Scripts run "down" before "up", and Compose lets that succeed.
    printError(cli, `warning: stack ${name} is not deployed`);
    return true;
  }
}
