/**
 * DNS responses per second and per CPU second: swarmd's server, dnsmasq and unbound with the same names, queried by
 * dnsperf over UDP on loopback. The baseline is a plain Node socket with a fixed response, at two system calls each.
 *
 * `npm run bench -- dns [--runs 3] [--names 1000] [--seconds 3] [--clients 8]`. Needs dnsperf, dnsmasq and
 * unbound (Debian: dnsperf, dnsmasq-base, unbound); a missing server is skipped. The servers alternate, so
 * compare the ratios.
 */
import { type ChildProcess, execFile, fork, spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { systemClock } from '../src/base/clock.ts';
import { silentLogger } from '../src/base/log.ts';
import { systemRandom } from '../src/base/random.ts';
import { DnsServer } from '../src/dns/server.ts';
import { freePort } from '../test/support/free-port.ts';
import { thisMachine } from '../test/support/needs.ts';
import { endpoint, network, routing, service } from '../test/support/fixtures/routing.ts';
import { waitFor } from '../test/support/wait.ts';
import {
  print,
  printHeading,
  printTable,
  cpuSeconds,
  ratioText,
  spreadOf,
  spreadText,
} from './lib/results.ts';

const nameOf = (index: number): string => `service-${index}`;
const addressOf = (index: number): string => `10.16.${Math.floor(index / 250)}.${(index % 250) + 1}`;

/** swarmd's server, with a one-task service for each name. */
async function serve(port: number, names: number): Promise<void> {
  const app = network('app', 4097, { subnet: '10.16.0.0/16', gateway: '10.16.255.1/16' });
  const server = new DnsServer(
    { host: { host: '127.0.0.1', port }, upstreams: [] },
    { clock: systemClock(), random: systemRandom(), logger: silentLogger },
  );
  await server.start();
  const indexes = Array.from({ length: names }, (_, index) => index);
  await server.update(
    routing({
      networks: [app],
      services: indexes.map((index) => service(nameOf(index))),
      endpoints: indexes.map((index) => endpoint(nameOf(index), 1, { on: [[app, addressOf(index)]] })),
    }),
  );
  process.send?.('ready');
}

/** An A record with a TTL of one second for the name in the question. */
const RECORD = Buffer.from([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, 10, 16, 0, 1]);

/** Responds to every query with the same address: the upper bound for a Node socket. */
function echo(port: number): void {
  const lookup = (address: string, _: unknown, found: (error: null, ip: string, family: number) => void) =>
    found(null, address, 4);
  const socket = createSocket({ type: 'udp4', lookup });
  socket.on('message', (message, { port: from, address }) => {
    const answer = Buffer.concat([message, RECORD]);
    answer[2] = 0x80;
    answer[7] = 1;
    socket.send(answer, from, address);
  });
  socket.bind(port, '127.0.0.1');
  // The benchmark probes this TCP port for readiness.
  createServer().listen(port, '127.0.0.1');
}

interface Competitor {
  readonly name: string;
  readonly start: (port: number, directory: string, names: number) => ChildProcess;
}

function dnsmasq(port: number, directory: string, names: number): ChildProcess {
  const hosts = join(directory, 'hosts');
  writeFileSync(hosts, Array.from({ length: names }, (_, i) => `${addressOf(i)} ${nameOf(i)}\n`).join(''));
  const flags = ['-k', '-C', '/dev/null', '-R', '-h', '-H', hosts, '-p', String(port), '--user=root'];
  const bind = ['--listen-address=127.0.0.1', '--bind-interfaces', '--local-ttl=1', '--pid-file='];
  return spawn('dnsmasq', [...flags, ...bind], { stdio: 'ignore' });
}

function unbound(port: number, directory: string, names: number): ChildProcess {
  const file = join(directory, 'unbound.conf');
  const lines = [
    'server:',
    `  interface: 127.0.0.1@${port}`,
    '  do-daemonize: no\n  use-syslog: no\n  username: ""\n  chroot: ""\n  pidfile: ""\n  num-threads: 1',
    `  directory: "${directory}"`,
    ...Array.from({ length: names }, (_, i) => `  local-data: "${nameOf(i)}. 1 IN A ${addressOf(i)}"`),
  ];
  writeFileSync(file, `${lines.join('\n')}\n`);
  return spawn('unbound', ['-d', '-c', file], { stdio: 'ignore' });
}

const competitors: readonly Competitor[] = [
  {
    name: 'swarmd',
    start: (port, _folder, names) =>
      fork(import.meta.filename, ['--serve', String(port), '--names', String(names)]),
  },
  {
    name: 'bare socket',
    start: (port) => fork(import.meta.filename, ['--echo', String(port)]),
  },
  ...(thisMachine.hasCommand('dnsmasq') ? [{ name: 'dnsmasq', start: dnsmasq }] : []),
  ...(thisMachine.hasCommand('unbound') ? [{ name: 'unbound', start: unbound }] : []),
];

async function listens(port: number): Promise<true> {
  const socket = connect({ port, host: '127.0.0.1' });
  await once(socket, 'connect');
  socket.destroy();
  return true;
}

const run = promisify(execFile);

/** Responses per second, and their mean latency in microseconds. */
async function ask(
  port: number,
  queries: string,
  options: { seconds: string; clients: string },
): Promise<number[]> {
  const load = ['-l', options.seconds, '-c', options.clients, '-q', '200'];
  const { stdout } = await run('dnsperf', ['-s', '127.0.0.1', '-p', String(port), '-d', queries, ...load]);
  const figure = (pattern: RegExp): number => Number(pattern.exec(stdout)?.[1] ?? Number.NaN);
  if (figure(/NOERROR (\d+)/) < figure(/Queries completed: +(\d+)/)) throw new Error(stdout);
  return [figure(/Queries per second: +([\d.]+)/), figure(/Queries completed: +(\d+)/)];
}

async function main(options: {
  runs: string;
  names: string;
  seconds: string;
  clients: string;
}): Promise<void> {
  printHeading(`DNS: ${options.names} names, ${options.clients} clients; medians (least..most)`);
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-dns-'));
  const names = Number(options.names);
  const queries = join(directory, 'queries');
  writeFileSync(queries, Array.from({ length: names }, (_, i) => `${nameOf(i)} A\n`).join(''));
  const running: {
    name: string;
    port: number;
    process: ChildProcess;
    rates: number[];
    costs: number[];
  }[] = [];
  try {
    for (const { name, start } of competitors) {
      const port = await freePort();
      running.push({ name, port, process: start(port, directory, names), rates: [], costs: [] });
    }
    for (const { name, port } of running) {
      await waitFor(name, () => listens(port), { timeoutMs: 60_000 });
      await ask(port, queries, { ...options, seconds: '1' });
    }
    for (let i = 0; i < Number(options.runs); i++) {
      for (const { port, process: server, rates, costs } of running) {
        const before = cpuSeconds(server.pid ?? 0);
        const [rate = 0, answers = 0] = await ask(port, queries, options);
        rates.push(rate);
        costs.push(answers / (cpuSeconds(server.pid ?? 0) - before));
      }
    }
    const own = spreadOf(running[0]?.rates ?? []);
    printTable([
      ['server', 'answers/s', 'per processor second', 'swarmd to it', 'by processor time'],
      ...running.map(({ name, rates, costs }) => [
        name,
        spreadText(spreadOf(rates), '/s'),
        spreadText(spreadOf(costs), '/s'),
        ratioText(own, spreadOf(rates)),
        ratioText(spreadOf(running[0]?.costs ?? []), spreadOf(costs)),
      ]),
    ]);
    print();
  } finally {
    for (const { process: one } of running) one.kill();
    rmSync(directory, { recursive: true, force: true });
  }
}

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '3' },
    names: { type: 'string', default: '1000' },
    seconds: { type: 'string', default: '3' },
    clients: { type: 'string', default: '8' },
    serve: { type: 'string' },
    echo: { type: 'string' },
  },
});
if (values.echo !== undefined) echo(Number(values.echo));
else if (values.serve === undefined) await main(values);
else await serve(Number(values.serve), Number(values.names));
