/**
 * Nodes of a test bed without a container engine: the data plane as a program, and tasks as processes in network
 * namespaces with an address on the ingress network and on one more, `app`.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { callEngine, callEngineJson } from '../../../examples/voting/lib/engine-api.ts';
import type { AssignedNetwork, EndpointRecord, ServiceRecord } from '../../../src/model/session/messages.ts';
import { taskMac } from '../../../src/network/plan/family.ts';
import { projectRoot } from '../../../tools/imports/check.ts';
import { endpoint, network, service } from '../../support/fixtures/routing.ts';
import { waitFor } from '../../support/wait.ts';
import type { Host, TestBed } from './hosts.ts';
import type { TestProcess } from './processes.ts';

/** Published port of the service `web`, and the port of its tasks. */
export const PORT = 8_080;
export const VIRTUAL_IP = '10.16.1.250';
const PATIENCE = { timeoutMs: 90_000 };

export interface PlainNode {
  readonly host: Host;
  readonly agent: string;
  readonly process: TestProcess;
  /** Ingress, then app. */
  readonly networks: readonly [AssignedNetwork, AssignedNetwork];
}

/** A namespace on a node. */
export interface Place {
  readonly node: PlainNode;
  /** Arguments that run a program inside. */
  readonly enter: readonly string[];
  readonly record: EndpointRecord;
}

/** Starts the data plane on a host. Commands that match `lacks` fail there, as on a kernel without what they ask for. */
export async function startPlainNode(bed: TestBed, host: Host, lacks = ''): Promise<PlainNode> {
  const agent = join(host.directory, 'agent.sock');
  const program = join(projectRoot, 'test/support/network-agent.ts');
  // One that ran here before leaves its socket.
  rmSync(agent, { force: true });
  const argv = [process.execPath, program, agent, 'none', host.name, host.address, lacks];
  const running = host.spawn(argv, 'agent');
  const made = (name: 'ingress' | 'app', index: number): AssignedNetwork =>
    network(name, 4096 + index, {
      ingress: name === 'ingress',
      gateway: `10.16.${index}.${host.index + 1}/24`,
      peers: bed.hosts
        .filter((other) => other !== host)
        .map((other) => ({
          nodeId: other.name as EndpointRecord['nodeId'],
          address: other.address,
          gateway: `10.16.${index}.${other.index + 1}/24`,
        })),
    });
  await waitFor('the agent', () => callEngineJson(agent, { method: 'GET', path: '/status' }), PATIENCE);
  return { host, agent, process: running, networks: [made('ingress', 0), made('app', 1)] };
}

/** Gives all nodes the service `web` with the tasks of `places`, and waits until their kernels follow. */
export async function route(
  nodes: readonly PlainNode[],
  places: readonly Place[],
  changes: Partial<ServiceRecord> = {},
): Promise<void> {
  for (const { agent, networks } of nodes) {
    const virtualIps = [{ networkId: networks[1].id, address: `${VIRTUAL_IP}/24` }];
    const services = [service('web', { tcp: [[PORT, PORT]], virtualIps, ...changes })];
    const endpoints = places.map(({ record }) => record);
    await callEngine(agent, { method: 'POST', path: '/update', json: { networks, services, endpoints } });
    await callEngine(agent, { method: 'POST', path: '/followed', timeoutMs: 90_000 });
  }
}

/** Runs `program` in a namespace of its own on `node`, as task `slot` of `web`. The bridges must be there. */
export async function makePlace(node: PlainNode, slot: number, program: readonly string[]): Promise<Place> {
  const { host, networks } = node;
  const holder = host.spawn(['unshare', '--net', '--', ...program], `place-${slot}`);
  const enter = ['nsenter', '-t', String(holder.pid), '-n'];
  const own = await host.run(['readlink', '/proc/self/ns/net']);
  await waitFor(
    'the namespace',
    async () => (await host.run([...enter, 'readlink', '/proc/self/ns/net'])) !== own,
    PATIENCE,
  );
  for (const [index, { vni }] of networks.entries()) {
    const address = `10.16.${index}.${10 + slot}`;
    const [device, inside] = [`vp${slot}n${index}`, `eth${index}`];
    const peer = ['peer', 'name', inside, 'address', taskMac(address), 'netns', String(holder.pid)];
    await host.run(['ip', 'link', 'add', device, 'mtu', '1450', 'type', 'veth', ...peer]);
    await host.run(['ip', 'link', 'set', device, 'master', `sw${vni}`, 'up']);
    await host.run([...enter, 'ip', 'addr', 'add', `${address}/24`, 'dev', inside]);
    await host.run([...enter, 'ip', 'link', 'set', inside, 'mtu', '1450', 'up']);
  }
  await host.run([...enter, 'ip', 'link', 'set', 'lo', 'up']);
  const gateway = networks[0].gateway.split('/')[0] as string;
  await host.run([...enter, 'ip', 'route', 'add', 'default', 'via', gateway]);
  const on = networks.map((one, index) => [one, `10.16.${index}.${10 + slot}`] as const);
  return { node, enter, record: endpoint('web', slot, { nodeId: host.name, nodeAddress: host.address, on }) };
}
