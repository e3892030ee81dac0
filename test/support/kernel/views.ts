/**
 * Makes one of everything in the kernel's network and shows what the two ways to look at it see, as a program for a network
 * namespace of its own.
 */
import { execFileSync } from 'node:child_process';
import { systemCommands } from '../../../src/network/kernel/commands.ts';
import { kernelSession } from '../../../src/network/kernel/session.ts';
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
link set task2 master sw4097 up
route replace 10.99.0.0/16 via 10.16.1.3 dev sw4097
neigh replace 10.16.1.9 lladdr 02:5d:0a:10:01:09 dev sw4097 nud reachable
`;

/** Entries as the plans write them; some are taken back, and some cannot be made. */
const BATCHES = {
  'ip -4': `
route replace local 10.16.1.250/32 dev lo proto 93 table local
route replace local 10.16.1.251/32 dev lo proto 93 table local
route replace 10.16.1.77 via 10.16.1.3 dev sw4097 proto 93 table main
route replace 10.16.1.78 via 10.16.1.3 dev sw4097 proto 93 table main
route replace default via 10.16.1.3 dev sw4097 proto 93 table 1561329667
route replace default via 10.16.1.3 dev sw4097 proto 93 table 1561329668
rule add fwmark 0x5d100003 lookup 1561329667 prio 90 protocol 93
rule add fwmark 0x5d100004 lookup 1561329668 prio 90 protocol 93
rule add iif lo fwmark 0x5d000000/0xff000000 lookup main prio 89 protocol 93
neigh replace 10.16.1.3 lladdr 02:5d:0a:10:01:03 dev sw4097 nud permanent
neigh replace 10.16.1.4 lladdr 02:5d:0a:10:01:04 dev sw4097 nud permanent
route del local 10.16.1.251/32 dev lo proto 93 table local
route del 10.16.1.78 via 10.16.1.3 dev sw4097 proto 93 table main
route del default via 10.16.1.3 dev sw4097 proto 93 table 1561329668
rule del fwmark 0x5d100004 lookup 1561329668 prio 90 protocol 93
neigh del 10.16.1.4 dev sw4097
rule add iif lo fwmark 0x5d000000/0xff000000 lookup main prio 89 protocol 93
route del 10.16.1.78 via 10.16.1.3 dev sw4097 proto 93 table main
neigh del 10.16.1.4 dev sw9
`,
  'ip -6': `
route replace fd00:1::5 via fd00:1::3 dev sw4097 proto 93 table main onlink
route replace default via fd00:1::5 dev sw4097 proto 93 table 1561329669 onlink
route replace default via fd00:1::3 dev sw4097 proto 93 table 1561329667
route replace fd00:1::77 via fd00:1::3 dev sw4097 proto 93 table main
rule add fwmark 0x5d100003 lookup 1561329667 prio 90 protocol 93
neigh replace fd00:1::3 lladdr 02:5d:0a:10:01:03 dev sw4097 nud permanent
neigh replace proxy fd00:1::fa dev sw4097
neigh replace proxy fd00:1::fb dev sw4097
neigh del proxy fd00:1::fb dev sw4097
`,
  bridge: `
fdb append 00:00:00:00:00:00 dev vx4097 dst 192.0.2.2 self permanent
fdb append 00:00:00:00:00:00 dev vx4097 dst 192.0.2.3 self permanent
fdb append 00:00:00:00:00:00 dev vx4097 dst 192.0.2.4 self permanent
fdb replace 02:42:0a:10:01:0b dev vx4097 dst 192.0.2.2 self static
fdb replace 02:42:0a:10:01:0c dev vx4097 dst 192.0.2.2 self static
fdb replace 02:42:0a:10:01:0b dev vx4097 dst 192.0.2.3 self static
fdb del 02:42:0a:10:01:0c dev vx4097 dst 192.0.2.2 self
fdb del 00:00:00:00:00:00 dev vx4097 dst 192.0.2.4 self
fdb append 00:00:00:00:00:00 dev vx4098 dst fd00::2 self permanent
link set dev task2 hairpin on
`,
} as const;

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
const { commands, close } = kernelSession((argv, options) => {
  processes += 1;
  return tools(argv, options);
});
const outcomes: unknown[] = [];
for (const [tool, input] of Object.entries(BATCHES)) {
  const argv = [...tool.split(' '), '-force', '-batch', '-'];
  const { exitCode, stderr } = await commands(argv, { signal, input: input.trimStart() });
  const complaints = stderr.split('\n').filter((line) => line !== '' && !line.startsWith('Command failed'));
  outcomes.push([tool, exitCode, complaints.sort()]);
}
const byTools = processes;
const asked: string[] = [];
const netlink = kernelView((argv, options) => {
  asked.push(argv[0] ?? '');
  return tools(argv, options);
});
const generations = [netlink.generation()];
execFileSync('nft', ['add table ip other; add chain ip other one']);
generations.push(netlink.generation());
process.stdout.write(
  JSON.stringify({
    outcomes,
    byTools,
    tools: await show(iprouteView(commands)),
    netlink: await show(netlink),
    asked,
    generations,
  }),
);
await close();
