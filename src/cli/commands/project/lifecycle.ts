/** `compose stop`, `start` and `restart`. */
import { sleep } from '../../../base/clock.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import type { ServiceView } from '../../../model/api.ts';
import type { Task } from '../../../model/objects.ts';
import { containersOf, isPod } from '../../../model/pod.ts';
import type { Labels } from '../../../model/meta.ts';
import { prerequisitesOf, withPrerequisites } from '../../../model/stack/dependencies.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { predatesProjects } from '../../../model/stack/project.ts';
import { hasEnded, isLive, isStopped } from '../../../model/task-state.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { engineHolds, oncePrinter } from '../../output/engine-holds.ts';
import { printError, printLine } from '../../output/format.ts';
import { POLL_MS } from '../../wait.ts';
import { plainDeployOptions } from '../stack/deploy-options.ts';
import { waitForStack } from '../stack/wait.ts';
import { type DeployedProject, findDeployed, isStartable, SERVICES_ARGUMENT } from './deployed.ts';
import { INTERRUPTED, removeOneOff } from './one-off.ts';
import { changeService, restarted, stopped, withLabels } from './change.ts';
import { STOP_TIMEOUT, timeoutLabels } from './stop-timeout.ts';
import { parseDurationMs } from '../../../model/quantities.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { unwrap } from '../../flags/values.ts';

interface Flags {
  readonly force?: boolean;
  readonly deps?: boolean;
  readonly timeout?: string;
  readonly waitTimeout?: string;
}

export function registerLifecycle(compose: SwarmdCommand, run: Run): void {
  const verb = (
    name: string,
    description: string,
    work: (cli: CliEnv, api: ApiConnection, project: DeployedProject, flags: Flags) => Promise<number>,
  ): SwarmdCommand => {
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
      const project = await findDeployed(cli, api, command, keys);
      const oneOff = keys.length > 0 && project.services.find(({ spec }) => isOneOff(spec));
      if (oneOff && name !== 'stop')
        throw failedPrecondition(`${oneOff.spec.name} runs only once; use "swarmd compose run"`);
      const services = project.services.filter(
        ({ spec, launch }) => (keys.length > 0 || !isOneOff(spec)) && !spec.selector && !launch,
      );
      return await work(cli, api, { ...project, services }, command.opts<Flags>());
    });
    return command;
  };
  verb('stop', 'stop services until "start" or "up"; their volumes stay', stop);
  verb('start', 'start stopped services, and those that they depend on', start);
  verb('restart', 'replace the containers of services; their volumes stay', restart).flag(
    '--no-deps',
    'refuse if "depends_on" would restart other services',
  );
}

function namesOf(services: readonly ServiceView[]): string[] {
  return services.map(({ spec }) => spec.name);
}

