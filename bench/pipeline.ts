/**
 * A service's whole path over three managers: from the request until every task is assigned, and until each has reached
 * its node.
 *
 * `npm run bench -- pipeline [--nodes 1000] [--shapes 1x10000,1000x10,1x100000] [--runs 1]`. Needs only Node;
 * uses the cluster of lib/fleet.ts. A shape is services x tasks each. Several services are created with one
 * request each, and again in one request, as a stack is. A step that takes more than two minutes aborts the
 * benchmark.
 *
 * Tasks count as assigned once the leader's log shows that it applied the last plan. That is measured last, after the
 * workers have disconnected and before their nodes are marked down, so that their decoding does not compete for the
 * CPUs.
 */
import { parseArgs } from 'node:util';
import { connectApi } from '../src/http/client.ts';
import type { ServiceSpec } from '../src/model/spec.ts';
import type { Daemon } from '../test/e2e/lib/daemon.ts';
import { aServiceSpec } from '../test/support/fixtures/builders.ts';
import { Deliveries, type Managers, setHeartbeat, startManagers, startWorkers } from './lib/fleet.ts';
import { mebibytes, memoryOf, print, printHeading, cpuSeconds, spreadOf, spreadText } from './lib/results.ts';

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '1000' },
    shapes: { type: 'string', default: '1x10000,1000x10,1x100000' },
    runs: { type: 'string', default: '1' },
  },
});
const nodes = Number(values.nodes);
/** Milliseconds for one step. */
const STEP_MS_MAX = 120_000;
/** Requests in flight at once. */
const REQUESTS_MAX = 32;

/** Rounds of services so far, for names of their own. */
let made = 0;
const deliveries = new Deliveries();

async function forEach<T>(items: readonly T[], run: (item: T) => Promise<unknown>): Promise<void> {
  const left = items.values();
  const work = async (): Promise<void> => {
    for (const item of left) await run(item);
  };
  await Promise.all(Array.from({ length: REQUESTS_MAX }, work));
}

/** Creates the services with one request each, as one client. */
async function createEach(leader: Daemon, specs: readonly ServiceSpec[]): Promise<void> {
  const api = connectApi(`unix://${leader.socketPath}`);
  const signal = AbortSignal.timeout(STEP_MS_MAX);
  await forEach(specs, (spec) => api.call('service.create', { spec }, { signal }));
  api.close();
}

/** Prints what it takes from the first request until the last task was received; then everything is removed again. */
async function measure(leader: Daemon, shape: string): Promise<void> {
  const [services = 1, replicas = 1] = shape.split('x').map(Number);
  const specs = Array.from({ length: services }, (_, index) =>
    aServiceSpec(`s${index}`, { mode: { kind: 'replicated', replicas } }),
  );
  const before = cpuSeconds(leader.pid);
  const startedMs = performance.now();
  await createEach(leader, specs);
  await deliveries.until(services * replicas);
  const seconds = [(performance.now() - startedMs) / 1_000, cpuSeconds(leader.pid) - before];
  const [took, cpu] = seconds.map((value) => `${value.toFixed(2)} s`);
  print(`${shape}: ${took}; leader ${cpu}, ${mebibytes(memoryOf(leader.pid).rss)}`);
  await forEach(specs, ({ name }) => leader.call('service.remove', { ref: name }, STEP_MS_MAX));
  await deliveries.until(0);
}

/** How services are created: one request each, or together as a stack is. */
const ways = {
  'one by one': createEach,
  together: (leader, specs) => {
    const services = specs.map((spec) => ({ spec, specVersion: null }));
    return leader.call('service.deploy', { services, remove: [] }, STEP_MS_MAX);
  },
} satisfies Record<string, (leader: Daemon, specs: readonly ServiceSpec[]) => Promise<unknown>>;

/** Seconds from the first request until the last task is assigned, then CPU seconds of leader, followers and client. */
type Times = readonly [all: number, leader: number, followers: number, client: number];

/** Creates the services and leaves them in place. */
async function assigned(
  { leader, followers }: Managers,
  shape: string,
  way: keyof typeof ways,
): Promise<Times> {
  const [services = 1, replicas = 1] = shape.split('x').map(Number);
  const specs = Array.from({ length: services }, (_, index) =>
    aServiceSpec(`a${made++}-${index}`, { mode: { kind: 'replicated', replicas } }),
  );
  // The leader is still closing the workers' connections, or clearing up after the list of the last run's tasks.
  await new Promise((resolve) => setTimeout(resolve, 2_000));
  const used = (daemons: readonly Daemon[]): number =>
    daemons.reduce((sum, { pid }) => sum + cpuSeconds(pid), 0);
  const before = {
    leader: used([leader]),
    followers: used(followers),
    client: cpuSeconds(process.pid),
  };
  const startedMs = Date.now();
  await ways[way](leader, specs);
  const client = cpuSeconds(process.pid) - before.client;
  // Read the log instead of the API: listing all tasks would block the leader for seconds.
  const plans = (): RegExpExecArray[] =>
    [...leader.log().matchAll(/^(\S+) DEBUG plan applied actions=(\d+)/gm)].filter(
      ([, at = '']) => Date.parse(at) >= startedMs,
    );
  do {
    if (Date.now() > startedMs + STEP_MS_MAX) throw new Error(`not all tasks of ${shape} are planned`);
    await new Promise((resolve) => setTimeout(resolve, 2_000));
  } while (plans().reduce((sum, [, , actions]) => sum + Number(actions), 0) < services * replicas);
  const managers = [used([leader]) - before.leader, used(followers) - before.followers] as const;
  const tasks = await leader.call('task.list', {
    service: specs.at(-1)?.name ?? '',
    node: null,
    stack: null,
  });
  if (tasks.filter(({ status }) => status.state === 'assigned').length !== replicas)
    throw new Error(`not all tasks of ${shape} are assigned`);
  return [(Date.parse(plans().at(-1)?.[1] ?? '') - startedMs) / 1_000, ...managers, client];
}

async function measureAssigned(managers: Managers, shape: string, way: keyof typeof ways): Promise<void> {
  const runs: Times[] = [];
  for (let run = 0; run < Number(values.runs); run++) runs.push(await assigned(managers, shape, way));
  const column = (index: 0 | 1 | 2 | 3): string => spreadText(spreadOf(runs.map((run) => run[index])), 's');
  const name = shape.startsWith('1x') ? shape : `${shape} ${way}`;
  print(`${name}: ${column(0)}`);
  print(`  leader ${column(1)}; followers ${column(2)}; client ${column(3)}`);
}

async function main(): Promise<void> {
  const managers = await startManagers('--log-level', 'debug');
  const { cluster, leader } = managers;
  printHeading(`pipeline: 3 managers, ${nodes.toLocaleString('en')} workers`);
  const links = await startWorkers(leader, nodes, { onAssignments: deliveries.take });
  const shapes = values.shapes.split(',').filter((text) => text !== '');
  const runs = Array.from({ length: Number(values.runs) }, (_, run) => run);
  print(
    'services x tasks: from the first request until all were received; processor time and memory of the leader',
  );
  for (const shape of shapes) for (const _ of runs) await measure(leader, shape);
  // The long period keeps the nodes ready without their workers.
  await setHeartbeat(leader, 60_000);
  await Promise.all(links.map((link) => link.stop()));
  print('until all were assigned; processor time');
  for (const shape of shapes) {
    await measureAssigned(managers, shape, 'one by one');
    if (!shape.startsWith('1x')) await measureAssigned(managers, shape, 'together');
  }
  print();
  cluster.remove();
  process.exit(0);
}

await main();
