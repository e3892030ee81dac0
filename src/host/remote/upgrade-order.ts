/**
 * Decides the order in which nodes are upgraded, and when a manager may be restarted. The leader goes last because a
 * new version reads what an old one writes, but not always the reverse.
 */
import { compareVersions } from '../install/version.ts';
import type { NodeView } from '../../model/api.ts';

export type UpgradeRole = 'worker' | 'manager' | 'leader';

export function upgradeRoleOf({ managerStatus, spec }: NodeView): UpgradeRole {
  if (managerStatus === undefined) return spec.role;
  return managerStatus.leader ? 'leader' : 'manager';
}

/** Whether `node` runs a version older than `version`. */
export function isOutdated(node: NodeView, version: string): boolean {
  return compareVersions(node.description.swarmdVersion, version) < 0;
}

/** Whether the node has a session with the leader and, as a manager, takes part in Raft. */
export function isHealthy({ status, managerStatus }: NodeView): boolean {
  return status.state === 'ready' && managerStatus?.reachable !== false;
}

/** The outdated ones of `nodes`: workers, unhealthy managers (restarting them costs no vote), other managers, the leader. */
export function upgradeOrder(nodes: readonly NodeView[], version: string): NodeView[] {
  const rank = (node: NodeView): number =>
    ({ worker: 0, manager: isHealthy(node) ? 2 : 1, leader: 3 })[upgradeRoleOf(node)];
  const byName = new Intl.Collator('en', { numeric: true });
  return nodes
    .filter((node) => isOutdated(node, version))
    .sort(
      (a, b) =>
        rank(a) - rank(b) ||
        byName.compare(`${a.description.hostname} ${a.id}`, `${b.description.hostname} ${b.id}`),
    );
}

function quorumOf(managers: number): number {
  return Math.floor(managers / 2) + 1;
}

/** Whether the cluster has no quorum while `node` restarts. */
export function isNeededForQuorum(cluster: readonly NodeView[], node: NodeView): boolean {
  if (node.managerStatus?.reachable !== true) return false;
  const others = otherManagers(cluster, node);
  return others.filter(isHealthy).length < quorumOf(others.length + 1);
}

/**
 * Why `node` must not be restarted now; null if it may. A cluster of one or two healthy managers has no quorum during
 * any restart, which is accepted: its tasks keep running, unless they are fenced.
 */
export function quorumObstacle(cluster: readonly NodeView[], node: NodeView): string | null {
  if (!isNeededForQuorum(cluster, node)) return null;
  const others = otherManagers(cluster, node);
  const missing = others.filter((manager) => !isHealthy(manager));
  const quorum = quorumOf(others.length + 1);
  const remaining = others.length - missing.length;
  if (missing.length === 0) return null;
  return `restarting ${node.description.hostname} would leave ${remaining} of ${others.length + 1} managers, and the quorum is ${quorum}; restore ${namesOf(missing)} first`;
}

/** Why the leader must wait for other managers that `order` omits; null if it need not. */
export function orderObstacle(
  cluster: readonly NodeView[],
  order: readonly NodeView[],
  version: string,
): string | null {
  const leader = order.find((node) => upgradeRoleOf(node) === 'leader');
  if (leader === undefined) return null;
  const omitted = otherManagers(cluster, leader).filter(
    (manager) => isOutdated(manager, version) && !order.some(({ id }) => id === manager.id),
  );
  if (omitted.length === 0) return null;
  return `${leader.description.hostname} is the leader and must be the last manager to be upgraded; upgrade or remove ${namesOf(omitted)} first`;
}

function otherManagers(cluster: readonly NodeView[], node: NodeView): NodeView[] {
  return cluster.filter(({ id, managerStatus }) => managerStatus !== undefined && id !== node.id);
}

export function namesOf(nodes: readonly NodeView[]): string {
  return nodes.map(({ description }) => description.hostname).join(', ');
}
