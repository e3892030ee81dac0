/** Learns what the nodes hold of a project, and brings the scheduler's knowledge up to date with it. */
import { sleep } from '../base/clock.ts';
import { supports } from '../base/feature-level.ts';
import { abandonAdvice, fallbackAdvice, REPORTED_VOLUMES_MAX } from '../model/placement/local-volumes.ts';
import { type InventoryQuery, reportedInventory, type StackInventory } from '../model/stack/project.ts';
import { staleRecords } from '../stacks/plan/project/data-checks.ts';
import { mayCall } from './permitted.ts';
import type { ApiCaller, Cluster } from './ports.ts';

const POLL_MS = 200;
const REPORT_WAIT_MS = 30_000;

export interface VolumeCopy {
  readonly name: string;
  readonly nodeId: string;
}

/** Until all managers are upgraded, it has only the nodes' last reports. */
export async function takeInventory(
  api: ApiCaller,
  query: InventoryQuery,
  level: number,
): Promise<StackInventory> {
  if (supports(level, 'managedVolumes')) return await api.call('volume.inventory', query);
  const nodes = await api.call('node.list', {});
  const isComplete =
    (await mayCall(api, 'engine.read')) &&
    nodes.every(({ description }) => (description.volumes?.local.length ?? Infinity) < REPORTED_VOLUMES_MAX);
  return {
    searched: isComplete ? query.volumes : [],
    nodes: nodes.map((node) => reportedInventory(node, query.volumes)),
    records: [],
    shared: [],
  };
}

export function withoutStaleRecords(inventory: StackInventory): StackInventory {
  const stale = new Set(staleRecords(inventory));
  return { ...inventory, records: inventory.records.filter((one) => !stale.has(one)) };
}

/** Keeps new tasks from waiting for volumes that were deleted while the project was down. */
export async function forgetDeleted(
  cluster: Cluster,
  inventory: StackInventory,
  isDryRun: boolean,
  readOnly: boolean,
): Promise<void> {
  const stale = staleRecords(inventory);
  const absent = inventory.nodes
    .filter(({ isCurrent }) => isCurrent)
    .flatMap(({ nodeId, hostname, volumes }) =>
      inventory.searched
        .filter((name) => !volumes.some((one) => one.name === name))
        .map((name) => ({ name, nodeId, hostname })),
    );
  if (!isDryRun) await waitUntilUnreported(cluster, absent);
  for (const { name, nodeId, hostname } of absent) {
    if (!stale.some((one) => one.name === name && one.nodeId === nodeId)) continue;
    const mayAbandon = !readOnly && (await mayCall(cluster.api, 'volume.abandon'));
    if (mayAbandon && !isDryRun) await cluster.api.call('volume.abandon', { name, node: nodeId });
    const flag = ` --node ${nodeId}`;
    const result = mayAbandon
      ? 'the project starts without that copy'
      : `its services wait. An operator must choose: ${fallbackAdvice('backup', `swarmd volume restore ${name}${flag}`)}; ${abandonAdvice([name], flag)}`;
    cluster.report('warning', `volume ${name} was deleted from node ${hostname}; ${result}`);
  }
}

/** A task that is placed while its node still reports a deleted volume would wait for that volume's data. */
export async function waitUntilUnreported(cluster: Cluster, copies: readonly VolumeCopy[]): Promise<void> {
  const deadlineMs = cluster.clock.monotonicMs() + REPORT_WAIT_MS;
  while (copies.length > 0 && cluster.clock.monotonicMs() < deadlineMs) {
    const nodes = await cluster.api.call('node.list', {});
    const reports = new Map<string, readonly string[]>(
      nodes.map(({ id, description }) => [id, description.volumes?.local ?? []]),
    );
    if (!copies.some(({ name, nodeId }) => reports.get(nodeId)?.includes(name))) return;
    await sleep(cluster.clock, POLL_MS, cluster.interrupt);
  }
}
