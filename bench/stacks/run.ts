/**
 * Time to plan a stack, and from applying it until all its tasks have reached their nodes. Three managers; the calls go to
 * a follower. The workers are simulated, in this process. Each service has one task, ten variables, a config and an
 * address on the stack's network, and every tenth publishes a port.
 *
 * `npm run bench -- stacks [--services 200,2000] [--nodes 20] [--runs 3]`. Every size gets a new cluster, and
 * its first deployment is reported separately. Cleans up after itself.
 */
import { parseArgs } from 'node:util';
import { toDefinition } from '../../src/stacks/compose/definition.ts';
import type { StackTarget } from '../../src/model/stack/api.ts';
import { load } from '../../test/support/fixtures/stack-files.ts';
import { waitFor } from '../../test/support/wait.ts';
import { Deliveries, startManagers, startWorkers } from '../lib/fleet.ts';
import { msText, printHeading, printTable, ratioText, type Spread, spreadOf } from '../lib/results.ts';

const { values } = parseArgs({
  options: {
    services: { type: 'string', default: '200,2000' },
    nodes: { type: 'string', default: '20' },
    runs: { type: 'string', default: '3' },
  },
});
const stack = 'bench';
const TIMEOUT_MS = 120_000;
const STEPS = ['plan, new stack', 'apply and assign', 'plan, unchanged', 'plan, all changed'];

function targetOf(count: number, tag: string): StackTarget {
  const environment = Object.fromEntries(
    Array.from({ length: 10 }, (_, i) => [`SETTING_${i}`, `value ${i}`]),
  );
  const service = (i: number): object => ({
    image: `app:${tag}`,
    environment,
    configs: ['app'],
    ports: i % 10 === 0 ? [`${10_000 + i}:80`] : [],
  });
  const file = {
    services: Object.fromEntries(Array.from({ length: count }, (_, i) => [`s${i}`, service(i)])),
    configs: { app: { content: 'setting = 1' } },
    networks: { default: { ipam: { config: [{ subnet: '10.200.0.0/16' }] } } },
  };
  return {
    stack,
    definition: toDefinition(load(JSON.stringify(file), { stack })),
    revision: null,
    prune: false,
  };
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}

/** The times of {@link STEPS} in each run, starting with the cluster's first. */
async function measure(count: number): Promise<number[][]> {
  const [first, changed] = [targetOf(count, '1'), targetOf(count, '2')];
  const {
    cluster,
    leader,
    followers: [follower],
  } = await startManagers('--default-addr-pool-mask-length', '20');
  const deliveries = new Deliveries();
  const links = await startWorkers(leader, Number(values.nodes), { onAssignments: deliveries.take });
  const runs: number[][] = [];
  try {
    for (let run = 0; run <= Number(values.runs); run++) {
      runs.push([
        await timed(() => follower.call('stack.plan', first, TIMEOUT_MS)),
        await timed(() =>
          Promise.all([
            follower.call('stack.apply', { ...first, digest: null }, TIMEOUT_MS),
            deliveries.until(count),
          ]),
        ),
        await timed(() => follower.call('stack.plan', first, TIMEOUT_MS)),
        await timed(() => follower.call('stack.plan', changed, TIMEOUT_MS)),
      ]);
      await follower.call('stack.remove', { stack }, TIMEOUT_MS);
      await deliveries.until(0);
      await waitFor(
        'the tasks to go',
        async () => (await leader.call('task.list', { service: null, node: null, stack })).length === 0,
      );
    }
    return runs;
  } finally {
    await Promise.all(links.map((link) => link.stop()));
    cluster.remove();
  }
}

printHeading('stacks: planned, and applied until assigned; medians (least..most)');
const counts = values.services.split(',').map(Number);
const columns: Spread[][] = [];
for (const count of counts) {
  const [cold = [], ...runs] = await measure(count);
  const warm = STEPS.map((_, step) => spreadOf(runs.map((times) => times[step] ?? 0)));
  columns.push([...warm, ...cold.slice(0, 2).map((ms) => spreadOf([ms]))]);
}
const rows = [...STEPS, 'first plan of a cluster', 'first apply and assign'].map((name, step) => {
  const spreads = columns.map((column) => column[step] as Spread);
  return [
    name,
    ...spreads.map(
      (one, i) => `${msText(one)}${i === 0 ? '' : ` x ${ratioText(one, spreads[0] as Spread)}`}`,
    ),
  ];
});
printTable([['', ...counts.map((count) => `${count} services`)], ...rows]);
