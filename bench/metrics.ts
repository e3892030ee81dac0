/**
 * Cost of a metrics scrape on the leader: the CPU time of its thread, and the size of the text.
 *
 * `npm run bench -- metrics [--runs 30] [--nodes 1000] [--services 1000] [--replicas 10]`. Needs only Node. A
 * tenth of the tasks is pending. Collecting stats of the leader's own tasks is not included.
 */
import { parseArgs } from 'node:util';
import { clusterMetrics, stateMetrics } from '../src/manager/api/cluster-metrics.ts';
import { metricsText } from '../src/model/metrics-text.ts';
import { makeNode, makeService, makeStore, makeTask } from '../test/support/fixtures/planner.ts';
import { print, printHeading, printTable } from './lib/results.ts';

const REASON = 'no suitable node (insufficient resources on 999 nodes; 1 node not available for new tasks)';

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '30' },
    nodes: { type: 'string', default: '1000' },
    services: { type: 'string', default: '1000' },
    replicas: { type: 'string', default: '10' },
  },
});
const [runs, nodes, services, replicas] = [values.runs, values.nodes, values.services, values.replicas].map(
  Number,
) as [number, number, number, number];

const store = makeStore({
  nodes: Array.from({ length: nodes }, (_, i) => makeNode(`n${i}`)),
  services: Array.from({ length: services }, (_, i) =>
    makeService(`s${i}`, { spec: { name: `stack_service-${i}`, mode: { kind: 'replicated', replicas } } }),
  ),
  tasks: Array.from({ length: services * replicas }, (_, i) =>
    makeTask(`t${i}`, {
      service: `s${i % services}`,
      node: i % 10 === 0 ? '' : `n${i % nodes}`,
      status: i % 10 === 0 ? { state: 'pending', error: REASON } : { state: 'running' },
    }),
  ),
});

/** CPU milliseconds of this thread, which other programs do not affect. */
function busyMs(run: () => void): number {
  const before = process.threadCpuUsage();
  run();
  const { user, system } = process.threadCpuUsage(before);
  return (user + system) / 1_000;
}

let text = '';
const scrape = (): void => {
  text = metricsText({ ...stateMetrics(store), ...clusterMetrics(store, new Map()) });
};
const firstMs = busyMs(scrape);
// CPU time has a resolution of milliseconds; the mean of many runs is precise enough.
const laterMs = busyMs(() => {
  for (let run = 0; run < runs; run++) scrape();
});

printHeading('A scrape of the leader');
print(`${nodes} nodes, ${services} services, ${services * replicas} tasks`);
printTable([
  ['busy for', 'the first time', 'text'],
  [
    `${(laterMs / runs).toFixed(1)} ms`,
    `${firstMs.toFixed(0)} ms`,
    `${Math.round(Buffer.byteLength(text) / 1024)} KiB`,
  ],
]);
