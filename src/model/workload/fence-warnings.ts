/** What a command says when the managers' absence or loss affects tasks that must never run twice. */
import { PARTITIONED_HEARTBEATS } from '../defaults.ts';
import type { Cluster, ClusterNode, Service } from '../objects.ts';
import type { VolumeView } from '../resource-api.ts';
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

type Services = readonly { readonly spec: ServiceSpec }[];

/** What the operator must ensure after a recovery. `state` names what the cluster continues from. */
function recoveryRisks(services: Services, state: string): Record<'twice' | 'empty' | 'moved', string> {
  const names = services
    .filter(({ spec }) => isFenced(spec.task) || spec.identity !== undefined)
    .map(({ spec }) => spec.name);
  return {
    twice: `${names.sort().join(', ') || 'a service'} could run twice. Turn off the former managers and every node that cannot reconnect`,
    empty: `a volume created after ${state} can start empty. Constrain its service to the node with the data before you deploy or scale it`,
    moved: `a volume moved after ${state} can return to its old data. Leave its former node off until you have run "swarmd volume accept VOLUME --node NEW_NODE"`,
  };
}

/** A snapshot can have any age, so its contents rule out no risk. */
export function snapshotWarnings(services: Services): string[] {
  return Object.values(recoveryRisks(services, 'the snapshot'));
}

/** Only the risks for the kinds of services and volumes that this cluster has. */
export function forcedClusterWarnings(
  services: readonly Service[],
  volumes: readonly VolumeView[],
): string[] {
  const { twice, empty, moved } = recoveryRisks(services, 'this manager lost contact');
  const required = new Set<string>(
    services.filter(({ spec }) => spec.task.placement.volumeAffinity === 'required').map(({ id }) => id),
  );
  // swarmd itself looks for a move of a required volume that it manages, and holds its tasks meanwhile.
  const mayMissMove = volumes.some(
    ({ isLocal, managed, serviceIds }) =>
      isLocal && serviceIds.some((id) => managed === undefined || !required.has(id)),
  );
  return [twice, ...(required.size > 0 ? [empty] : []), ...(mayMissMove ? [moved] : [])];
}
