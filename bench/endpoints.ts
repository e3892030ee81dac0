/**
 * Endpoint propagation in a large cluster: the time until every node knows of tasks that start and stop, and its cost
 * to the leader and to one receiving daemon.
 *
 * `node bench/endpoints.ts [--nodes 1000] [--tasks 1000] [--runs 5]`. Needs only Node; uses the cluster of
 * lib/fleet.ts, whose workers report tasks as running at once. They all decode in this one process, which dominates the
 * measured time.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { aServiceSpec } from '../test/support/fixtures/builders.ts';
import { waitFor } from '../test/support/wait.ts';
import { mebibytes, memoryOf, print, printHeading, cpuSeconds, spreadOf, spreadText } from './lib/results.ts';
import { setHeartbeat, startManagers, startWorkers } from './lib/fleet.ts';

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '1000' },
    tasks: { type: 'string', default: '1000' },
    runs: { type: 'string', default: '5' },
  },
});
const nodes = Number(values.nodes);
const tasks = Number(values.tasks);
const runs = Number(values.runs);
/** Time for the effects of a change to settle, milliseconds. */
const AFTERMATH_MS = 3_000;

const { cluster, leader, followers } = await startManagers();
printHeading(`endpoints: 3 managers, ${nodes.toLocaleString('en')} workers`);
/** Endpoints that each worker has received in its session. */
const known = new Map<string, number>();
const count = (items: readonly { kind: string }[]): number =>
  items.filter(({ kind }) => kind === 'endpoint').length;
await startWorkers(leader, nodes, {
  pretends: true,
  onSession: (nodeId) => known.set(nodeId, 0),
  onAssignments: ({ put, remove }, nodeId) =>
    known.set(nodeId, (known.get(nodeId) ?? 0) + count(put) - count(remove)),
});
await setHeartbeat(leader, 60_000);

const stalls = monitorEventLoopDelay();
stalls.enable();
let wanted = 0;

/** Prints the time from `change` until all workers have received the expected number of endpoints. */
async function measure(
  name: string,
  endpoints: number,
  times: number,
  change: (run: number) => Promise<unknown>,
): Promise<void> {
  const usedMs = (): number[] => [leader, followers[0]].map(({ pid }) => cpuSeconds(pid) * 1_000);
  const rows: number[][] = [];
  for (let run = 0; run < times; run++) {
    const before = usedMs();
    const startedMs = performance.now();
    wanted += endpoints;
    await change(run);
    await waitFor(name, () => known.values().every((one) => one === wanted), {
      timeoutMs: 120_000,
      everyMs: 5,
    });
    const tookMs = performance.now() - startedMs;
    await sleep(AFTERMATH_MS);
    rows.push([tookMs, ...usedMs().map((ms, index) => ms - (before[index] ?? 0))]);
  }
  const column = (index: number): string => spreadText(spreadOf(rows.map((row) => row[index] ?? 0)), 'ms');
  print(
    `${name}: ${column(0)}; leader ${column(1)}, ${mebibytes(memoryOf(leader.pid).rss)}; follower ${column(2)}`,
  );
}

const create = (name: string, replicas: number): Promise<unknown> =>
  leader.call('service.create', { spec: aServiceSpec(name, { mode: { kind: 'replicated', replicas } }) });

await measure(`${tasks} tasks start`, tasks, 1, () => create('many', tasks));
await measure('one more starts', 1, runs, (run) => create(`one-${run}`, 1));
await measure('one stops', -1, runs, (run) => leader.call('service.remove', { ref: `one-${run}` }));
await measure(`${tasks} tasks stop`, -tasks, 1, () => leader.call('service.remove', { ref: 'many' }));
// The leader disconnects a worker that is silent for three seconds.
print(`longest stall of the workers' process: ${Math.round(stalls.max / 1e6)} ms`);
print(`sessions that ended: ${leader.log().match(/session ended/g)?.length ?? 0}`);
cluster.remove();
process.exit(0);
