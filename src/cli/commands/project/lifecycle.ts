/** `compose stop` and `start`, and what `restart` shares with them. */
import { sleep } from '../../../base/clock.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import type { ServiceView } from '../../../model/api.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { isPod } from '../../../model/pod.ts';
import type { Labels } from '../../../model/meta.ts';
import { prerequisitesOf, withPrerequisites } from '../../../model/stack/dependencies.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { predatesProjects } from '../../../model/stack/project.ts';
import { awaitsFailedDependency, holdsNewTasks } from '../../../model/status/dependency-status.ts';
import { hasEnded, isLive, isStopped } from '../../../model/task-state.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { POLL_MS } from '../../wait/poll.ts';
import { waitForStack } from '../stack/after-deploy.ts';
import { noteSharers, warnOfNewContainers, keepsNoContainer } from './lifecycle-notes.ts';
import { findDeclared } from './declared.ts';
import { guardFiles } from './files-guard.ts';
import { reportStopHooks } from './stop-hooks.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { hasStoppedSchedule, started, stopped } from '../../../model/stack/stopped.ts';
import { engineHolds, oncePrinter } from '../../output/engine-holds.ts';
import { printError, printLine } from '../../output/format.ts';
import { OwnChange } from '../../wait/own-change.ts';
import { byName } from '../../wait/own-deployment.ts';
import { plainDeployOptions } from '../stack/deploy-options.ts';
import { requireUnpaused } from '../stack/paused.ts';
import { type DeployedProject, hasFinishedSlot, isStartable, SERVICES_ARGUMENT } from './deployed.ts';
import { INTERRUPTED, removeOneOff } from './one-off.ts';
import { changeService, startService, withLabels } from './change.ts';
import { STOP_TIMEOUT, timeoutLabels } from './stop-timeout.ts';
import { parseDurationMs } from '../../../model/quantities.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { unwrap } from '../../flags/values.ts';
import { canRunAgain } from '../../../model/workload/in-place.ts';
import { warnOfEditedFiles } from './edited-files.ts';
import { throughOutages } from '../../wait/outages.ts';

export interface Flags {
  readonly force?: boolean;
  readonly deps?: boolean;
  readonly timeout?: string;
  readonly waitTimeout?: string;
}

export function registerVerb(
  compose: SwarmdCommand,
  run: Run,
  name: string,
  description: string,
  work: (
    cli: CliEnv,
    api: ApiConnection,
    project: DeployedProject,
    flags: Flags,
    command: SwarmdCommand,
  ) => Promise<number>,
): SwarmdCommand {
  const command = compose.sub(name, description).argument(...SERVICES_ARGUMENT);
  if (name === 'start')
    command
      .flag('--wait', 'has no effect: the command always waits')
      .value('--wait-timeout <seconds>', 'how long to wait');
  else
    command
      .flag('--force', 'go on even if anonymous volumes may be lost')
      .value('-t, --timeout <seconds>', STOP_TIMEOUT);
  runWithApi(command, run, async (api, cli, keys) => {
    await guardFiles(cli, api, command);
    const project = await findDeclared(cli, api, command, keys);
    const oneOff = keys.length > 0 && project.services.find(({ spec }) => isOneOff(spec));
    if (oneOff && name !== 'stop')
      throw failedPrecondition(`${oneOff.spec.name} runs only once; use "swarmd compose run"`);
    const services = project.services.filter(
      ({ spec, launch }) => (keys.length > 0 || !isOneOff(spec)) && !spec.selector && !launch,
    );
    return await work(cli, api, { ...project, services }, command.opts<Flags>(), command);
  });
  return command;
}

export function registerLifecycle(compose: SwarmdCommand, run: Run): void {
  registerVerb(compose, run, 'stop', 'stop services until "start" or "up"; their containers stay', stop);
  registerVerb(compose, run, 'start', 'start stopped services, and those that they depend on', start);
}

function namesOf(services: readonly ServiceView[]): string[] {
  return services.map(({ spec }) => spec.name);
}

