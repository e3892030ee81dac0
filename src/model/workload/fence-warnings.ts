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
  return `${restart} leaves the cluster without a leader. If that lasts ${PARTITIONED_HEARTBEATS} heartbeats, the other nodes stop their tasks of ${names.toSorted().join(', ')} (when-cut-off: stop) until a leader is back. To avoid this, run three managers`;
}

/**
 * What the operator must ensure after a recovery. `state` names what the cluster continues from. The risks come
 * from what that state lacks, so its contents rule out none of them.
 */
export function recoveryWarnings(
  services: readonly { readonly spec: ServiceSpec }[],
  state: string,
): string[] {
  const names = services
    .filter(({ spec }) => isFenced(spec.task) || spec.identity !== undefined)
    .map(({ spec }) => spec.name);
  const exclusive = names.length === 0 ? 'a service that you create again' : names.sort().join(', ');
  return [
    `tasks that started after ${state} are unknown, so ${exclusive} could run twice. Turn off the former managers and every node that cannot reconnect`,
    `a volume created after ${state} can start empty. Constrain its service to the node with the data before you deploy or scale it`,
    `a volume moved after ${state} can return to its old data. Leave its former node off until you have run "swarmd volume accept VOLUME --node NEW_NODE"`,
  ];
}
