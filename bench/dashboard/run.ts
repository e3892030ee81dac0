/**
 * What open dashboards cost the leader, and how soon they show the cluster and its changes.
 *
 * `node bench/dashboard/run.ts [--nodes 1000] [--services 1000] [--replicas 10] [--viewers 20] [--changes 5]
 * [--seconds 20] [--runs 3]`. Needs only Node; uses the cluster of lib/fleet.ts. `--changes` is the number of services
 * that are scaled each second. Periods with and without viewers alternate, and each pair gives one difference.
 */
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import type { SummarySelection, WatchMessage } from '../../src/model/summary/api.ts';
import { cpuSeconds, msText, print, printHeading, printTable, spreadOf, spreadText } from '../lib/results.ts';
import { type Bed, changeKey, forever, SteadyChange, startBed } from './cluster.ts';
import { ALL_TASKS, OVERVIEW, type Viewers, watches } from './viewers.ts';

const option = (value: number) => ({ type: 'string', default: String(value) }) as const;
const { values } = parseArgs({
  options: {
    nodes: option(1_000),
    services: option(1_000),
    replicas: option(10),
    viewers: option(20),
    changes: option(5),
    seconds: option(20),
    runs: option(3),
  },
});
const [count, seconds, runs] = [Number(values.viewers), Number(values.seconds), Number(values.runs)];
/** For the work that the last step left behind, garbage collection included. */
const SETTLE_MS = 3_000;

const kinds: Readonly<Record<string, Viewers>> = { watches };

/** Each watch is the only one, so the leader builds its rows from nothing. */
async function firstRows({ api }: Bed, selection: SummarySelection): Promise<string[]> {
  const times: number[] = [];
  let text = '';
  for (let run = 0; run < runs; run++) {
    await setTimeout(500);
    const startMs = performance.now();
    const messages = api.watch(selection, forever)[Symbol.asyncIterator]();
    const { value } = await messages.next();
    times.push(performance.now() - startMs);
    await messages.return?.();
    text = JSON.stringify(value);
  }
  const sizes = [text.length, gzipSync(text).length].map((bytes) => `${Math.round(bytes / 1_000)} KB`);
  return [msText(spreadOf(times)), ...sizes];
}

/** Each call is for another moment, as when the slider moves. */
async function pastRows({ api }: Bed): Promise<string> {
  const times: number[] = [];
  for (let run = 1; run <= runs; run++) {
    const startMs = performance.now();
    await api.call('cluster.summary', { ...OVERVIEW, at: Date.now() - run * 1_000 }, forever);
    times.push(performance.now() - startMs);
  }
  return msText(spreadOf(times));
}

/** The leader's use of one CPU during `work`, in percent. */
async function cpuDuring({ leader }: Bed, work: () => Promise<void>): Promise<number> {
  await setTimeout(SETTLE_MS);
  const [before, startMs] = [cpuSeconds(leader.pid), performance.now()];
  await work();
  return (100_000 * (cpuSeconds(leader.pid) - before)) / (performance.now() - startMs);
}

async function measureCost(bed: Bed, name: string, viewers: Viewers, change: SteadyChange): Promise<void> {
  const delays: number[] = [];
  const onMessage = ({ reset, services }: WatchMessage): void => {
    for (const { id, specVersion } of services) {
      const key = changeKey(id, specVersion);
      const requestedAtMs = change.requestedAtMs.get(key);
      change.requestedAtMs.delete(key);
      if (requestedAtMs !== undefined && reset !== true) delays.push(performance.now() - requestedAtMs);
    }
  };
  const periods = {
    quiet: () => setTimeout(seconds * 1_000),
    [`${values.changes} changes a second`]: () => change.run(seconds, Number(values.changes)),
  };
  const table = [["the leader's CPU", 'alone', `with ${count} ${name}`, 'difference']];
  for (const [period, work] of Object.entries(periods)) {
    const [alone, watched]: [number[], number[]] = [[], []];
    for (let run = 0; run < runs; run++) {
      alone.push(await cpuDuring(bed, work));
      const close = await viewers.open(bed, count, onMessage);
      watched.push(await cpuDuring(bed, work));
      await close();
    }
    const differences = watched.map((percent, run) => percent - (alone[run] ?? 0));
    table.push([period, ...[alone, watched, differences].map((one) => spreadText(spreadOf(one), '%'))]);
  }
  printTable(table);
  print(`from the request for a change to its message: ${msText(spreadOf(delays))}`);
  print();
}

const size = {
  nodes: Number(values.nodes),
  services: Number(values.services),
  replicas: Number(values.replicas),
};
printHeading(`dashboard: ${size.nodes} workers, ${size.services} services of ${size.replicas} tasks`);
const bed = await startBed(
  size,
  Object.values(kinds).flatMap(({ flags }) => flags),
);
await setTimeout(SETTLE_MS);
printTable([
  ['first rows', 'time', 'JSON', 'compressed'],
  ['nodes and services', ...(await firstRows(bed, OVERVIEW))],
  ['all tasks', ...(await firstRows(bed, ALL_TASKS))],
]);
print();
const change = new SteadyChange(bed);
for (const [name, viewers] of Object.entries(kinds)) await measureCost(bed, name, viewers, change);
print(`nodes and services of a past moment: ${await pastRows(bed)}`);
print();
bed.cluster.remove();
process.exit(0);