/** Throws if new containers of these services may lack their anonymous volumes. */
export async function requireLastingVolumes(
  api: ApiConnection,
  { services, tasks }: DeployedProject,
  { force, stops }: { readonly force: boolean; readonly stops: boolean },
): Promise<void> {
  const nodes = await api.call('node.list', {});
  const keepsTasks = await clusterSupports(api, 'keptContainers');
  const old = new Set<string>(nodes.filter(predatesProjects).map(({ id }) => id));
  const beforeKeeping = new Set<string>(nodes.filter(keepsNoContainer).map(({ id }) => id));
  const affected = services.filter(({ id }) => tasks.some(({ serviceId }) => serviceId === id));
  const riskOf = ({ spec }: ServiceView, task: Task): string | null => {
    if (spec.task.runtime !== 'docker') return null;
    const dropsTasks = stops && !(keepsTasks && traitsOf(spec).keepsContainer);
    // A later container of the project has taken the volumes over.
    const isAdopted = tasks.some(
      (one) =>
        one.serviceId === task.serviceId &&
        one.slot === task.slot &&
        traitsOf(one.serviceAnnotations).keepsAnonymousVolumes &&
        (one === task || one.status.container !== undefined),
    );
    if (!traitsOf(spec).keepsAnonymousVolumes || (dropsTasks && !isAdopted))
      return 'it has containers from "stack deploy" or from an earlier version';
    if (old.has(task.nodeId)) return 'its node has an earlier version';
    if (dropsTasks && spec.mode.kind === 'replicated' && isLive(task) && task.slot > spec.mode.replicas)
      return 'its replicas would get other numbers';
    const staysWhole = stops && !dropsTasks && canRunAgain(spec.task) && !beforeKeeping.has(task.nodeId);
    return isPod(spec.task) && !staysWhole ? 'it is a pod' : null;
  };
  for (const service of force ? [] : affected) {
    const [risk] = tasks.flatMap((task) =>
      task.serviceId === service.id ? (riskOf(service, task) ?? []) : [],
    );
    if (risk !== undefined)
      throw failedPrecondition(
        `${service.spec.name} could lose its anonymous volumes, because ${risk}; nothing was changed. If its data is in named volumes or binds, use --force`,
      );
  }
}

export async function stop(
  cli: CliEnv,
  api: ApiConnection,
  project: DeployedProject,
  { force = false, timeout, kill }: Flags & { readonly kill?: () => Promise<unknown> },
): Promise<number> {
  const isOver = ({ id, spec }: ServiceView): boolean =>
    isJob(spec) && project.tasks.every((task) => task.serviceId !== id || hasEnded(task));
  const labels = await timeoutLabels(api, project.stack, timeout);
  const {
    oneOffs = [],
    left = [],
    plain = [],
  } = Object.groupBy(
    project.services.filter((service) => !isOver(service)),
    (service) => (isOneOff(service.spec) ? 'oneOffs' : canStop(service) ? 'plain' : 'left'),
  );
  await requireLastingVolumes(api, { ...project, services: plain }, { force, stops: true });
  await warnOfNewContainers(cli, api, { ...project, services: plain });
  noteSharers(cli, { ...project, services: plain });
  await kill?.();
  for (const { id, spec } of project.services.filter((one) => one.spec.schedule?.suspended === false)) {
    await changeService(cli, api, id, stopped);
    printLine(cli, `Suspended the schedule of ${spec.name}`);
  }
  for (const service of oneOffs) {
    await removeOneOff(cli, api, service);
    printLine(cli, `Removed ${service.spec.name}`);
  }
  // Services that have been killed need no order, and must be stopped before they restart.
  const groups = kill === undefined ? [plain] : plain.map((service) => [service]);
  await Promise.all(groups.map((services) => stopInOrder(cli, api, { ...project, services }, { labels })));
  const exitCode = await reportStopHooks(cli, api, project);
  if (left.length === 0) return exitCode;
  throw failedPrecondition(
    `${namesOf(left).join(', ')} did not stop, because jobs and autoscaled services cannot; use "swarmd service rm" or "swarmd down"`,
  );
}

export function canStop({ spec }: ServiceView): boolean {
  return !isJob(spec) && spec.autoscale === undefined && spec.selector === undefined;
}

/** Groups the services so that dependants come first, also indirect ones. The managers admit no cycle. */
export function* inStopOrder({
  all,
  services,
}: Pick<DeployedProject, 'all' | 'services'>): Generator<ServiceView[]> {
  const specs = all.map(({ spec }) => spec);
  for (let rest = services; rest.length > 0;) {
    const needed = new Set(
      withPrerequisites(
        specs,
        rest.flatMap(({ spec }) => prerequisitesOf(spec)),
      ),
    );
    yield rest.filter(({ spec }) => !needed.has(spec.name));
    rest = rest.filter(({ spec }) => needed.has(spec.name));
  }
}

export async function stopInOrder(
  cli: CliEnv,
  api: ApiConnection,
  project: Pick<DeployedProject, 'all' | 'services'>,
  { labels = {}, isQuiet = false }: { readonly labels?: Labels; readonly isQuiet?: boolean },
): Promise<void> {
  for (const wave of inStopOrder(project)) {
    const written: Service[] = [];
    for (const { id } of wave)
      written.push(await changeService(cli, api, id, (spec) => withLabels(stopped(spec), labels)));
    for (const service of written) await awaitStop(cli, api, service, isQuiet);
  }
}

