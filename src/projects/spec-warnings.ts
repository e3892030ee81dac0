/** Warns once, when a service gets settings that contradict each other or put its data at risk. */
import type { ServiceSpec } from '../model/spec.ts';
import { traitsOf } from '../model/workload/traits.ts';
import { specWarnings, volumeQuery } from '../model/workload/warnings.ts';
import { isPath, leftSinceRemoval, leftText } from '../stacks/plan/left-mounts.ts';
import { mountedSources } from '../stacks/plan/renames.ts';
import { clusterSupports } from './level.ts';
import { mayCall } from './permitted.ts';
import type { Cluster } from './ports.ts';
import { warnOf } from './report.ts';
import { dataOf } from './risk-facts.ts';

const SETTINGS = {
  flag: '--volume-affinity required',
  compose: '"x-volume-affinity: required" under deploy.placement',
};

/** @param previous the services as they were before this command. */
export async function warnOfLocalVolumes(
  cluster: Cluster,
  source: keyof typeof SETTINGS,
  specs: readonly ServiceSpec[],
  previous: readonly { readonly spec: ServiceSpec }[] = [],
): Promise<void> {
  const before = previous.map(({ spec }) => spec);
  const query = volumeQuery(specs, before);
  // The change may be made already, and older managers lack the method.
  const listed = query && (await cluster.api.call('volume.list', query).catch(() => null));
  warnOf(cluster, specWarnings(specs, before, SETTINGS[source], listed?.volumes));
}

/**
 * Warns of a service that returns after `stack rm` without its host path. The managers warn of volumes and of deployed
 * services, but only the nodes remember such a path. They are asked only if a new service writes a host path.
 */
export async function warnOfLeftPaths(
  cluster: Cluster,
  stack: string,
  services: readonly ServiceSpec[],
  existing: readonly { readonly spec: ServiceSpec }[],
): Promise<void> {
  const created = services.filter(
    (spec) => !traitsOf(spec).isCheckedForRenames && existing.every((one) => one.spec.name !== spec.name),
  );
  if (!dataOf(created).some(isPath) || !(await clusterSupports(cluster.api, 'formerUses'))) return;
  if (!(await mayCall(cluster.api, 'volume.inventory'))) return;
  // A warning is not worth a failed deployment.
  const query = { stack, volumes: [], images: [] };
  const { formerUses = [] } = (await cluster.api.call('volume.inventory', query).catch(() => null)) ?? {};
  const mounted = mountedSources(services);
  for (const spec of created) {
    const own = formerUses.filter(({ service, name }) => service === spec.name && isPath(name));
    const uses = new Map(own.map(({ name, use }) => [name, use]));
    warnOf(cluster, leftSinceRemoval(spec, uses, mounted).map(leftText));
  }
}

/** Warns about each of these services whose processes would run as root. */
export async function warnOfRootProcesses(cluster: Cluster, services: readonly ServiceSpec[]): Promise<void> {
  const processes = services.filter(({ task }) => task.runtime === 'process');
  if (processes.length === 0) return;
  const { spec } = await cluster.api.call('cluster.inspect', {});
  for (const { name, task } of processes) {
    const user = task.container.user || spec.defaultProcessUser;
    if (user === undefined) {
      cluster.report(
        'warning',
        `service ${name} names no user, so its processes run as root on every node where swarmd does; set its user, or a default with "swarmd swarm update --default-process-user USER"`,
      );
    } else if (/^(root|0+)(:|$)/.test(user)) {
      cluster.report(
        'warning',
        `the processes of service ${name} run as root, with full control of their nodes; set another user unless they need that`,
      );
    }
  }
}
