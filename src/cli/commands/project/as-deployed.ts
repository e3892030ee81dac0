/** What `run`, `scale` and `create` do from the deployed services, without files. None replaces a running task (ADR 173). */
import { assertDefined } from '../../../base/assert.ts';
import { firstNames } from '../../../base/counted.ts';
import { failedPrecondition, hasCode, SwarmdError } from '../../../base/errors.ts';
import type { ServiceView } from '../../../model/api.ts';
import { stableService } from '../../../model/canary/status.ts';
import type { Service } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { withPrerequisites } from '../../../model/stack/dependencies.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { isStoppedService, startsNoTask, withoutStop } from '../../../model/stack/stopped.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import { secondServers } from '../../../projects/data-risks.ts';
import { nameOf } from '../../../projects/find.ts';
import { takeInventory } from '../../../projects/inventory.ts';
import { clusterLevel, clusterSupports } from '../../../projects/level.ts';
import { skippingOthers, sparingOthers } from '../../../projects/no-deps.ts';
import { inventoryQuery } from '../../../stacks/plan/project/data-checks.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError, printLine } from '../../output/format.ts';
import { requireUnpaused } from '../stack/paused.ts';
import { asksForFiles, authorityOf, type Deployed } from './authority.ts';
import { changeService, startService } from './change.ts';
import { type DeployedProject, isStartable, keyOf, narrowed, readDeployed } from './deployed.ts';
import { guardFiles } from './files-guard.ts';
import { awaitServices, inStartOrder } from './lifecycle.ts';
import { awaitScaleDown } from './replicas.ts';
import { parseScale, withReplicas } from './scaling.ts';

/** The flags that only the files can carry out. */
const FILE_FLAGS = ['build', 'force-recreate', 'remove-orphans'];

/** The project with the named services. Throws for an unknown name, and for a flag that needs the files. */
export async function selectDeployed(
  api: ApiConnection,
  command: SwarmdCommand,
  { stack, why, fileFlags }: Deployed,
  keys: readonly string[],
): Promise<DeployedProject> {
  for (const option of command.options.filter((one) => FILE_FLAGS.includes(one.name()))) {
    const key = option.attributeName();
    if (command.getOptionValue(key) === true && command.getOptionValueSource(key) === 'cli')
      throw failedPrecondition(
        `stack ${stack} ${why}, so this command uses what is deployed; leave out --${option.name()}`,
      );
  }
  const project = await readDeployed(api, stack);
  const names = project.all.flatMap(({ spec, launch }) => (isOneOff(spec) || launch ? [] : spec.name));
  try {
    const wanted = keys.length === 0 ? names : keys.map((key) => nameOf(stack, names, key));
    return narrowed(project, ({ spec }) => wanted.includes(spec.name));
  } catch (error) {
    if (!(error instanceof SwarmdError)) throw error;
    const lines = [error.message, `Only deployed services count, because the stack ${why}`];
    if (fileFlags !== undefined)
      lines.push(`To use your files, put these flags before the verb: ${fileFlags}`);
    else if (command.name() === 'run')
      lines.push(
        `Run the command in one of them (${firstNames(names.map((name) => keyOf(stack, name)))}): swarmd compose -p ${stack} run --rm SERVICE COMMAND`,
      );
    throw new SwarmdError(error.code, lines.join('\n'));
  }
}

interface Job {
  readonly project: DeployedProject;
  readonly spec: ServiceSpec;
  /** In the order of their start. */
  readonly prerequisites: readonly string[];
}

/** The service that `run` copies. If a followed stack does not deploy it, the leader takes it from the commit that runs. */
export async function selectJob(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  authority: Deployed,
  key: string,
): Promise<Job> {
  const { stack, isFollowed } = authority;
  try {
    const project = await selectDeployed(api, command, authority, [key]);
    const spec = releasedSpec(assertDefined(project.services[0], 'a named service is selected'));
    return { project, spec, prerequisites: prerequisiteNames(project) };
  } catch (error) {
    if (!isFollowed || !hasCode(error, 'NOT_FOUND') || !(await clusterSupports(api, 'runRevisions')))
      throw error;
  }
  printError(
    cli,
    `note: ${key} is not deployed, so swarmd loads it from the stack's commit, which may take a build`,
  );
  const { spec } = await api.call('source.job', { stack, service: key });
  const project = await readDeployed(api, stack);
  const deployed = project.all.map((one) => one.spec);
  const { present = [], absent = [] } = Object.groupBy(spec.dependsOn ?? [], ({ service }) =>
    deployed.some(({ name }) => name === service) ? 'present' : 'absent',
  );
  const missing = absent.flatMap(({ service, required }) => (required ? keyOf(stack, service) : []));
  if (missing.length > 0 && command.opts<{ deps: boolean }>().deps)
    throw failedPrecondition(
      `${key} depends on ${firstNames(missing)}, which stack ${stack} does not deploy; follow with its --profile, or add --no-deps`,
    );
  const prerequisites = withPrerequisites(
    deployed,
    present.map(({ service }) => service),
  );
  return { project, spec: { ...spec, dependsOn: present }, prerequisites };
}

