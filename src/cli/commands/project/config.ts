/** `compose config`. */
import { writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { errorMessage, invalidArgument } from '../../../base/errors.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import type { CliEnv } from '../../context.ts';
import { printLine, printRaw, reporterOf } from '../../output/format.ts';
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

async function config(cli: CliEnv, command: SwarmdCommand, keys: readonly string[]): Promise<void> {
  const flags = command.opts<ConfigFlags>();
  const { input, plan, names } = await loadSelection(cli, command, keys);
  reportWarnings(reporterOf(cli), plan, false);
  if (flags.quiet === true) return;
  const { services } = partOf(plan, withPrerequisites(plan.services, names));
  const selected = services.map(({ name }) => keyOf(plan.name, name));
  const { declaredProfiles, projectDocument, toYaml } = await import('../../../stacks/compose/render.ts');
  const document = projectDocument(input, selected);
  const list = LISTS.find((one) => flags[one] === true);
  if (list !== undefined) {
    const hasDefault = plan.networks.some(({ name }) => name === `${plan.name}_default`);
    const lists = {
      services: () => selected,
      volumes: () => Object.keys(document['volumes'] ?? {}),
      networks: () => [...Object.keys(document['networks'] ?? {}), ...(hasDefault ? ['default'] : [])],
      profiles: () => declaredProfiles(input),
      images: () => services.map(({ task }) => task.container.image),
    };
    for (const line of new Set(lists[list]())) printLine(cli, line);
    return;
  }
  const text = flags.format === 'json' ? `${JSON.stringify(document, null, 2)}\n` : toYaml(document);
  if (flags.output === undefined) return printRaw(cli, text);
  await writeFile(resolve(cli.cwd, flags.output), text).catch((error: unknown) => {
    throw invalidArgument(`cannot write ${flags.output}: ${errorMessage(error)}`);
  });
}
