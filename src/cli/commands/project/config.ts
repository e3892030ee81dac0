/** `compose config`. */
import { writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { errorMessage, invalidArgument } from '../../../base/errors.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import type { CliEnv } from '../../context.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { nameOf } from '../../../projects/find.ts';
import { withApi } from '../../connection/host.ts';
import { chosenName } from '../../flags/inherited.ts';
import { projectIfAny } from './find-project.ts';
import { printLine, printRaw, printWarnings, reporterOf } from '../../output/format.ts';
import { reportWarnings } from '../../../projects/warnings.ts';
import { keyOf, SERVICES_ARGUMENT } from './deployed.ts';
import { loadSelection } from './selection.ts';
import { partOf } from '../../../projects/load.ts';
import { withPrerequisites } from '../../../model/stack/dependencies.ts';

const LISTS = ['services', 'volumes', 'networks', 'profiles', 'images'] as const;

interface ConfigFlags extends Partial<Record<(typeof LISTS)[number], boolean>> {
  readonly format?: string;
  readonly output?: string;
  readonly quiet?: boolean;
}

export function registerProjectConfig(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('config', "validate the project's files and print them as one")
    .argument(...SERVICES_ARGUMENT)
    .oneOf('--format <format>', 'format of the output (default: yaml)', ['yaml', 'json'])
    .value('-o, --output <file>', 'write to a file')
    .flag('-q, --quiet', 'only validate');
  for (const list of LISTS) command.flag(`--${list}`, `list the ${list}`);
  command.run(run, (keys) => config(run.cli, command, keys));
}

/** A project as one file, and the lists that the flags choose. */
interface Configuration {
  readonly document: Readonly<Record<string, unknown>>;
  readonly services: readonly ServiceSpec[];
  readonly stack: string;
  readonly hasDefaultNetwork: boolean;
  profiles(): readonly string[];
}

async function config(cli: CliEnv, command: SwarmdCommand, keys: readonly string[]): Promise<void> {
  const flags = command.opts<ConfigFlags>();
  // People check their edits with this command, so files come first also for a followed stack.
  const named = chosenName(cli, command);
  const isDeployed = named !== undefined && (await projectIfAny(cli, command)) === null;
  const { document, services, stack, hasDefaultNetwork, profiles } = await (isDeployed
    ? ofDeployed(cli, command, named, keys)
    : ofFiles(cli, command, keys));
  if (flags.quiet === true) return;
  const list = LISTS.find((one) => flags[one] === true);
  if (list !== undefined) {
    const lists = {
      services: () => services.map(({ name }) => keyOf(stack, name)),
      volumes: () => Object.keys(document['volumes'] ?? {}),
      networks: () => [...Object.keys(document['networks'] ?? {}), ...(hasDefaultNetwork ? ['default'] : [])],
      profiles,
      images: () => services.map(({ task }) => task.container.image),
    };
    for (const line of new Set(lists[list]())) printLine(cli, line);
    return;
  }
  const { toYaml } = await import('../../../stacks/compose/render.ts');
  const text = flags.format === 'json' ? `${JSON.stringify(document, null, 2)}\n` : toYaml(document);
  if (flags.output === undefined) return printRaw(cli, text);
  await writeFile(resolve(cli.cwd, flags.output), text).catch((error: unknown) => {
    throw invalidArgument(`cannot write ${flags.output}: ${errorMessage(error)}`);
  });
}

async function ofFiles(cli: CliEnv, command: SwarmdCommand, keys: readonly string[]): Promise<Configuration> {
  const { input, plan, names } = await loadSelection(cli, command, keys);
  reportWarnings(reporterOf(cli), plan, false);
  const { services } = partOf(plan, withPrerequisites(plan.services, names));
  const { declaredProfiles, projectDocument } = await import('../../../stacks/compose/render.ts');
  return {
    stack: plan.name,
    services,
    document: projectDocument(
      input,
      services.map(({ name }) => keyOf(plan.name, name)),
    ),
    hasDefaultNetwork: plan.networks.some(({ name }) => name === `${plan.name}_default`),
    profiles: () => declaredProfiles(input),
  };
}

/** What `stack export` prints. */
async function ofDeployed(
  cli: CliEnv,
  command: SwarmdCommand,
  stack: string,
  keys: readonly string[],
): Promise<Configuration> {
  const { fetchRunningStack, requireValues } = await import('../stack/export.ts');
  const { exportStack } = await import('../../../stacks/compose/export/export-stack.ts');
  const { exportedDocument } = await import('../../../stacks/compose/render.ts');
  const running = await withApi(command, cli, async (api) => {
    await requireValues(api, stack);
    return await fetchRunningStack(api, stack);
  });
  const all = running.services.map(({ name }) => name);
  const names = withPrerequisites(
    running.services,
    keys.length === 0 ? all : keys.map((key) => nameOf(stack, all, key)),
  );
  const services = running.services.filter(({ name }) => names.includes(name));
  const { text, warnings } = exportStack({ ...running, services });
  printWarnings(cli, warnings);
  return {
    stack,
    services,
    document: exportedDocument(stack, text),
    hasDefaultNetwork: running.networks.some(({ name }) => name === `${stack}_default`),
    profiles: () => [],
  };
}