/** Compose keeps a stopped container. Says what goes with these, and throws if that may include volumes. */
async function announceLoss(
  cli: CliEnv,
  api: ApiConnection,
  { services, tasks }: DeployedProject,
  { force, stops }: { readonly force: boolean; readonly stops: boolean },
): Promise<void> {
  const nodes = await api.call('node.list', {});
  const old = new Set<string>(nodes.filter(predatesProjects).map(({ id }) => id));
  const affected = services.filter(({ id }) => tasks.some(({ serviceId }) => serviceId === id));
  const riskOf = ({ spec }: ServiceView, task: Task): string | null => {
    if (spec.task.runtime !== 'docker') return null;
    // A later container of the project has taken the volumes over.
    const isAdopted = tasks.some(
      (one) =>
        one.serviceId === task.serviceId &&
        one.slot === task.slot &&
        traitsOf(one.serviceAnnotations).keepsAnonymousVolumes &&
        (one === task || one.status.container !== undefined),
    );
    if (!traitsOf(spec).keepsAnonymousVolumes || (stops && !isAdopted))
      return 'it has containers from "stack deploy" or from an earlier version';
    if (old.has(task.nodeId)) return 'its node has an earlier version';
    if (stops && spec.mode.kind === 'replicated' && isLive(task) && task.slot > spec.mode.replicas)
      return 'its replicas would get other numbers';
    return isPod(spec.task) ? 'it is a pod' : null;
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
  if (affected.length > 0)
    printError(
      cli,
      `warning: unlike under Compose, ${namesOf(affected).join(', ')} will start in new containers: ${stops ? 'logs and ' : ''}files outside volumes and binds are not kept`,
    );
}

async function stop(
  cli: CliEnv,
  api: ApiConnection,
  project: DeployedProject,
  { force = false, timeout }: Flags,
): Promise<number> {
  const isOver = ({ id, spec }: ServiceView): boolean =>
    isJob(spec) && !spec.schedule && project.tasks.every((task) => task.serviceId !== id || hasEnded(task));
  const labels = await timeoutLabels(api, project.stack, timeout);
  const {
    oneOffs = [],
    left = [],
    plain = [],
  } = Object.groupBy(
    project.services.filter((service) => !isOver(service)),
    ({ spec }) =>
      isOneOff(spec) ? 'oneOffs' : isJob(spec) || spec.autoscale !== undefined ? 'left' : 'plain',
  );
  let rest = plain;
  await announceLoss(cli, api, { ...project, services: rest }, { force, stops: true });
  for (const service of oneOffs) {
    await removeOneOff(cli, api, service);
    printLine(cli, `Removed ${service.spec.name}`);
  }
  const specs = project.all.map(({ spec }) => spec);
  // Dependants stop first, also indirect ones. The managers admit no cycle.
  while (rest.length > 0) {
    const needed = new Set(
      withPrerequisites(
        specs,
        rest.flatMap(({ spec }) => prerequisitesOf(spec)),
      ),
    );
    const wave = rest.filter(({ spec }) => !needed.has(spec.name));
    for (const { id } of wave) await changeService(cli, api, id, (spec) => withLabels(stopped(spec), labels));
    for (const service of wave) await awaitStop(cli, api, service);
    rest = rest.filter((service) => !wave.includes(service));
  }
  if (left.length === 0) return 0;
  throw failedPrecondition(
    `${namesOf(left).join(', ')} did not stop, because jobs and autoscaled services cannot; use "swarmd service rm" or "swarmd down"`,
  );
}

async function awaitStop(cli: CliEnv, api: ApiConnection, { id, spec }: ServiceView): Promise<void> {
  const printOnce = oncePrinter(cli);
  for (;;) {
    const left = (await api.call('task.list', { service: id, node: null, stack: null })).filter(
      (task) => !isStopped(task),
    );
    if (left.length === 0) return printLine(cli, `Stopped ${spec.name}`);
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

function inStartOrder({ all, services }: DeployedProject): ServiceView[] {
  const names = withPrerequisites(
    all.map(({ spec }) => spec),
    namesOf(services),
  );
  return names.flatMap((name) => all.filter(({ spec }) => spec.name === name));
}

async function start(
  cli: CliEnv,
  api: ApiConnection,
  project: DeployedProject,
  { waitTimeout }: Flags,
): Promise<number> {
  const { stack } = project;
  const wait =
    waitTimeout === undefined ? {} : { waitMs: unwrap('wait-timeout', parseDurationMs(`${waitTimeout}s`)) };
  if (project.all.length === 0) throw failedPrecondition(`project ${stack} is not deployed; use "swarmd up"`);
  const tasks = await api.call('task.list', { service: null, node: null, stack });
  const services = inStartOrder(project).filter((service) => isStartable(service, tasks));
  await announceLoss(cli, api, { ...project, services, tasks }, { force: true, stops: false });
  return await startAgain(cli, api, stack, services, wait);
}

async function restart(
  cli: CliEnv,
  api: ApiConnection,
  project: DeployedProject,
  { force = false, deps, timeout }: Flags,
): Promise<number> {
  const labels = await timeoutLabels(api, project.stack, timeout);
  const names = namesOf(project.services);
  const followers = project.all.filter(
    ({ spec }) =>
      !names.includes(spec.name) && spec.dependsOn?.some((one) => one.restart && names.includes(one.service)),
  );
  if (deps === false && followers.length > 0)
    throw failedPrecondition(
      `${namesOf(followers).join(', ')} would restart too, because of "restart: true" in depends_on; nothing was changed`,
    );
  await announceLoss(cli, api, project, { force, stops: false });
  return await startAgain(
    cli,
    api,
    project.stack,
    inStartOrder(project).filter((one) => project.services.includes(one)),
    { labels },
  );
}

async function startAgain(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  services: readonly ServiceView[],
  { labels, waitMs }: { readonly labels?: Labels; readonly waitMs?: number },
): Promise<number> {
  if (services.length === 0) return 0;
  const withFiles = services.filter(({ spec }) =>
    containersOf(spec.task).some(({ secrets, configs }) => secrets.length + configs.length > 0),
  );
  if (withFiles.length > 0)
    printError(
      cli,
      `warning: unlike under Compose, ${namesOf(withFiles).join(', ')} will keep the secrets, configs and sent files of the last "up"; after an edit, run "swarmd compose up"`,
    );
  for (const { id } of services) await changeService(cli, api, id, (spec) => restarted(spec, labels));
  const names = namesOf(services);
  const before = new Map(services.map(({ spec, updateStatus }) => [spec.name, updateStatus]));
  const deployed = { stack, services: names, changed: new Set(names), before, revision: null };
  const exitCode = await waitForStack(cli, api, deployed, {
    ...plainDeployOptions,
    timeoutMs: waitMs || plainDeployOptions.timeoutMs,
    detach: false,
    strict: true,
    retry: true,
  });
  return cli.interrupt.aborted ? INTERRUPTED : exitCode;
}
