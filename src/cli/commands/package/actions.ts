/** Handlers of the `package` commands. */
import { SwarmdError } from '../../../base/errors.ts';
import { didYouMean } from '../../../base/nearest-name.ts';
import { systemRandom } from '../../../base/random.ts';
import { humanDuration, labelsText, naturalCompare } from '../../../presentation/format.ts';
import {
  type FormerOptions,
  type GivenOptions,
  keepFormerOptions,
  readOptionFiles,
} from '../../../stacks/compose/package/options-file.ts';
import { notesOf, planPackage } from '../../../stacks/compose/package/plan.ts';
import {
  checkSecrecy,
  type OptionValues,
  type Package,
  rangeOf,
  rejectValues,
} from '../../../stacks/compose/package/package.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { withApi } from '../../connection/host.ts';
import { listConfigs } from '../../connection/lookup.ts';
import {
  columnsOf,
  formatTable,
  printError,
  printLine,
  printList,
  printWarnings,
  reporterOf,
} from '../../output/format.ts';
import type { Deployed } from '../../wait/stack.ts';
import { waitForStack } from '../stack/after-deploy.ts';
import { checkRepositoryFlags, withCatalogue } from './catalogue.ts';
import { asConfigRevision, copyToConfig } from '../../../compat/cli/config-revisions.ts';
import {
  type Installation,
  type Release,
  type Revision,
  STACK_NAME_MAX,
  storedRelease,
} from '../../../stacks/compose/package/release.ts';
import { listInstallations, readRevision } from './revisions.ts';
import { fetchPackage, readEntry, type SourceFlags } from './source.ts';
import { readGivenBytes } from '../stack/compose-files.ts';
import { deployOptionsOf } from '../stack/deploy-options.ts';
import { applyStack } from '../stack/deployment.ts';
import { reportWarnings } from '../../../projects/warnings.ts';
import { rejectFailedRevision, requireRevision, skipFailed } from '../stack/history.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { removeStack } from '../stack/remove.ts';

/** Resolves to the exit code. */
type Action = (cli: CliEnv, command: SwarmdCommand, args: readonly (string | undefined)[]) => Promise<number>;

interface PackageFlags extends SourceFlags {
  readonly set: readonly string[];
  readonly unset: readonly string[];
  readonly options: readonly string[];
}

export const search: Action = async (cli, command, [text = '']) => {
  const flags = command.opts<PackageFlags>();
  checkRepositoryFlags(flags);
  const all = await withCatalogue(cli, flags, async (catalogue) => {
    const packages: Package[] = [];
    for (const [name, entry] of catalogue) {
      try {
        packages.push(await readEntry(name, entry));
      } catch (error) {
        // One bad file must not hide the other packages.
        const isBadFile =
          error instanceof SwarmdError && ['COMPOSE', 'INVALID_ARGUMENT'].includes(error.code);
        if (!isBadFile) throw error;
        printError(cli, `warning: ${error.message}`);
      }
    }
    return packages;
  });
  const rows = all
    .filter(({ name, description }) => `${name} ${description}`.toLowerCase().includes(text.toLowerCase()))
    .map(({ name, version, description, file }) => ({
      Name: name,
      Version: version,
      Description: description,
      Source: file,
    }));
  printList(
    cli,
    rows,
    [
      ['NAME', 'Name'],
      ['VERSION', 'Version'],
      ['DESCRIPTION', 'Description'],
    ],
    command.opts(),
  );
  if (rows.length === 0 && text !== '')
    printError(
      cli,
      `no package matches "${text}".${didYouMean(
        text,
        all.map(({ name }) => name),
      )}`,
    );
  return 0;
};

export const describe: Action = async (cli, command, [source = '']) => {
  const flags = command.opts<PackageFlags & { readonly raw?: boolean }>();
  const { name, version, description, options, text } = await fetchPackage(cli, source, flags);
  if (flags.raw === true) {
    cli.terminal.stdout.write(text.replaceAll('\r\n', '\n'));
    return 0;
  }
  printLine(cli, `${name} ${version}\n${description}`.trimEnd());
  const rows = [...options].map(([key, option]) => {
    const fallback = option.default ?? (option.generate === true ? '(generated)' : '(required)');
    return [key, rangeOf(option), fallback, option.description];
  });
  if (rows.length > 0)
    printLine(cli, `\n${formatTable(cli, ['OPTION', 'TAKES', 'DEFAULT', 'DESCRIPTION'], rows).trimEnd()}`);
  return 0;
};

