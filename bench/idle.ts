/**
 * CPU use of an idle leader of three managers that receives many workers' heartbeats.
 *
 * `npm run bench -- idle [--nodes 1000] [--settle-seconds 240] [--minutes 9]`. Needs only Node; uses the
 * cluster of lib/fleet.ts with default settings. Prints every minute after settling, and the mean: in nine
 * minutes each worker sends one full heartbeat. `--nodes 0` measures the leader alone.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { mebibytes, memoryOf, print, printHeading, cpuSeconds } from './lib/results.ts';
import { startManagers, startWorkers } from './lib/fleet.ts';

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '1000' },
    'settle-seconds': { type: 'string', default: '240' },
    minutes: { type: 'string', default: '9' },
  },
});
const nodes = Number(values.nodes);

/** Prints the share of one CPU that the process uses, in all threads and in the kernel. */
async function measure(title: string, pid: number, minutes: number): Promise<void> {
  // Workers open their keepalive connections, and V8 finishes compiling and collecting.
  await sleep(Number(values['settle-seconds']) * 1_000);
  const percents: number[] = [];
  while (percents.length < minutes) {
    const before = cpuSeconds(pid);
    await sleep(60_000);
    percents.push((100 * (cpuSeconds(pid) - before)) / 60);
  }
  const mean = percents.reduce((sum, percent) => sum + percent) / minutes;
  const each = percents.map((percent) => percent.toFixed(2)).join(' ');
  print(
    `${title}: ${mean.toFixed(2)} % of a processor (by minute: ${each}), ${mebibytes(memoryOf(pid).rss)}`,
  );
}

const { cluster, leader } = await startManagers();
printHeading('an idle leader of 3 managers; target: under 1 % with 1,000 workers');
await startWorkers(leader, nodes);
await measure(`with ${nodes.toLocaleString('en')} workers`, leader.pid, Number(values.minutes));
const ready = (await leader.call('node.list', {})).filter(({ status }) => status.state === 'ready');
const lost = leader.log().match(/node is down/g) ?? [];
print(`${ready.length} of ${nodes + 3} nodes are ready; ${lost.length} were taken for lost meanwhile`);
cluster.remove();
process.exit(0);
