/**
 * Plans the frontends of selector services, whose tasks may each take a port of the service at another number.
 *
 * The chain of a virtual IP only chooses the frontend of the port. A connection that none takes is rejected.
 */
import { isIP } from 'node:net';
import { ingressPortOf, type SelectedEndpoint, targetOf } from '../../model/network/selected-endpoints.ts';
import type { EndpointRecord } from '../../model/session/messages.ts';
import type { PortConfig, PortProtocol } from '../../model/spec.ts';
import type { FamilyNetwork } from './family.ts';
import { type Backend, backendsOn, type Frontend, frontendChain } from './frontends.ts';
import { Memo } from './memo.ts';
import type { NftChain } from './nft.ts';
import { publishedFor } from '../../model/network/entrances.ts';

type Tasks = readonly (EndpointRecord & Partial<SelectedEndpoint>)[];

interface ServicePort {
  readonly protocol: PortProtocol;
  readonly number: number;
}

/** The frontends behind one virtual IP, which all have backends, and the chain that leads to them. */
export interface PortDispatch {
  readonly frontends: readonly Frontend[];
  readonly chain: NftChain;
}

const dispatchMemo = new Memo<Tasks, PortDispatch>();

/** @param address the virtual IP of the service that selects `tasks`. */
export function dispatchPorts(
  network: FamilyNetwork,
  address: string,
  tasks: Tasks,
  sticky: boolean,
  nodeId: string,
): PortDispatch {
  return dispatchMemo.of(tasks, `${network.id} ${address} ${sticky} ${nodeId}`, () => {
    const ports = new Map<string, ServicePort | null>();
    for (const { protocol, port } of tasks.flatMap(({ targets = [] }) => targets))
      ports.set(`${protocol}-${port}`, { protocol, number: port });
    if (tasks.some(({ anyPort }) => anyPort === true)) ports.set('any', null);
    const frontends = Array.from(ports, ([name, port]): Frontend => {
      const backends = tasks.flatMap((task) => backendOf(network, task, port, nodeId) ?? []);
      return {
        id: `${address}-${name}`,
        port,
        sticky,
        backends: backends.sort((a, b) => (a.taskId < b.taskId ? -1 : 1)),
      };
    }).filter(({ backends }) => backends.length > 0);
    const rules = frontends.map(
      ({ id, port }) =>
        `${port === null ? '' : `${port.protocol} dport ${port.number} `}goto ${frontendChain(id)}`,
    );
    return { frontends, chain: { hook: '', rules } };
  });
}

/** A task without an address on the network is reached at its node's. */
function backendOf(
  network: FamilyNetwork,
  task: Tasks[number],
  port: ServicePort | null,
  nodeId: string,
): Backend | undefined {
  const attachment = task.networks.find(({ networkId }) => networkId === network.id);
  const target = port === null ? null : targetOf(task, port.protocol, port.number);
  if (attachment === undefined || target === undefined) return undefined;
  const atNode = attachment.address === '';
  const address = atNode ? task.nodeAddress : network.addressOf(attachment);
  if (isIP(address) !== (network.family === 'ip' ? 4 : 6)) return undefined;
  return {
    taskId: task.taskId,
    nodeId: task.nodeId,
    address,
    local: task.nodeId === nodeId,
    ...(target === null ? {} : { port: (atNode ? target.nodePort : undefined) ?? target.target }),
    ...(atNode ? { atNode } : {}),
  };
}

/** The tasks that a published port may lead to, and those of them that are on the ingress network. */
export interface PublishedTasks {
  readonly tasks: readonly EndpointRecord[];
  readonly backends: readonly Backend[];
}

const publishedMemo = new Memo<Tasks, PublishedTasks>();

/** For a published port of any service. Backends have ports of their own only if some task needs that. */
export function publishedTasks(
  ingress: FamilyNetwork,
  all: Tasks,
  config: PortConfig,
  nodeId: string,
): PublishedTasks {
  const { protocol, publishedPort, targetPort } = config;
  if (all.every((task) => task.targets === undefined && publishedFor(task, config) === config))
    return { tasks: all, backends: backendsOn(ingress, all, nodeId) };
  const key = `${ingress.family} ${ingress.id} ${protocol} ${publishedPort} ${targetPort} ${nodeId}`;
  return publishedMemo.of(all, key, () => {
    const ports = new Map<string, number | undefined>(
      all.map((task) => [task.taskId, ingressPortOf(task, protocol, publishedFor(task, config).targetPort)]),
    );
    const backends = backendsOn(ingress, all, nodeId).flatMap((backend) => {
      const port = ports.get(backend.taskId);
      return port === undefined ? [] : [{ ...backend, port }];
    });
    return { tasks: all.filter(({ taskId }) => ports.get(taskId) !== undefined), backends };
  });
}
