/** The flags of `compose run`, and what they change in the service's container. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { compact } from '../../../base/compact.ts';
import type { Mount, ServiceSpec } from '../../../model/spec.ts';
import { splitShellWords } from '../../../stacks/compose/service/shell-words.ts';
import type { OneOffOptions } from '../../../stacks/plan/project/one-off.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import { endpointOf, isRemote } from '../../connection/host.ts';
import type { Lookup } from '../../../stacks/compose/substitute.ts';
import type { CliEnv } from '../../context.ts';
import { keyValues, parsePublish, unwrap } from '../../flags/values.ts';
import { REGISTRY_AUTH } from '../stack/deploy-options.ts';
import { sessionFlagsOf, withSessionFlags, withValues } from './exec.ts';
import { errorMessage, invalidArgument } from '../../../base/errors.ts';
import { parseEnvFile } from '../../../stacks/compose/env-file.ts';
import { changeCapabilities } from '../../../stacks/compose/service/capabilities.ts';

export interface RunFlags {
  readonly rm?: boolean;
  readonly deps: boolean;
  readonly detach?: boolean;
  readonly name?: string;
  readonly pull?: string;
  readonly capAdd: readonly string[];
  readonly capDrop: readonly string[];
  readonly env: readonly string[];
  readonly envFromFile: readonly string[];
  readonly removeOrphans?: boolean;
  readonly build?: boolean;
  readonly entrypoint?: string;
  readonly label: readonly string[];
  readonly volume: readonly string[];
  readonly publish: readonly string[];
  readonly servicePorts?: boolean;
  readonly useAliases?: boolean;
  readonly withRegistryAuth?: boolean;
}

export function withRunFlags(command: SwarmdCommand): SwarmdCommand {
  return withSessionFlags(command)
    .flag('--rm', 'remove the container as soon as it ends (default, except with -d or --name)')
    .flag('-d, --detach', 'start the command in the background, and print the name of its job')
    .value('--name <name>', 'name of the job in the project and its networks')
    .oneOf('--pull <policy>', 'when to pull the image', ['always', 'missing', 'never'])
    .list('--cap-add <capability>', 'add a capability')
    .list('--cap-drop <capability>', 'drop a capability')
    .list('--env-from-file <file>', 'set the variables of a file')
    .flag('--remove-orphans', 'remove services that are no longer in the file')
    .flag('--no-deps', 'do not start the services that it depends on')
    .flag('--build', 'build the images, even if they exist')
    .value('--entrypoint <command>', 'replace the entrypoint')
    .list('-l, --label <key=value>', 'label of the container')
    .list('-v, --volume <path:target[:ro]>', 'mount a path of this machine')
    .list('-p, --publish <port>', 'publish a port, such as 8080:80')
    .flag('-P, --service-ports', "publish the service's ports")
    .flag('--use-aliases', "answer to the service's names in its networks")
    .flag('-q, --quiet', 'suppress the output of builds')
    .flag('--quiet-build', 'the same')
    .on('option:quiet-build', () => command.setOptionValue('quiet', true))
    .flag('--quiet-pull', 'has no effect: pulls print nothing')
    .flag(...REGISTRY_AUTH);
}

/** Throws UsageError. */
export function overridesOf(
  cli: CliEnv,
  command: SwarmdCommand,
  { task, endpoint }: ServiceSpec,
  words: readonly string[],
  variables: readonly string[],
): Omit<OneOffOptions, 'constraints'> {
  const flags = command.opts<RunFlags>();
  const { tty, interactive, user, workdir } = sessionFlagsOf(cli, command);
  const own = task.container;
  const binds = flags.volume.map((text) => bindOf(cli, command, text));
  const entrypoint =
    flags.entrypoint === undefined
      ? undefined
      : unwrap('entrypoint', splitShellWords(flags.entrypoint, 'compose'));
  const { add, drop } = changeCapabilities(
    { add: own.capabilityAdd ?? [], drop: own.capabilityDrop ?? [] },
    { add: flags.capAdd, drop: flags.capDrop },
  );
  const container = compact({
    capabilityAdd: add,
    capabilityDrop: drop,
    pullPolicy: flags.pull,
    command: entrypoint?.length === 0 ? [''] : entrypoint,
    args: words.length > 0 || entrypoint !== undefined ? words : undefined,
    clearArgs: words.length > 0 && own.clearArgs === true ? false : undefined,
    env: lastOfEach([...own.env, ...variables], (entry) => entry.split('=')[0]),
    mounts: lastOfEach([...own.mounts, ...binds], ({ target }) => target),
    labels: { ...own.labels, ...keyValues('label', flags.label) },
    tty: tty && interactive,
    openStdin: interactive,
    user,
    dir: workdir,
  });
  const published = flags.publish.flatMap((text) => parsePublish('publish', text));
  const ports = [...(flags.servicePorts === true ? endpoint.ports : []), ...published];
  return { container, ports, usesAliases: flags.useAliases === true, ...compact({ alias: flags.name }) };
}

/** The variables of `--env-from-file`, and over them those of `--env`, to which the files can refer. */
export function variablesOf(cli: CliEnv, { env, envFromFile }: RunFlags, project: Lookup): string[] {
  const given = withValues(project, env);
  const known: Lookup = (name) =>
    given.findLast((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1) ?? project(name);
  return [...envFromFile.flatMap((file) => variablesIn(cli, file, known)), ...given];
}

function variablesIn(cli: CliEnv, file: string, known: Lookup): string[] {
  let content: Buffer;
  try {
    content = readFileSync(resolve(cli.cwd, file));
  } catch (error) {
    throw invalidArgument(`cannot read ${file}: ${errorMessage(error)}`);
  }
  const { assignments } = unwrap('env-from-file', parseEnvFile(content, 'compose', known));
  return assignments.map(({ name, value }) => `${name}=${value}`);
}

function lastOfEach<T>(items: readonly T[], keyOf: (item: T) => unknown): T[] {
  return [...new Map(items.map((item) => [keyOf(item), item])).values()];
}

function bindOf(cli: CliEnv, command: SwarmdCommand, text: string): Mount {
  const [, path, target = '', mode] = /^([./][^:]*):(\/[^:]*)(?::(ro|rw))?$/.exec(text) ?? [];
  if (path === undefined)
    throw new UsageError(
      `--volume takes a path, as in ./out:/out, not "${text}"; mount volumes in the compose file`,
      fullName(command),
    );
  if (isRemote(endpointOf(command, cli)))
    throw new UsageError('--volume needs a daemon on this machine', fullName(command));
  return {
    type: 'bind',
    source: resolve(cli.cwd, path),
    target,
    readOnly: mode === 'ro',
    bind: { createMountpoint: true },
  };
}
