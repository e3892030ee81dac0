/** `stack deploy`. */
import { UsageError, fullName, type Run, type SwarmdCommand } from '../../command.ts';
import { withApi } from '../../connection/host.ts';
import type { CliEnv } from '../../context.ts';
import { buildImages, keepBuiltImages, withSkippedBuilds } from '../../../projects/builds.ts';
import { ENV_FILE, FILES_FLAG, PROFILE, TRAEFIK_FLAG } from './compose-files.ts';
import type { ProjectPorts } from '../../../projects/ports.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { StackFiles } from '../../../projects/sources.ts';
import { readStack } from './manifests.ts';
import { deployOptionsOf, PLAN_FLAG, withDeployFlags } from './deploy-options.ts';
import { deployStack } from './deployment.ts';
import { reportWarnings, hintAtTraefikLabels } from '../../../projects/warnings.ts';
import { isFollow, withFollowFlags } from '../follow/flags.ts';
import { reporterOf } from '../../output/format.ts';

export function registerStackDeploy(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('deploy', 'create or update a stack from compose, Kubernetes or Marathon files')
    .alias('up');
  withFollowFlags(withStackFiles(command).value(...PLAN_FLAG));
  command.flag('--build', 'build the images of services that have a `build`; no registry is needed');
  withDeployFlags(command).run(run, (args, self) => deploy(run.cli, self, args[0] ?? null));
}

/** Adds the stack's name and the flags that say what it should consist of. */
export function withStackFiles(command: SwarmdCommand): SwarmdCommand {
  return command
    .argument('[stack]', "name of the stack (default: the file's `name`)")
    .list(...FILES_FLAG)
    .list('--env-file <file>', ENV_FILE)
    .list('--profile <name>', PROFILE)
    .flag(...TRAEFIK_FLAG)
    .list(
      '--change-secret <name>',
      'let this Secret of a Helm chart change, although a workload with a volume uses it',
    )
    .flag(
      '--prune',
      'remove services and objects that the files do not have, and unused versions of its secrets and configs',
    );
}

/** The file flags. Throws UsageError if they name no compose file. */
export function requireFiles(command: SwarmdCommand, name: string | null): StackFiles {
  const flags = command.opts<StackFiles>();
  if (flags.composeFile.length > 0) return flags;
  const file = name !== null && /\.(?:ya?ml|json)$/.test(name) ? `: -c ${name}` : '';
  throw new UsageError(`specify at least one compose file with -c${file}`, fullName(command), 1);
}

async function deploy(cli: CliEnv, command: SwarmdCommand, name: string | null): Promise<number> {
  if (isFollow(command)) return await (await import('./follow.ts')).follow(cli, command, name);
  const plan = await readStack(cli, command, name, requireFiles(command, name));
  const options = deployOptionsOf(cli, command);
  const builds = command.opts<{ build?: boolean }>().build === true;
  reportWarnings(reporterOf(cli), builds ? plan : withSkippedBuilds(plan), options.strict);
  hintAtTraefikLabels(reporterOf(cli), plan, command.opts());
  return await withApi(command, cli, async (api) => {
    const ports = (await import('../../project-ports.ts')).projectPortsOf(cli, command, api);
    const { prepareBinds } = await import('../../../projects/binds/prepare.ts');
    const withImages = (one: ProjectPorts, dryRun: boolean): Promise<StackPlan> =>
      builds ? buildImages(one, plan, dryRun) : keepBuiltImages(api, plan);
    const { guardByHand } = await import('./guard-by-hand.ts');
    const intent = { isNamed: name !== null, isConfirmed: options.digest !== undefined };
    await guardByHand(
      cli,
      api,
      { ...intent, nameFlag: 'the argument ', plan, ports, prepare: (one) => withImages(one, true) },
      options,
    );
    const built = await withImages(ports, options.dryRun);
    await prepareBinds(ports, plan, options.dryRun);
    return await deployStack(cli, api, built, { ...options, pullsAhead: !options.detach });
  });
}
