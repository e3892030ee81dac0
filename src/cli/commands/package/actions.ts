/** Handlers of the `package` commands. */
import { SwarmdError } from '../../../base/errors.ts';
import { systemRandom } from '../../../base/random.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { didYouMean } from '../../../compose/compose-error.ts';
import { parseEnvFile } from '../../../compose/env-file.ts';
import { notesOf, planPackage } from '../../../compose/package/plan.ts';
import {
  checkSecrecy,
  type OptionValues,
  type Package,
  rangeOf,
  rejectValues,
} from '../../../compose/package/package.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { deployStack, isRejection } from '../stack/apply.ts';
import { withApi } from '../../connection/host.ts';
import { listConfigs } from '../../connection/lookup.ts';
import {
  humanDuration,
  formatTable,
  labelsText,
  naturalCompare,
  printError,
  printLine,
  printList,
} from '../../output/format.ts';
import {
  listRevisions,
  publicValues,
  readRevision,
  type Release,
  type Revision,
  REVISIONS_MAX,
  STACK_NAME_MAX,
  writeRevision,
} from './revisions.ts';
import { fetchPackage } from './source.ts';
import { readGiven } from '../stack/compose-files.ts';
import { type DeployFlags, prepareDeployment } from '../stack/deploy.ts';
import { removeStack } from '../stack/stack.ts';

/** Resolves to the exit code. */
type Action = (cli: CliEnv, command: SwarmdCommand, args: readonly (string | undefined)[]) => Promise<number>;

interface PackageFlags {
  readonly set: readonly string[];
  readonly unset: readonly string[];
  readonly options: readonly string[];
  readonly sha256?: string;
}

export const describe: Action = async (cli, command, [source = '']) => {
  const { name, version, description, options } = await fetchPackage(
    cli,
    source,
    command.opts<PackageFlags>().sha256,
  );
  printLine(cli, `${name} ${version}\n${description}`.trimEnd());
  const rows = [...options].map(([key, option]) => {
    const fallback = option.default ?? (option.generate === true ? '(generated)' : '(required)');
    return [key, rangeOf(option), fallback, option.description];
  });
  if (rows.length > 0)
    printLine(cli, `\n${formatTable(['OPTION', 'TAKES', 'DEFAULT', 'DESCRIPTION'], rows).trimEnd()}`);
  return 0;
};

export const install: Action = async (cli, command, [source = '', name]) => {
  const from = await fetchPackage(cli, source, command.opts<PackageFlags>().sha256);
  const values = await givenValues(cli, command);
  const stack = name ?? from.name;
  if (stack.length > STACK_NAME_MAX)
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      `the name ${stack} is too long; use ${STACK_NAME_MAX} characters or fewer`,
    );
  return await withApi(command, cli, async (api) => {
    const signal = cli.interrupt;
    if ((await listRevisions(api, stack, signal)).length > 0)
      throw new SwarmdError(
        'ALREADY_EXISTS',
        `${stack} is already installed; choose another name, or upgrade it: swarmd package upgrade ${stack}`,
      );
    const objects = await Promise.all([
      api.call('service.list', { stack }, { signal }),
      api.call('secret.list', { stack }, { signal }),
      listConfigs(api, stack, signal),
    ]);
    if (objects.some(({ length }) => length > 0))
      throw new SwarmdError(
        'ALREADY_EXISTS',
        `a stack ${stack} already exists; pass another name after the package`,
      );
    return await deploy(cli, command, api, { stack, revisions: [] }, { from, values });
  });
};

export const upgrade: Action = (cli, command, [stack = '', source]) =>
  withApi(command, cli, async (api) => {
    const { sha256, unset } = command.opts<PackageFlags>();
    const found = await installed(cli, api, stack);
    const { current } = found;
    const from = source === undefined ? current.from : await fetchPackage(cli, source, sha256);
    if (from.name !== current.from.name)
      throw new SwarmdError(
        'FAILED_PRECONDITION',
        `${stack} is the package ${current.from.name}, not ${from.name}; install it under another name`,
      );
    const given = await givenValues(cli, command);
    checkSecrecy(current.from, from, given);
    const values = new Map([...keptValues(cli, current, from, unset), ...given]);
    return await deploy(cli, command, api, found, { from, values });
  });

export const rollback: Action = (cli, command, [stack = '', number]) =>
  withApi(command, cli, async (api) => {
    const found = await installed(cli, api, stack);
    const { revisions } = found;
    const target =
      number === undefined ? revisions.at(-2) : revisions.find((one) => String(one.number) === number);
    if (target === undefined) {
      const known = revisions.map((one) => one.number).join(', ');
      throw new SwarmdError(
        'NOT_FOUND',
        `${stack} has no revision ${number ?? 'to go back to'}; it has ${known}`,
      );
    }
    const release = await readRevision(api, target, cli.interrupt);
    checkSecrecy(found.current.from, release.from, new Map());
    return await deploy(cli, command, api, found, release);
  });

const COLUMNS = [
  ['REVISION', 'Revision'],
  ['PACKAGE', 'Package'],
  ['VERSION', 'Version'],
  ['DEPLOYED', 'Deployed'],
] as const;

function rowOf({ clock }: CliEnv, { stack, number, name, version, at }: Revision): Record<string, string> {
  return {
    Name: stack,
    Revision: String(number),
    Package: name,
    Version: version,
    Deployed: `${humanDuration(clock.nowMs() - at)} ago`,
  };
}

