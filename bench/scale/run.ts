/**
 * How the leader's cost grows with the cluster. At each size: simulated workers join, 30 tasks per node are deployed in
 * services of 100 with ten services on each network, 1% of the services are updated, 5% of the nodes are lost at once,
 * and the leader is killed.
 *
 * `npm run bench -- scale [--nodes 1000,3000,5000] [--pool 100] [--heartbeat MS] [--chart FILE.svg]`. Needs
 * root, for a network namespace. `SWARMD_TEST_BINARY` names the managers' executable. A constraint confines
 * the services of each network to a pool of `--pool` nodes. With 0 they spread over the cluster, so that each
 * task is sent to up to 1,000 nodes, and all of those decode it on this one machine. Only what `swarmd
 * doctor` names at 5,000 nodes is set: these pools, drained managers and `somaxconn`. `--heartbeat` is for
 * releases whose period does not follow the size.
 */
import { writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { mebibytes, print, printHeading, printTable } from '../lib/results.ts';
import { growthChart } from './chart.ts';
import type { Cost } from './meter.ts';
import { type Outcome, runSize } from './phases.ts';

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '1000,3000,5000' },
    pool: { type: 'string', default: '100' },
    heartbeat: { type: 'string' },
    chart: { type: 'string' },
  },
});

function wholeNumber(flag: string, text: string, min: number): number {
  if (/^\d+$/.test(text) && Number(text) >= min) return Number(text);
  process.stderr.write(`--${flag} takes whole numbers from ${min}, not '${text}'\n`);
  return process.exit(2);
}

const perTask = ({ costs, tasks }: Outcome): number =>
  costs.deploy?.isFinished === true ? costs.deploy.leaderSeconds / tasks : Number.NaN;

const peakOf = ({ costs }: Outcome): number =>
  Math.max(...Object.values(costs).map(({ peakBytes }) => peakBytes));

function chartOf(outcomes: readonly Outcome[]): string {
  const panels: Record<string, (outcome: Outcome) => number> = {
    "the leader's CPU time per task, µs": (one) => perTask(one) * 1e6,
    "the leader's peak memory, MiB": (one) => peakOf(one) / 2 ** 20,
    'failover, s': ({ costs: { failover } }) =>
      failover?.isFinished === true ? failover.seconds : Number.NaN,
  };
  return growthChart(
    Object.entries(panels).map(([title, costOf]) => ({
      title,
      points: outcomes.map((one) => [one.nodes, costOf(one)]),
    })),
  );
}

function printGrowth(outcomes: readonly Outcome[]): void {
  const cell = (cost: Cost | undefined, text: (finished: Cost) => string): string =>
    cost === undefined ? '-' : cost.isFinished ? text(cost) : 'not finished';
  const base = outcomes.map(perTask).find(Number.isFinite) ?? Number.NaN;
  printTable([
    ['nodes', 'tasks', 'CPU per join', 'CPU per task', 'growth', 'peak memory', 'failover', 'tasks replaced'],
    ...outcomes.map((outcome) => {
      const { nodes, tasks, costs } = outcome;
      return [
        String(nodes),
        String(tasks),
        cell(costs.join, ({ leaderSeconds }) => `${((leaderSeconds / nodes) * 1e3).toFixed(1)} ms`),
        cell(costs.deploy, () => `${(perTask(outcome) * 1e6).toFixed(0)} µs`),
        cell(costs.deploy, () => (perTask(outcome) / base).toFixed(2)),
        mebibytes(peakOf(outcome)),
        cell(costs.failover, ({ seconds }) => `${seconds.toFixed(1)} s`),
        String(costs.failover?.counts.started ?? '-'),
      ];
    }),
  ]);
}

async function main(): Promise<void> {
  const sizes = values.nodes.split(',').map((text) => wholeNumber('nodes', text, 20));
  const poolNodes = wholeNumber('pool', values.pool, 0);
  const heartbeatMs =
    values.heartbeat === undefined ? undefined : wholeNumber('heartbeat', values.heartbeat, 100);
  printHeading('scale: 3 managers');
  const outcomes: Outcome[] = [];
  for (const nodes of sizes) outcomes.push(await runSize({ nodes, poolNodes, heartbeatMs }));
  printGrowth(outcomes);
  if (values.chart !== undefined) writeFileSync(values.chart, chartOf(outcomes));
  print();
  process.exit(outcomes.every(({ costs }) => costs.failover?.isFinished === true) ? 0 : 1);
}

if (process.env['SWARMD_BENCH_NAMESPACE'] === '1') await main();
else {
  // All workers share one address, so they need more ports than the default range has.
  const setup = [
    'ip link set lo up',
    'echo 2000 65000 > /proc/sys/net/ipv4/ip_local_port_range',
    'echo 32768 > /proc/sys/net/core/somaxconn',
    'exec "$@"',
  ].join(' && ');
  const script = `exec unshare --net sh -c '${setup}' sh "$@"`;
  const env = { ...process.env, SWARMD_BENCH_NAMESPACE: '1' };
  process.execve?.('/bin/sh', ['sh', '-c', script, 'sh', ...process.argv], env);
}
