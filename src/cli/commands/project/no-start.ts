/** `up --no-start`: creates the containers of the services that do not run, and leaves those stopped. */
import { sleep } from '../../../base/clock.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import { LEVEL_0_4 } from '../../../base/feature-level.ts';
import type { ServiceView } from '../../../model/api.ts';
import { NO_START_LABEL, startsNoTask } from '../../../model/stack/stopped.ts';
import { hasFailed, isLive } from '../../../model/task-state.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printLine } from '../../output/format.ts';
import { reportSuperseded } from '../../wait/outcome.ts';
import { POLL_MS } from '../../wait/poll.ts';
import { ProgressDeadline } from '../../wait/progress-deadline.ts';
import { OwnChange } from '../../wait/own-change.ts';
import type { DeployOptions } from '../stack/deploy-options.ts';
import { applyStack, plannedChanges } from '../stack/deployment.ts';
import { supersededCheck } from '../../wait/own-deployment.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { withLabels } from './change.ts';
import { canStop, stopInOrder } from './lifecycle.ts';
import { discardContainers, replacedBy } from './recreate.ts';
import { partOf } from '../../../projects/load.ts';

/** @param recreated the services that get new containers in any case; null if none may. */
export async function createContainers(
  cli: CliEnv,
  api: ApiConnection,
  whole: StackPlan,
  recreated: readonly string[] | null,
  options: DeployOptions,
): Promise<number> {
  if (whole.manifests !== undefined) throw failedPrecondition('--no-start needs a compose file');
  if (!(await clusterSupports(api, 'keptContainers')))
    throw failedPrecondition(`--no-start needs feature level ${LEVEL_0_4}, so upgrade the managers first`);
  const stack = whole.name;
  const before = await api.call('service.list', { stack });
  const missing = whole.services
    .map(({ name }) => name)
    .filter((name) => !before.some(({ spec }) => spec.name === name));
  const plan = recreated === null ? partOf(whole, missing) : whole;
  const withImages: DeployOptions['withImages'] = async (...args) => {
    const specs = await options.withImages(...args);
    const resolved = { ...plan, services: specs };
    const changes = await plannedChanges(api, resolved, options);
    const outdated = [...(recreated ?? []), ...replacedBy(changes)];
    const present = await api.call('service.list', { stack });
    const live = (await api.call('task.list', { service: null, node: null, stack })).filter(isLive);
    const runsOn = ({ id, spec }: ServiceView): boolean =>
      !outdated.includes(spec.name) && !startsNoTask(spec) && live.some(({ serviceId }) => serviceId === id);
    // A job or an autoscaled service may be in use without a live task.
    const isIdle = (service: ServiceView): boolean =>
      !canStop(service) &&
      recreated?.includes(service.spec.name) !== true &&
      changes.some(({ id, action }) => id === service.id && action === 'keep');
    const { replaced = [], spared = [] } = Object.groupBy(
      present.filter(({ spec }) => specs.some(({ name }) => name === spec.name)),
      (service) => (runsOn(service) || isIdle(service) ? 'spared' : 'replaced'),
    );
    if (!options.dryRun) {
      await stopInOrder(cli, api, { all: present, services: replaced.filter(canStop) }, { isQuiet: true });
      await discardContainers(api, resolved, recreated ?? [], options);
    }
    return specs.map((spec) =>
      spec.selector || spared.some((one) => one.spec.name === spec.name)
        ? spec
        : withLabels(spec, { [NO_START_LABEL]: 'true' }),
    );
  };
  const deployed = await applyStack(cli, api, plan, { ...options, withImages, quiet: true });
  if (deployed === null) return 0;
  const all = await api.call('service.list', { stack });
  const isSuperseded = supersededCheck(api, deployed);
  for (const service of all.filter(({ spec }) => deployed.services.includes(spec.name)))
    if (await isSuperseded(service)) return reportSuperseded(cli, stack, 'history');
  const held = all.filter(({ spec }) => startsNoTask(spec) && deployed.services.includes(spec.name));
  // The others cannot be stopped, so they stay held.
  const services = held.filter(canStop);
  try {
    for (const service of services) await awaitContainers(cli, api, service);
  } finally {
    // What another command has started meanwhile runs on.
    const stillHeld = (await api.call('service.list', { stack })).filter(
      ({ id, spec }) => startsNoTask(spec) && services.some((one) => one.id === id),
    );
    await stopInOrder(cli, api, { all, services: stillHeld }, { isQuiet: true });
  }
  for (const { spec } of options.quiet ? [] : held) printLine(cli, `Created ${spec.name}`);
  return 0;
}

async function awaitContainers(cli: CliEnv, api: ApiConnection, held: ServiceView): Promise<void> {
  const { id, spec } = held;
  const own = new OwnChange(spec, held);
  // A container that shares with another can be created only once that one has started.
  if (spec.task.shares !== undefined) return;
  const deadline = new ProgressDeadline([]);
  for (;;) {
    const service = await api.call('service.inspect', { ref: id });
    own.require(service);
    const all = await api.call('task.list', { service: id, node: null, stack: null });
    const tasks = all.filter((task) => isLive(task) || task.specVersion === service.specVersion);
    const ready = tasks.filter(({ status }) => status.state === 'ready').length;
    if (!startsNoTask(service.spec) || ready >= service.taskCounts.desired) return;
    const problem =
      tasks.find(hasFailed)?.status.error ??
      deadline.check(service, tasks, ready, cli.clock.monotonicMs())?.message;
    if (problem !== undefined)
      throw failedPrecondition(`cannot create a container of ${spec.name}: ${problem}`);
    await sleep(cli.clock, POLL_MS, cli.interrupt);
  }
}
