/**
 * What the samples cost a leader with 1,000 nodes, 1,000 services, 10,000 tasks and 1,000 routes: the CPU time of a
 * round, the memory and disk space of a full week, and the time of queries.
 *
 * A second process plays the nodes, each on its own TLS connection. Each node is a router with requests for five routes.
 * All times are CPU times of this process.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { systemClock } from '../../src/base/clock.ts';
import { ROUTES_LEVEL } from '../../src/base/feature-level.ts';
import { silentLogger as log } from '../../src/base/log.ts';
import { encodeStep } from '../../src/manager/records/samples/codec.ts';
import { Collector } from '../../src/manager/records/samples/collector.ts';
import { trafficSamples, usageSamples } from '../../src/manager/records/samples/core/query.ts';
import { byTable, rollUp, type Step, stepBytes } from '../../src/manager/records/samples/core/step.ts';
import { StepStore } from '../../src/manager/records/samples/core/store.ts';
import { StepFiles } from '../../src/manager/records/samples/step-files.ts';
import type { Action } from '../../src/manager/state/actions.ts';
import { Store } from '../../src/manager/state/store.ts';
import { OWN_CALLER } from '../../src/model/access/caller.ts';
import type { NodeId } from '../../src/model/ids.ts';
import { STACK_LABEL } from '../../src/model/objects.ts';
import type { RouteConfig } from '../../src/model/routes/route.ts';
import { COARSE_SPAN_MS, FINE_SPAN_MS, FINE_STEP_MS, type UsageScope } from '../../src/model/samples/api.ts';
import { type NodeReport, SAMPLE_METHOD, type SampleRequest } from '../../src/model/samples/report.ts';
import { Sealer } from '../../src/raft/storage/encryption.ts';
import type { RpcConnection, ServerCredentials } from '../../src/rpc/types.ts';
import { aCluster, aNode, aService, aServiceSpec, aTask } from '../../test/support/fixtures/builders.ts';
import { asNode, createCluster, noHandlers, TestNet } from '../../test/unit/rpc/cluster.ts';
import { mebibytes, msText, print, printHeading, printTable, spreadOf } from '../lib/results.ts';

const [NODES, SERVICES, TASKS, ROUTES_PER_NODE] = [1_000, 1_000, 10_000, 5];
const ROUNDS = 10;
const WARM_UP_ROUNDS = 4;
const { signal } = new AbortController();

const idOf = (kind: string, n: number): string => `${kind}${String(n).padStart(24, '0')}`;

async function playNodes(): Promise<void> {
  const [{ port, credentials }] = (await once(process, 'message')) as [
    { port: number; credentials: ServerCredentials },
  ];
  process.once('disconnect', () => process.exit());
  const net = new TestNet();
  for (let node = 0; node < NODES; node++) {
    const sample = async (request: unknown): Promise<NodeReport> => ({
      usage: (request as SampleRequest).taskIds.flatMap(() =>
        [1, 1e9, 1e5, 1e5].map((max) => max * Math.random()),
      ),
      routes: Array.from({ length: ROUTES_PER_NODE }, (_, n) => (node + n) % SERVICES).map((n) => [
        `service${n}`,
        `host${n}.test/`,
        [0, 9.1, 4.2, 1.3, 0, 0, 0, 0, 0],
      ]),
      hasMoreRoutes: false,
    });
    const handlers = { ...noHandlers, calls: { [SAMPLE_METHOD]: sample } };
    await net.connect({ address: { host: '127.0.0.1', port } }, asNode(credentials), { handlers });
  }
  process.send?.('connected');
}

function aState(): Store {
  const store = new Store();
  const actions: Action[] = [{ kind: 'create', table: 'cluster', object: aCluster() }];
  for (let n = 0; n < NODES; n++) {
    const node = aNode(idOf('n', n));
    const description = { ...node.description, featureLevel: ROUTES_LEVEL };
    actions.push({ kind: 'create', table: 'node', object: { ...node, description } });
  }
  for (let n = 0; n < SERVICES; n++) {
    const routes = [{ host: `host${n}.test`, path: '/' } as RouteConfig];
    const spec = aServiceSpec(`service${n}`, { labels: { [STACK_LABEL]: `stack${n % 100}` }, routes });
    actions.push({ kind: 'create', table: 'service', object: aService(idOf('s', n), { spec }) });
  }
  for (let n = 0; n < TASKS; n++) {
    const place = {
      nodeId: idOf('n', Math.floor((n * NODES) / TASKS)) as NodeId,
      slot: 1 + Math.floor(n / SERVICES),
    };
    actions.push({
      kind: 'create',
      table: 'task',
      object: aTask(idOf('t', n), idOf('s', n % SERVICES), 'running', place),
    });
  }
  if (!store.apply(1, { at: 0, actions }).result.ok) throw new Error('the state was refused');
  return store;
}

async function cpuMs(run: () => unknown): Promise<number> {
  const before = process.cpuUsage();
  await run();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000;
}

async function median(run: () => unknown): Promise<string> {
  const times: number[] = [];
  for (let n = 0; n < 9; n++) times.push(await cpuMs(run));
  return msText(spreadOf(times));
}

/** Returns the steps of the rounds. */
async function measureRounds(view: Store): Promise<Step[]> {
  const pki = await createCluster('cluster');
  const net = new TestNet();
  const connections = new Map<string, RpcConnection>();
  const server = await net.listen(await pki.issue('leader', 'manager'), {
    onConnection: (connection) => connections.set(idOf('n', connections.size), connection),
  });
  const nodes = fork(import.meta.filename, ['nodes']);
  nodes.send({ port: server.address.port, credentials: await pki.issue('node', 'worker') });
  const [first] = await Promise.race([once(nodes, 'message'), once(nodes, 'exit')]);
  if (first !== 'connected') throw new Error('the process of the nodes ended');
  const store = new StepStore();
  const connectionOf = (id: string): RpcConnection | null => connections.get(id) ?? null;
  const collector = new Collector({ view, catalog: store.catalog, connectionOf, clock: systemClock(), log });
  const times: number[] = [];
  for (let n = 0; n < WARM_UP_ROUNDS + ROUNDS; n++) {
    const tookMs = await cpuMs(async () => {
      const step = (await collector.collect(n * FINE_STEP_MS, signal)).finish([]);
      store.add(step, step.startMs);
      // For the disk, and for two followers.
      for (let copy = 0; copy < 3; copy++) encodeStep(step);
    });
    if (n >= WARM_UP_ROUNDS) times.push(tookMs);
  }
  nodes.disconnect();
  await net.stop();
  const spread = spreadOf(times);
  print(`a round: ${msText(spread)}, ${((100 * spread.median) / FINE_STEP_MS).toFixed(2)} % of a CPU`);
  return store.all();
}

