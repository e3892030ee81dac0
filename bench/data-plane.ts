/**
 * The data-plane process: failed lookups in a container during ten restarts of its daemon, and its resident memory, idle
 * and under load, with a small and a large routing state.
 *
 * `npm run bench -- data-plane [--only restarts|memory] [--tasks 10000] [--seconds 10]`. The restarts need
 * root and dockerd; the load needs dnsperf. SWARMD_TEST_BINARY names an executable to measure instead of the
 * checkout. Target: 0 failures, 60 MiB.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { systemClock } from '../src/base/clock.ts';
import { silentLogger } from '../src/base/log.ts';
import { recordedPid } from '../src/data-plane/files.ts';
import { DataPlane } from '../src/data-plane/supervisor.ts';
import { NO_DNS_SETTINGS } from '../src/dns/settings.ts';
import type { RoutingState } from '../src/worker/types.ts';
import { deployWeb, restartTenTimes } from '../test/e2e/lib/daemon-restarts.ts';
import { startOneHost } from '../test/e2e/lib/one-host.ts';
import { execChecked } from '../test/e2e/lib/processes.ts';
import { freePort } from '../test/support/free-port.ts';
import { endpoint, network, routing, service } from '../test/support/fixtures/routing.ts';
import { swarmdCommand } from '../test/support/swarmd-command.ts';
import { mebibytes, memoryOf, print, printHeading, printTable } from './lib/results.ts';
import { measure, serveTask } from './lib/load.ts';

const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    tasks: { type: 'string', default: '10000' },
    seconds: { type: 'string', default: '10' },
  },
});
const seconds = Number(values.seconds);
const SETTLE_MS = 5_000;
const REPLICAS = 10;

async function measureRestarts(): Promise<void> {
  const site = await startOneHost();
  try {
    const { lookups, failures, slowestMs } = await restartTenTimes(site, await deployWeb(site));
    print(
      `ten restarts: ${failures.length} of ${lookups} lookups failed; the slowest took ${slowestMs.toFixed(0)} ms`,
    );
    for (const failure of failures) print(`   ${failure}`);
    print(`the data plane then holds ${mebibytes(memoryOf(site.daemon.dataPlanePid() ?? 0).rss)}\n`);
  } finally {
    site.bed.remove();
  }
}

/** `tasks` tasks in services of ten, and a published one whose task listens on `hostPort`. */
function stateOf(tasks: number, published: number, hostPort: number): RoutingState {
  const app = network('app', 4097, { subnet: '10.16.0.0/12' });
  const endpoints = Array.from({ length: tasks }, (_, index) => {
    const address = `10.${16 + Math.floor(index / 62_500)}.${Math.floor(index / 250) % 250}.${(index % 250) + 1}`;
    return endpoint(`service-${Math.floor(index / REPLICAS)}`, (index % REPLICAS) + 1, {
      on: [[app, address]],
    });
  });
  const services = Array.from({ length: tasks / REPLICAS }, (_, index) => service(`service-${index}`));
  const ports = [{ protocol: 'tcp', targetPort: 80, hostPort } as const];
  return routing({
    networks: [app],
    services: [...services, service('web', { tcp: [[published, 80]] })],
    endpoints: [...endpoints, endpoint('web', 1, { ports })],
  });
}

/** The highest resident memory while `work` runs, sampled ten times a second. */
async function peakDuring(pid: number, work: Promise<unknown>): Promise<string> {
  let peak = memoryOf(pid).rss;
  const timer = setInterval(() => {
    peak = Math.max(peak, memoryOf(pid).rss);
  }, 100);
  await work.finally(() => clearInterval(timer));
  return mebibytes(peak);
}

async function measureMemory(tasks: number, taskPort: number): Promise<string[]> {
  const dataDir = mkdtempSync(join(tmpdir(), 'swarmd-bench-'));
  const [dnsPort, port] = [await freePort(), await freePort()];
  const [program = '', ...args] = swarmdCommand;
  const plane = new DataPlane(
    {
      dataDir,
      settings: { nodeId: 'node-a', overlay: false, dnsHost: { host: '127.0.0.1', port: dnsPort } },
      command: { argv: [program, ...args, 'data-plane'], env: {} },
      build: () => '',
    },
    { clock: systemClock(), log: silentLogger, isPartitioned: () => false, onPorts: () => {} },
  );
  try {
    const state = stateOf(tasks, port, taskPort);
    await plane.start();
    await plane.configureDns(NO_DNS_SETTINGS);
    await plane.update(state, true);
    const pid = recordedPid(dataDir) ?? 0;
    await sleep(SETTLE_MS);
    const idle = mebibytes(memoryOf(pid).rss);
    const queries = join(dataDir, 'queries');
    writeFileSync(queries, [...state.services.values()].map(({ name }) => `${name} A\n`).join(''));
    const dnsperf = [
      'dnsperf',
      '-s',
      '127.0.0.1',
      '-p',
      String(dnsPort),
      '-d',
      queries,
      '-l',
      String(seconds),
    ];
    const lookups = await peakDuring(pid, execChecked(dnsperf, { timeoutMs: (seconds + 30) * 1_000 }));
    const requests = await peakDuring(pid, measure({ host: '127.0.0.1', port }, 32, seconds / 2));
    return [tasks.toLocaleString('en'), idle, lookups, requests];
  } finally {
    await plane.stop();
    rmSync(dataDir, { recursive: true });
  }
}

printHeading('the data-plane process');
if (values.only !== 'memory') await measureRestarts();
if (values.only !== 'restarts') {
  const taskPort = await serveTask({ host: '127.0.0.1', port: 0 });
  const rows = [['tasks in the cluster', 'idle', 'peak under dnsperf', 'peak under proxied requests']];
  for (const tasks of [100, Number(values.tasks)]) rows.push(await measureMemory(tasks, taskPort));
  printTable(rows);
}
process.exit(0);
