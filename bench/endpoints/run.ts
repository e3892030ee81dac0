/**
 * Endpoint propagation in a large cluster: the time until starting tasks are known to all nodes that need them, and its
 * cost to the leader and to one real daemon. Target: 10,000 tasks on 1,000 nodes and 100 networks within 3 s.
 *
 * `npm run bench -- endpoints [--nodes 1000] [--tasks 10000] [--networks 100] [--processes 2]`. Needs only
 * Node.
 *
 * Each network has one service, and the scheduler spreads its tasks over the simulated workers: by default 100 tasks on
 * 100 nodes, so that a node has 10 networks and needs 1,000 endpoints. The real daemon runs no task, but has a DNS
 * listener for its host and therefore receives every endpoint.
 */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { silentLogger } from '../../src/base/log.ts';
import { peerId } from '../../src/manager/cluster/dispatcher/core/scopes.ts';
import type { NetworkId } from '../../src/model/ids.ts';
import { WorkerStore } from '../../src/worker/store.ts';
import { aNetwork, aServiceSpec, aTaskSpec } from '../../test/support/fixtures/builders.ts';
import { freePort } from '../../test/support/free-port.ts';
import { waitFor } from '../../test/support/wait.ts';
import { startManagers } from '../lib/fleet.ts';
import { ProcessFleet } from '../lib/process-fleet.ts';
import { cpuSeconds, mebibytes, memoryOf, print, printHeading, printTable } from '../lib/results.ts';
import type { NetworkRecords, Question, Totals } from './observer.ts';

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '1000' },
    tasks: { type: 'string', default: '10000' },
    networks: { type: 'string', default: '100' },
    processes: { type: 'string', default: '2' },
  },
});
const [nodes, tasks, networkCount] = [Number(values.nodes), Number(values.tasks), Number(values.networks)];
const replicas = tasks / networkCount;
if (!Number.isInteger(replicas)) throw new Error('--tasks must be a multiple of --networks');
/** Time for the effects of a change to settle, such as the daemon's write to its disk. */
const AFTERMATH_MS = 2_000;
const WAIT = { timeoutMs: 180_000, everyMs: 25 };
const count = (value: number): string => Math.round(value).toLocaleString('en');

printHeading(`endpoints: ${count(tasks)} tasks on ${count(nodes)} workers and ${networkCount} networks`);
const { cluster, leader } = await startManagers();
const dnsAddress = `127.0.0.1:${await freePort()}`;
const daemon = await cluster.join(
  'w1',
  leader,
  'worker',
  '--availability',
  'drain',
  '--dns-addr',
  dnsAddress,
);
const fleet = new ProcessFleet<Question, Totals>(
  new URL('observer.ts', import.meta.url),
  Number(values.processes),
);
await fleet.join(leader, nodes);
// The workers that joined a small cluster are pinged until their next heartbeat.
await sleep(AFTERMATH_MS);

const networks: NetworkId[] = [];
// A network has an address for each task and each of their nodes.
const subnetBits = Math.ceil(Math.log2(2 * replicas + 16));
for (let index = 0; index < networkCount; index++) {
  const start = (64 << 16) + (index << subnetBits);
  const subnet = `10.${start >> 16}.${(start >> 8) & 255}.${start & 255}/${32 - subnetBits}`;
  networks.push(
    (await leader.call('network.create', { spec: { ...aNetwork(`n${index}`).spec, subnet } })).id,
  );
}

async function ask(question: Question): Promise<Totals> {
  const answers = await fleet.ask(question);
  const sums = Object.keys(answers[0] ?? {}).map((key) => [
    key,
    answers.reduce((sum, answer) => sum + answer[key as keyof Totals], 0),
  ]);
  return Object.fromEntries(sums) as Totals;
}

function ioOf(pid: number, counter: 'rchar' | 'write_bytes'): number {
  return Number(new RegExp(`${counter}: (\\d+)`).exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);
}

/** Counters that only grow, each with its heading and format. */
const seconds = (value: number): string => `${value.toFixed(2)} s`;
const kibibytes = (value: number): string => `${count(value / 1_024)} KiB`;
const COSTS: readonly (readonly [string, () => number, (value: number) => string])[] = [
  ['leader CPU', () => cpuSeconds(leader.pid), seconds],
  ['sent to workers', () => fleet.pids.reduce((sum, pid) => sum + ioOf(pid, 'rchar'), 0), kibibytes],
  ['workers CPU', () => fleet.cpuSeconds(), seconds],
  ['daemon CPU', () => cpuSeconds(daemon.pid), seconds],
  ['its data plane', () => cpuSeconds(daemon.dataPlanePid() ?? 0), seconds],
  ['its disk', () => ioOf(daemon.pid, 'write_bytes'), kibibytes],
];
const rows = [['', 'time', ...COSTS.map(([heading]) => heading)]];

