/** Runs in its own network namespace. Drops the connections of some backends, and prints those that are left. */
import { execFileSync } from 'node:child_process';
import { systemCommands } from '../../../src/network/kernel/commands.ts';
import { TrackedConnections } from '../../../src/network/kernel/conntrack.ts';
import { ManualClock } from '../fakes/manual-clock.ts';
import { silentLogger } from '../../../src/base/log.ts';

const conntrack = (line: string) =>
  execFileSync('conntrack', line.split(' '), { encoding: 'utf8', stdio: 'pipe' });

for (const address of ['10.0.0.1', '10.0.0.2', '10.0.0.3', '10.0.0.4', 'fd00::1'])
  for (const protocol of ['udp', 'tcp --state ESTABLISHED'])
    conntrack(`-I -p ${protocol} -s ${address}0 -d ${address} --sport 5 --dport 6 -t 600`);

let commands = 0;
const connections = new TrackedConnections({
  commands: (...call) => (commands++, systemCommands()(...call)),
  clock: new ManualClock(),
  logger: silentLogger,
  isInUse: () => false,
});
connections.drop(
  new Map([
    ['10.0.0.9', 'all'],
    ['10.0.0.1', 'datagrams'],
    ['fd00::1', 'datagrams'],
    ['10.0.0.2', 'all'],
    ['10.0.0.3 6', 'datagrams'],
    ['10.0.0.4 7', 'datagrams'],
  ]),
  AbortSignal.timeout(60_000),
);
await connections.settled();
const rows = (conntrack('-L -f ipv4') + conntrack('-L -f ipv6')).matchAll(/^(\w+) .*? dst=(\S+)/gm);
const left = [...rows].map(([, protocol, address]) => `${protocol} ${address}`).sort();
process.stdout.write(JSON.stringify({ commands, left }));