/** What a new replica would run. During an update that is held or has canaries, that is the earlier version. */
function releasedSpec(service: ServiceView): ServiceSpec {
  const { spec, dependencyStatus } = stableService(service);
  return withoutStop({ ...spec, task: dependencyStatus?.hold?.released?.task ?? spec.task });
}

/**
 * Starts those of the named services that are deployed and do not run. Resolves to them.
 * A migration that has completed does not run again.
 */
export async function startPrerequisites(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  names: readonly string[],
): Promise<ServiceView[]> {
  const { all, tasks } = await readDeployed(api, stack);
  const needed = names.flatMap((name) => all.filter(({ spec }) => spec.name === name));
  requireUnpaused(stack, names, tasks);
  const idle = needed.filter((one) =>
    one.runsOnce === true || isJob(one.spec)
      ? isStoppedService(one.spec) || startsNoTask(one.spec)
      : isStartable(one, tasks),
  );
  for (const { id, spec } of idle) {
    await startService(cli, api, id, undefined, await sparingOthers(api, stack, [spec]));
    printError(cli, `started service ${spec.name}`);
  }
  return idle;
}

/** The names of the services that the selected ones depend on, in the order of their start. */
function prerequisiteNames(project: DeployedProject): string[] {
  return inStartOrder(project).flatMap((one) => (project.services.includes(one) ? [] : one.spec.name));
}

/** `scale` and `create`. Resolves to null if the files decide; other files than the checkout's then only add services. */
export async function changeAsDeployed(
  cli: CliEnv,
  command: SwarmdCommand,
  keys: readonly string[],
): Promise<number | null> {
  const flags = command.opts<{ scale: string[]; forceRecreate?: boolean }>();
  const counts = new Map(flags.scale.map((text) => parseScale(command, text)));
  return await withApi(command, cli, async (api) => {
    const scales = command.name() === 'scale';
    const authority = await authorityOf(cli, api, command, keys, !scales && asksForFiles(command));
    if (authority.kind === 'other-files' && flags.forceRecreate !== true)
      command.setOptionValue('recreate', false);
    if (authority.kind !== 'deployed') return null;
    await guardFiles(cli, api, command);
    const project = await selectDeployed(api, command, authority, keys);
    if (scales) return await scale(cli, api, command, project, counts);
    if (counts.size > 0)
      throw new UsageError(`--scale needs the stack's files; use "swarmd compose scale"`, fullName(command));
    printError(
      cli,
      `note: nothing to create: stack ${project.stack} ${authority.why}, and has these services`,
    );
    return 0;
  });
}

async function requireOneServer(
  api: ApiConnection,
  stack: string,
  deployed: readonly ServiceSpec[],
  services: readonly ServiceSpec[],
): Promise<void> {
  const inventory = await takeInventory(api, inventoryQuery(stack, services), await clusterLevel(api));
  const [risk] = secondServers({ services, deployed, inventory });
  if (risk !== undefined) throw failedPrecondition(risk);
}

async function scale(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  project: DeployedProject,
  counts: ReadonlyMap<string, number>,
): Promise<number> {
  const { stack, services, tasks } = project;
  const scaled = (spec: ServiceSpec): ServiceSpec =>
    withReplicas(command, stack, spec, counts.get(keyOf(stack, spec.name)) ?? 0);
  const specs = services.map(({ spec }) => spec);
  await requireOneServer(api, stack, specs, specs.map(scaled));
  const hasDeps = command.opts<{ deps: boolean }>().deps;
  const started = hasDeps ? await startPrerequisites(cli, api, stack, prerequisiteNames(project)) : [];
  const options = {
    ...(!hasDeps && (await skippingOthers(api, specs))),
    ...(await sparingOthers(api, stack, specs)),
  };
  const written: Service[] = [];
  for (const service of services) {
    const change = isStartable(service, tasks) ? startService : changeService;
    written.push(await change(cli, api, service.id, scaled, options));
    printLine(cli, `${service.spec.name} scaled to ${counts.get(keyOf(stack, service.spec.name))}`);
  }
  const exitCode = await awaitServices(cli, api, stack, [...started, ...services], {
    written,
    earlierTasks: tasks,
  });
  if (exitCode === 0) await awaitScaleDown(cli, api, stack);
  return exitCode;
}
