/**
 * Overhead of the user-space ingress proxy: requests, connections and bytes per second on loopback, directly to a task
 * and through the proxy, compared with docker-proxy and haproxy (TCP mode, one thread) if installed.
 *
 * `npm run bench -- ingress [--runs 3] [--connections 32] [--seconds 3]`. Needs only Node. Task, proxy and
 * load generator are separate processes; with fewer than three cores they compete, so compare the ratios.
 */
import { fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { systemClock } from '../src/base/clock.ts';
import { silentLogger } from '../src/base/log.ts';
import { IngressProxy } from '../src/ingress/proxy.ts';
import { freePort } from '../test/support/free-port.ts';
import { thisMachine } from '../test/support/needs.ts';
import { endpoint, routing, service } from '../test/support/fixtures/routing.ts';
import { waitFor } from '../test/support/wait.ts';
import { type Results, measure, serveTask, throughput } from './lib/load.ts';
import { print, printHeading, printTable, cpuSeconds, spreadOf, spreadText } from './lib/results.ts';

/** The proxy in front of the task on `port`. */
async function serveProxy(port: number): Promise<void> {
  const published = await freePort();
  const proxy = new IngressProxy(
    { nodeId: 'node-a', overlay: true },
    { clock: systemClock(), logger: silentLogger },
  );
  const ports = [{ protocol: 'tcp', targetPort: 80, hostPort: port } as const];
  proxy.update(
    routing({
      services: [service('web', { tcp: [[published, 80]] })],
      endpoints: [endpoint('web', 1, { ports })],
    }),
  );
  process.send?.(published);
  // The proxy's ports do not keep a process running.
  process.on('message', () => {});
}

/** One path to the task. */
interface Way {
  readonly name: string;
  readonly port: number;
  /** The process in between, or the task itself. */
  readonly pid: number;
  readonly stop: () => void;
}

/** Starts this file as `role` in a process of its own; its first message is a port, or what a reader measured. */
async function start(name: string, role: string, ...args: string[]): Promise<Way> {
  const child = fork(import.meta.filename, ['--role', role, ...args]);
  const [port] = (await once(child, 'message')) as [number];
  return { name, port, pid: child.pid ?? 0, stop: () => child.kill() };
}

/** Starts a third-party proxy in front of the task; resolves once it accepts connections. */
async function startOther(name: string, port: number, argv: readonly string[]): Promise<Way> {
  // docker-proxy reports readiness to its parent on descriptor 3.
  const parent = openSync('/dev/null', 'w');
  const child = spawn(argv[0] as string, argv.slice(1), { stdio: ['ignore', 'ignore', 'ignore', parent] });
  closeSync(parent);
  await waitFor(name, async () => {
    const socket = connect({ port, host: '127.0.0.1' });
    await once(socket, 'connect');
    socket.destroy();
    return true;
  });
  return { name, port, pid: child.pid ?? 0, stop: () => child.kill() };
}

async function others(taskPort: number, directory: string): Promise<Way[]> {
  const ways: Way[] = [];
  if (thisMachine.hasCommand('docker-proxy')) {
    const port = await freePort();
    const from = ['-host-ip', '127.0.0.1', '-host-port', String(port)];
    const to = ['-container-ip', '127.0.0.1', '-container-port', String(taskPort)];
    ways.push(await startOther('docker-proxy', port, ['docker-proxy', '-proto', 'tcp', ...from, ...to]));
  }
  if (thisMachine.hasCommand('haproxy')) {
    const port = await freePort();
    const file = join(directory, 'haproxy.cfg');
    const lines = [
      'global\n  nbthread 1\n  maxconn 4096',
      'defaults\n  mode tcp\n  timeout connect 2s\n  timeout client 60s\n  timeout server 60s',
      `listen web\n  bind 127.0.0.1:${port}\n  server task 127.0.0.1:${taskPort}`,
    ];
    writeFileSync(file, `${lines.join('\n')}\n`);
    ways.push(await startOther('haproxy', port, ['haproxy', '-db', '-f', file]));
  }
  return ways;
}

async function main(runs: number, connections: number, seconds: number): Promise<void> {
  printHeading('ingress: straight to a task and through proxies; medians (least..most)');
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-ingress-'));
  const ways = [await start('direct', 'task')];
  try {
    const taskPort = ways[0]?.port ?? 0;
    ways.push(
      await start('swarmd', 'proxy', '--task-port', String(taskPort)),
      ...(await others(taskPort, directory)),
    );
    const seen = ways.map(() => ({ figures: [] as Results[], seconds: [] as number[] }));
    for (let run = 0; run < runs; run++) {
      for (const [index, { port, pid }] of ways.entries()) {
        const before = cpuSeconds(pid);
        const results = await measure({ host: '127.0.0.1', port }, connections, seconds);
        // Use a new process: a client that has opened many connections is slower than what it measures.
        const reader = await start(
          'reader',
          'reader',
          '--task-port',
          String(port),
          '--seconds',
          String(seconds),
        );
        reader.stop();
        seen[index]?.figures.push({ ...results, megabytesPerSecond: reader.port });
        seen[index]?.seconds.push(cpuSeconds(pid) - before);
      }
    }
    const column = (key: keyof Results, unit: string): string[] =>
      seen.map(({ figures }) => spreadText(spreadOf(figures.map((one) => one[key])), unit));
    const [requests, opened, bytes] = [
      column('requestsPerSecond', '/s'),
      column('connectionsPerSecond', '/s'),
      column('megabytesPerSecond', 'MB/s'),
    ];
    printTable([
      [
        '',
        `requests, ${connections} connections kept`,
        'connections, a request each',
        'one large body',
        'processor',
      ],
      ...ways.map(({ name }, index) => [
        name,
        requests?.[index] ?? '',
        opened?.[index] ?? '',
        bytes?.[index] ?? '',
        spreadText(spreadOf(seen[index]?.seconds ?? []), 's'),
      ]),
    ]);
    print();
  } finally {
    for (const way of ways.toReversed()) way.stop();
    rmSync(directory, { recursive: true, force: true });
  }
}

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '3' },
    connections: { type: 'string', default: '32' },
    seconds: { type: 'string', default: '3' },
    role: { type: 'string', default: 'load' },
    'task-port': { type: 'string', default: '0' },
  },
});
if (values.role === 'task') process.send?.(await serveTask({ host: '127.0.0.1', port: 0 }));
else if (values.role === 'reader')
  process.send?.(
    await throughput({ host: '127.0.0.1', port: Number(values['task-port']) }, Number(values.seconds)),
  );
else if (values.role === 'proxy') await serveProxy(Number(values['task-port']));
else await main(Number(values.runs), Number(values.connections), Number(values.seconds));
