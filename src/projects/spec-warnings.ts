/** Warns once, when a service gets settings that contradict each other or put its data at risk. */
import type { ServiceSpec } from '../model/spec.ts';
import { specWarnings, volumeQuery } from '../model/workload/warnings.ts';
import type { Cluster } from './ports.ts';
import { warnOf } from './report.ts';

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
