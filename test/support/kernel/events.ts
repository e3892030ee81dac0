/** Runs in its own network namespace. Applies a list of changes, and prints the monitor's events for each. */
import { execFileSync } from 'node:child_process';
import { systemClock } from '../../../src/base/clock.ts';
import { batchLine } from '../../../src/network/kernel/iproute/executor.ts';
import type { KernelEvent } from '../../../src/network/kernel/monitor.ts';
import { kernelMonitor } from '../../../src/network/kernel/netlink/monitor.ts';
import { waitFor } from '../wait.ts';

const CHANGES = [
  'ip link set task0 master sw9',
  'ip link set task1 master other',
  'ip link set vx9 master sw9',
  'ip rule del prio 91',
  'ip rule del prio 90',
  'nft delete table ip other',
  'nft flush chain ip swarmd d_tcp_80',
  'nft flush chain ip swarmd guard',
  'nft delete table ip swarmd',
  'ip link del dev other',
  'ip route del 10.9.2.0/24',
  'ip route flush table 9',
  'ip route del 10.9.3.0/24',
  'ip -6 route del fd09:2::/64',
  'ip -4 neigh flush dev sw9 nud permanent',
  'ip -6 neigh del fd09::2 dev sw9',
  'bridge fdb del 02:5d:0a:09:00:02 dev vx9 dst 192.0.2.2 self',
  'ip link set dev vx9 down',
  'ip link del dev vx9',
];
const SETUP = [
  'ip link set lo up',
  'ip link add sw9 address 02:5d:0a:09:00:01 type bridge',
  'ip link add other type bridge',
  'ip link add vx9 type vxlan id 9 dstport 4790',
  'ip link add task0 type veth peer name inside0',
  'ip link add task1 type veth peer name inside1',
  'ip rule add fwmark 7 lookup 7 prio 90 protocol 93',
  'ip rule add fwmark 7 lookup 7 prio 91',
  'ip link set sw9 up',
  'ip link set vx9 up',
  'ip addr add 10.9.0.1/24 dev sw9',
  'ip addr add fd09::1/64 dev sw9 nodad',
  'ip route add 10.9.2.0/24 via 10.9.0.2 dev sw9 proto 93',
  'ip route add default via 10.9.0.2 dev sw9 proto 93 table 9',
  'ip route add 10.9.3.0/24 via 10.9.0.2 dev sw9',
  'ip -6 route add fd09:2::/64 via fd09::2 dev sw9 proto 93 onlink',
  'ip neigh add 10.9.0.2 lladdr 02:5d:0a:09:00:02 dev sw9 nud permanent',
  'ip -6 neigh add fd09::2 lladdr 02:5d:0a:09:00:02 dev sw9 nud permanent',
  'bridge fdb add 02:5d:0a:09:00:02 dev vx9 dst 192.0.2.2 self static',
  'nft add table ip swarmd',
  'nft add chain ip swarmd guard',
  'nft add rule ip swarmd guard drop',
  'nft add chain ip swarmd d_tcp_80',
  'nft add rule ip swarmd d_tcp_80 drop',
  'nft add table ip other',
];

function run(line: string): void {
  const [command = '', ...args] = line.split(' ');
  execFileSync(command, args, { stdio: 'inherit' });
}

for (const line of SETUP) run(line);
let received: KernelEvent[] = [];
const watch = kernelMonitor(systemClock(), (event) => received.push(event));

/** Attaches a marker device and awaits its event. Events arrive in order, so all earlier ones have arrived too. */
let marks = 0;
async function settle(): Promise<void> {
  const name = `mark${++marks}`;
  run(`ip link add ${name} type veth peer name ${name}in`);
  await waitFor('the mark', async () => {
    run(`ip link set ${name} nomaster`);
    run(`ip link set ${name} master sw9`);
    return received.some((event) => event.kind === 'port' && event.device === name) || undefined;
  });
}

const results: string[][] = [];
await settle();
for (const line of CHANGES) {
  received = [];
  run(line);
  // nftables events arrive on a separate socket, which the marker does not cover.
  if (line === 'nft delete table ip swarmd')
    await waitFor('the table', () => received.length > 0 || undefined);
  else await settle();
  const events = received.map((event) => {
    if (event.kind === 'deleted') return batchLine({ kind: 'delete-entry', entry: event.entry });
    return event.kind === 'port' ? `${event.device} on ${event.bridge}` : event.kind;
  });
  // The kernel may delete multicast neighbours at any time.
  results.push([...new Set(events.filter((event) => !/^mark|^neigh del (224|ff02)/.test(event)))]);
}
await watch.close();
process.stdout.write(JSON.stringify(results));
