/** `swarmd up`: builds and deploys the Compose project of the working directory. */
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { type Run, type SwarmdCommand } from '../../command.ts';
import { endpointOf, isRemote, withApi, withConnectionFlags } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { buildImages, keepBuiltImages } from '../image/build.ts';
import { prepareBinds } from '../stack/binds.ts';
import { PROFILE } from '../stack/compose-files.ts';
import { loadAnyFormat } from '../stack/manifests.ts';
import { deployOptionsOf, REGISTRY_AUTH, TIMEOUT, withResolveFlag } from '../stack/deploy-options.ts';
import { deployStack, reportWarnings } from '../stack/deployment.ts';
import { findProject, type ProjectFlags, withProjectFlags } from './find-project.ts';
import { keepWithData } from './this-machine.ts';

interface UpFlags extends ProjectFlags {
  readonly build: boolean;
  readonly wait: boolean;
  readonly removeOrphans?: boolean;
}

export function registerUp(program: SwarmdCommand, run: Run): void {
  const command = program.sub(
    'up',
    'build and deploy the compose file of this directory, and wait until it runs',
  );
  withProjectFlags(command)
    .list('--profile <name>', PROFILE)
    .flag('--build', 'build the images (default; --no-build keeps those that are deployed)', true)
    .flag('--remove-orphans', 'remove services that are no longer in the file')
    .flag('--atomic', 'roll the whole stack back if a service fails or is not up in time')
    .flag('--dry-run', 'show the difference; nothing is built or deployed')
    .flag('--wait', 'wait for all services (default; --no-wait returns once the stack is applied)', true)
    .flag('-d, --detach', 'has no effect: the command never attaches to the logs')
    .value('--timeout <duration>', 'how long to wait', TIMEOUT)
    .flag('-q, --quiet', 'suppress progress output')
    .flag('--strict', 'treat warnings about the files, and a rollback while waiting, as errors')
    .flag(...REGISTRY_AUTH)
    .refuses({
      '--force-recreate': 'use "swarmd service update --force SERVICE"',
      '--scale <count>': 'set deploy.replicas in the file, or use "swarmd service scale"',
    });
  withConnectionFlags(withResolveFlag(command)).run(run, (_args, self) => up(run.cli, self));
}

async function up(cli: CliEnv, command: SwarmdCommand): Promise<number> {
  const flags = command.opts<UpFlags>();
  const prune = flags.removeOrphans === true;
  const options = {
    ...deployOptionsOf(cli, command),
    prune,
    detach: !flags.wait,
    showDiff: true,
    retry: true,
  };
  const { input, files } = await findProject(cli, flags);
  const loaded = await loadAnyFormat(cli, command, input, files);
  reportWarnings(cli, loaded, options.strict);
  const endpoint = endpointOf(command, cli);
  return await withApi(command, cli, async (api) => {
    if (!prune) await warnOfOrphans(cli, api, loaded);
    const placed = await keepWithData(cli, api, endpoint, loaded, options);
    const plan = flags.build
      ? await buildImages(cli, command, api, placed, options)
      : await keepBuiltImages(api, placed);
    await prepareBinds(cli, api, plan, { isRemote: isRemote(endpoint), isDryRun: options.dryRun });
    return await deployStack(cli, api, plan, options);
  });
}

async function warnOfOrphans(cli: CliEnv, api: ApiConnection, plan: StackPlan): Promise<void> {
  const known = new Set([...plan.services.map(({ name }) => name), ...plan.disabledServices]);
  const existing = await api.call('service.list', { stack: plan.name });
  const orphans = existing
    .filter(({ spec, launch }) => !known.has(spec.name) && launch === undefined)
    .map(({ spec }) => spec.name);
  if (orphans.length > 0)
    printError(cli, `warning: no longer in the file: ${orphans.join(', ')}; --remove-orphans removes them`);
}
