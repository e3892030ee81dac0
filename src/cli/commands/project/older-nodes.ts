/** Lets `up` work during an upgrade from 0.2.0, and says what differs meanwhile. */
import { BASE_FEATURE_LEVEL, LEVEL_0_3 } from '../../../base/feature-level.ts';
import { EXPOSE_LABEL } from '../../../model/network/expose.ts';
import { containersOf, mapContainers } from '../../../model/pod.ts';
import { hasShortOptions, withoutShortOptions } from '../../../model/workload/mount-options.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { mayCall } from '../../connection/permitted.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { clusterLevel } from '../stack/managers.ts';

/** The plan without the mount options that would keep a service off an older node, which may have its data. */
export async function fitOlderNodes(cli: CliEnv, api: ApiConnection, plan: StackPlan): Promise<StackPlan> {
  const containers = plan.services.flatMap(({ task }) => containersOf(task));
  const differences = [
    containers.some(({ mounts }) => mounts.some(hasShortOptions)) &&
      'z, Z and tmpfs options such as exec are ignored',
    containers.some(({ labels }) => EXPOSE_LABEL in labels) && 'expose may be ignored',
    containers.some(({ healthCheck }) => healthCheck !== undefined) &&
      'a service may be unreachable by name until it is healthy',
  ].filter((text) => text !== false);
  if (differences.length === 0 || (await isUpgraded(api))) return plan;
  printError(cli, `warning: until all nodes are upgraded: ${differences.join('; ')}`);
  const services = plan.services.map((spec) => ({
    ...spec,
    task: mapContainers(spec.task, (one) => ({ ...one, mounts: one.mounts.map(withoutShortOptions) })),
  }));
  return { ...plan, services };
}

async function isUpgraded(api: ApiConnection): Promise<boolean> {
  if ((await clusterLevel(api)) < LEVEL_0_3) return false;
  const nodes = (await mayCall(api, 'node.list')) ? await api.call('node.list', {}) : [];
  return nodes.every(
    ({ status, description: { featureLevel = BASE_FEATURE_LEVEL } }) =>
      status.state !== 'ready' || featureLevel >= LEVEL_0_3,
  );
}