export const install: Action = async (cli, command, [source = '', name]) => {
  const from = await fetchPackage(cli, source, command.opts<PackageFlags>());
  const stack = name ?? from.name;
  const { values } = givenOptions(cli, command, stack, new Map());
  if (stack.length > STACK_NAME_MAX)
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      `the name ${stack} is too long; use ${STACK_NAME_MAX} characters or fewer`,
    );
  return await withApi(command, cli, async (api) => {
    const signal = cli.interrupt;
    if ((await listInstallations(api)).has(stack))
      throw new SwarmdError(
        'ALREADY_EXISTS',
        `${stack} is already installed; choose another name, or upgrade it: swarmd package upgrade ${stack}`,
      );
    const stacks = (await clusterSupports(api, 'stacks')) ? await api.call('stack.list', {}, { signal }) : [];
    const objects = await Promise.all([
      api.call('service.list', { stack }, { signal }),
      api.call('secret.list', { stack }, { signal }),
      listConfigs(api, stack),
    ]);
    if (
      objects.some(({ length }) => length > 0) ||
      stacks.some(({ id, revision }) => id === stack && revision > 0)
    )
      throw new SwarmdError(
        'ALREADY_EXISTS',
        `a stack ${stack} already exists; pass another name after the package`,
      );
    return await deploy(cli, command, api, { stack, revisions: [], stackRevision: 0 }, { from, values });
  });
};

export const upgrade: Action = (cli, command, [stack = '', source]) =>
  withApi(command, cli, async (api) => {
    const flags = command.opts<PackageFlags>();
    checkRepositoryFlags(flags);
    const found = await installed(api, stack);
    const { current } = found;
    const isKept = source === undefined && flags.repository === undefined;
    const from = isKept ? current.from : await fetchPackage(cli, source ?? current.from.name, flags);
    if (from.name !== current.from.name)
      throw new SwarmdError(
        'FAILED_PRECONDITION',
        `${stack} is the package ${current.from.name}, not ${from.name}; install it under another name`,
      );
    const { values: given, former } = givenOptions(cli, command, stack, current.values);
    checkSecrecy(current.from, from, given);
    const values = new Map([...keptValues(cli, current, from, flags.unset), ...given]);
    return await deploy(cli, command, api, found, { from, values }, former);
  });

export const rollback: Action = (cli, command, [stack = '', number]) =>
  withApi(command, cli, async (api) => {
    const found = await installed(api, stack);
    const { revisions } = found;
    const target =
      number === undefined
        ? await previousWorking(cli, api, found)
        : revisions.find((one) => String(one.number) === number);
    if (target === undefined) {
      const known = revisions.map((one) => one.number).join(', ');
      throw new SwarmdError(
        'NOT_FOUND',
        `${stack} has no revision ${number ?? 'to go back to'}; it has ${known}`,
      );
    }
    const release = await readRevision(api, target);
    checkSecrecy(found.current.from, release.from, new Map());
    return await deploy(cli, command, api, found, release);
  });

/** The previous revision of the package, or an earlier one if `stack rollback` would skip that. */
async function previousWorking(
  cli: CliEnv,
  api: ApiConnection,
  { stack, revisions, stackRevision: current }: Installation,
): Promise<Revision | undefined> {
  const previous = revisions.at(-2);
  if (previous?.stackRevision === undefined || current === 0) return previous;
  const option = `"swarmd package rollback ${stack} REVISION"`;
  await rejectFailedRevision(api, stack, previous.stackRevision, option);
  const working = (await api.call('stack.history', { stack })).at(-1)?.lastWorking;
  if (working === undefined) return previous;
  // The stack has revisions that the package's history omits, and may number them differently.
  const target = revisions.findLast(({ stackRevision = Infinity }) => stackRevision <= working.revision);
  if (target === undefined || target.number >= previous.number) return previous;
  skipFailed(cli, { ...working, revision: target.number }, option);
  return target;
}

