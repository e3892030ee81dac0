/** `swarmd status`, and the CPU time of an idle leader, with 3,000 and with 30,000 healthy tasks on 100 nodes. */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { LocalCluster } from '../../test/integration/lib/cluster.ts';
import { aServiceSpec } from '../../test/support/fixtures/builders.ts';
import { waitFor } from '../../test/support/wait.ts';
import { startManagersIn, startWorkers } from '../lib/fleet.ts';
import { cpuSeconds, spreadOf } from '../lib/results.ts';
import type { Figure, Suite } from './suite.ts';

const NODES = 100;
const REPLICAS = 100;
const SERVICES = [30, 300];
const RUNS = 15;
const REST_MS = 20_000;
const IDLE_MS = 40_000;

export const suite: Suite = {
  since: '0.4.0',
  missing: () => [],
  async measure({ executable }) {
    const cluster = Object.assign(new LocalCluster(), { command: [executable] });
    const { leader } = await startManagersIn(cluster);
    const links = await startWorkers(leader, NODES, { pretends: true });
    const args = ['-H', `unix://${leader.socketPath}`, 'status', '--format', 'json'];
    const status = async (): Promise<{ counts: { runningTasks: number } }> =>
      JSON.parse((await promisify(execFile)(executable, args).catch((error) => error)).stdout);
    const figures: Figure[] = [];
    try {
      let created = 0;
      for (const services of SERVICES) {
        for (; created < services; created++) {
          const spec = aServiceSpec(`s${created}`, { mode: { kind: 'replicated', replicas: REPLICAS } });
          await leader.call('service.create', { spec });
        }
        const tasks = services * REPLICAS;
        await waitFor('the tasks', async () => (await status()).counts?.runningTasks === tasks, {
          timeoutMs: 120_000,
          everyMs: 2_000,
        });
        await sleep(REST_MS);
        const before = cpuSeconds(leader.pid);
        await sleep(IDLE_MS);
        const idle = ((cpuSeconds(leader.pid) - before) / IDLE_MS) * 1e5;
        const times: number[] = [];
        while (times.length < RUNS) {
          const startedMs = performance.now();
          await status();
          times.push(performance.now() - startedMs);
        }
        const size = `${tasks.toLocaleString('en')} tasks`;
        figures.push(
          { name: `${size}, an idle leader's share of a processor`, unit: '%', value: idle },
          { name: `${size}, status`, unit: 'ms', value: spreadOf(times).median },
        );
      }
      return figures;
    } finally {
      await Promise.all(links.map((link) => link.stop()));
      cluster.remove();
    }
  },
};
