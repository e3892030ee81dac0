/** Runs in its own network namespace. Creates every kind of kernel object, and prints what both views report. */
import { execFileSync } from 'node:child_process';
import { systemCommands } from '../../../src/network/kernel/commands.ts';
import { kernelExecutor } from '../../../src/network/kernel/netlink/executor.ts';
import type { KernelEntry, KernelOperation } from '../../../src/network/plan/operations.ts';
import {
  gatewayRoute,
  localRoute,
  markRule,
  ownPacketsRule,
  permanentNeighbour,
  proxiedNeighbour,
} from '../../../src/network/plan/routes.ts';
import { FLOOD_MAC } from '../../../src/network/plan/types.ts';
import type { KernelView } from '../../../src/network/kernel/view.ts';
import { kernelView } from '../../../src/network/kernel/netlink/view.ts';
import { iprouteView } from '../../../src/network/kernel/iproute/view.ts';

const signal = AbortSignal.timeout(30_000);

const DEVICES = `
link set lo up
link add sw4097 type bridge
link set sw4097 address 02:5d:0a:10:01:02 up
addr add 10.16.1.2/24 dev sw4097
-6 addr add fd00:1::2/64 dev sw4097 nodad
link add vx4097 mtu 1450 type vxlan id 4097 local 192.0.2.1 dstport 4790 nolearning
link set vx4097 alias swarmd:node-a master sw4097 up
link add vx4098 mtu 1400 type vxlan id 4098 local fd00::1 dstport 4790 nolearning
link add task1 type veth peer name inside1
link set task1 master sw4097 up
link add task2 type veth peer name inside2
link set task2 up
route replace 10.99.0.0/16 via 10.16.1.3 dev sw4097
neigh replace 10.16.1.9 lladdr 02:5d:0a:10:01:09 dev sw4097 nud reachable
`;

const add = (entry: KernelEntry): KernelOperation => ({ kind: 'add-entry', entry });
const remove = (entry: KernelEntry): KernelOperation => ({ kind: 'delete-entry', entry });
const fdb = (mac: string, peer: string, device = 'vx4097'): KernelEntry => ({
  kind: 'fdb',
  device,
  mac,
  peer,
});
const BRIDGE = 'sw4097';
const ownPackets = ownPacketsRule('ip', 0x5d000000, 0xff000000);
const shortLivedRoute = gatewayRoute('ip', '10.16.1.78', '10.16.1.3', BRIDGE);
const shortLived = [
  localRoute('10.16.1.251'),
  shortLivedRoute,
  gatewayRoute('ip', 'default', '10.16.1.3', BRIDGE, 0x5d100004),
  markRule('ip', 0x5d100004, 0x5d100004),
  permanentNeighbour('ip', '10.16.1.4', '02:5d:0a:10:01:04', BRIDGE),
];

/** Every kind of batch operation. Some entries are deleted again, and the last three IPv4 operations fail. */
const BATCHES: readonly (readonly KernelOperation[])[] = [
  [
    add(localRoute('10.16.1.250')),
    add(gatewayRoute('ip', '10.16.1.77', '10.16.1.3', BRIDGE)),
    add(gatewayRoute('ip', 'default', '10.16.1.3', BRIDGE, 0x5d100003)),
    add(markRule('ip', 0x5d100003, 0x5d100003)),
    add(ownPackets),
    add(permanentNeighbour('ip', '10.16.1.3', '02:5d:0a:10:01:03', BRIDGE)),
    { kind: 'set-master', device: 'task2', bridge: BRIDGE },
    ...shortLived.map(add),
    ...shortLived.map(remove),
    add(ownPackets),
    remove(shortLivedRoute),
    remove(permanentNeighbour('ip', '10.16.1.4', '02:5d:0a:10:01:04', 'sw9')),
  ],
  [
    add(gatewayRoute('ip6', 'fd00:1::5', 'fd00:1::3', BRIDGE)),
    add(gatewayRoute('ip6', 'default', 'fd00:1::5', BRIDGE, 0x5d100005)),
    add(gatewayRoute('ip6', 'default', 'fd00:1::3', BRIDGE, 0x5d100003)),
    add(gatewayRoute('ip6', 'fd00:1::77', 'fd00:1::3', BRIDGE)),
    add(markRule('ip6', 0x5d100003, 0x5d100003)),
    add(permanentNeighbour('ip6', 'fd00:1::3', '02:5d:0a:10:01:03', BRIDGE)),
    add(proxiedNeighbour('fd00:1::fa', BRIDGE)),
    add(proxiedNeighbour('fd00:1::fb', BRIDGE)),
    remove(proxiedNeighbour('fd00:1::fb', BRIDGE)),
  ],
  [
    add(fdb(FLOOD_MAC, '192.0.2.2')),
    add(fdb(FLOOD_MAC, '192.0.2.3')),
    add(fdb(FLOOD_MAC, '192.0.2.4')),
    add(fdb('02:42:0a:10:01:0b', '192.0.2.2')),
    add(fdb('02:42:0a:10:01:0c', '192.0.2.2')),
    add(fdb('02:42:0a:10:01:0b', '192.0.2.3')),
    remove(fdb('02:42:0a:10:01:0c', '192.0.2.2')),
    remove(fdb(FLOOD_MAC, '192.0.2.4')),
    add(fdb(FLOOD_MAC, 'fd00::2', 'vx4098')),
    { kind: 'enable-hairpin', device: 'task2' },
  ],
];

async function show(view: KernelView): Promise<unknown> {
  return {
    links: await view.links(signal).then(({ devices, bridges }) => ({ devices, bridges: [...bridges] })),
    ports: await view.ports(signal),
    routes: await view.routes(signal),
    own: [...(await view.ownRouting(signal)).values()].sort((a, b) => (a.key < b.key ? -1 : 1)),
    settings: [
      ...(await view.settings(['net.ipv4.conf.sw4097.rp_filter', 'net.ipv4.conf.sw9.rp_filter'], signal)),
    ],
    rules: await view.ruleListing(['iptables', '-S'], signal),
  };
}

for (const line of DEVICES.trim().split('\n')) execFileSync('ip', line.split(' '), { stdio: 'inherit' });
const tools = systemCommands();
let processes = 0;
const executor = kernelExecutor((argv, options) => {
  processes += 1;
  return tools(argv, options);
});
const outcomes: unknown[] = [];
for (const batch of BATCHES) {
  outcomes.push((await executor.execute(batch, signal)).map(({ code }) => code).sort());
}
const byTools = processes;
const toolsRun: string[] = [];
const netlink = kernelView((argv, options) => {
  toolsRun.push(argv[0] ?? '');
  return tools(argv, options);
});
const generations = [netlink.generation()];
execFileSync('nft', ['add table ip other; add chain ip other one']);
generations.push(netlink.generation());
process.stdout.write(
  JSON.stringify({
    outcomes,
    byTools,
    tools: await show(iprouteView(tools)),
    netlink: await show(netlink),
    toolsRun,
    generations,
  }),
);
