/**
 * The history: the cost of recording, its size, and the time to answer for a past moment. The target is one second with
 * 10,000 tasks and a million changes.
 *
 * `npm run bench -- history [--tasks 10000] [--changes 1000000] [--batch 100]`. Needs only Node. It runs a
 * manager's state machine and history in this process, without Raft or HTTP, and replaces tasks as rolling updates do.
 */
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setImmediate } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { ManualClock } from '../../test/support/fakes/manual-clock.ts';
import { silentLogger } from '../../src/base/log.ts';
import { seededRandom } from '../../test/support/fakes/seeded-random.ts';
import { listServices, listTasks } from '../../src/manager/api/services.ts';
import { deriveEvents } from '../../src/manager/records/events/core/derive.ts';
import { History } from '../../src/manager/records/history/history.ts';
import type { Action } from '../../src/manager/state/actions.ts';
import { Store } from '../../src/manager/state/store.ts';
import { newId, type NodeId, type TaskId } from '../../src/model/ids.ts';
import { Sealer } from '../../src/raft/storage/encryption.ts';
import { aCluster, aNode, aService, aTask } from '../../test/support/fixtures/builders.ts';
import { print, printHeading } from '../lib/results.ts';

const { values } = parseArgs({
  options: {
    tasks: { type: 'string', default: '10000' },
    changes: { type: 'string', default: '1000000' },
    batch: { type: 'string', default: '100' },
  },
});
const [tasks, changes, batch] = [Number(values.tasks), Number(values.changes), Number(values.batch)];
const [SERVICES, NODES, MOMENTS] = [100, 100, 10];
const START_MS = Date.UTC(2026, 0, 1);
/** The changes are spread over six days. */
const ENTRY_MS = Math.floor((6 * 86_400_000 * batch) / changes);
const { signal } = new AbortController();

/** Each task is created, assigned, reported as running, shut down and deleted. */
function* entries(): Generator<Action[]> {
  const random = seededRandom(1);
  const services = Array.from({ length: SERVICES }, (_, at) => aService(`service-${at}`));
  yield [
    { kind: 'create', table: 'cluster', object: aCluster() },
    ...Array.from(
      { length: NODES },
      (_, at): Action => ({ kind: 'create', table: 'node', object: aNode(`node-${at}`) }),
    ),
    ...services.map((object): Action => ({ kind: 'create', table: 'service', object })),
  ];
  const current = new Map<number, TaskId>();
  for (let first = 0; ; first = (first + batch) % tasks) {
    const made = Array.from({ length: batch }, (_, at) => {
      const place = first + at;
      const id = newId<TaskId>(random);
      const old = current.get(place);
      current.set(place, id);
      return { id, old, place, nodeId: `node-${place % NODES}` as NodeId };
    });
    yield made.map(({ id, place }) => {
      const service = services[Math.floor((place * SERVICES) / tasks) % SERVICES] ?? aService('');
      const object = aTask(id, service.id, 'new', { slot: place + 1, nodeId: '', spec: service.spec.task });
      return { kind: 'create', table: 'task', object };
    });
    yield made.map(({ id, nodeId }) => ({ kind: 'patch-task', id, patch: { nodeId }, expect: null }));
    yield made.map(({ id, nodeId, place }) => {
      const container = { containerId: newId(random) + newId(random), pid: place };
      const status = { state: 'running', at: START_MS, message: 'started', error: '', container } as const;
      return { kind: 'report-task', id, nodeId, status };
    });
    const ended = made.flatMap(({ old }) => old ?? []);
    yield ended.map((id) => ({ kind: 'patch-task', id, patch: { desiredState: 'shutdown' }, expect: null }));
    yield ended.map((id) => ({ kind: 'delete', table: 'task', id, expect: null }));
  }
}

/** Applies the changes. Returns the CPU time per change, and the part of it within `applied`, in microseconds. */
async function applyAll(store: Store, clock: ManualClock, history: History | null) {
  const cpu = process.cpuUsage();
  let [count, inlineMs] = [0, 0];
  for (const actions of entries()) {
    if (count >= changes) break;
    clock.advance(ENTRY_MS);
    const applied = store.apply(store.index + 1, { at: clock.nowMs(), actions });
    count += applied.changes.length;
    const beganMs = performance.now();
    history?.applied(applied.changes, clock.nowMs());
    inlineMs += performance.now() - beganMs;
    // A cluster does not outrun its disk for long.
    await (store.index % 20 === 0
      ? history?.read({ limit: 0, after: history.head() }, signal)
      : setImmediate());
  }
  const { user, system } = process.cpuUsage(cpu);
  return { cpuUs: (user + system) / count, inlineUs: (inlineMs * 1_000) / count };
}

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

function heapMiB(): number {
  collectGarbage();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return (heapUsed + arrayBuffers) / 2 ** 20;
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const beganMs = performance.now();
  await work();
  return Math.round(performance.now() - beganMs);
}

printHeading(`history: ${tasks.toLocaleString('en')} tasks, ${changes.toLocaleString('en')} changes`);
const store = new Store();
const plain = await applyAll(store, new ManualClock(START_MS), null);
const plainHeap = heapMiB();
store.load(new Store().contents());

const directory = mkdtempSync(join(tmpdir(), 'swarmd-history-'));
const clock = new ManualClock(START_MS);
const dependencies = { view: store, clock, log: silentLogger, deriveEvents, peers: () => [] };
const history = await History.open({ directory, memberId: 1, cipher: new Sealer() }, dependencies);
try {
  const stalls = monitorEventLoopDelay();
  stalls.enable();
  const { cpuUs, inlineUs } = await applyAll(store, clock, history);
  await history.spans();
  stalls.disable();
  const sizes = readdirSync(directory).map((name) => statSync(join(directory, name)).size);
  const bytes = sizes.reduce((sum, size) => sum + size);
  print(`CPU per change: ${plain.cpuUs.toFixed(1)} µs without the history, ${cpuUs.toFixed(1)} µs with it`);
  print(
    `of that in the apply path: ${inlineUs.toFixed(1)} µs; longest stall ${Math.round(stalls.max / 1e6)} ms`,
  );
  print(
    `disk: ${(bytes / 2 ** 20).toFixed(1)} MiB in ${sizes.length - 1} segments, ${Math.round(bytes / changes)} bytes per change`,
  );
  print(`heap: ${plainHeap.toFixed(1)} MiB without the history, ${heapMiB().toFixed(1)} MiB with it`);

  const tookMs: number[] = [];
  for (let moment = 1; moment <= MOMENTS; moment++) {
    const atMs = START_MS + ((clock.nowMs() - START_MS) * moment) / MOMENTS;
    const ask = async (): Promise<unknown> => {
      const view = await history.viewAt(atMs, signal);
      const all = { service: null, node: null, stack: null };
      const context = { view, nowMs: () => atMs };
      return JSON.stringify([listServices(context, null), listTasks(context, all)]);
    };
    tookMs.push(await timed(ask));
  }
  print(
    `all services and tasks at ${MOMENTS} moments: ${tookMs.join(', ')} ms; the slowest ${Math.max(...tookMs)} ms`,
  );
  const search = (about: string) => timed(() => history.read({ about: [about], limit: changes }, signal));
  print(
    `all events of one service: ${await search('service-7')} ms; of one node: ${await search('node-7')} ms`,
  );
} finally {
  await history.stop();
  rmSync(directory, { recursive: true });
}
