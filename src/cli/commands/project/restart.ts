/** `compose restart`. Nodes restart running containers in place (ADR 139); other services get new tasks. */
import { sleep } from '../../../base/clock.ts';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import type { ServiceView } from '../../../model/api.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { needsRunning } from '../../../model/placement/sharing.ts';
import { stopTimeMs } from '../../../model/pod.ts';
import { drainingOf } from '../../../model/routes/task-ports.ts';
import { isMissingData } from '../../../model/status/conditions.ts';
import { isStarting, wholeMember } from '../../../model/status/restarts.ts';
import { hasMessage } from '../../../model/status/task-codes.ts';
import { hasRun, isLive } from '../../../model/task-state.ts';
import { keepsItsContainer } from '../../../model/workload/in-place.ts';
import { isPaused, isUpdating } from '../../../model/status/service-status.ts';
import { isOverdue } from '../../../model/workload/slow-start.ts';
import { skippingOthers, sparingOthers } from '../../../projects/no-deps.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printLine, withAdvice } from '../../output/format.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { holdsNewTasks } from '../../../model/status/dependency-status.ts';
import { POLL_MS } from '../../wait/poll.ts';
import { changeService, restarted, startService } from './change.ts';
import { type DeployedProject, hasFinishedSlot, isStartable } from './deployed.ts';
import { awaitServices, type Flags, inStartOrder, registerVerb, requireLastingVolumes } from './lifecycle.ts';
import { warnOfNewContainers, keepsNoContainer } from './lifecycle-notes.ts';
import { timeoutLabels } from './stop-timeout.ts';
import { warnOfEditedFiles } from './edited-files.ts';
import { warnOfCopies, runningContainers } from './replicas.ts';

/** How long a node may take to restart a container, beyond the container's time to stop. */
const RESTART_WAIT_MS = 120_000;

export function registerRestart(compose: SwarmdCommand, run: Run): void {
  registerVerb(compose, run, 'restart', 'restart the containers of services', restart).flag(
    '--no-deps',
    'do not restart the services that depend on them with "restart: true"',
  );
}

async function restart(
  cli: CliEnv,
  api: ApiConnection,
  project: DeployedProject,
  { force = false, deps = true, timeout }: Flags,
  command: SwarmdCommand,
): Promise<number> {
  const { stack, all } = project;
  const labels = await timeoutLabels(api, stack, timeout);
  const tasks = await api.call('task.list', { service: null, node: null, stack });
  const isInPlace = await inPlaceCheck(api, all, tasks);
  // A restart of the whole project must not start tonight's run.
  const asked = project.services.filter(({ spec }) => command.args.length > 0 || spec.schedule === undefined);
  const chosen = deps ? withFollowers(all, asked) : asked;
  const replaced = chosen.filter((service) => !isInPlace(service));
  // The managers restart the dependants of a service whose tasks are replaced.
  const updated = replaced.filter((service) => !isStartable(service, tasks));
  const unasked = withFollowers(all, updated).filter((service) => !project.services.includes(service));
  const spared = await sparingOthers(
    api,
    stack,
    chosen.map(({ spec }) => spec),
  );
  if (!deps && unasked.length > 0 && spared.skipDependants === undefined)
    throw failedPrecondition(
      `${unasked.map(({ spec }) => spec.name).join(', ')} would restart too, because of "restart: true" in depends_on; nothing was changed`,
    );
  const services = inStartOrder({ ...project, services: chosen }).filter(
    (one) => chosen.includes(one) && !unasked.includes(one),
  );
  requireData(chosen);
  await requireLastingVolumes(api, { ...project, services: replaced, tasks }, { force, stops: false });
  await warnOfNewContainers(cli, api, { services: chosen, tasks });
  await warnOfEditedFiles(cli, api, command, services);
  warnOfCopies(cli, runningContainers(project));
  const canConverge = (one: ServiceView): boolean =>
    !isInPlace(one) || isStartable(one, tasks) || holdsNewTasks(one) || !hasOpenUpdate(one);
  const written: Service[] = [];
  for (let rest = services; rest.length > 0;) {
    const wave = rest.filter((one) => !rest.some((other) => follows(one, other)));
    for (const service of wave) {
      const followed = services.filter((other) => follows(service, other));
      const skipped = await skippingOthers(
        api,
        [service, ...followed].map(({ spec }) => spec),
      );
      if (updated.includes(service))
        written.push(
          await changeService(cli, api, service.id, (spec) => restarted(spec, labels), {
            ...skipped,
            ...spared,
          }),
        );
      else if (isStartable(service, tasks) || hasFinishedSlot(service, tasks))
        written.push(await startService(cli, api, service.id, undefined, skipped));
    }
    await Promise.all(wave.filter(isInPlace).map((one) => restartReplicas(cli, api, one, tasks, timeout)));
    rest = rest.filter((one) => !wave.includes(one));
    const needed = wave.filter((one) => rest.some((next) => isInPlace(next) && awaits(next, one)));
    const exitCode = await awaitServices(cli, api, stack, needed.filter(canConverge), {
      changed: [],
      written,
      earlierTasks: tasks,
    });
    if (exitCode !== 0) return exitCode;
  }
  return await awaitServices(cli, api, stack, services.filter(canConverge), {
    changed: replaced,
    written,
    earlierTasks: tasks,
  });
}

