/** `compose build` and `compose pull`. Neither changes a service. */
import { SwarmdError } from '../../../base/errors.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import { containersOf } from '../../../model/pod.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { oneOffSpec } from '../../../stacks/plan/project/one-off.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { keyValues } from '../../flags/values.ts';
import { printFailure } from '../../output/errors.ts';
import { printError } from '../../output/format.ts';
import { buildImages } from '../../../projects/builds.ts';
import { REGISTRY_AUTH } from '../stack/deploy-options.ts';
import { clusterDigest } from '../../../model/images/reference.ts';
import { withoutStop } from '../../../model/stack/stopped.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { selectDeployed } from './as-deployed.ts';
import { authorityOf } from './authority.ts';
import { hasStarted, SERVICES_ARGUMENT } from './deployed.ts';
import { withValues } from './exec.ts';
import { requireProjectNodes, withOneOff } from './one-off.ts';
import { loadSelection } from './selection.ts';
import { partOf } from '../../../projects/load.ts';
import { withPrerequisites } from '../../../model/stack/dependencies.ts';
import { projectPortsOf } from '../../project-ports.ts';

interface BuildFlags {
  readonly buildArg: readonly string[];
  readonly ssh: readonly string[];
  readonly cache: boolean;
  readonly pull?: boolean;
  readonly quiet?: boolean;
  readonly withDependencies?: boolean;
}

export function registerProjectBuild(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('build', 'build the images of services, and store them in the cluster')
    .argument(...SERVICES_ARGUMENT)
    .list('--build-arg <NAME[=VALUE]>', 'set a build argument')
    .list('--ssh <id[=path]>', 'ssh agent or key for the builds')
    .flag('--no-cache', 'build every step again')
    .flag('--pull', 'look for newer base images')
    .flag('--with-dependencies', 'also those of the services that they depend on')
    .flag('-q, --quiet', 'show the output only of a build that fails');
  runWithApi(command, run, async (api, cli, keys) => {
    const flags = command.opts<BuildFlags>();
    const { plan, names, input } = await loadSelection(cli, command, keys, { startsNothing: true });
    const args = keyValues('build-arg', withValues(input.environment, flags.buildArg));
    const part = partOf(
      plan,
      flags.withDependencies === true ? withPrerequisites(plan.services, names) : names,
    );
    const builds = part.builds.map(({ recipe, ...build }) => ({
      ...build,
      recipe:
        'error' in recipe
          ? recipe
          : {
              ...recipe,
              args: { ...recipe.args, ...args },
              ssh: [...recipe.ssh, ...flags.ssh],
              noCache: recipe.noCache || !flags.cache,
              pull: recipe.pull || flags.pull === true,
            },
    }));
    if (builds.length === 0) printError(cli, 'warning: no service to build');
    await buildImages(projectPortsOf(cli, command, api, 'later'), { ...part, builds });
  });
}

interface PullFlags {
  readonly includeDeps?: boolean;
  readonly ignorePullFailures?: boolean;
  readonly policy?: string;
  readonly quiet?: boolean;
  readonly withRegistryAuth?: boolean;
}

export function registerProjectPull(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('pull', 'pull the images of services on the nodes that run them')
    .argument(...SERVICES_ARGUMENT)
    .flag('--include-deps', 'also those of the services that they depend on')
    .flag('--ignore-pull-failures', 'exit with 0 even if an image cannot be pulled')
    .flag('--ignore-buildable', 'has no effect: images that are built are always skipped')
    .oneOf('--policy <policy>', 'when to pull (default: always)', ['always', 'missing'])
    .flag('-q, --quiet', 'suppress progress output')
    .flag(...REGISTRY_AUTH);
  runWithApi(command, run, (api, cli, keys) => pull(cli, api, command, keys));
}

/** The project's services, and the full names of those that the command selects. */
async function pullable(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  keys: readonly string[],
): Promise<{ plan: Pick<StackPlan, 'name' | 'services' | 'builds'>; names: readonly string[] }> {
  // Scripts pull what their files name, and then deploy them.
  const authority = await authorityOf(cli, api, command, keys, true);
  if (authority.kind !== 'deployed') return await loadSelection(cli, command, keys, { startsNothing: true });
  const { stack, all, services } = await selectDeployed(api, command, authority, keys);
  return {
    plan: { name: stack, services: all.map(({ spec }) => withoutStop(spec)), builds: [] },
    names: services.map(({ spec }) => spec.name),
  };
}

async function pull(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  keys: readonly string[],
): Promise<number> {
  const flags = command.opts<PullFlags>();
  const { plan, names } = await pullable(cli, api, command, keys);
  const wanted = flags.includeDeps === true ? withPrerequisites(plan.services, names) : names;
  const services = plan.services.filter(({ name }) => wanted.includes(name));
  await requireProjectNodes(api);
  const tasks = (await api.call('task.list', { service: null, node: null, stack: plan.name })).filter(
    hasStarted,
  );
  const jobs = new Map<string, ServiceSpec>();
  for (const spec of services.filter(({ task, selector }) => task.runtime === 'docker' && !selector)) {
    const pins = tasks
      .filter((one) => one.serviceAnnotations.name === spec.name)
      .map(({ nodeId }) => [`node.id==${nodeId}`]);
    for (const { image, pullPolicy } of containersOf(spec.task)) {
      if (
        pullPolicy === 'never' ||
        clusterDigest(image) !== null ||
        plan.builds.some((build) => build.image === image)
      )
        printError(cli, `Skipped ${image}, which is built or never pulled`);
      else
        for (const pin of pins.length > 0 ? pins : [[]])
          jobs.set(`${image} ${pin.join()}`, pullJob(spec, image, flags.policy ?? 'always', pin));
    }
  }
  let exitCode = 0;
  for (const job of jobs.values()) {
    try {
      const { nodeId } = await withOneOff(cli, api, job, flags, (task) => Promise.resolve(task));
      const { hostname } = (await api.call('node.inspect', { ref: nodeId })).description;
      if (flags.quiet !== true) printError(cli, `Pulled ${job.task.container.image} on ${hostname}`);
    } catch (error) {
      if (cli.interrupt.aborted || !(error instanceof SwarmdError)) throw error;
      printFailure(cli, error);
      if (flags.ignorePullFailures !== true) exitCode = 1;
    }
  }
  return exitCode;
}

/** A one-off that has only the image. Nobody attaches to it, so it never starts. */
function pullJob(
  spec: ServiceSpec,
  image: string,
  pullPolicy: string,
  constraints: readonly string[],
): ServiceSpec {
  const { runtime, restart, placement } = spec.task;
  const container = {
    image,
    pullPolicy,
    command: ['true'],
    env: [],
    labels: {},
    mounts: [],
    secrets: [],
    configs: [],
    stopGraceMs: 0,
  };
  const task = { runtime, restart, placement, container, resources: {}, networks: [], forceUpdate: 0 };
  const labels = { [STACK_LABEL]: spec.labels[STACK_LABEL] ?? '' };
  const { networkPolicy: _policy, dependsOn: _dependencies, ...bare } = spec;
  return oneOffSpec({ ...bare, labels, task }, { container: {}, ports: [], usesAliases: false, constraints });
}
