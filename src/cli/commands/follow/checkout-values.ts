/** Finds the values that `up` takes from a checkout and that git does not have. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { deepEqual } from '../../../base/deep-equal.ts';
import { hasCode, invalidArgument } from '../../../base/errors.ts';
import { COMMIT_VARIABLE } from '../../../model/follow/source.ts';
import {
  SCRATCH_FILE,
  type SourceValues,
  type ValueFile,
  VALUES_BYTES_MAX,
} from '../../../model/follow/values.ts';
import type { Service } from '../../../model/objects.ts';
import { allMounts } from '../../../model/pod.ts';
import { DATABASE_FILE } from '../../../model/volumes/databases.ts';
import { isWrittenBind, KEY_FILE, withKeptVariables } from '../../../projects/values.ts';
import { noSuchFile } from '../../../stacks/compose/compose-error.ts';
import type { ReadFile } from '../../../stacks/compose/load-context.ts';
import { loadStack, type LoadStackInput, type StackPlan } from '../../../stacks/compose/load-stack.ts';
import { isCredentialName } from '../../../stacks/plan/fields.ts';
import type { CliEnv } from '../../context.ts';
import { printWarnings } from '../../output/format.ts';
import type { Project } from '../../../projects/find.ts';
import { contextWarnings } from './build-contexts.ts';
import type { Checkout } from './checkout.ts';
import { readValueFile, readVariables, shellValue } from './given-values.ts';

const PACKAGES = /(?:^|\/)(?:node_modules|vendor|\.?venv)(?:\/|$)/;
/** More ignored files in one bind are data, or the output of a build. */
const BOUND_FILES_MAX = 20;

/** Adds to `given` the project's untracked `.env` and the ignored files that it reads. */
export async function withCheckoutValues(
  cli: CliEnv,
  checkout: Checkout,
  { input, files: { composeFile, envFile = [] } }: Project,
  given: SourceValues,
  deployed: readonly Service[],
): Promise<SourceValues> {
  const untracked = envFile.filter((file) => checkout.list('tracked', [checkout.pathOf(file)]).length === 0);
  const variables = await readVariables(cli, untracked, new Map(Object.entries(given.variables)));
  const { plan, paths, names } = traceLoad(input);
  checkShell(cli, input, names.difference(new Set(Object.keys(given.variables))));
  const dotEnv = join(input.directory, '.env');
  if (paths.has(dotEnv) && isSameWithout(dotEnv, input, variables, plan)) paths.delete(dotEnv);
  const read = [...composeFile, ...paths, ...buildSecrets(plan)].map((file) => checkout.pathOf(file));
  const isOpen = (path: string): boolean => !Object.hasOwn(given.files, path);
  const edited = checkout.list('modified', [...read, ...envFile.map((file) => checkout.pathOf(file))]);
  printWarnings(
    cli,
    edited
      .filter(isOpen)
      .map((path) => `your edits of ${path} are not deployed until you commit and push them`),
  );
  printWarnings(cli, await contextWarnings(checkout, plan?.builds ?? [], isOpen));
  const bound = new Set(deployed.flatMap(({ spec }) => allMounts(spec.task)).map(({ source }) => source));
  // Such a directory stays on its node, where a program such as certbot may renew its files.
  const staysOnNode = (source: string): boolean =>
    bound.has(source) &&
    statSync(source, { throwIfNoEntry: false })?.isDirectory() === true &&
    checkout.list('tracked', [checkout.pathOf(source)]).length === 0;
  const sent = plan && {
    ...plan,
    relativeBinds: plan.relativeBinds.filter(({ source }) => !staysOnNode(source)),
  };
  const ignored = [
    ...checkout.list('ignored', read).filter(isOpen),
    ...(sent ? boundFiles(cli, checkout, sent, isOpen) : []),
  ];
  const files = new Map<string, ValueFile>();
  for (const path of new Set(ignored)) files.set(path, await readValueFile(cli, join(checkout.root, path)));
  return { variables, files: { ...Object.fromEntries(files), ...given.files } };
}

