/** Warns once, when a service gets settings that contradict each other or put its data at risk. */
import type { ServiceSpec } from '../model/spec.ts';
import { specWarnings } from '../model/workload/warnings.ts';
import type { Cluster, Reporter } from './ports.ts';

const SETTINGS = {
  flag: '--volume-affinity required',
  compose: '"x-volume-affinity: required" under deploy.placement',
};

/** @param previous the services as they were before this command. */
export function warnOfLocalVolumes(
  reporter: Reporter,
  source: keyof typeof SETTINGS,
  specs: readonly ServiceSpec[],
  previous: readonly { readonly spec: ServiceSpec }[] = [],
): void {
  const before = previous.map(({ spec }) => spec);
  for (const text of specWarnings(specs, before, SETTINGS[source])) reporter.report('warning', text);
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
