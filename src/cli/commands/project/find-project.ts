/** The flags that name a project, and the project that they find on this machine. */
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import type { CliEnv } from '../../context.ts';
import { type Project, type ProjectFlags, readProject, withPwd } from '../../../projects/find.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiCaller } from '../../../projects/ports.ts';
import { withApi } from '../../connection/host.ts';
import { workspaceOf } from '../stack/compose-files.ts';
import { chosenName } from '../../flags/inherited.ts';
import { inLogicalDirectory } from './logical-directory.ts';

export function withProjectFlags(command: SwarmdCommand, fileFlag = '-f, --file <file>'): SwarmdCommand {
  return command
    .list(fileFlag, 'compose file; several are merged (default: compose.yaml and its override)')
    .value('-p, --project-name <name>', "name of the stack (default: the file's `name`, or its directory's)")
    .list('--env-file <file>', 'file of variables for the compose files (default: .env)');
}

/** A command reads its files once, because one of them may be a pipe. */
const projects = new WeakMap<SwarmdCommand, Promise<Project>>();

/** Reads the project's files. Throws COMPOSE if there are none. */
export function findProject(cli: CliEnv, command: SwarmdCommand): Promise<Project> {
  return projects.getOrInsertComputed(command, () => readProjectOf(cli, command));
}

/** Null if there is no compose file. */
export async function projectIfAny(cli: CliEnv, command: SwarmdCommand): Promise<Project | null> {
  try {
    return await findProject(cli, command);
  } catch (error) {
    if (error instanceof SwarmdError && error.details['hasFiles'] === false) return null;
    throw error;
  }
}

/** The environment in which the command finds its project: with links in `cwd` if those name it. */
export async function withProjectDirectory(cli: CliEnv, command: SwarmdCommand): Promise<CliEnv> {
  let stdin: ReturnType<CliEnv['readStdin']> | undefined;
  const once: CliEnv = { ...cli, readStdin: () => (stdin ??= cli.readStdin()) };
  const { cwd } = await inLogicalDirectory(workspaceOf(once), command.opts<ProjectFlags>(), (work) =>
    withApi(command, cli, work).catch((error: unknown) => {
      // These also work without a daemon, and a caller has nothing deployed in a stack that it may not see.
      if (['config', 'build'].includes(command.name()) || hasCode(error, 'PERMISSION_DENIED')) return false;
      throw error;
    }),
  );
  return { ...once, cwd };
}

async function readProjectOf(cli: CliEnv, command: SwarmdCommand): Promise<Project> {
  const flags = command.opts<ProjectFlags>();
  const isElsewhere = flags.projectDirectory !== undefined && flags.file.length === 0;
  const once = workspaceOf(await withProjectDirectory(cli, command));
  if (!isElsewhere && cli.env['PWD'] !== undefined) return await readProject(once, flags);
  const { chooseReading } = await import('../../../compat/cli/former-scopes.ts');
  return await chooseReading(cli, command, isElsewhere ? 'dotEnv' : 'pwd', (isFormer) =>
    readProject(isFormer ? once : withPwd(once), flags, isFormer),
  );
}

/** The project of the working directory, for a command without a project's flags. */
export async function findNearestProject(cli: CliEnv, api: ApiCaller): Promise<Project> {
  const flags = { file: [], envFile: [] };
  return await readProject(
    withPwd(await inLogicalDirectory(workspaceOf(cli), flags, (work) => work(api))),
    flags,
  );
}

/** Reads no more than the name, so that a project whose variables are missing can still be operated and removed. */
export async function projectName(
  cli: CliEnv,
  command: SwarmdCommand,
  found: Project | null = null,
): Promise<string> {
  const named = chosenName(cli, command);
  if (named !== undefined) return named;
  const { readStackName } = await import('../../../stacks/compose/load-stack.ts');
  return readStackName((found ?? (await findProject(cli, command))).input);
}
