/**
 * A rolling update with and without a flood of denied calls at the leader: its time, the leader's memory and CPU, and
 * what the flood writes. Tasks are processes on three managers.
 *
 * `node bench/denials.ts [--calls 100000] [--connections 32] [--replicas 120] [--runs 3]`. The daemon paces its
 * refusals, so the default number of replicas makes the update last about as long as the flood.
 */
import { parseArgs } from 'node:util';
import { LocalCluster } from '../test/integration/lib/cluster.ts';
import { waitFor } from '../test/support/wait.ts';
import { EngineCalls, forEachAtOnce } from './lib/raw-engine.ts';
import {
  cpuSeconds,
  mebibytes,
  memoryOf,
  print,
  printHeading,
  printTable,
  ratioText,
  spreadOf,
  spreadText,
} from './lib/results.ts';

const { values } = parseArgs({
  options: {
    calls: { type: 'string', default: '100000' },
    connections: { type: 'string', default: '32' },
    replicas: { type: 'string', default: '120' },
    runs: { type: 'string', default: '3' },
  },
});
const [calls, connections, replicas] = [
  Number(values.calls),
  Number(values.connections),
  Number(values.replicas),
];
const STEP_MS_MAX = 600_000;

const cluster = new LocalCluster();
const leader = await cluster.init('m1');
for (const name of ['m2', 'm3']) await cluster.join(name, leader, 'manager');
const { token } = await leader.call('identity.create', { name: 'flood', role: 'viewer' });
const flags = [
  '--runtime',
  'process',
  '--replicas',
  values.replicas,
  '--update-delay',
  '400ms',
  '--update-monitor',
  '100ms',
];
await leader.run('service', 'create', '--name', 'web', ...flags, '-d', 'sleep', '86400');
await leader.waitForRunning('web', replicas, STEP_MS_MAX);

/** Seconds of one update, by the leader's own timestamps. */
async function update(): Promise<number> {
  const { meta, spec, updateStatus: before } = await leader.call('service.inspect', { ref: 'web' });
  const task = { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 };
  await leader.call('service.update', { ref: 'web', version: meta.version, spec: { ...spec, task } });
  const { startedAt, completedAt = 0 } = await waitFor(
    'the update',
    async () => {
      const { updateStatus: status } = await leader.call('service.inspect', { ref: 'web' });
      return status?.state === 'completed' && status.startedAt !== before?.startedAt ? status : undefined;
    },
    { timeoutMs: STEP_MS_MAX, everyMs: 500 },
  );
  return (completedAt - startedAt) / 1_000;
}

/** Sends the denied calls, and returns the seconds that they took. */
async function flood(): Promise<number> {
  const client = new EngineCalls(leader, connections, token);
  const startedMs = performance.now();
  await forEachAtOnce(
    Array.from({ length: calls }, (_, at) => at),
    connections,
    async (at) => {
      const text = await client.call('DELETE', `/services/s${at}`, undefined, [403]);
      if (!text.includes('may not')) throw new Error(`a call was not denied: ${text}`);
    },
  );
  client.close();
  return (performance.now() - startedMs) / 1_000;
}

printHeading(
  `denials: ${calls} denied calls on ${connections} connections during an update of ${replicas} tasks`,
);
const times = { without: [] as number[], with: [] as number[] };
const rows = [['flood', 'update', 'flood took', "leader's CPU", 'its memory after', 'at most']];
for (let run = 0; run < Number(values.runs); run++) {
  for (const kind of ['without', 'with'] as const) {
    const cpu = cpuSeconds(leader.pid);
    let peak = 0;
    const sampler = setInterval(() => (peak = Math.max(peak, memoryOf(leader.pid).rss)), 250);
    const [seconds, flooded] = await Promise.all([update(), kind === 'with' ? flood() : null]);
    clearInterval(sampler);
    times[kind].push(seconds);
    const used = cpuSeconds(leader.pid) - cpu;
    const memory = [memoryOf(leader.pid).rss, peak].map(mebibytes);
    rows.push([
      kind,
      ...[seconds, flooded, used].map((one) => (one === null ? '-' : `${one.toFixed(1)} s`)),
      ...memory,
    ]);
  }
}
printTable(rows);
const [without, flooded] = [spreadOf(times.without), spreadOf(times.with)];
print(
  `update: ${spreadText(without, 's')} without, ${spreadText(flooded, 's')} with; ratio ${ratioText(flooded, without)}`,
);
const { records } = await waitFor('every denial to be recorded', async () => {
  const page = await leader.call('audit.list', { kind: 'denial' });
  const total = page.records.reduce((sum, { count = 1 }) => sum + count, 0);
  return total === calls * Number(values.runs) ? page : undefined;
});
print(`the denials are counted in ${records.length} records`);
cluster.remove();