/** Null for invalid files. The commit may differ from them, so errors are left to the managers. */
function planOrNull(input: LoadStackInput): StackPlan | null {
  try {
    return loadStack(input);
  } catch (error) {
    if (hasCode(error, 'COMPOSE', 'INVALID_ARGUMENT')) return null;
    throw error;
  }
}

/** Loads the project, and records the files and variables that it uses. */
export function traceLoad(input: LoadStackInput): {
  plan: StackPlan | null;
  paths: Set<string>;
  names: Set<string>;
} {
  const [paths, names] = [new Set<string>(), new Set(['COMPOSE_FILE', 'COMPOSE_ENV_FILES'])];
  const plan = planOrNull({
    ...input,
    environment(name) {
      names.add(name);
      return input.environment(name);
    },
    readFile(path) {
      const content = input.readFile(path);
      if (content.ok) paths.add(path);
      return content;
    },
  });
  return { plan, paths, names };
}

/** Whether the variables can stand in for the file. They cannot if it is the content of a secret, for example. */
function isSameWithout(
  dotEnv: string,
  input: LoadStackInput,
  variables: SourceValues['variables'],
  plan: StackPlan | null,
): boolean {
  if (plan === null) return true;
  const readFile: ReadFile = (path) => (path === dotEnv ? noSuchFile(path) : input.readFile(path));
  const other = planOrNull(withKeptVariables({ ...input, readFile }, variables));
  return (['services', 'secrets', 'configs'] as const).every((key) => deepEqual(plan[key], other?.[key]));
}

/** `up` would take these variables from the shell. Throws for a password, and warns of the others. */
function checkShell(cli: CliEnv, { environment }: LoadStackInput, used: ReadonlySet<string>): void {
  const names = [...used]
    .filter((name) => !['PWD', 'COMPOSE_PROJECT_NAME', COMMIT_VARIABLE].includes(name))
    .filter((name) => (shellValue(cli, name) ?? environment(name)) !== environment(name));
  if (names.length === 0) return;
  const text = `the project uses variables of your shell, which are sent only if you add ${names.map((name) => `-e ${name}`).join(' ')}`;
  if (names.some(isCredentialName)) throw invalidArgument(text);
  printWarnings(cli, [text]);
}

function buildSecrets(plan: StackPlan | null): string[] {
  return (plan?.builds ?? [])
    .flatMap(({ recipe }) => ('secrets' in recipe ? recipe.secrets : []))
    .flatMap((secret) => ('file' in secret ? secret.file : []));
}

/** The ignored files of binds. What services write is data, so of such binds only keys and settings count. */
function boundFiles(
  cli: CliEnv,
  checkout: Checkout,
  plan: StackPlan,
  isOpen: (path: string) => boolean,
): string[] {
  const sizeOf = (path: string): number => {
    const stats = statSync(join(checkout.root, path), { throwIfNoEntry: false });
    return stats?.isFile() === true ? stats.size : Infinity;
  };
  return [...new Set(plan.relativeBinds.map(({ source }) => source))].flatMap((source) => {
    const bound = checkout.pathOf(source);
    const ignored = checkout
      .list('ignored', [bound === '' ? '.env' : bound])
      .filter((path) => !PACKAGES.test(path) && !SCRATCH_FILE.test(path) && isOpen(path));
    const isWritten = isWrittenBind(plan, source);
    const isSetting = (path: string): boolean =>
      KEY_FILE.test(path) || (path === bound && !DATABASE_FILE.test(path));
    const sent = ignored.length <= BOUND_FILES_MAX && (!isWritten || ignored.every(isSetting));
    if (sent && ignored.reduce((sum, path) => sum + sizeOf(path), 0) <= VALUES_BYTES_MAX) return ignored;
    printWarnings(cli, [
      `the files in ${bound} that git ignores are not sent; to send one, add --secret-file PATH`,
    ]);
    return [];
  });
}
