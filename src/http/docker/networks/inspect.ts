/** A cluster network with what this node has on it. */
import type { NodeNetworks } from '../../../model/network/node-networks.ts';
import type { Network, NetworkAttachment } from '../../../model/objects.ts';
import type { AssignedNetwork } from '../../../model/session/messages.ts';
import { networkToDocker } from '../convert/objects.ts';
import { flag } from '../request.ts';
import { type EngineNetwork, type NetworkContext, networkPath } from './lookup.ts';

export async function describeNetwork(
  { engine, request, node }: NetworkContext,
  network: Network,
): Promise<object> {
  const described = networkToDocker(network);
  const known = node();
  const assigned = known.networks.get(network.id);
  const [engineName] = known.carried.entries().find(([, { id }]) => id === network.id) ?? [];
  if (engine === null || assigned === undefined || engineName === undefined) return described;
  const carrier = await engine.find<EngineNetwork>(networkPath(engineName), request.version, request.signal);
  if (carrier === null) return described;
  const { Containers, IPAM, Options } = carrier;
  if (assigned.driver !== undefined)
    return { ...described, Containers, ...(assigned.configFrom && { IPAM, Options }) };
  return {
    ...described,
    Containers,
    Peers: hostsOn(assigned, known).map(({ nodeId, address }) => ({
      Name: nodeId.slice(0, 12),
      IP: address,
    })),
    ...(flag(request.query, 'verbose') && { Services: servicesOn(assigned, known, carrier) }),
  };
}

type Host = Pick<AssignedNetwork['peers'][number], 'address' | 'containers'> & { readonly nodeId: string };

function hostsOn({ peers, containers = [] }: AssignedNetwork, { nodeId, address }: NodeNetworks): Host[] {
  return [{ nodeId, address, containers }, ...peers.filter(({ down }) => down !== true)];
}

/** The services with their ready tasks on all nodes. Standalone containers are listed under the empty name. */
function servicesOn(
  network: AssignedNetwork,
  known: NodeNetworks,
  { Containers = {} }: EngineNetwork,
): object {
  const addressIn = (all: readonly NetworkAttachment[]): string | undefined =>
    all.find(({ networkId }) => networkId === network.id)?.address.split('/')[0];
  const endpointIds = new Map(Object.values(Containers).map(({ Name, EndpointID }) => [Name, EndpointID]));
  const member = (Name: string, id: string, EndpointIP: string | undefined, host: string): object => ({
    Name,
    EndpointID: endpointIds.get(Name) ?? id,
    EndpointIP,
    Info: { 'Host IP': host },
  });
  const endpoints = Map.groupBy(
    known.endpoints.values().filter(({ networks }) => addressIn(networks)),
    ({ serviceId }) => serviceId,
  );
  const empty = { VIP: '<nil>', Ports: [], LocalLBIndex: 0 };
  const services = new Map<string, object>();
  for (const { id, name, virtualIps, ports } of known.services.values()) {
    const Tasks = endpoints
      .get(id)
      ?.map(({ slot, nodeId, taskId, networks, nodeAddress }) =>
        member(`${name}.${slot || nodeId}.${taskId}`, taskId, addressIn(networks), nodeAddress),
      );
    const Ports = ports
      .filter(({ publishMode }) => network.ingress && publishMode === 'ingress')
      .map(({ targetPort, publishedPort }) => `Target: ${targetPort}, Publish: ${publishedPort}`);
    if (Tasks !== undefined)
      services.set(name, { ...empty, VIP: addressIn(virtualIps) ?? empty.VIP, Ports, Tasks });
  }
  const standalone = hostsOn(network, known).flatMap(({ address: host, containers = [] }) =>
    containers.map(({ container, names, address }) =>
      member(names?.[0] ?? container, container, address.split('/')[0], host),
    ),
  );
  if (standalone.length > 0) services.set('', { ...empty, Tasks: standalone });
  return Object.fromEntries(services);
}
