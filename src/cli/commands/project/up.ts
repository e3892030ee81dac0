/** `swarmd up`: builds and deploys the Compose project of the working directory. */
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import type { CliEnv } from '../../context.ts';
import { printError, reporterOf } from '../../output/format.ts';
import { PROFILE, TRAEFIK_FLAG } from '../stack/compose-files.ts';
import { type DeployOptions, REGISTRY_AUTH, TIMEOUT, withResolveFlag } from '../stack/deploy-options.ts';
import { deployStack } from '../stack/deployment.ts';
import { reportWarnings, hintAtTraefikLabels } from '../../../projects/warnings.ts';
import { isFollow, withProjectFollowFlags } from '../follow/flags.ts';
import { createContainers } from './no-start.ts';
import { skippingOthers, sparingOthers } from '../../../projects/no-deps.ts';
import { nameOf, type ProjectFlags } from '../../../projects/find.ts';
import { SERVICES_ARGUMENT } from './deployed.ts';
import { withProjectFlags } from './find-project.ts';
import { withOtherFlags } from './other-flags.ts';
import { deployMissing, recreate, renewVolumes, withTimeout } from './recreate.ts';
import { STOP_TIMEOUT, timeoutLabels } from './stop-timeout.ts';
import { projectOptionsOf } from './options.ts';
import { INTERRUPTED } from './one-off.ts';
import { loadSelection } from './selection.ts';
import type { ProjectPorts } from '../../../projects/ports.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { ProjectPlan } from '../../../projects/load.ts';
import { withRecreationNotes } from './outdated.ts';
import { withMonitor } from './monitor.ts';
import { attaches, attachmentOf, withAttachFlags, withSingleRun } from './attached/flags.ts';
import { awaitScaleDown } from './replicas.ts';
import { parseScale, withReplicas } from './scaling.ts';
import { orphanPolicy, prepareProject, warnOfOrphans } from '../../../projects/prepare.ts';
import { withPrerequisites } from '../../../model/stack/dependencies.ts';
import { projectPortsOf } from '../../project-ports.ts';
import { projectIntent } from '../stack/guard.ts';

interface UpFlags extends ProjectFlags {
  readonly build: boolean;
  readonly wait: boolean;
  readonly deps: boolean;
  readonly scale: readonly string[];
  readonly recreate: boolean;
  readonly start?: boolean;
  readonly backup?: boolean;
  readonly renewAnonVolumes?: boolean;
  readonly pull?: string;
  readonly t?: string;
  readonly quietBuild?: boolean;
  readonly forceRecreate?: boolean;
  readonly removeOrphans?: boolean;
}

const MONITOR_FLAG = [
  '--monitor <duration>',
  'how long new tasks are watched for a crash (default: update_config.monitor, or 5s)',
] as const;

export function registerUp(program: SwarmdCommand, run: Run): void {
  const command = program.sub(
    'up',
    'build and deploy the compose file of this directory, and wait until it runs',
  );
  withCreationFlags(withOtherFlags(withProjectFlags(command)))
    .argument(...SERVICES_ARGUMENT)
    .list('--profile <name>', PROFILE)
    .flag(...TRAEFIK_FLAG)
    .flag('--no-deps', 'without the services that they depend on')
    .flag('--no-start', 'create the containers, but start none')
    .flag('-V, --renew-anon-volumes', '--force-recreate, with empty anonymous volumes; the old ones stay')
    .value('-t <seconds>', STOP_TIMEOUT)
    .flag('--quiet-build', 'show the output only of a build that fails')
    .flag('--quiet-pull', 'has no effect: pulls print nothing')
    .flag('--atomic', 'roll the whole stack back if a service fails or is not up in time')
    .flag('--backup', "back up the project's data first, and print the command that undoes the deployment")
    .flag('--dry-run', 'show the difference; nothing is built or deployed')
    .flag('--wait', 'wait for all services (default; --no-wait returns once the stack is applied)', true)
    .flag('-d, --detach', 'do not attach to the output (default)')
    .value('--timeout <duration>', 'how long to wait; a number without a unit means -t', TIMEOUT)
    .on('option:timeout', (value: string) => {
      if (/^[1-9]\d*$/.test(value)) command.setOptionValue('t', value).setOptionValue('timeout', TIMEOUT);
    })
    .value('--wait-timeout <seconds>', 'how long to wait, in seconds')
    .on('option:wait-timeout', (seconds) => command.setOptionValue('timeout', `${seconds}s`))
    .value(...MONITOR_FLAG)
    .flag('-y, --yes', 'do not ask before replacing what was deployed from elsewhere')
    .flag('-q, --quiet', 'suppress progress output')
    .flag('--strict', 'treat warnings about the files, and a rollback while waiting, as errors');
  withConnectionFlags(withProjectFollowFlags(withAttachFlags(withResolveFlag(command)))).run(
    run,
    async (keys, self) => {
      const deploy = isFollow(self) ? (await import('../follow/up.ts')).followProject : up;
      const exitCode = await deploy(run.cli, self, keys);
      // The shortcut keeps the exit code of its first release.
      return run.cli.interrupt.aborted && program.name() === 'compose' ? INTERRUPTED : exitCode;
    },
  );
}

