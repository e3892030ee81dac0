/** The TCP listeners of the daemons, whose ports no service may take. */
import type { ClusterNode } from '../objects.ts';

export interface Listener {
  readonly host: string;
  readonly port: number;
}

const EVERY_ADDRESS: ReadonlySet<string> = new Set(['', '0.0.0.0', '::']);

/** Whether the listener cannot exist beside one on this port and address; without `address`, on all. */
export function collides(listener: Listener, port: number, address = ''): boolean {
  const { host } = listener;
  return (
    listener.port === port && (host === address || EVERY_ADDRESS.has(host) || EVERY_ADDRESS.has(address))
  );
}

/** The cluster and Raft ports of these nodes, and those of their APIs, dashboards and metrics. */
export function daemonPorts(nodes: Iterable<ClusterNode>): number[] {
  return [...nodes].flatMap(({ rpcAddress, manager, description }) => [
    ...[rpcAddress, manager?.address].flatMap(
      (address) =>
        /:(\d+)$/
          .exec(address ?? '')
          ?.slice(1)
          .map(Number) ?? [],
    ),
    ...(description.listenerPorts ?? []),
  ]);
}
