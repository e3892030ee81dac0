/**
 * Reads a command's compose files and passes their text to the pure loader, which is imported lazily to keep startup
 * fast.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { SwarmdError, systemErrorCode } from '../../../base/errors.ts';
import { ok, refuse, type Result } from '../../../base/result.ts';
import { missingVariables } from '../../../compose/compose-error.ts';
import type { LoadStackInput, StackPlan, StackSource } from '../../../compose/load-stack.ts';
import type { StackWarning } from '../../../compose/yaml/reader.ts';
import type { ReadFile } from '../../../compose/load-context.ts';
import type { CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';

/** The message for a failure to read `path`. */
export function fileProblem(path: string, error: unknown): string {
  switch (systemErrorCode(error)) {
    case 'ENOENT':
      return `no such file: ${path}`;
    case 'EACCES':
      return `cannot read ${path}: permission denied`;
    case 'EISDIR':
      return `${path} is a directory, not a file`;
    default:
      return `cannot read ${path}: ${String(error)}`;
  }
}

const readFile: ReadFile = (path) => {
  try {
    return ok(readFileSync(path));
  } catch (error) {
    return refuse(fileProblem(path, error));
  }
};

/** Help text of `--env-file`. */
export const ENV_FILE =
  'file of variables for the compose files, such as .env; the environment takes precedence';

/** Help text of `--profile`. */
export const PROFILE = 'also deploy the services of this profile; "*" for all (default: $COMPOSE_PROFILES)';

/** Formats a warning as `compose.yml:4: services.web.build: message`. */
export function warningText({ file, line, key, message }: StackWarning): string {
  return `${file}:${line}: ${key}: ${message}`;
}

/** The file flags of a command: compose files (`-` is standard input) and files of variables for interpolation. */
export interface StackFiles {
  readonly composeFile: readonly string[];
  readonly envFile?: readonly string[];
  /** The values of `--profile`. */
  readonly profile?: readonly string[];
}

/** Loads the stack `name`. Throws SwarmdError COMPOSE. */
export async function readStack(cli: CliEnv, name: string | null, files: StackFiles): Promise<StackPlan> {
  return loadSources(cli, await readSources(cli, name, files), files);
}

/** Loads the plan, and adds a hint if missing variables are defined in a `.env` file that was not passed. */
export async function loadSources(cli: CliEnv, input: LoadStackInput, files: StackFiles): Promise<StackPlan> {
  const { loadStack } = await import('../../../compose/load-stack.ts');
  try {
    const plan = loadStack(input);
    const hint = await hintOfVariables(cli, input, files, unsetVariables(plan.warnings));
    if (hint !== '') printError(cli, `warning: ${hint}`);
    return plan;
  } catch (error) {
    if (!(error instanceof SwarmdError)) throw error;
    const unset = (error.details['unset'] ?? []) as readonly StackWarning[];
    for (const warning of unset) printError(cli, `warning: ${warningText(warning)}`);
    const hint = await hintOfVariables(cli, input, files, [
      ...missingVariables(error),
      ...unsetVariables(unset),
    ]);
    if (hint === '') throw error;
    throw new SwarmdError(error.code, `${error.message}\n${hint}`, { details: error.details, cause: error });
  }
}

function unsetVariables(warnings: readonly StackWarning[]): string[] {
  return warnings.flatMap(({ unsetVariable }) => unsetVariable ?? []);
}

/**
 * Like `docker stack deploy` and unlike Compose, swarmd does not read `.env` implicitly. Returns a hint if that file
 * defines any of the `lacking` variables, and '' otherwise.
 */
async function hintOfVariables(
  cli: CliEnv,
  { directory }: LoadStackInput,
  { envFile = [] }: StackFiles,
  lacking: readonly string[],
): Promise<string> {
  const path = join(directory, '.env');
  if (lacking.length === 0 || envFile.length > 0 || !existsSync(path)) return '';
  const variables = await readVariables(cli, path);
  // The user did not name this file, so a read error is not reported.
  if (!variables.ok) return '';
  const names = [...new Set(lacking.filter((name) => variables.value.has(name)))];
  if (names.length === 0) return '';
  const shown =
    names.length > 3 ? `${names.slice(0, 2).join(', ')} and ${names.length - 2} more` : names.join(', ');
  const near = relative(cli.cwd, path);
  const file = near.startsWith('..') ? path : near;
  return `${file} defines ${shown}; pass it with --env-file ${file}`;
}

async function readVariables(cli: CliEnv, file: string): Promise<Result<ReadonlyMap<string, string>>> {
  const { parseVariables } = await import('../../../compose/variables-file.ts');
  const content = readFile(resolve(cli.cwd, file));
  return content.ok ? parseVariables(content.value, (name) => cli.env[name]) : content;
}

/** Reads the files into the loader's input. */
export async function readSources(
  cli: CliEnv,
  name: string | null,
  { composeFile: files, envFile = [], profile = [] }: StackFiles,
): Promise<LoadStackInput> {
  const sources: StackSource[] = [];
  for (const file of files)
    sources.push({ file: file === '-' ? 'stdin' : file, text: await readSource(cli, file) });
  const variables = new Map<string, string>();
  for (const file of envFile) {
    const read = await readVariables(cli, file);
    if (!read.ok) throw new SwarmdError('COMPOSE', `--env-file ${file}: ${read.reason}`);
    for (const [variable, value] of read.value) variables.set(variable, value);
  }
  const first = files.find((file) => file !== '-');
  return {
    sources,
    stack: name,
    profiles: profile,
    environment: (variable) => cli.env[variable] ?? variables.get(variable),
    readFile,
    directory: first === undefined ? cli.cwd : dirname(resolve(cli.cwd, first)),
    home: cli.home,
  };
}

/** Reads the file that a flag names. Throws INVALID_ARGUMENT. */
export function readGiven(cli: CliEnv, file: string): string {
  try {
    return readFileSync(resolve(cli.cwd, file), 'utf8');
  } catch (error) {
    throw new SwarmdError('INVALID_ARGUMENT', fileProblem(file, error), { cause: error });
  }
}

/** The text of a compose file; `-` is standard input. Throws COMPOSE. */
export async function readSource(cli: CliEnv, file: string): Promise<string> {
  if (file === '-') return Buffer.from(await cli.readStdin()).toString('utf8');
  try {
    return readFileSync(resolve(cli.cwd, file), 'utf8');
  } catch (error) {
    throw new SwarmdError('COMPOSE', fileProblem(file, error), { cause: error });
  }
}