/** The container would not start again, and it may have the last of its deleted files open. */
function requireData(services: readonly ServiceView[]): void {
  const loss = services.flatMap(({ conditions = [] }) => conditions).find(isMissingData);
  if (loss !== undefined) throw failedPrecondition(`${loss.message}, so nothing was restarted; ${loss.hint}`);
}

/** Whether its update is under way, paused or waits for a dependency. A restart in place leaves it so. */
function hasOpenUpdate({ updateStatus, dependencyStatus }: ServiceView): boolean {
  return isUpdating(updateStatus) || isPaused(updateStatus) || dependencyStatus?.wait !== undefined;
}

function follows({ spec }: ServiceView, other: ServiceView): boolean {
  return spec.dependsOn?.some((one) => one.restart && one.service === other.spec.name) === true;
}

/** Whether the service follows only once the other is healthy, or has completed. */
function awaits({ spec }: ServiceView, other: ServiceView): boolean {
  const dependency = spec.dependsOn?.find((one) => one.restart && one.service === other.spec.name);
  return dependency !== undefined && dependency.condition !== 'started';
}

/** The services, and those that `restart: true` in `depends_on` restarts after them, also indirectly. */
function withFollowers(all: readonly ServiceView[], services: readonly ServiceView[]): ServiceView[] {
  const found = new Set(services);
  for (const cause of found)
    for (const one of all) if (follows(one, cause) && !one.spec.schedule) found.add(one);
  return [...found];
}

/** Returns a predicate for the services whose live tasks can all restart in place, with their sharers. */
async function inPlaceCheck(
  api: ApiConnection,
  all: readonly ServiceView[],
  tasks: readonly Task[],
): Promise<(service: ServiceView) => boolean> {
  if (!(await clusterSupports(api, 'inPlaceRestarts'))) return () => false;
  const nodes = await api.call('node.list', {});
  const older = nodes.filter(keepsNoContainer);
  const canRestart = (service: ServiceView): boolean =>
    liveTasks(service, tasks).every(
      (task) => keepsItsContainer(service, task) && !older.some(({ id }) => id === task.nodeId),
    ) && all.every((one) => !needsRunning(one.spec.task, service.spec.name) || canRestart(one));
  return (service) => keepsItsContainer(service, { spec: service.spec.task }) && canRestart(service);
}

function liveTasks({ id }: ServiceView, tasks: readonly Task[]): Task[] {
  return tasks.filter((task) => task.serviceId === id && isLive(task));
}

/** As many at a time as in an update, so that the others serve meanwhile. */
async function restartReplicas(
  cli: CliEnv,
  api: ApiConnection,
  service: ServiceView,
  tasks: readonly Task[],
  timeout: string | undefined,
): Promise<void> {
  const queue = liveTasks(service, tasks)
    .filter((task) => hasRun(task) || hasMessage(task.status, 'AwaitsPort'))
    .sort((a, b) => a.slot - b.slot);
  if (queue.length > 0) printLine(cli, `Restarting ${service.spec.name}`);
  const graceMs = timeout === undefined ? undefined : Number(timeout) * 1_000;
  while (queue.length > 0) {
    const batch = queue.splice(0, service.spec.update.parallelism || queue.length);
    const untilUp = queue.length > 0 || hasOpenUpdate(service);
    // A task that has never come up may never do so, and no client is waiting for its return.
    await Promise.all(
      batch.map(({ id, status }) =>
        restartTask(
          cli,
          api,
          id,
          { graceMs, drainMs: drainingOf(service.spec)?.drainMs ?? 0 },
          untilUp && status.state === 'running',
        ),
      ),
    );
  }
  if (!isUpdating(service.updateStatus)) return;
  const { spec, updateStatus } = await api.call('service.inspect', { ref: service.id });
  if (isUpdating(updateStatus))
    printLine(
      cli,
      withAdvice(cli, `${spec.name} is still being updated. To follow it: swarmd service ps ${spec.name}`),
    );
}

/** Resolves once the task runs again or has ended; with `untilUp`, only once it serves or is in trouble. */
async function restartTask(
  { clock, interrupt }: CliEnv,
  api: ApiConnection,
  ref: string,
  { graceMs, drainMs }: { readonly graceMs: number | undefined; readonly drainMs: number },
  untilUp: boolean,
): Promise<void> {
  const before = await api.call('task.inspect', { ref });
  if (!isLive(before)) return;
  const { spec, serviceAnnotations } = before;
  const lastStart = wholeMember(spec, before.status)?.run?.startedAt;
  await api.call('task.control', {
    ref,
    action: { kind: 'restart', ...(graceMs !== undefined && { graceMs }) },
  });
  const deadlineMs = clock.monotonicMs() + drainMs + stopTimeMs(spec) + (graceMs ?? 0) + RESTART_WAIT_MS;
  for (;;) {
    await sleep(clock, POLL_MS, interrupt);
    const task = await api.call('task.inspect', { ref });
    const { status } = task;
    const member = wholeMember(spec, status);
    const hasBegun = member?.state !== 'waiting' && member?.run?.startedAt !== lastStart;
    const isLate = clock.monotonicMs() >= deadlineMs;
    const isInTrouble = isLate || member?.exitsInRow !== undefined || isOverdue(task);
    const isAwaited = untilUp && isStarting(spec, status) && !isInTrouble;
    if (!isLive(task) || (hasBegun && !isAwaited)) return;
    if (isLate)
      throw new SwarmdError(
        'TIMEOUT',
        `a container of ${serviceAnnotations.name} has not started again; see "swarmd service ps ${serviceAnnotations.name}"`,
      );
  }
}