/** `up --no-start`, with the flags that concern a creation. */
export function registerCreate(compose: SwarmdCommand, run: Run): void {
  const command = compose.sub('create', 'the same as "up --no-start"').argument(...SERVICES_ARGUMENT);
  withConnectionFlags(withCreationFlags(command)).run(run, (keys, self) =>
    upOrAsDeployed(run.cli, self.setOptionValue('start', false).setOptionValue('deps', true), keys),
  );
}

/** `up --scale --no-build --no-recreate` of the named services: more replicas must not undo a rollback. */
export function registerScale(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('scale', 'run services with these numbers of replicas, until the next "up"')
    .argument('<service=number...>', 'names in the compose file, each with its number')
    .value(...MONITOR_FLAG)
    .flag('--no-deps', 'without the services that they depend on')
    .flag(...REGISTRY_AUTH);
  withConnectionFlags(command).run(run, (pairs) => {
    command.setOptionValue('scale', pairs).setOptionValue('recreate', false).setOptionValue('wait', true);
    return upOrAsDeployed(
      run.cli,
      command,
      pairs.map((pair) => pair.replace(/=.*/, '')),
    );
  });
}

function withCreationFlags(command: SwarmdCommand): SwarmdCommand {
  return command
    .list('--scale <service=number>', 'number of replicas, until the next "up"')
    .flag('--force-recreate', 'replace the containers even if nothing has changed')
    .flag('--no-recreate', 'only start and scale the services that exist')
    .oneOf('--pull <policy>', '--resolve-image always, or changed', ['always', 'missing', 'never'])
    .flag('--build', 'build the images (default; --no-build runs those that were built last)', true)
    .flag('--remove-orphans', 'remove services that are no longer in the file')
    .flag(...REGISTRY_AUTH)
    .on('option:pull', (policy) =>
      command.setOptionValue('resolveImage', policy === 'always' ? policy : 'changed'),
    );
}

