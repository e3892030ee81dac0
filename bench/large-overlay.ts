/**
 * Routine changes in a large cluster whose nodes share one overlay, as they do once a port is published: the time until
 * the worker has its task, and the cost to the leader.
 *
 * `npm run bench -- large-overlay [--nodes 1000] [--runs 5]`. Needs only Node; uses the cluster of
 * lib/fleet.ts.
 */
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { aNetwork, aServiceSpec, aTaskSpec } from '../test/support/fixtures/builders.ts';
import { waitFor } from '../test/support/wait.ts';
import { print, printHeading, cpuSeconds, spreadOf, spreadText } from './lib/results.ts';
import { Deliveries, startManagers, startWorkers } from './lib/fleet.ts';

const { values } = parseArgs({
  options: { nodes: { type: 'string', default: '1000' }, runs: { type: 'string', default: '5' } },
});
const nodes = Number(values.nodes);
/** Time for a change to reach the other nodes, milliseconds. */
const AFTERMATH_MS = 2_000;

const { cluster, leader, followers } = await startManagers();
printHeading(`large overlay: 3 managers, ${nodes.toLocaleString('en')} workers`);
const deliveries = new Deliveries();
const links = await startWorkers(leader, nodes, { onAssignments: deliveries.take });

/** Prints the time from `change` until the workers have received the expected number of tasks. */
async function measure(
  name: string,
  tasks: number,
  change: () => Promise<unknown>,
  runs = Number(values.runs),
): Promise<void> {
  const tookMs: number[] = [];
  const usedMs: number[] = [];
  for (let run = 0; run < runs; run++) {
    const before = cpuSeconds(leader.pid);
    const startedMs = performance.now();
    await Promise.all([deliveries.until(deliveries.count + tasks), change()]);
    tookMs.push(performance.now() - startedMs);
    await setTimeout(AFTERMATH_MS);
    usedMs.push((cpuSeconds(leader.pid) - before) * 1_000);
  }
  print(`${name}: ${spreadText(spreadOf(tookMs), 'ms')}; leader ${spreadText(spreadOf(usedMs), 'ms')}`);
}

const network = await leader.call('network.create', {
  spec: { ...aNetwork('app').spec, subnet: '10.64.0.0/16' },
});
const task = aTaskSpec({ networks: [{ target: network.id, aliases: [] }] });
const create = (replicas: number): Promise<unknown> =>
  leader.call('service.create', {
    spec: aServiceSpec(`s${deliveries.count}`, { task, mode: { kind: 'replicated', replicas } }),
  });

await measure('a task for each node, which joins the network', nodes, () => create(nodes), 1);
await measure('a node is lost, its task replaced', 1, async () => await links.pop()?.stop());
await measure('a service of one task', 1, () => create(1));
const ref = (await leader.call('node.list', {})).find(({ attachments }) => attachments.length > 0)?.id ?? '';
await measure('a node is given a label', 0, async () => {
  const { meta, spec } = await leader.call('node.inspect', { ref });
  await leader.call('node.update', {
    ref,
    version: meta.version,
    spec: { ...spec, labels: { version: `${meta.version}` } },
  });
});
const down = (await leader.call('node.list', {})).filter(({ status }) => status.state === 'down');
print(`nodes that are down: ${down.length}, of ${nodes - links.length} that were stopped`);

const countTasks = async (): Promise<number> =>
  (await followers[0].call('task.list', { service: null, node: null, stack: null })).length;
const tasks = await countTasks();
const killedMs = performance.now();
process.kill(leader.pid, 'SIGKILL');
await setTimeout(AFTERMATH_MS);
await waitFor('sessions with the next leader', () => links.every((link) => link.connected), {
  timeoutMs: 120_000,
});
const backMs = Math.round(performance.now() - killedMs);
await setTimeout(5 * AFTERMATH_MS);
print(
  `the leader is killed: all workers back after ${backMs} ms; ${(await countTasks()) - tasks} tasks replaced`,
);
cluster.remove();
process.exit(0);