function usedBytes(): number {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  // Array buffers are freed by the collection after the one that finds them.
  for (let n = 0; n < 2; n++) collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

/** A full week that ends at `nowMs`, of copies of the last round. */
function aWeek(rounds: readonly Step[], nowMs: number): StepStore {
  const store = new StepStore();
  const last = rounds.at(-1) as Step;
  const series = rounds.flatMap((step) => step.series);
  for (const [tier, { stepMs, spanMs }] of store.tiers.entries()) {
    for (let startMs = nowMs - spanMs; startMs < nowMs; startMs += stepMs) {
      const described = tier > 0 && startMs % (12 * FINE_SPAN_MS) === 0 ? structuredClone(series) : [];
      const weights = byTable(() => stepMs / FINE_STEP_MS);
      store.add({ ...structuredClone(last), tier, startMs, weights, series: described }, startMs);
    }
  }
  return store;
}

async function measureStorage(store: StepStore): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-bench-'));
  try {
    const options = { directory, cipher: new Sealer() };
    const files = new StepFiles(options, store, log);
    files.update(store.all().map(({ tier, startMs }) => [tier, startMs]));
    await files.flushed();
    const bytes = readdirSync(directory).reduce((sum, name) => sum + statSync(join(directory, name)).size, 0);
    const loadMs = await cpuMs(() => new StepFiles(options, new StepStore(), log).load(0, signal));
    print(`on disk: ${mebibytes(bytes)}, read in ${loadMs.toFixed(0)} ms`);
  } finally {
    rmSync(directory, { recursive: true });
  }
  for (const [tier, { stepMs }] of store.tiers.entries()) {
    const steps = store.all().filter((step) => step.tier === tier);
    const hours = (name: 'tasks' | 'groups'): string =>
      ((steps.filter(({ weights }) => weights[name] > 0).length * stepMs) / FINE_SPAN_MS).toFixed(1);
    const size = mebibytes(steps.reduce((sum, step) => sum + stepBytes(step), 0));
    print(
      `steps of ${stepMs / 1_000} s: ${size}; ${hours('groups')} h of sums, ${hours('tasks')} h of single tasks`,
    );
  }
}

async function main(): Promise<void> {
  printHeading('samples for charts');
  const view = aState();
  const rounds = await measureRounds(view);
  print(
    `a rollup of 20 steps: ${await median(() => rollUp(1, 0, Array<Step>(20).fill(rounds.at(-1) as Step)))}`,
  );
  const nowMs = 2 * COARSE_SPAN_MS;
  const before = usedBytes();
  const store = aWeek(rounds, nowMs);
  print(`in memory: ${mebibytes(usedBytes() - before)}`);
  await measureStorage(store);
  const context = { store, view, nowMs, caller: OWN_CALLER, isStored: true };
  const usage = (scope: UsageScope) => (rangeMs: number) =>
    usageSamples(context, { scope, rangeMs, members: 5 });
  const queries = {
    'cluster, by node': usage({ kind: 'cluster' }),
    'stack, by service': usage({ kind: 'stack', name: 'stack7' }),
    'service, by task': usage({ kind: 'service', id: idOf('s', 7) }),
    'node, by task': usage({ kind: 'node', id: idOf('n', 7) }),
    traffic: (rangeMs: number) => trafficSamples(context, { serviceId: idOf('s', 7), rangeMs }),
  };
  const rows = [['query', 'an hour', 'a week', 'answer']];
  for (const [name, query] of Object.entries(queries)) {
    const times = [];
    for (const rangeMs of [FINE_SPAN_MS, COARSE_SPAN_MS])
      times.push(await median(() => JSON.stringify(query(rangeMs))));
    rows.push([name, ...times, `${Math.round(JSON.stringify(query(FINE_SPAN_MS)).length / 1_024)} KiB`]);
  }
  print();
  printTable(rows);
}

await (process.argv[2] === 'nodes' ? playNodes() : main());
