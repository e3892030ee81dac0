/**
 * Draws what a node may be told of networks, services and tasks, for tests that apply one state after the other.
 *
 * Invariant: as a manager would say it: no two tasks have one address, each task is on the networks of its service.
 */
import fc from 'fast-check';
import type { NodeId } from '../../src/model/ids.ts';
import type { AssignedNetwork, EndpointRecord, ServiceRecord } from '../../src/model/session/messages.ts';
import type { RoutingLists } from './network-agent.ts';
import { endpoint, network, service } from './routing.ts';

const NODE = { nodeId: 'node-a', nodeAddress: '192.0.2.1' };
const PEERS = [2, 3, 4].map((host) => ({ nodeId: `node-${host}`, nodeAddress: `192.0.2.${host}` }));
const NODES = [NODE, ...PEERS];
const NAMES = ['web', 'db', 'log'];
/** So many services come at once that they are loaded by netlink. */
const MANY = 70;

/** The network `name`, which these of the other nodes are on; `down` are lost. */
function networkOf(name: 'ingress' | 'app' | 'back', on: readonly number[], down: readonly number[]) {
  const vni = 4096 + ['ingress', 'app', 'back'].indexOf(name);
  const [four, six] = [`10.${vni - 4080}`, `fd${vni - 4080}`];
  const isDual = name !== 'back';
  return network(name, vni, {
    ingress: name === 'ingress',
    internal: name === 'back',
    subnet: `${four}.0.0/16`,
    gateway: `${four}.0.1/16`,
    ...(isDual ? { subnet6: `${six}::/64`, gateway6: `${six}::1/64` } : {}),
    peers: on.map((index) => ({
      nodeId: `node-${index + 2}` as NodeId,
      address: `192.0.2.${index + 2}`,
      gateway: `${four}.0.${index + 2}/16`,
      ...(isDual ? { gateway6: `${six}::${index + 2}/64` } : {}),
      ...(down.includes(index) ? { down: true as const } : {}),
    })),
  });
}

/** The addresses that number `host` has on the networks. */
function attached(networks: readonly AssignedNetwork[], host: number): EndpointRecord['networks'] {
  return networks.map(({ id, subnet, subnet6 }) => ({
    networkId: id,
    address: subnet.replace('0.0/', `${1 + (host >> 8)}.${host & 255}/`),
    ...(subnet6 === undefined
      ? {}
      : { address6: subnet6.replace('::/', `::${(0x100 + host).toString(16)}/`) }),
    aliases: [],
  }));
}

const peerSet = fc.subarray([0, 1, 2]);
const tasks = fc.uniqueArray(
  fc.record({
    name: fc.constantFrom(...NAMES),
    slot: fc.integer({ min: 1, max: 3 }),
    host: fc.integer({ min: 1, max: 12 }),
    node: fc.integer({ min: 0, max: 3 }),
  }),
  { maxLength: 8, selector: ({ host }) => host },
);
const services = fc.record({
  sticky: fc.boolean(),
  ports: fc.subarray(['tcp', 'udp'] as const),
  mode: fc.constantFrom('vip' as const, 'vip' as const, 'dnsrr' as const),
  back: fc.boolean(),
});

/** Any state. */
export const routingStates: fc.Arbitrary<RoutingLists> = fc
  .record({
    peers: fc.tuple(peerSet, peerSet, peerSet),
    down: peerSet,
    without: fc.subarray(['ingress', 'app', 'back'] as const, { maxLength: 1 }),
    services: fc.tuple(services, services, services),
    tasks,
    many: fc.constantFrom(0, 0, 2, 3),
  })
  .map((drawn) => {
    const names = (['ingress', 'app', 'back'] as const).filter((name) => !drawn.without.includes(name));
    const networks = names.map((name, index) => networkOf(name, drawn.peers[index] ?? [], drawn.down));
    const records: ServiceRecord[] = [];
    const endpoints = new Map<string, EndpointRecord>();
    const add = (name: string, options: (typeof drawn.services)[0], number: number): AssignedNetwork[] => {
      const on = networks.filter(({ id }) => id !== 'net-back' || options.back);
      const { ports } = service(name, { tcp: [[8_000 + number, 80]] });
      records.push(
        service(name, {
          mode: options.mode,
          ports: options.ports.flatMap((protocol) => ports.map((port) => ({ ...port, protocol }))),
          virtualIps: options.mode === 'vip' ? attached(on, 0x1000 + number) : [],
          ...(options.sticky ? { sessionAffinity: 'client-ip' as const } : {}),
        }),
      );
      return on;
    };
    const run = (name: string, slot: number, node: number, on: readonly AssignedNetwork[], host: number) => {
      const record = { ...endpoint(name, slot, NODES[node]), networks: attached(on, host) };
      endpoints.set(record.taskId, record);
    };
    for (const [index, options] of drawn.services.entries()) {
      const name = NAMES[index] as string;
      const on = add(name, options, index);
      for (const task of drawn.tasks) if (task.name === name) run(name, task.slot, task.node, on, task.host);
    }
    const plain = { sticky: false, ports: [], mode: 'vip' as const, back: false };
    for (let number = 10; drawn.many > 0 && number < 10 + MANY; number++) {
      const on = add(`s${number}`, plain, number);
      for (let slot = 1; slot <= drawn.many; slot++) {
        run(`s${number}`, slot, (number + slot) % 4, on, 0x400 * slot + number);
      }
    }
    return { networks, services: records, endpoints: [...endpoints.values()] };
  });
