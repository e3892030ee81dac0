/** Lets `up` work during an upgrade from 0.2.0, and says what differs meanwhile. */
import { LEVEL_0_3 } from '../../../base/feature-level.ts';
import { EXPOSE_LABEL } from '../../../model/network/expose.ts';
import { containersOf, mapContainers } from '../../../model/pod.ts';
import { hasShortOptions, withoutShortOptions } from '../../../model/workload/mount-options.ts';
import { hasDefaultRestart } from '../../../model/workload/one-shot.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { clusterLevel } from '../stack/managers.ts';
import { predatesProjects } from '../../../model/stack/project.ts';
import { isLive } from '../../../model/task-state.ts';

/** The plan without the corrections that would take a service from its data on an older node. */
export async function fitOlderNodes(cli: CliEnv, api: ApiConnection, plan: StackPlan): Promise<StackPlan> {
  const [level, nodes] = await Promise.all([clusterLevel(api), api.call('node.list', {})]);
  const older = new Set<string>(
    nodes.filter((node) => node.status.state === 'ready' && predatesProjects(node)).map(({ id }) => id),
  );
  if (level >= LEVEL_0_3 && older.size === 0) return plan;
  const tasks = await api.call('task.list', { service: null, node: null, stack: plan.name });
  const running = new Map(
    tasks
      .filter((task) => isLive(task) && older.has(task.nodeId))
      .map((task) => [task.serviceAnnotations.name, task.spec]),
  );
  const services = plan.services.map((spec) => ({
    ...spec,
    task: fitted(spec.task, running.get(spec.name)),
  }));
  const restarting = services.filter(
    ({ task }, index) => task.restart !== plan.services[index]?.task.restart,
  );
  const containers = plan.services.flatMap(({ task }) => containersOf(task));
  const differences = [
    containers.some(({ mounts }) => mounts.some(hasShortOptions)) &&
      'z, Z and tmpfs options such as exec are ignored',
    containers.some(({ labels }) => EXPOSE_LABEL in labels) && 'expose may be ignored',
    'a task that is unhealthy while it starts may be replaced, and unreachable by name',
    level < LEVEL_0_3 && services.some(hasDefaultRestart) && 'a one-shot that fails may be repeated',
    restarting.length > 0 && `exit code 0 still restarts ${restarting.map(({ name }) => name).join(', ')}`,
  ].filter((text) => text !== false);
  printError(cli, `warning: until all nodes are upgraded: ${differences.join('; ')}`);
  return { ...plan, services };
}

/** An older node takes no task with the new mount options, and deletes anonymous volumes when it replaces `running`. */
function fitted(wanted: TaskSpec, running: TaskSpec | undefined): TaskSpec {
  const task = mapContainers(wanted, (one) => ({ ...one, mounts: one.mounts.map(withoutShortOptions) }));
  if (running === undefined) return task;
  const { container, restart } = task;
  const { [EXPOSE_LABEL]: _expose, ...labels } = container.labels;
  const isCorrected = restart.condition === 'on-failure' && running.restart.condition === 'any';
  return {
    ...task,
    container: EXPOSE_LABEL in running.container.labels ? container : { ...container, labels },
    restart: isCorrected ? { ...restart, condition: 'any' } : restart,
  };
}
