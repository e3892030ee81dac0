/** `swarmd up`: builds and deploys the Compose project of the working directory. */
import { isOneOff } from '../../../model/stack/one-off.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { endpointOf, isRemote, withApi, withConnectionFlags } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { buildImages, keepBuiltImages } from '../image/build.ts';
import { prepareBinds } from '../stack/binds.ts';
import { PROFILE } from '../stack/compose-files.ts';
import { type DeployOptions, REGISTRY_AUTH, TIMEOUT, withResolveFlag } from '../stack/deploy-options.ts';
import { applyStack, deployStack, reportWarnings } from '../stack/deployment.ts';
import { waitForStack } from '../stack/wait.ts';
import { nameOf, SERVICES_ARGUMENT, STOPPED_LABEL } from './deployed.ts';
import { type ProjectFlags, withProjectFlags } from './find-project.ts';
import { restartService } from './lifecycle.ts';
import { projectOptionsOf } from './moved-tags.ts';
import { INTERRUPTED } from './one-off.ts';
import { loadSelection, partOf } from './selection.ts';
import { keepWithData } from './this-machine.ts';
import { withPrerequisites } from '../../../model/stack/dependencies.ts';

interface UpFlags extends ProjectFlags {
  readonly build: boolean;
  readonly wait: boolean;
  readonly deps: boolean;
  readonly scale: readonly string[];
  readonly forceRecreate?: boolean;
  readonly removeOrphans?: boolean;
}

export function registerUp(program: SwarmdCommand, run: Run): void {
  const command = program.sub(
    'up',
    'build and deploy the compose file of this directory, and wait until it runs',
  );
  withProjectFlags(command)
    .argument(...SERVICES_ARGUMENT)
    .list('--profile <name>', PROFILE)
    .flag('--no-deps', 'without the services that they depend on')
    .list('--scale <service=number>', 'number of replicas, until the next "up"')
    .flag('--force-recreate', 'replace the containers even if nothing has changed')
    .oneOf('--pull <policy>', '--resolve-image always, or changed', ['always', 'missing'])
    .on('option:pull', (policy) =>
      command.setOptionValue('resolveImage', policy === 'always' ? policy : 'changed'),
    )
    .flag('--quiet-pull', 'has no effect: pulls print nothing')
    .flag('--build', 'build the images (default; --no-build keeps those that are deployed)', true)
    .flag('--remove-orphans', 'remove services that are no longer in the file')
    .flag('--atomic', 'roll the whole stack back if a service fails or is not up in time')
    .flag('--dry-run', 'show the difference; nothing is built or deployed')
    .flag('--wait', 'wait for all services (default; --no-wait returns once the stack is applied)', true)
    .flag('-d, --detach', 'has no effect: the command never attaches to the logs')
    .value('--timeout <duration>', 'how long to wait', TIMEOUT)
    .value('--wait-timeout <seconds>', 'the same, in seconds')
    .on('option:wait-timeout', (seconds) => command.setOptionValue('timeout', `${seconds}s`))
    .flag('-q, --quiet', 'suppress progress output')
    .flag('--strict', 'treat warnings about the files, and a rollback while waiting, as errors')
    .flag(...REGISTRY_AUTH)
    .refuses({
      '--abort-on-container-exit': 'use "swarmd compose run SERVICE"',
      '--exit-code-from <service>': 'use "swarmd compose run SERVICE"',
      '-V, --renew-anon-volumes': 'use "swarmd down" first',
    });
  withConnectionFlags(withResolveFlag(command)).run(run, async (keys, self) => {
    const exitCode = await up(run.cli, self, keys);
    // The shortcut keeps the exit code of its first release.
    return run.cli.interrupt.aborted && program.name() === 'compose' ? INTERRUPTED : exitCode;
  });
}

