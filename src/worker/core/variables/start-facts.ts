/** What the placeholders of a task's variables stand for on this node. */
import type { PortMapping, Task } from '../../../model/objects.ts';
import type { StartFacts } from '../../../model/task-template.ts';
import { hasPlaceholder, hasSameTarget } from '../../../model/variables/node-ports.ts';
import { networkProvider } from '../../../model/placement/sharing.ts';
import type { TaskNetworking } from '../../types.ts';
import type { AssignmentTables } from '../assignments.ts';
import { HOSTNAME_LENGTH } from '../../../model/network/endpoint-names.ts';

export function isOnHostNetwork({ attachments }: TaskNetworking): boolean {
  return attachments.some(({ engineNetwork }) => engineNetwork === 'host');
}

/** An engine names a container after its id, which is unknown until it exists. One that needs its name gets one. */
export function withKnownHostname(task: Task, networking: TaskNetworking): Task {
  const { spec } = task;
  const hasOwnName =
    spec.runtime === 'docker' && !isOnHostNetwork(networking) && networkProvider(spec) === undefined;
  if (spec.container.hostname || !hasOwnName || !hasPlaceholder(task, /\.Hostname\b/)) return task;
  return {
    ...task,
    spec: { ...spec, container: { ...spec.container, hostname: task.id.slice(0, HOSTNAME_LENGTH) } },
  };
}

export interface NodeFacts {
  /** The task's host name, with its template expanded; the node's if it has none. */
  readonly hostname: string;
  readonly nodeAddress: string;
  readonly networking: TaskNetworking;
  readonly ports: readonly PortMapping[];
}

export function startFacts(
  task: Task,
  { hostname, nodeAddress, networking, ports }: NodeFacts,
  tables: Pick<AssignmentTables, 'task' | 'network'>,
): StartFacts {
  const bare = ({ address }: { readonly address: string }): string => address.split('/')[0] ?? '';
  const provider = task.providers?.find(({ service }) => service === networkProvider(task.spec));
  const owner = (provider && tables.task.get(provider.taskId)) ?? task;
  const attached = new Set([...networking.attachments, ...(networking.namespace?.links ?? [])].map(bare));
  const address = owner.networks
    .filter(({ networkId }) => tables.network.get(networkId)?.ingress !== true)
    .map(bare)
    .find((one) => one !== '' && (owner !== task || attached.has(one)));
  return {
    hostname,
    nodeAddress,
    taskAddress: address ?? nodeAddress,
    port: (targetPort, protocol) =>
      ports.find((one) => hasSameTarget(one, { protocol, targetPort }))?.hostPort,
  };
}