const COLUMNS = columnsOf('Revision', 'Package', 'Version', 'Deployed');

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
    const rows = [...(await listInstallations(api)).values()]
      .flatMap(({ revisions }) => revisions.slice(-1))
      .sort((a, b) => naturalCompare(a.stack, b.stack))
      .map((one) => rowOf(cli, one));
    printList(cli, rows, [['NAME', 'Name'], ...COLUMNS], command.opts());
    return 0;
  });

export const history: Action = (cli, command, [stack = '']) =>
  withApi(command, cli, async (api) => {
    const rows = (await installed(api, stack)).revisions.map(async (revision) => {
      const release = await readRevision(api, revision);
      return {
        ...rowOf(cli, revision),
        Options: labelsText(storedRelease(release).values),
        Source: release.from.file,
      };
    });
    printList(cli, await Promise.all(rows), [...COLUMNS, ['OPTIONS', 'Options']], command.opts());
    return 0;
  });

export const uninstall: Action = (cli, command, [stack = '']) =>
  withApi(command, cli, async (api) => {
    await installed(api, stack);
    return (await removeStack(cli, api, stack, true)) ? 0 : 1;
  });

async function installed(api: ApiConnection, stack: string): Promise<Required<Installation>> {
  const all = await listInstallations(api);
  const found = all.get(stack);
  const last = found?.revisions.at(-1);
  if (found !== undefined && last !== undefined) return { ...found, current: await readRevision(api, last) };
  const hint = didYouMean(stack, all.keys());
  throw new SwarmdError(
    'NOT_FOUND',
    `no package is installed as "${stack}".${hint || ' See swarmd package ls.'}`,
  );
}

/** The values of `--options` and `--set`, of which those that 0.1.0 read differently keep their `installed` value. */
function givenOptions(
  cli: CliEnv,
  command: SwarmdCommand,
  stack: string,
  installed: OptionValues,
): GivenOptions {
  const { options, set } = command.opts<PackageFlags>();
  const values = new Map<string, string>();
  for (const entry of set) {
    const [, name = '', value = cli.env[name]] = /^([^=]*)(?:=(.*))?$/s.exec(entry) ?? [];
    if (value === undefined)
      throw new UsageError(`--set ${name}: not set in the environment; use NAME=VALUE`, fullName(command));
    values.set(name, value);
  }
  const files = options.map((file) => ({ file, content: readGivenBytes(cli, file) }));
  const read = readOptionFiles(files, values, (name) => cli.env[name]);
  if (!read.ok) throw new UsageError(`--options ${read.reason}`, fullName(command));
  const given = keepFormerOptions(read.value, stack, installed);
  printWarnings(cli, given.warnings);
  return given;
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
  former?: FormerOptions,
): Promise<number> {
  const { stack } = installation;
  const { from, values } = release;
  const existing = {
    services: await api.call('service.list', { stack }),
    secrets: await api.call('secret.list', { stack }),
  };
  const plan = planPackage(from, stack, values, existing, systemRandom(), former);
  const options = deployOptionsOf(cli, command);
  reportWarnings(reporterOf(cli), plan, options.strict);
  const check = requireRevision(installation.stackRevision, 'package history');
  const apply = (): Promise<Deployed | null> =>
    applyStack(cli, api, plan, { ...options, check, package: storedRelease(release) });
  const isInStack = options.dryRun || (await clusterSupports(api, 'stacks'));
  const deployed = await (isInStack ? apply() : asConfigRevision(api, installation, release, apply));
  if (deployed !== null && deployed.revision !== null)
    await copyToConfig(api, installation, release, deployed.revision);
  const code = await waitForStack(cli, api, deployed, options);
  if (code === 0 && !options.quiet && !options.dryRun)
    printLine(
      cli,
      `${from.name} ${from.version} is deployed as stack ${stack}\n${notesOf(from, stack, values)}`.trimEnd(),
    );
  return code;
}