async function awaitStop(
  cli: CliEnv,
  connection: ApiConnection,
  written: Service,
  isQuiet: boolean,
): Promise<void> {
  const api = throughOutages(cli, connection);
  const { id, spec } = written;
  const own = new OwnChange(spec, written);
  const printOnce = oncePrinter(cli);
  for (;;) {
    const left = (await api.call('task.list', { service: id, node: null, stack: null })).filter(
      (task) => !isStopped(task),
    );
    own.require(await api.call('service.inspect', { ref: id }));
    if (left.length === 0) return isQuiet ? undefined : printLine(cli, `Stopped ${spec.name}`);
    const reachable = (await api.call('node.list', {})).filter(({ status }) => status.state !== 'down');
    printOnce(engineHolds(reachable, left));
    if (left.every(({ nodeId }) => nodeId !== '' && !reachable.some((node) => node.id === nodeId)))
      return printError(
        cli,
        `warning: ${spec.name} has a task on a node that is down; it stops when the node returns`,
      );
    await sleep(cli.clock, POLL_MS, cli.interrupt);
  }
}

export function inStartOrder({ all, services }: DeployedProject): ServiceView[] {
  const names = withPrerequisites(
    all.map(({ spec }) => spec),
    namesOf(services),
  );
  return names.flatMap((name) => all.filter(({ spec }) => spec.name === name));
}

/**
 * Stops the services that do not run because a dependency has failed, so that they can be started. The stop
 * also undoes their updates.
 */
async function withBlockedStopped(
  cli: CliEnv,
  api: ApiConnection,
  project: DeployedProject,
): Promise<DeployedProject> {
  const changed = new Map<string, ServiceView>();
  for (const one of inStartOrder(project))
    if (canStop(one) && holdsNewTasks(one) && awaitsFailedDependency(one))
      changed.set(one.id, { ...one, ...(await changeService(cli, api, one.id, stopped)) });
  const current = (one: ServiceView): ServiceView => changed.get(one.id) ?? one;
  return { ...project, all: project.all.map(current), services: project.services.map(current) };
}

async function start(
  cli: CliEnv,
  api: ApiConnection,
  deployed: DeployedProject,
  { waitTimeout }: Flags,
  command: SwarmdCommand,
): Promise<number> {
  const { stack } = deployed;
  const wait =
    waitTimeout === undefined ? {} : { waitMs: unwrap('wait-timeout', parseDurationMs(`${waitTimeout}s`)) };
  if (deployed.all.length === 0)
    throw failedPrecondition(`project ${stack} is not deployed; use "swarmd up"`);
  const project = await withBlockedStopped(cli, api, deployed);
  const tasks = await api.call('task.list', { service: null, node: null, stack });
  const startsSlots = await clusterSupports(api, 'keptContainers');
  const services = inStartOrder(project).filter(
    (service) => isStartable(service, tasks) || (startsSlots && hasFinishedSlot(service, tasks)),
  );
  await warnOfNewContainers(cli, api, { services, tasks });
  await warnOfEditedFiles(cli, api, command, services);
  const written: Service[] = [];
  for (const { id } of services) written.push(await startService(cli, api, id));
  for (const { id, spec } of project.services.filter((one) => hasStoppedSchedule(one.spec))) {
    await changeService(cli, api, id, started);
    printLine(cli, `Resumed the schedule of ${spec.name}`);
  }
  requireUnpaused(stack, namesOf(inStartOrder(project)), tasks);
  return await awaitServices(cli, api, stack, services, { ...wait, written, earlierTasks: tasks });
}

/** Waits as `up` does, and resolves to the exit code. */
export async function awaitServices(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  services: readonly ServiceView[],
  {
    waitMs,
    changed = services,
    written = [],
    earlierTasks = [],
  }: {
    readonly waitMs?: number;
    readonly changed?: readonly ServiceView[];
    /** The services that the command has changed, as it left them. */
    readonly written?: readonly Service[];
    readonly earlierTasks?: readonly Task[];
  } = {},
): Promise<number> {
  if (services.length === 0) return 0;
  const names = namesOf(services);
  const deployed = {
    stack,
    services: names,
    restartsAll: true,
    changed: new Set(namesOf(changed)),
    before: byName(services),
    written: byName(written),
    earlierTasks,
    revision: null,
  };
  const exitCode = await waitForStack(cli, api, deployed, {
    ...plainDeployOptions,
    timeoutMs: waitMs || plainDeployOptions.timeoutMs,
    detach: false,
    strict: true,
    retry: true,
  });
  return cli.interrupt.aborted ? INTERRUPTED : exitCode;
}
