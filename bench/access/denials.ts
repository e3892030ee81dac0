/**
 * Rolling updates with and without a flood of denied calls at the leader: their time, the leader's memory and CPU, and
 * what the flood writes. Tasks are processes on three managers.
 *
 * `npm run bench -- denials [--calls 100000] [--connections 32] [--replicas 30] [--runs 5]`. Updates have no
 * delay, and follow one another while the flood lasts. `--runs` updates before it, and as many after it, are
 * the baseline.
 */
import { parseArgs } from 'node:util';
import { LocalCluster } from '../../test/integration/lib/cluster.ts';
import { waitFor } from '../../test/support/wait.ts';
import { EngineCalls, forEachAtOnce } from '../lib/raw-engine.ts';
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
} from '../lib/results.ts';

const { values } = parseArgs({
  options: {
    calls: { type: 'string', default: '100000' },
    connections: { type: 'string', default: '32' },
    replicas: { type: 'string', default: '30' },
    runs: { type: 'string', default: '5' },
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
const flags = ['--runtime', 'process', '--replicas', values.replicas, '--update-monitor', '100ms'];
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
    { timeoutMs: STEP_MS_MAX, everyMs: 200 },
  );
  return (completedAt - startedAt) / 1_000;
}

/** Sends the denied calls, and returns the leader's resident memory after each fifth of them. */
async function flood(): Promise<number[]> {
  const client = new EngineCalls(leader, connections, token);
  const memory: number[] = [];
  await forEachAtOnce(
    Array.from({ length: calls }, (_, at) => at + 1),
    connections,
    async (count) => {
      const text = await client.call('DELETE', `/services/s${count}`, undefined, [403]);
      if (!text.includes('may not')) throw new Error(`a call was not denied: ${text}`);
      if (count % Math.floor(calls / 5) === 0) memory.push(memoryOf(leader.pid).rss);
    },
  );
  client.close();
  return memory;
}

const rows = [['', 'an update', 'took', "leader's CPU", 'its memory after']];

/** Updates the service as long as `goesOn`, adds a row, and returns the times. */
async function phase(name: string, goesOn: (done: number) => boolean): Promise<number[]> {
  const [startedMs, cpu] = [performance.now(), cpuSeconds(leader.pid)];
  const times: number[] = [];
  while (goesOn(times.length)) times.push(await update());
  const seconds = [(performance.now() - startedMs) / 1_000, cpuSeconds(leader.pid) - cpu];
  const memory = mebibytes(memoryOf(leader.pid).rss);
  rows.push([name, spreadText(spreadOf(times), 's'), ...seconds.map((one) => `${one.toFixed(1)} s`), memory]);
  return times;
}

printHeading(
  `denials: ${calls} denied calls on ${connections} connections during updates of ${replicas} tasks`,
);
const isBaseline = (done: number): boolean => done < Number(values.runs);
// The first update compiles the code.
await update();
const before = await phase('before', isBaseline);
let isFlooding = true;
const [during, memory] = await Promise.all([
  phase('flood', () => isFlooding),
  flood().finally(() => (isFlooding = false)),
]);
const after = await phase('after', isBaseline);
printTable(rows);
print(
  `an update with the flood, to one without: ${ratioText(spreadOf(during), spreadOf([...before, ...after]))}`,
);
print(`the leader's memory after each fifth of the flood: ${memory.map(mebibytes).join(', ')}`);
const { records } = await waitFor('every denial to be recorded', async () => {
  const page = await leader.call('audit.list', { kind: 'denial' });
  return page.records.reduce((sum, { count = 1 }) => sum + count, 0) === calls ? page : undefined;
});
print(`the denials are counted in ${records.length} records`);
cluster.remove();
