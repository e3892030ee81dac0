/**
 * How soon the dashboard shows a large cluster and its changes, how much it loads, and what open pages cost the leader.
 *
 * `npm run bench -- dashboard [--nodes 1000] [--services 1000] [--replicas 10] [--pages 20] [--changes 2]
 * [--seconds 30] [--runs 5]`. Needs root and Chromium; runs the cluster of lib/fleet.ts in a network namespace.
 * `--changes` is the number of services that are scaled each second, and `--seconds` the length of a period of change.
 */
import { networkInterfaces } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { FINE_STEP_MS } from '../../src/model/samples/api.ts';
import { endOnSignals } from '../lib/bed.ts';
import { cpuSeconds, msText, print, printHeading, printTable, spreadOf, spreadText } from '../lib/results.ts';
import { type Bed, forever, SteadyChange, startBed } from './cluster.ts';
import { delaysIn, type FirstLoad, Pages, PROBED_LIST } from './pages.ts';

const option = (value: number) => ({ type: 'string', default: String(value) }) as const;
const { values } = parseArgs({
  options: {
    nodes: option(1_000),
    services: option(1_000),
    replicas: option(10),
    pages: option(20),
    changes: option(2),
    seconds: option(30),
    runs: option(5),
  },
});
const [seconds, perSecond, runs] = [Number(values.seconds), Number(values.changes), Number(values.runs)];
/** For the work that the last step left behind. */
const SETTLE_MS = 3_000;

/** Each load is the only page, so the leader builds its rows from nothing. */
async function measureFirstLoad(pages: Pages): Promise<void> {
  const loads: FirstLoad[] = [];
  for (let run = 0; run < runs; run++) {
    await setTimeout(1_000);
    loads.push(await pages.firstLoad());
  }
  const spread = (key: keyof FirstLoad) => spreadOf(loads.map((load) => load[key]));
  printTable([
    ['from navigation to the overview', msText(spread('overviewMs'))],
    ['to its charts', msText(spread('chartsMs'))],
    ['sent by the manager', spreadText(spread('bytes'), 'KB', 1_000)],
  ]);
}

/** Each call is for another moment, as when the slider moves. */
async function measurePast({ api }: Bed): Promise<void> {
  const times: number[] = [];
  for (let run = 1; run <= runs; run++) {
    const [startMs, at] = [performance.now(), Date.now() - run * 10_000];
    await api.call('cluster.summary', { nodes: true, services: true, tasks: null, at }, forever);
    times.push(performance.now() - startMs);
  }
  print(`nodes and services of a past moment: ${msText(spreadOf(times))}`);
}

/** The leader's use of one CPU during `work`, in percent. */
async function cpuDuring({ leader }: Bed, work: () => Promise<unknown>): Promise<number> {
  const [before, startMs] = [cpuSeconds(leader.pid), performance.now()];
  await work();
  return (100_000 * (cpuSeconds(leader.pid) - before)) / (performance.now() - startMs);
}

/** Compares the seconds of a quiet period in which the leader collects samples with the others. */
async function samplingCost(bed: Bed): Promise<number> {
  await setTimeout(FINE_STEP_MS - ((Date.now() + 500) % FINE_STEP_MS));
  const round = await cpuDuring(bed, () => setTimeout(FINE_STEP_MS / 5));
  const rest = await cpuDuring(bed, () => setTimeout(FINE_STEP_MS / 5));
  return (round - rest) / 5;
}

/** The periods without pages come before and after those with them, so that a drift cancels out. */
async function measureCost(bed: Bed, pages: Pages, change: SteadyChange): Promise<void> {
  let acknowledged = new Map<number, number>();
  const bothPeriods = async (): Promise<number[]> => {
    await setTimeout(SETTLE_MS);
    pages.calls.clear();
    return [
      await cpuDuring(bed, () => setTimeout(FINE_STEP_MS)),
      await cpuDuring(bed, async () => (acknowledged = await change.run(seconds, perSecond))),
    ];
  };
  const before = await bothPeriods();
  const visitors = await pages.openMix(bed);
  const watched = await bothPeriods();
  const calls = Array.from(pages.calls, ([method, count]) => `${count} ${method}`);
  for (const visitor of visitors.slice(0, 1))
    print(
      `the same with ${visitors.length} open pages: ${msText(spreadOf(await delaysIn(visitor, acknowledged)))}`,
    );
  await Promise.all(visitors.map((visitor) => visitor.close()));
  const after = await bothPeriods();
  print();
  printTable([
    ["the leader's CPU", 'before', `with ${visitors.length} pages`, 'after', 'the pages'],
    ...['quiet', `${perSecond} services scaled a second`].map((name, period) => {
      const [first = NaN, second = NaN, third = NaN] = [before, watched, after].map((one) => one[period]);
      const figures = [first, second, third, second - (first + third) / 2];
      return [name, ...figures.map((percent) => `${percent.toFixed(1)} %`)];
    }),
  ]);
  print(`calls of the pages in both periods: ${calls.join(', ')}`);
}

async function main(): Promise<void> {
  const size = {
    nodes: Number(values.nodes),
    services: Number(values.services),
    replicas: Number(values.replicas),
  };
  printHeading(`dashboard: ${size.nodes} workers, ${size.services} services of ${size.replicas} tasks`);
  endOnSignals();
  const bed = await startBed(size);
  const pages = await Pages.start(bed, Number(values.pages));
  const change = new SteadyChange(bed);
  const list = await pages.open(PROBED_LIST);
  // This also warms the leader up for the changes that are compared later.
  const delays = await delaysIn(list, await change.run(20, perSecond));
  await list.close();
  print(`from an acknowledged change to the page: ${msText(spreadOf(delays))}`);
  await measureCost(bed, pages, change);
  print(`of the figures without pages, collecting samples is ${(await samplingCost(bed)).toFixed(1)} %`);
  print();
  // Last, when there are events and samples to load.
  await measureFirstLoad(pages);
  await measurePast(bed);
  if ((await bed.leader.call('info', {})).raft?.role !== 'leader')
    print('THE LEADER HAS CHANGED: the CPU figures are void.');
  print();
  await pages.stop();
  bed.cluster.remove();
  process.exit(0);
}

if (Object.keys(networkInterfaces()).every((name) => name === 'lo')) await main();
else {
  const script = 'exec unshare --net sh -c \'ip link set lo up && exec "$@"\' sh "$@"';
  process.execve?.('/bin/sh', ['sh', '-c', script, 'sh', ...process.argv], process.env);
}