async function up(cli: CliEnv, command: SwarmdCommand, keys: readonly string[]): Promise<number> {
  const flags = command.opts<UpFlags>();
  const prune = flags.removeOrphans === true;
  const options = {
    ...projectOptionsOf(cli, command),
    prune,
    detach: !flags.wait,
    showDiff: true,
    retry: true,
  };
  if (flags.forceRecreate === true && options.atomic)
    throw new UsageError('--force-recreate and --atomic cannot be combined', fullName(command));
  const { plan: written, names } = await loadSelection(cli, command, keys);
  const loaded = flags.scale.reduce((plan, text) => scaled(command, plan, text), written);
  reportWarnings(cli, loaded, options.strict);
  const endpoint = endpointOf(command, cli);
  return await withApi(command, cli, async (api) => {
    if (!prune) await warnOfOrphans(cli, api, loaded);
    const whole = await keepWithData(cli, api, endpoint, loaded, options);
    const placed = flags.deps
      ? partOf(whole, withPrerequisites(whole.services, names))
      : await withoutAbsentDependencies(api, partOf(whole, names));
    const plan = flags.build
      ? await buildImages(cli, command, api, placed, options)
      : await keepBuiltImages(api, placed);
    await prepareBinds(cli, api, plan, { isRemote: isRemote(endpoint), isDryRun: options.dryRun });
    return flags.forceRecreate === true
      ? await recreate(cli, api, plan, names, options)
      : await deployStack(cli, api, plan, options);
  });
}

function scaled(command: SwarmdCommand, plan: StackPlan, text: string): StackPlan {
  const [, key, count] = /^(.+)=(\d{1,9})$/.exec(text) ?? [];
  if (key === undefined)
    throw new UsageError(`--scale takes SERVICE=NUMBER, not "${text}"`, fullName(command));
  const name = nameOf(
    plan.name,
    plan.services.map((spec) => spec.name),
    key,
  );
  const services = plan.services.map((spec) => {
    if (spec.name !== name) return spec;
    if (spec.mode.kind !== 'replicated' || spec.autoscale !== undefined)
      throw new UsageError(`--scale: ${key} has no fixed number of replicas`, fullName(command));
    return { ...spec, mode: { ...spec.mode, replicas: Number(count) } };
  });
  return { ...plan, services };
}

/** With `--no-deps`, a service must not wait for one that nothing starts. */
async function withoutAbsentDependencies(api: ApiConnection, plan: StackPlan): Promise<StackPlan> {
  const deployed = (await api.call('service.list', { stack: plan.name })).map(({ spec }) => spec);
  const present = new Set(
    [...plan.services, ...deployed]
      .filter(({ labels }) => !(STOPPED_LABEL in labels))
      .map(({ name }) => name),
  );
  const services = plan.services.map(({ dependsOn = [], ...spec }) => {
    const kept = dependsOn.filter(({ service }) => present.has(service));
    return kept.length === 0 ? spec : { ...spec, dependsOn: kept };
  });
  return { ...plan, services };
}

/** Deploys, and restarts those of `names` that the deployment leaves running. */
async function recreate(
  cli: CliEnv,
  api: ApiConnection,
  plan: StackPlan,
  names: readonly string[],
  options: DeployOptions,
): Promise<number> {
  const untouched = new Set(withPrerequisites(plan.services, names).filter((name) => names.includes(name)));
  const deployed = await applyStack(cli, api, plan, {
    ...options,
    check: ({ changes }) => {
      for (const { kind, name, action, restarts = [] } of changes)
        if (kind === 'service' && (action === 'create' || restarts.length > 0)) untouched.delete(name);
    },
  });
  if (deployed === null) return 0;
  for (const name of untouched) await restartService(api, name);
  return await waitForStack(cli, api, { ...deployed, changed: untouched.union(deployed.changed) }, options);
}

async function warnOfOrphans(cli: CliEnv, api: ApiConnection, plan: StackPlan): Promise<void> {
  const known = new Set([...plan.services.map(({ name }) => name), ...plan.disabledServices]);
  const existing = await api.call('service.list', { stack: plan.name });
  const orphans = existing
    .filter(({ spec, launch }) => !known.has(spec.name) && launch === undefined && !isOneOff(spec))
    .map(({ spec }) => spec.name);
  if (orphans.length > 0)
    printError(cli, `warning: no longer in the file: ${orphans.join(', ')}; --remove-orphans removes them`);
}