export const list: Action = (cli, command) =>
  withApi(command, cli, async (api) => {
    const latest = new Map((await listRevisions(api, null, cli.interrupt)).map((one) => [one.stack, one]));
    const rows = [...latest.values()]
      .sort((a, b) => naturalCompare(a.stack, b.stack))
      .map((one) => rowOf(cli, one));
    printList(cli, rows, [['NAME', 'Name'], ...COLUMNS], command.opts());
    return 0;
  });

export const history: Action = (cli, command, [stack = '']) =>
  withApi(command, cli, async (api) => {
    const rows = (await installed(cli, api, stack)).revisions.map(async (revision) => {
      const release = await readRevision(api, revision, cli.interrupt);
      return { ...rowOf(cli, revision), Options: labelsText(publicValues(release)) };
    });
    printList(cli, await Promise.all(rows), [...COLUMNS, ['OPTIONS', 'Options']], command.opts());
    return 0;
  });

export const uninstall: Action = (cli, command, [stack = '']) =>
  withApi(command, cli, async (api) => {
    await installed(cli, api, stack);
    return (await removeStack(cli, api, stack, true)) ? 0 : 1;
  });

interface Installation {
  readonly stack: string;
  /** Oldest first. */
  readonly revisions: readonly Revision[];
  /** Content of the latest revision. */
  readonly current?: Release;
}

async function installed(
  { interrupt }: CliEnv,
  api: ApiConnection,
  stack: string,
): Promise<Required<Installation>> {
  const all = await listRevisions(api, null, interrupt);
  const revisions = all.filter((one) => one.stack === stack);
  const last = revisions.at(-1);
  if (last !== undefined) return { stack, revisions, current: await readRevision(api, last, interrupt) };
  const hint = didYouMean(
    stack,
    all.map((one) => one.stack),
  );
  throw new SwarmdError(
    'NOT_FOUND',
    `no package is installed as "${stack}".${hint || ' See swarmd package ls.'}`,
  );
}

async function givenValues(cli: CliEnv, command: SwarmdCommand): Promise<OptionValues> {
  const { options, set } = command.opts<PackageFlags>();
  const values = new Map<string, string>();
  for (const file of options) {
    // Values are literal: a `$` or a quote may be part of a password.
    const read = parseEnvFile(Buffer.from(readGiven(cli, file)), (name) => cli.env[name]);
    if (!read.ok) throw new UsageError(`--options ${file}: ${read.reason}`, fullName(command));
    for (const [name, value] of read.value) values.set(name, value);
  }
  for (const entry of set) {
    const [, name = '', value = cli.env[name]] = /^([^=]*)(?:=(.*))?$/s.exec(entry) ?? [];
    if (value === undefined)
      throw new UsageError(`--set ${name}: not set in the environment; use NAME=VALUE`, fullName(command));
    values.set(name, value);
  }
  return values;
}

/** The option values of the current release that `next` still declares, minus `unset`. */
function keptValues(cli: CliEnv, current: Release, next: Package, unset: readonly string[]): OptionValues {
  const unknown = unset.filter((name) => !current.values.has(name) && !next.options.has(name));
  rejectValues(
    next,
    unknown.map((name) => `cannot unset unknown option ${name}.${didYouMean(name, current.values.keys())}`),
  );
  const kept = [...current.values].filter(([name]) => !unset.includes(name));
  for (const [name] of kept)
    if (!next.options.has(name))
      printError(cli, `warning: ${next.name} ${next.version} no longer has the option ${name}`);
  return new Map(kept.filter(([name]) => next.options.has(name)));
}

async function deploy(
  cli: CliEnv,
  command: SwarmdCommand,
  api: ApiConnection,
  installation: Installation,
  release: Release,
): Promise<number> {
  const { stack } = installation;
  const { from, values } = release;
  const call = { signal: cli.interrupt };
  const existing = {
    services: await api.call('service.list', { stack }, call),
    secrets: await api.call('secret.list', { stack }, call),
  };
  const plan = planPackage(from, stack, values, existing, systemRandom());
  const code = await prepareDeployment(cli, command, plan, (...job) =>
    asRevision(api, installation, release, call.signal, () => deployStack(...job)),
  )(api);
  const { quiet, dryRun } = command.opts<DeployFlags>();
  if (code === 0 && quiet !== true && dryRun !== true)
    printLine(
      cli,
      `${from.name} ${from.version} is deployed as stack ${stack}\n${notesOf(from, values)}`.trimEnd(),
    );
  return code;
}

/**
 * Records `release` as the next revision, unless it equals the current one, and runs `work`. The revision is removed
 * again if the deployment is rejected.
 */
async function asRevision<T>(
  api: ApiConnection,
  { stack, revisions, current }: Installation,
  release: Release,
  signal: AbortSignal,
  work: () => Promise<T>,
): Promise<T> {
  if (
    current?.from.text === release.from.text &&
    deepEqual(publicValues(current), Object.fromEntries(release.values))
  )
    return await work();
  const remove = (ref: string): Promise<null> => api.call('config.remove', { ref }, { signal });
  const id = await writeRevision(api, stack, (revisions.at(-1)?.number ?? 0) + 1, release, signal);
  const done = await work().catch(async (error: unknown) => {
    if (isRejection(error)) await remove(id);
    throw error;
  });
  for (const old of revisions.slice(0, 1 - REVISIONS_MAX)) await remove(old.id);
  return done;
}
