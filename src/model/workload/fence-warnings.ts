/** What a command says when the managers' absence or loss affects tasks that must never run twice. */
import { PARTITIONED_HEARTBEATS } from '../defaults.ts';
import type { Cluster, ClusterNode } from '../objects.ts';
import { leaseFloorMs } from '../session/lease.ts';
import type { ServiceSpec } from '../spec.ts';
import { isFenced } from './exclusivity.ts';
import { reportedLevel } from '../../base/feature-level.ts';

/** Whether leases are long enough for a restart of the only manager. */
export function outlastsRestarts(
  { spec, featureLevel = 0 }: Pick<Cluster, 'spec' | 'featureLevel'>,
  nodes: readonly Pick<ClusterNode, 'description'>[],
): boolean {
  const level = nodes.reduce((least, node) => Math.min(least, reportedLevel(node)), featureLevel);
  return leaseFloorMs(spec.heartbeatMs, level) > 0;
}

/** The warning that `restart` leaves no quorum, for the fenced services with these names. */
export function leaderlessWarning(restart: string, names: readonly string[]): string {
  return `${restart} leaves the cluster without a leader. If that lasts ${PARTITIONED_HEARTBEATS} heartbeats, the other nodes stop their tasks of ${names.toSorted().join(', ')} (when-cut-off: stop) until it has one again. Three healthy managers avoid this`;
}

/** What the operator must ensure after a recovery. `state` names what the cluster continues from. */
export function recoveryWarnings(
  services: readonly { readonly spec: ServiceSpec }[],
  state: string,
): string[] {
  const names = services
    .filter(({ spec }) => isFenced(spec.task) || spec.identity !== undefined)
    .map(({ spec }) => spec.name);
  const exclusive = names.length === 0 ? 'a service that you create again' : names.sort().join(', ');
  return [
    `tasks that started after ${state} are unknown, so ${exclusive} could run twice. Make sure that no former manager runs, and turn off the nodes that cannot reconnect. Their new tasks wait until the former leases have ended, and some until those nodes are removed`,
    `required volumes that were created after ${state} are unknown, so their tasks can start empty on another node. Constrain those services to the nodes with their data before you deploy or scale them again. If a volume has gone to another node since, and its former node has not been connected after that, leave that node off until you have run "swarmd volume accept NAME --node NODE"`,
  ];
}