async function up(cli: CliEnv, command: SwarmdCommand, keys: readonly string[]): Promise<number> {
  const flags = command.opts<UpFlags>();
  const selection = await loadSelection(cli, command, keys, { isDeployed: true });
  const { plan: written, names, input } = selection;
  const orphans = orphanPolicy(input, flags.removeOrphans ?? (command.name() === 'up' ? undefined : false));
  const options = {
    ...projectOptionsOf(cli, command),
    prune: orphans === 'remove',
    detach: !flags.wait || attaches(command),
    pullsAhead: flags.wait,
    showDiff: true,
    retry: true,
  };
  if (options.atomic && flags.start === false)
    throw new UsageError('--atomic cannot be combined with --no-start', fullName(command));
  if (flags.renewAnonVolumes === true && !flags.recreate)
    throw new UsageError('-V and --no-recreate cannot be combined', fullName(command));
  if (flags.forceRecreate === true && options.atomic)
    throw new UsageError('--force-recreate and --atomic cannot be combined', fullName(command));
  if (!flags.recreate && (flags.forceRecreate === true || options.atomic))
    throw new UsageError(
      '--no-recreate cannot be combined with --force-recreate or --atomic',
      fullName(command),
    );
  if (flags.pull === 'never')
    printError(
      cli,
      'warning: a node still pulls an image that it lacks. To prevent that, set "pull_policy: never" on the service',
    );
  const attachment = attaches(command) ? await attachmentOf(command, selection) : null;
  const loaded = flags.scale.reduce((plan, text) => scaled(command, plan, text), written);
  reportWarnings(reporterOf(cli), loaded, options.strict);
  hintAtTraefikLabels(reporterOf(cli), loaded, flags);
  return await withApi(command, cli, async (api) => {
    const timeout = await timeoutLabels(api, loaded.name, flags.t);
    const ports = projectPortsOf(cli, command, api);
    const choice = {
      names,
      deps: flags.deps,
      builds: flags.build ? 'all' : 'none',
      renews: flags.renewAnonVolumes === true,
      prunes: options.prune,
      sparesDeployed: !flags.recreate,
    } as const;
    const prepare = async (one: ProjectPorts): Promise<StackPlan> =>
      (await prepareProject(one, loaded, { ...choice, dryRun: true })).plan;
    const byHand = { ...projectIntent(cli, command), plan: loaded, project: selection, ports, prepare };
    const { guardByHand } = await import('../stack/guard-by-hand.ts');
    const chosen = flags.deps ? withPrerequisites(loaded.services, names) : names;
    const spares = (service: string, isDeployed: boolean): boolean =>
      (isDeployed && !flags.recreate) ||
      (!chosen.includes(service) && loaded.services.some(({ name }) => name === service));
    const remembered = await guardByHand(cli, api, { ...byHand, spares }, options);
    const prepared = await prepareProject(ports, loaded, {
      ...choice,
      dryRun: options.dryRun,
      backup: flags.backup === true,
    });
    const { plan: built, whole, backup } = prepared;
    if (orphans === 'warn' && loaded.manifests === undefined) await warnOfOrphans(ports, whole);
    const renewed = flags.renewAnonVolumes === true && built.manifests === undefined ? names : [];
    const plan = await renewVolumes(cli, api, await withSingleRun(api, built, attachment), renewed);
    using _undo =
      backup && (await (await import('../stack/backups.ts')).backUpFirst(cli, api, backup, options.dryRun));
    const isForced = flags.forceRecreate === true || flags.renewAnonVolumes === true;
    const due = plan.services
      .map(({ name }) => name)
      .filter((name) => !renewed.includes(name))
      .filter((name) => (isForced && names.includes(name)) || whole.outdated?.has(name));
    const recreated = options.atomic ? [] : due;
    const sparing = { ...options, ...remembered, ...(await sparingOthers(api, plan.name, plan.services)) };
    if (flags.start === false)
      return await createContainers(cli, api, plan, flags.recreate ? recreated : null, sparing);
    const ordered = { ...sparing, ...(await skippingOthers(api, plan.services)) };
    const monitored = withMonitor(plan, ordered, recreated);
    const deploy = async (hooks: Pick<DeployOptions, 'onWritten'> = {}): Promise<number> => {
      const hooked = { ...monitored, ...hooks };
      if (!flags.recreate) return await deployMissing(cli, api, plan, hooked);
      const timed = withRecreationNotes(cli, plan, due, withTimeout(plan, hooked, timeout));
      return recreated.length > 0
        ? await recreate(cli, api, plan, { names: recreated, timeout }, timed)
        : await deployStack(cli, api, plan, timed);
    };
    if (options.dryRun) return await deploy();
    if (attachment !== null)
      return await (await import('./attached/session.ts')).attachedUp(cli, api, attachment, deploy);
    const exitCode = await deploy();
    if (exitCode === 0 && !options.detach && flags.scale.length > 0)
      await awaitScaleDown(cli, api, plan.name);
    return exitCode;
  });
}

function scaled(command: SwarmdCommand, plan: ProjectPlan, text: string): ProjectPlan {
  const [key, count] = parseScale(command, text);
  const name = nameOf(
    plan.name,
    plan.services.map((spec) => spec.name),
    key,
  );
  const services = plan.services.map((spec) =>
    spec.name === name ? withReplicas(command, plan.name, spec, count) : spec,
  );
  return { ...plan, services };
}

/** For `create` and `scale`, which deploy files only from the stack's checkout. */
async function upOrAsDeployed(cli: CliEnv, command: SwarmdCommand, keys: readonly string[]): Promise<number> {
  const { changeAsDeployed } = await import('./as-deployed.ts');
  return (await changeAsDeployed(cli, command, keys)) ?? (await up(cli, command, keys));
}
