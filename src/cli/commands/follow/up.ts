/** `swarmd up --follow`: hands a project's repository and values to the cluster, and watches the first commit. */
import { existsSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { escapeValue } from '../../../base/control-characters.ts';
import { errorMessage, failedPrecondition, hasCode, SwarmdError } from '../../../base/errors.ts';
import { shellWord } from '../../../base/shell-word.ts';
import { isRepositoryPath, isSameRepository, repositoryName } from '../../../model/follow/git-names.ts';
import { refollowCommand, type SourceSpec } from '../../../model/follow/source.ts';
import {
  NO_DOT_ENV,
  type SourceValues,
  valueNames,
  type ValuesChange,
} from '../../../model/follow/values.ts';
import type { StackView } from '../../../model/stack/api.ts';
import { DEFAULT_FILES } from '../../../model/stack/file-names.ts';
import { type Project, type ProjectFlags, readProject } from '../../../projects/find.ts';
import { readStackName } from '../../../stacks/compose/load-stack.ts';
import { isCredentialEntry, variableName } from '../../../stacks/plan/credential-marks.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { chosenName } from '../../flags/inherited.ts';
import { printError, printLine, printWarnings } from '../../output/format.ts';
import { withProjectDirectory } from '../project/find-project.ts';
import { workspaceOf } from '../stack/compose-files.ts';
import { deployOptionsOf } from '../stack/deploy-options.ts';
import { specOf, startFollowing } from '../stack/follow.ts';
import { directoryMark, lastingNames } from '../stack/deployed-from.ts';
import { projectIntent } from '../stack/guard.ts';
import { clusterSupports, requireLevel } from '../../../projects/level.ts';
import { LEVEL_0_4 } from '../../../base/feature-level.ts';
import { withCheckoutValues } from './checkout-values.ts';
import { type Checkout, findCheckout } from './checkout.ts';
import { givenFlags, type ValueFlags } from './flags.ts';
import { alsoKeptFiles, givenValues, namedFiles } from './given-values.ts';
import { guardFollowing } from './guard.ts';
import { compareValues, keptNames, noteLeftOver, previousChange, reportReplaced } from './replaced-values.ts';

interface UpFollowFlags extends ProjectFlags, ValueFlags {
  readonly follow: string;
  readonly wait: boolean;
  readonly resolveImage?: SourceSpec['resolveImage'];
  readonly backup?: boolean;
  readonly removeOrphans?: boolean;
  readonly acceptChanges?: boolean;
  readonly quietBuild?: boolean;
}

/** The flags of `up` that cannot apply to every commit, by the reason. */
const REFUSED: Readonly<Record<string, readonly string[]>> = {
  'each commit deploys the services with all that they need': [
    '--no-deps',
    '--no-start',
    '--no-recreate',
    '--no-build',
  ],
  'a commit replaces only what it changes': ['--force-recreate', '--renew-anon-volumes'],
  'a commit that fails is always rolled back': ['--no-atomic'],
  'set deploy.replicas in the compose file': ['--scale'],
  'set stop_grace_period in the compose file, or give --timeout a unit': ['-t'],
  'name the compose file with -f': ['--project-directory'],
  'use -e COMPOSE_COMPATIBILITY=1': ['--compatibility'],
  'use "swarmd compose logs -f"': [
    '--attach',
    '--no-attach',
    '--attach-dependencies',
    '--abort-on-container-exit',
    '--abort-on-container-failure',
    '--exit-code-from',
  ],
};

function refuseFlags(command: SwarmdCommand): void {
  const given = new Set(givenFlags(command).values());
  // Other flags, and `compose`, set these.
  const { t, projectDirectory, compatibility } = command.opts<ProjectFlags & { t?: string }>();
  const indirect = { '-t': t, '--project-directory': projectDirectory, '--compatibility': compatibility };
  for (const [flag, value] of Object.entries(indirect)) if (value) given.add(flag);
  for (const [reason, flags] of Object.entries(REFUSED))
    for (const flag of flags)
      if (given.has(flag))
        throw new UsageError(`${flag} cannot be combined with --follow: ${reason}`, fullName(command));
}

export async function followProject(
  shell: CliEnv,
  command: SwarmdCommand,
  services: readonly string[],
): Promise<number> {
  refuseFlags(command);
  const cli = await withProjectDirectory(shell, command);
  const flags = command.opts<UpFollowFlags>();
  const options = {
    ...deployOptionsOf(cli, command),
    prune: flags.removeOrphans === true,
    detach: !flags.wait,
    atomic: true,
    showDiff: true,
    quietBuild: flags.quietBuild === true,
  };
  const checkout = findCheckout(cli, flags.follow);
  const { paths, ownEnvFiles } = locateFiles(cli, command, checkout);
  const given = await givenValues(cli, { ...flags, envFile: ownEnvFiles }, shell.cwd);
  const local =
    checkout && (await localProject(cli, checkout, { ...flags, ...paths }, given, flags.envFile.length > 0));
  const found = (checkout && local?.files.composeFile.map((file) => checkout.pathOf(file))) ?? [];
  // In the root, each commit chooses its own files.
  const isChosen = paths.file.length > 0 || dirname(found[0] ?? '') === '.';
  const spec: SourceSpec = {
    ...specOf({ ...flags, composeFile: isChosen ? paths.file : found, envFile: paths.envFile }, options),
    resolveImage: flags.resolveImage ?? 'changed',
    project: {
      backup: flags.backup === true,
      traefikLabels: flags.traefikLabels === true,
      ...(options.monitorMs !== undefined && { monitorMs: options.monitorMs }),
      ...(services.length > 0 && { services }),
      ...(flags.acceptChanges === true && { acceptChanges: true }),
    },
  };
  return await withApi(command, cli, async (api) => {
    await requireLevel(api, LEVEL_0_4, 'up --follow');
    const stacks = await api.call('stack.list', {});
    const chosen = chosenName(cli, command);
    const stack =
      chosen ??
      (local
        ? nameInCheckout(local, spec.url, stacks)
        : await api.call('source.name', { spec, values: given }).catch(adviseName));
    const deployed = stacks.find(({ id }) => id === stack);
    const { source } = deployed ?? {};
    const isDeployed = source !== undefined && source.applied.id !== '';
    if (chosen === undefined) requireClearName(stack, spec, stacks);
    // Later, the command may run in a checkout whose .env is meant for development.
    const kept = await keptNames(api, stack);
    const isFirst = !isDeployed && kept.variables.length + kept.files.length === 0;
    const read =
      checkout && local && isFirst
        ? await withCheckoutValues(cli, checkout, local, given, await api.call('service.list', { stack }))
        : given;
    // A stack that has turned .env off is probably another environment than that file's.
    if (read === given && flags.envFile.length === 0 && !kept.variables.includes(NO_DOT_ENV))
      noteUnsent(cli, stack, checkout, isFirst);
    // It is a value, so that it lasts when the command is repeated without the file.
    const replacesDotEnv = ownEnvFiles.length > 0 && flags.envFile.every((file) => basename(file) !== '.env');
    const also = await alsoKeptFiles(cli, checkout, ownEnvFiles, kept);
    const valueFiles = read !== given && flags.envFile.length === 0 ? local?.files.envFile : ownEnvFiles;
    const ofFlags = flags.env.map(variableName);
    const ofFiles = [
      ...Object.entries(read.variables).flatMap(([name, value]) =>
        !ofFlags.includes(name) && isCredentialEntry(`${name}=${value}`) ? name : [],
      ),
      ...Object.keys({ ...also, ...read.files }),
    ];
    const directory = directoryMark(local?.input.directory ?? cli.cwd);
    const isMarked = ofFiles.length > 0 && (await clusterSupports(api, 'followedValues'));
    const values = {
      ...(isMarked && { valueDirectory: directory }),
      variables: { ...read.variables, ...(replacesDotEnv && { [NO_DOT_ENV]: '1' }) },
      files: { ...also, ...read.files, ...(await namedFiles(api, given)) },
      ...(await previousChange(api, flags)),
      ...(await namingFiles(cli, api, checkout, valueFiles ?? [])),
    };
    if (checkout && local) warnOfSentDotEnv(cli, checkout, local, read, given, flags.envFile);
    const [following, comparison] = [{ stack, spec, values }, await compareValues(api, stack, values)];
    const intent = projectIntent(cli, command);
    const sender = { directory, passwords: ofFiles, ...(isFirst && local && { project: local }) };
    await guardFollowing(cli, api, { ...intent, following, deployed, values: comparison, sender }, options);
    const names = Object.values(valueNames(read)).flat();
    if (names.length > 0 && !options.quiet)
      printLine(cli, escapeValue(`Sending values that are not in git: ${names.join(', ')}`));
    if (!options.quiet) noteLeftOver(cli, stack, kept, ownEnvFiles, given);
    const undo = source?.spec.project ? refollowCommand(stack, source.spec) : `swarmd stack values ${stack}`;
    if (!options.quiet && !options.dryRun) await reportReplaced(cli, api, comparison, undo);
    const started = startFollowing(cli, api, following, options);
    return await (chosen === undefined ? started.catch(adviseName) : started);
  });
}

/** Sorts the files of `-f` and `--env-file` into paths of the repository, and files of variables on this machine. */
function locateFiles(
  cli: CliEnv,
  command: SwarmdCommand,
  checkout: Checkout | null,
): { readonly paths: Pick<ProjectFlags, 'file' | 'envFile'>; readonly ownEnvFiles: readonly string[] } {
  const { file, envFile } = command.opts<ProjectFlags>();
  const isHere = (name: string): boolean => existsSync(resolve(cli.cwd, name));
  const pathOf = (flag: string, name: string): string => {
    const path = checkout !== null && isHere(name) ? checkout.pathOf(name) : name;
    if (isRepositoryPath(path)) return path;
    throw new UsageError(
      `${flag} ${name}: no such file in the repository; give its path from the root`,
      fullName(command),
    );
  };
  const isOwn = (name: string): boolean =>
    name === '-' || (isHere(name) && !checkout?.list('tracked', [checkout.pathOf(name)]).length);
  return {
    paths: {
      file: file.map((name) => pathOf('-f', name)),
      envFile: envFile.filter((name) => !isOwn(name)).map((name) => pathOf('--env-file', name)),
    },
    ownEnvFiles: envFile.filter(isOwn),
  };
}

/** The project as `up` finds it in the checkout, but without the shell. Null if the checkout lacks its files. */
async function localProject(
  cli: CliEnv,
  { root, fileAt }: Checkout,
  flags: ProjectFlags,
  { variables }: SourceValues,
  skipsDotEnv: boolean,
): Promise<Project | null> {
  const [file, envFile] = [flags.file.map(fileAt), flags.envFile.map(fileAt)];
  if (![...file, ...envFile].every((path) => existsSync(path))) return null;
  if (file.length === 0 && !hasProject(cli.cwd, root)) return null;
  const env = { ...variables, PWD: cli.cwd, ...(skipsDotEnv && { [NO_DOT_ENV]: '1' }) };
  return await readProject({ ...workspaceOf(cli), env }, { ...flags, file, envFile });
}

/** A `.env` counts, because it may name the compose files. */
function hasProject(directory: string, root: string): boolean {
  if ([...DEFAULT_FILES, '.env'].some((name) => existsSync(join(directory, name)))) return true;
  return directory !== root && directory !== '/' && hasProject(dirname(directory), root);
}

/** The name that `up` gives it, which its volumes have. A second clone still finds the stack that follows. */
function nameInCheckout({ input }: Project, url: string, stacks: readonly StackView[]): string {
  const name = readStackName(input);
  if (name !== input.fallbackName || stacks.some(({ id }) => id === name)) return name;
  const { id, source } = stacks.find((one) => one.id === repositoryName(url)) ?? {};
  const isSame = source?.spec.composeFiles.length === 0 && isSameRepository(source.spec.url, url);
  return id !== undefined && isSame && existsSync(join(input.directory, '.git')) ? id : name;
}

/** Compose names every project in `deploy/compose.yaml` "deploy", even a project that has just moved there. */
function requireClearName(stack: string, { url }: SourceSpec, stacks: readonly StackView[]): void {
  const named = stacks.find(({ id }) => id === stack);
  const broken = stacks.find(
    ({ source }) =>
      source?.problem?.reason === 'InvalidFiles' &&
      source.applied.id !== '' &&
      isSameRepository(source.spec.url, url),
  );
  if (named === undefined && broken !== undefined)
    throw failedPrecondition(
      `stack ${broken.id} already follows this repository; add -p ${broken.id} to keep its data, or -p ${stack} for a second stack`,
    );
}

function adviseName(cause: unknown): never {
  if (!hasCode(cause, 'PERMISSION_DENIED')) throw cause;
  const message = `${errorMessage(cause)}\nIf your stack has another name, give it with -p`;
  throw new SwarmdError('PERMISSION_DENIED', message, { cause });
}

/** Lets the stack remember which files its variables came from, so that it notices another environment's. */
async function namingFiles(
  cli: CliEnv,
  api: ApiConnection,
  checkout: Checkout | null,
  files: readonly string[],
): Promise<ValuesChange> {
  const valueFiles = lastingNames(cli, checkout?.root ?? cli.cwd, files) ?? [];
  return valueFiles.length > 0 && (await clusterSupports(api, 'followedValues')) ? { valueFiles } : {};
}

/** As under Compose, `--env-file` does not replace the file that `env_file: .env` names. */
function warnOfSentDotEnv(
  cli: CliEnv,
  checkout: Checkout,
  { input }: Project,
  read: SourceValues,
  given: SourceValues,
  envFiles: readonly string[],
): void {
  const [path, file] = [checkout.pathOf(join(input.directory, '.env')), envFiles.at(-1)];
  const isUnasked = Object.hasOwn(read.files, path) && !Object.hasOwn(given.files, path);
  if (!isUnasked || file === undefined || envFiles.some((one) => checkout.pathOf(one) === path)) return;
  const flag = `--secret-file ${shellWord(`${path}=${file}`)}`;
  printWarnings(cli, [
    `your ${path} is sent too, with all its values, because the compose file names it; to send ${file} in its place, to builds too, add ${flag}`,
  ]);
}

function noteUnsent(cli: CliEnv, stack: string, checkout: Checkout | null, isFirst: boolean): void {
  if (!existsSync(join(cli.cwd, '.env')) || checkout?.list('tracked', [checkout.pathOf('.env')]).length)
    return;
  const reason = isFirst
    ? 'this directory is not a checkout of the project'
    : `stack ${stack} has followed a repository before`;
  printError(cli, `note: .env is not sent, because ${reason}; to send it, add --env-file .env`);
}
