/**
 * Reads a command's stack files and passes their text to the pure loaders, which are imported lazily to keep startup
 * fast.
 */
import { dirname, join, relative, resolve } from 'node:path/posix';
import { SwarmdError } from '../base/errors.ts';
import { refuse, type Result } from '../base/result.ts';
import { decodeText } from '../base/text-file.ts';
import { COMMIT_VARIABLE } from '../model/follow/source.ts';
import type { LoadStackInput, StackPlan, StackSource } from '../stacks/compose/load-stack.ts';
import type { Lookup } from '../stacks/compose/substitute.ts';
import type { FileVariables, VariablesFile } from '../stacks/compose/variables.ts';
import type { StackWarning } from '../stacks/compose/yaml/reader.ts';
import { filesAt } from './directory.ts';
import { fileProblem, readTarget, readerOf } from './files.ts';
import type { Workspace } from './ports.ts';

/** Formats a warning as `compose.yml:4: services.web.build: message`. */
export function warningText({ file, line, key, message }: StackWarning): string {
  return `${file}:${line}: ${key}: ${message}`;
}

/** The file flags of a command: compose files (`-` is standard input) and files of variables for interpolation. */
export interface StackFiles extends TraefikFlag {
  readonly composeFile: readonly string[];
  readonly envFile?: readonly string[];
  /** The values of `--profile`. */
  readonly profile?: readonly string[];
}

/** Loads compose files. Warns if a `.env` file that was not passed would change it, and adds that hint to an error. */
export async function loadSources(
  workspace: Workspace,
  input: LoadStackInput,
  files: StackFiles,
): Promise<StackPlan> {
  const { loadStack } = await import('../stacks/compose/load-stack.ts');
  for (const note of input.notes ?? []) workspace.report('warning', note);
  const unread = await unreadDotEnv(workspace, input, files);
  // The variables that the files look up and that only the unread file defines.
  const missed = new Set<string>();
  const environment: Lookup = (name) => {
    const value = input.environment(name);
    if (value === undefined && unread?.environment(name) !== undefined) missed.add(name);
    return value;
  };
  const wouldChange = (plan: StackPlan, other: Lookup): boolean => {
    const content = ({ name, services, networks, secrets, configs, external, builds }: StackPlan): string =>
      JSON.stringify([name, services, networks, secrets, configs, external, builds]);
    try {
      return content(loadStack({ ...input, environment: other })) !== content(plan);
    } catch (error) {
      if (error instanceof SwarmdError) return true;
      throw error;
    }
  };
  try {
    const plan = loadStack({ ...input, environment });
    if (unread !== null && missed.size > 0 && wouldChange(plan, unread.environment))
      workspace.report('warning', `${hintOfVariables(unread.file, [...missed].sort())}`);
    return plan;
  } catch (error) {
    if (!(error instanceof SwarmdError)) throw error;
    const unset = (error.details['unset'] ?? []) as readonly StackWarning[];
    for (const warning of unset) workspace.report('warning', `${warningText(warning)}`);
    if (unread === null || missed.size === 0) throw error;
    const message = `${error.message}\n${hintOfVariables(unread.file, [...missed].sort())}`;
    throw new SwarmdError(error.code, message, { details: error.details, cause: error });
  }
}

/**
 * Like `docker stack deploy` and unlike Compose, swarmd does not read `.env` implicitly. Returns the variables that
 * Compose would have; null if there is no such file.
 */
async function unreadDotEnv(
  workspace: Workspace,
  { directory, environment }: LoadStackInput,
  { envFile = [] }: StackFiles,
): Promise<{ readonly file: string; readonly environment: Lookup } | null> {
  if (envFile.length > 0) return null;
  const path = join(directory, '.env');
  // The user did not name this file, so an error in it is not reported.
  const variables = await readVariables(workspace, environment, [path]);
  const near = relative(workspace.cwd, path);
  return variables.ok ? { ...variables.value, file: near.startsWith('..') ? path : near } : null;
}

function hintOfVariables(file: string, names: readonly string[]): string {
  const shown =
    names.length > 3 ? `${names.slice(0, 2).join(', ')} and ${names.length - 2} more` : names.join(', ');
  return `${file} defines ${shown}; pass it with --env-file ${file}`;
}

async function readVariables(
  workspace: Workspace,
  environment: Lookup,
  paths: readonly string[],
): Promise<Result<FileVariables>> {
  const { withVariableFiles } = await import('../stacks/compose/variables.ts');
  const files: VariablesFile[] = [];
  for (const file of paths) {
    const content = readerOf(workspace.files)(resolve(workspace.cwd, file));
    if (!content.ok) return refuse(`${file}: ${content.reason}`);
    files.push({ file, content: content.value });
  }
  return withVariableFiles({ environment, formerEnvironment: environment }, files);
}

/** Reads the files into the loader's input. */
export async function readSources(
  workspace: Workspace,
  name: string | null,
  { composeFile, envFile = [], profile = [], traefikLabels = false }: StackFiles,
): Promise<LoadStackInput> {
  const files = composeFile.flatMap((path) => filesAt(workspace, path));
  const sources: StackSource[] = [];
  for (const file of files)
    sources.push({
      file: file === '-' ? 'stdin' : file,
      text: decodeText(await readSourceBytes(workspace, file)),
    });
  const first = files.find((file) => file !== '-');
  const directory = first === undefined ? workspace.cwd : dirname(resolve(workspace.cwd, first));
  const shell = shellOf(workspace, directory);
  const variables = await readVariables(workspace, shell, envFile);
  if (!variables.ok) throw new SwarmdError('COMPOSE', `--env-file ${variables.reason}`);
  return {
    sources,
    stack: name,
    profiles: profile,
    traefikLabels,
    ...variables.value,
    readFile: readerOf(workspace.files),
    directory,
    home: workspace.home,
  };
}

/** The shell's variables, and the commit of the checkout in `directory`. git runs only if a file uses the commit. */
function shellOf({ env, files }: Workspace, directory: string): Lookup {
  let commit: { readonly id: string | undefined } | undefined;
  return (variable) => {
    const value = Object.hasOwn(env, variable) ? env[variable] : undefined;
    if (value !== undefined || variable !== COMMIT_VARIABLE) return value;
    commit ??= { id: files.native?.commit?.(directory) };
    return commit.id;
  };
}

/** The content of a compose file; `-` is standard input. Throws COMPOSE. */
export async function readSourceBytes(workspace: Workspace, file: string): Promise<Uint8Array> {
  if (file === '-' && workspace.readStdin) return workspace.readStdin();
  try {
    return readTarget(workspace.files, resolve(workspace.cwd, file));
  } catch (error) {
    if (error instanceof SwarmdError) throw error;
    throw new SwarmdError('COMPOSE', fileProblem(file, error), { cause: error });
  }
}

export interface TraefikFlag {
  readonly traefikLabels?: boolean;
}
