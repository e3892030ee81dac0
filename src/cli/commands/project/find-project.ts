/** Finds the files, variables and name of a Compose project, by the rules of `docker compose`. */
import { statSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { SwarmdError } from '../../../base/errors.ts';
import type { LoadStackInput } from '../../../stacks/compose/load-stack.ts';
import { DEFAULT_FILES } from '../../../model/stack/file-names.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { Lookup } from '../../../stacks/compose/substitute.ts';
import type { CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { readSources, type StackFiles } from '../stack/compose-files.ts';
import type { TraefikFlag } from '../stack/traefik-labels.ts';

/** In the order in which Compose prefers them. */
const OVERRIDE_FILES = [
  'compose.override.yml',
  'compose.override.yaml',
  'docker-compose.override.yml',
  'docker-compose.override.yaml',
];

/** The flags that {@link withProjectFlags} adds. */
export interface ProjectFlags extends TraefikFlag {
  readonly file: readonly string[];
  readonly projectName?: string;
  readonly projectDirectory?: string;
  readonly compatibility?: boolean;
  readonly envFile: readonly string[];
  readonly profile?: readonly string[];
}

export interface Project {
  readonly input: LoadStackInput;
  readonly files: StackFiles;
}

export function withProjectFlags(command: SwarmdCommand): SwarmdCommand {
  return command
    .list('-f, --file <file>', 'compose file; several are merged (default: compose.yaml and its override)')
    .value('-p, --project-name <name>', "name of the stack (default: the file's `name`, or its directory's)")
    .list('--env-file <file>', 'file of variables for the compose files (default: .env)');
}

/** Reads the project's files. Throws COMPOSE if there are none. */
export async function findProject(cli: CliEnv, command: SwarmdCommand): Promise<Project> {
  const flags = command.opts<ProjectFlags>();
  const isElsewhere = flags.projectDirectory !== undefined && flags.file.length === 0;
  if (!isElsewhere && cli.env['PWD'] !== undefined) return await readProject(cli, flags);
  let stdin: ReturnType<CliEnv['readStdin']> | undefined;
  const once: CliEnv = { ...cli, readStdin: () => (stdin ??= cli.readStdin()) };
  const { chooseReading } = await import('../../../compat/cli/former-scopes.ts');
  return await chooseReading(cli, command, isElsewhere ? 'dotEnv' : 'pwd', (isFormer) =>
    readProject(isFormer ? once : withPwd(once), flags, isFormer),
  );
}

/** The project of the working directory, for a command without a project's flags. */
export function findNearestProject(cli: CliEnv): Promise<Project> {
  return readProject(withPwd(cli), { file: [], envFile: [] });
}

/** Files use `${PWD}`, which `sudo` and systemd do not set. */
function withPwd(cli: CliEnv): CliEnv {
  return { ...cli, env: { ...cli.env, PWD: cli.env['PWD'] ?? cli.cwd } };
}

/** @param isFormer read it as 0.3.0 did, and do not repeat the warnings of the present reading. */
async function readProject(cli: CliEnv, flags: ProjectFlags, isFormer = false): Promise<Project> {
  const { composeFile, directory, envFile } = await locate(cli, flags, isFormer);
  if (composeFile.length === 0)
    throw new SwarmdError(
      'COMPOSE',
      `no compose.yaml or docker-compose.yml in ${cli.cwd} or above; name the file with -f`,
    );
  const files = {
    composeFile,
    envFile,
    profile: flags.profile ?? [],
    traefikLabels: flags.traefikLabels === true,
  };
  const input = await readSources(cli, null, files);
  const stack = flags.projectName ?? (input.environment('COMPOSE_PROJECT_NAME') || null);
  return {
    input: {
      ...input,
      ...(flags.projectDirectory === undefined ? {} : { directory }),
      stack,
      isProject: true,
      hasV1Names: flags.compatibility ?? isOn(input.environment('COMPOSE_COMPATIBILITY')),
      readMode,
      fallbackName: nameOfDirectory(directory),
    },
    files,
  };
}

interface Location {
  readonly composeFile: readonly string[];
  readonly directory: string;
  readonly envFile: readonly string[];
}

async function locate(cli: CliEnv, flags: ProjectFlags, isFormer = false): Promise<Location> {
  const base = isFormer ? cli.cwd : resolve(cli.cwd, flags.projectDirectory ?? '.');
  const composeFile = flags.file.length > 0 ? flags.file : await defaultFiles(cli, flags, base, isFormer);
  const first = composeFile.find((file) => file !== '-');
  const directory = resolve(cli.cwd, flags.projectDirectory ?? dirname(first ?? '.'));
  // The .env where the search begins counts only if no file is named, and then takes precedence.
  const envFile = variableFiles(cli, flags, flags.file.length > 0 ? [directory] : [directory, base]);
  return { composeFile, directory, envFile };
}

async function variablesIn(cli: CliEnv, envFile: readonly string[]): Promise<Lookup> {
  return (await readSources(cli, null, { composeFile: [], envFile })).environment;
}

/** The shell's variables, and below them those of the project's `.env`. It needs no compose file. */
export async function projectVariables(cli: CliEnv, flags: ProjectFlags): Promise<Lookup> {
  return await variablesIn(withPwd(cli), (await locate(withPwd(cli), flags)).envFile);
}

/** Whether a variable such as COMPOSE_REMOVE_ORPHANS is switched on. */
export function isOn(value: string | undefined): boolean {
  return /^(1|t|true|y)$/i.test(value?.trim() ?? '');
}

function readMode(path: string): number | undefined {
  const stats = statSync(path, { throwIfNoEntry: false });
  return stats?.isFile() === true ? stats.mode & 0o777 : undefined;
}

/** Reads no more than the name, so that a project whose variables are missing can still be operated and removed. */
export async function projectName(
  cli: CliEnv,
  command: SwarmdCommand,
  found: Project | null = null,
): Promise<string> {
  const named = command.opts<ProjectFlags>().projectName ?? (cli.env['COMPOSE_PROJECT_NAME'] || undefined);
  if (named !== undefined) return named;
  const { readStackName } = await import('../../../stacks/compose/load-stack.ts');
  return readStackName((found ?? (await findProject(cli, command))).input);
}

/** The files that COMPOSE_FILE lists, or else the nearest compose file and its override. */
async function defaultFiles(
  cli: CliEnv,
  flags: ProjectFlags,
  base: string,
  isQuiet: boolean,
): Promise<readonly string[]> {
  const start = resolve(cli.cwd, flags.projectDirectory ?? '.');
  const environment = await variablesIn(cli, variableFiles(cli, flags, [base]));
  const listed = environment('COMPOSE_FILE') ?? '';
  if (listed !== '') return listed.split(environment('COMPOSE_PATH_SEPARATOR') || ':');
  for (let directory = start; ; directory = dirname(directory)) {
    const main = preferredFile(cli, directory, DEFAULT_FILES, isQuiet);
    if (main.length > 0) return [...main, ...preferredFile(cli, directory, OVERRIDE_FILES, isQuiet)];
    if (directory === dirname(directory)) return [];
  }
}

/** The first of `names` that is in the directory, as a list of at most one. Warns of the others. */
function preferredFile(cli: CliEnv, directory: string, names: readonly string[], isQuiet: boolean): string[] {
  const [chosen, ...others] = existingFiles(
    cli,
    names.map((name) => join(directory, name)),
  );
  if (chosen === undefined) return [];
  if (others.length > 0 && !isQuiet)
    printError(cli, `warning: using ${chosen}, and not ${others.join(' or ')}`);
  return [chosen];
}

function variableFiles(cli: CliEnv, flags: ProjectFlags, directories: readonly string[]): readonly string[] {
  if (flags.envFile.length > 0) return flags.envFile;
  const listed = (cli.env['COMPOSE_ENV_FILES'] ?? '').split(',').filter((file) => file !== '');
  if (listed.length > 0 || isOn(cli.env['COMPOSE_DISABLE_ENV_FILE'])) return listed;
  return existingFiles(
    cli,
    [...new Set(directories)].map((directory) => join(directory, '.env')),
  );
}

/** The paths that are not missing and no directories (Python users have a `.env/`), relative to the working directory. */
function existingFiles(cli: CliEnv, paths: readonly string[]): string[] {
  return paths
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isDirectory() === false)
    .map((path) => relative(cli.cwd, path));
}

/** The name that Compose gives the project, so that its volumes are found: `My App.v2` is `myappv2`. */
function nameOfDirectory(directory: string): string {
  return basename(directory)
    .toLowerCase()
    .replace(/[^a-z0-9_-]/g, '')
    .replace(/^[_-]+/, '');
}
