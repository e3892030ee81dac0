/** What `stop`, `start` and `restart` say where they differ from Compose. */
import { nodeSupports } from '../../../base/feature-level.ts';
import type { ServiceView } from '../../../model/api.ts';
import type { ClusterNode } from '../../../model/objects.ts';
import { needsRunning } from '../../../model/placement/sharing.ts';
import { isStoppedService } from '../../../model/stack/stopped.ts';
import { isLive } from '../../../model/task-state.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { clusterSupports } from '../../../projects/level.ts';
import type { DeployedProject } from './deployed.ts';

function warn(cli: CliEnv, services: readonly ServiceView[], text: string): void {
  const names = services.map(({ spec }) => spec.name).join(', ');
  if (names !== '') printError(cli, `warning: unlike under Compose, ${names} ${text}`);
}

export function keepsNoContainer(node: Pick<ClusterNode, 'description'>): boolean {
  return !nodeSupports(node, 'keptContainers');
}

/** Managers and nodes of earlier releases keep no container. */
export async function warnOfNewContainers(
  cli: CliEnv,
  api: ApiConnection,
  { services, tasks }: Pick<DeployedProject, 'services' | 'tasks'>,
): Promise<void> {
  const isOldCluster = !(await clusterSupports(api, 'keptContainers'));
  const nodes = await api.call('node.list', {});
  const older = nodes.filter(keepsNoContainer);
  const affected = services.filter((service) => {
    const own = tasks.filter(({ serviceId, spec }) => serviceId === service.id && spec.runtime === 'docker');
    const current = own.some(isLive) ? own.filter(isLive) : own;
    return current.some(({ nodeId }) => isOldCluster || older.some(({ id }) => id === nodeId));
  });
  warn(
    cli,
    affected,
    'will start in new containers until all nodes are upgraded: files outside volumes and binds are not kept',
  );
}

/** Names the other services that cannot run while `services` are stopped. */
export function noteSharers(cli: CliEnv, { all, services }: Pick<DeployedProject, 'all' | 'services'>): void {
  for (const { spec } of all.filter((one) => !services.includes(one) && !isStoppedService(one.spec))) {
    const provider = services.find((one) => needsRunning(spec.task, one.spec.name))?.spec.name;
    if (provider !== undefined)
      printError(
        cli,
        `note: ${spec.name} shares a namespace of ${provider}, so it is down until that starts`,
      );
  }
}
