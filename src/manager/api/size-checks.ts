/** What `swarmd doctor` finds in the state of a growing cluster, and only an operator can change. */
import { defaultClusterSpec } from '../../model/defaults.ts';
import type { Check } from '../../model/doctor.ts';
import type { Network } from '../../model/objects.ts';
import { heartbeatMsOf } from '../../model/session/lease.ts';
import { BACKLOG_NODES_MIN } from '../../model/session/reconnect.ts';
import { isFenced } from '../../model/workload/exclusivity.ts';
import { connectedServices } from '../planning/allocator/connected-services.ts';
import { blockSize, type Ipv4Block, lastAddress, parseBlock } from '../planning/allocator/ipv4.ts';
import { leasesOf } from '../planning/allocator/leases.ts';
import { grownSize, INGRESS_SUBNET_SIZE, isOverlay } from '../planning/allocator/network-allocation.ts';
import { isEntryNode } from '../state/ingress-nodes.ts';
import type { StateView } from '../state/view.ts';

const FULL_SHARE = 0.75;
/** A little above the fan-out with which the supported size is measured. */
const FAN_OUT_MAX = 20_000_000;
/** The most tasks that were measured. */
const TASKS_MAX = 300_000;

interface Usage {
  readonly network: Network;
  readonly block: Ipv4Block;
  readonly nodes: number;
  /** Addresses of tasks and services. */
  readonly endpoints: number;
}

function warning(message: string, remedy: string, id = 'cluster.size'): Check {
  return { id, status: 'warning', message, remedy };
}

export function sizeChecks(view: StateView): Check[] {
  const entryNodes = [...view.all('node')].filter((node) => isEntryNode(view, node)).length;
  const usages = [...view.all('network')]
    .filter(isOverlay)
    .flatMap((network) => usageOf(view, network) ?? []);
  return [
    ...usages.flatMap((usage) => checkAddresses(view, usage, entryNodes) ?? []),
    ...checkFanOut(usages),
    ...(view.count('node') < BACKLOG_NODES_MIN ? [] : checkSettings(view, entryNodes)),
  ];
}

function usageOf(view: StateView, network: Network): Usage | null {
  const block = parseBlock(network.subnet);
  if (!block.ok) return null;
  const leases = view.derived(leasesOf).on(network.id);
  const held = leases.heldIn({ first: block.value.first + 1, last: lastAddress(block.value) - 1 });
  return { network, block: block.value, nodes: leases.gateways.size, endpoints: held - leases.gateways.size };
}

function checkAddresses(
  view: StateView,
  { network, block, nodes, endpoints }: Usage,
  entryNodes: number,
): Check | null {
  const { spec, subnet } = network;
  // The first published port brings every entry node onto the ingress network.
  const needed = endpoints + Math.max(nodes, spec.ingress ? entryNodes : 0);
  const room = blockSize(block) - 2;
  // A subnet below the default size was cut to fit.
  if (needed < room * FULL_SHARE || block.prefixLength > defaultClusterSpec.subnetSize) return null;
  const size = Math.max(16, Math.min(block.prefixLength - 4, spec.ingress ? INGRESS_SUBNET_SIZE : 32));
  const flag = size < block.prefixLength ? `--subnet-size ${size}` : '--subnet LARGER_SUBNET';
  const sizing = size < block.prefixLength && grownSize(view, network) === size ? '' : `${flag} `;
  const replace = `swarmd network rm ${spec.name} && swarmd network create ${spec.ingress ? '--ingress ' : ''}${sizing}${spec.name}`;
  return warning(
    `network ${spec.name} (${subnet}) has ${room} addresses, and its tasks, services and nodes need at least ${needed}`,
    spec.ingress
      ? `Remove all published ports and routes, and add them again after: ${replace}`
      : `Remove its services, then run this with its other options: ${replace}\nIn a compose file, the key is x-subnet-size.`,
    'cluster.addresses',
  );
}

function checkFanOut(usages: readonly Usage[]): Check[] {
  const fanOut = ({ nodes, endpoints }: Usage): number => nodes * endpoints;
  const own = usages.filter(({ network }) => !network.spec.ingress);
  const total = own.reduce((sum, usage) => sum + fanOut(usage), 0);
  if (total <= FAN_OUT_MAX) return [];
  const { network, nodes, endpoints } = own.reduce((a, b) => (fanOut(b) > fanOut(a) ? b : a));
  return [
    warning(
      `the leader keeps ${Math.round(total / 1e6)} million endpoints current on the nodes, which slows deployments; network ${network.spec.name} leads with ${endpoints} on each of ${nodes} nodes`,
      "Keep each large network's services on a pool of about 100 nodes:\nswarmd node update --label-add pool=POOL NODE\nswarmd service update --constraint-add node.labels.pool==POOL SERVICE",
    ),
  ];
}

function* checkSettings(view: StateView, entryNodes: number): Generator<Check> {
  const [cluster] = view.all('cluster');
  const nodes = view.count('node');
  if (heartbeatMsOf(cluster) < (cluster?.sizedHeartbeatMs ?? 0)) {
    yield warning(
      `the heartbeat period is set to ${heartbeatMsOf(cluster)} ms, which is short for ${nodes} nodes`,
      'The default follows the size: swarmd swarm update --dispatcher-heartbeat 1s',
    );
  }
  const fenced = new Set(
    [...view.all('task')].flatMap(({ spec, nodeId }) => (isFenced(spec) && nodeId) || []),
  );
  if (fenced.size >= BACKLOG_NODES_MIN && heartbeatMsOf(cluster) !== cluster?.spec.heartbeatMs) {
    yield warning(
      `${fenced.size} nodes have fenced tasks, and each sends the leader a heartbeat every second`,
      `Set the period, and then take a new snapshot: swarmd swarm update --dispatcher-heartbeat ${heartbeatMsOf(cluster) / 1_000}s`,
    );
  }
  const working = [...view.all('node')].filter(
    ({ spec }) => spec.role === 'manager' && spec.availability === 'active',
  );
  if (working.length > 0) {
    yield warning(
      `managers take tasks, and the leader of ${nodes} nodes needs a core to itself`,
      [
        'This restarts their tasks on other nodes, with their local volumes:',
        ...working.map(({ id }) => `swarmd node update --availability drain --move-volumes ${id}`),
      ].join('\n'),
    );
  }
  if (entryNodes >= BACKLOG_NODES_MIN && view.derived(connectedServices).usesIngress) {
    yield warning(
      `${entryNodes} nodes serve published ports or routes, and each is sent every task behind them`,
      'Label every node that your clients connect to: swarmd node update --label-add edge=true NODE\nThen close the others: swarmd swarm update --ingress-constraint-add node.labels.edge==true --router-constraint-add node.labels.edge==true',
    );
  }
  if (view.count('task') > TASKS_MAX && (cluster?.spec.taskHistoryLimit ?? 0) > 1) {
    yield warning(
      `every manager holds ${view.count('task')} tasks in memory, including ended ones`,
      'swarmd swarm update --task-history-limit 1',
    );
  }
}
