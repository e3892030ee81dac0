/** `swarmd down`: removes the stack of the Compose project in the working directory. */
import { SwarmdError } from '../../../base/errors.ts';
import { type Run, type SwarmdCommand } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import type { CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { removeExisting } from '../stack/remove.ts';
import { findProject, type ProjectFlags, withProjectFlags } from './find-project.ts';

export function registerDown(program: SwarmdCommand, run: Run): void {
  const command = program.sub(
    'down',
    'remove the stack of the compose file in this directory; its volumes stay',
  );
  withProjectFlags(command)
    .flag('--remove-orphans', 'has no effect: all services of the stack are removed')
    .refuses({
      '-v, --volumes': 'swarmd never deletes data; use "docker volume rm" on the nodes',
    });
  withConnectionFlags(command).run(run, (_args, self) => down(run.cli, self));
}

async function down(cli: CliEnv, command: SwarmdCommand): Promise<number> {
  const name = await projectName(cli, command.opts<ProjectFlags>());
  try {
    return (await withApi(command, cli, (api) => removeExisting(cli, api, name, false))) ? 0 : 1;
  } catch (error) {
    if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') throw error;
    // Scripts run "down" before "up", and Compose lets that succeed.
    printError(cli, `warning: stack ${name} is not deployed`);
    return 0;
  }
}

/** Reads no more than the name, so that a project whose variables are missing can still be removed. */
async function projectName(cli: CliEnv, flags: ProjectFlags): Promise<string> {
  if (flags.projectName !== undefined) return flags.projectName;
  const { readStackName } = await import('../../../stacks/compose/load-stack.ts');
  return readStackName((await findProject(cli, flags)).input);
}