/** Measures from `change` until the workers' totals are as `isDone` expects. The costs include the aftermath. */
async function measure(
  name: string,
  change: () => Promise<unknown>,
  isDone: (totals: Totals) => boolean,
): Promise<void> {
  const before = COSTS.map(([, read]) => read());
  const startedMs = performance.now();
  await change();
  await waitFor(name, async () => isDone(await ask({ kind: 'progress' })), WAIT);
  const took = seconds((performance.now() - startedMs) / 1_000);
  await sleep(AFTERMATH_MS);
  rows.push([name, took, ...COSTS.map(([, read, format], index) => format(read() - (before[index] ?? 0)))]);
}

/** Compares what each worker knows with what follows from the leader's list of tasks. */
async function audit(): Promise<void> {
  const all = await leader.call('task.list', { service: null, node: null, stack: null });
  const running = all.filter(({ status }) => status.state === 'running');
  const byNetwork = Map.groupBy(running, (task) => task.networks[0]?.networkId as NetworkId);
  const records = Array.from(byNetwork, ([id, own]): [string, NetworkRecords] => [
    id,
    {
      endpoint: own.map((task) => task.id),
      service: own.map(({ serviceId }) => serviceId),
      peer: own.flatMap(({ nodeId }) => (nodeId === '' ? [] : peerId(nodeId, id))),
    },
  ]);
  const ofNodes = new Map<string, Set<string>>();
  for (const [id, own] of byNetwork)
    for (const { nodeId } of own) ofNodes.getOrInsert(nodeId, new Set()).add(id);
  const totals = await ask({ kind: 'audit', nodes: ofNodes, networks: new Map(records) });
  const store = new WorkerStore(daemon.dataDir, silentLogger);
  await waitFor(
    "the daemon's store",
    async () => (await store.load()).routing.endpoints.length === running.length,
    {
      ...WAIT,
      everyMs: 500,
    },
  );
  print(
    `a worker has ${(totals.attachments / nodes).toFixed(1)} networks, ${count(totals.endpoint / nodes)} endpoints and ` +
      `${count(totals.peer / nodes)} peer records on average; ${totals.missing} records are missing, and ${totals.needless} needless`,
  );
  if (totals.missing + totals.needless > 0) process.exitCode = 1;
}

const create = (name: string, target: NetworkId, size: number): Promise<unknown> =>
  leader.call('service.create', {
    spec: aServiceSpec(name, {
      task: aTaskSpec({ networks: [{ target, aliases: [] }] }),
      mode: { kind: 'replicated', replicas: size },
    }),
  });
const createAll = (): Promise<unknown> =>
  Promise.all(networks.map((id, index) => create(`s${index}`, id, replicas)));
const removeAll = (): Promise<unknown> =>
  Promise.all(networks.map((_, index) => leader.call('service.remove', { ref: `s${index}` })));
const isKnown = (totals: Totals): boolean =>
  totals.tasks === tasks && totals.endpoint === totals.attachments * replicas;

await ask({ kind: 'hold' });
await measure('the tasks are placed', createAll, (totals) => totals.tasks === tasks);
await measure('they start, and are known', () => ask({ kind: 'start' }), isKnown);
await audit();
await measure('they stop, and are forgotten', removeAll, (totals) => totals.endpoint === 0);
await waitFor(
  'the end of the services',
  async () => {
    const { service, peer } = await ask({ kind: 'progress' });
    return service + peer === 0 && (await leader.call('service.list', { stack: null })).length === 0;
  },
  { ...WAIT, everyMs: 250 },
);
await measure('placed, started and known at once', createAll, isKnown);
await audit();

// The new task's node may be new to the network, and then needs its other endpoints as well.
const { endpoint: known, attachments } = await ask({ kind: 'progress' });
const [first] = networks as [NetworkId];
const ofFirst = await leader.call('task.list', { service: 's0', node: null, stack: null });
const onFirst = new Set(ofFirst.map(({ nodeId }) => nodeId));
await measure(
  'one more starts',
  () => create('one', first, 1),
  (totals) => totals.endpoint === known + onFirst.size + (totals.attachments - attachments) * (replicas + 1),
);
await audit();

print();
printTable(rows);
print();
print(
  `the leader holds ${mebibytes(memoryOf(leader.pid).rss)}, and the daemon ${mebibytes(memoryOf(daemon.pid).rss)}`,
);
print(`sessions that ended: ${leader.log().match(/session ended/g)?.length ?? 0}`);
fleet.kill();
cluster.remove();
process.exit();
