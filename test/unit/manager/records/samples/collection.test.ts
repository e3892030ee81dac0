/** Rounds on a manual clock: the nodes' side, the leader's side, and the copies between managers. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../../../src/base/errors.ts';
import { silentLogger as log } from '../../../../../src/base/log.ts';
import {
  CALLS_PER_ROUND,
  Collector,
  TASKS_PER_ROUND,
} from '../../../../../src/manager/records/samples/collector.ts';
import { Catalog } from '../../../../../src/manager/records/samples/core/catalog.ts';
import { sampleCalls } from '../../../../../src/manager/records/samples/copying.ts';
import { usageSamples } from '../../../../../src/manager/records/samples/core/query.ts';
import { Samples } from '../../../../../src/manager/records/samples/samples.ts';
import { OWN_CALLER } from '../../../../../src/model/access/caller.ts';
import {
  parseReport,
  READS_PER_ROUND_MAX,
  routeRatesBetween,
  usageBetween,
} from '../../../../../src/model/samples/report.ts';
import { NodeSampler } from '../../../../../src/worker/tasks/sampler.ts';
import { aNode, aTask } from '../../../../support/fixtures/builders.ts';
import { aState, change, restart, START_MS } from './sampled-cluster.ts';

const { signal } = new AbortController();

async function pass(clock: ManualClock, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 500) {
    await setImmediate();
    clock.advance(500);
  }
  await setImmediate();
}

/** A task that keeps half a CPU busy. */
function statsOf(clock: ManualClock, taskId: string) {
  return { taskId, cpuNanos: clock.monotonicMs() * 500_000 - START_MS * 500_000, memoryBytes: 100 };
}

describe('counters', () => {
  const reading = (atMs: number, seconds: number, bytes: number) => ({
    atMs,
    counters: { cpuNanos: seconds * 1e9, memoryBytes: 7, network: { receivedBytes: bytes, sentBytes: 0 } },
  });

  it('give no rate without a baseline, after a reset, or over no time', () => {
    assert.deepEqual(usageBetween(reading(0, 1, 10), reading(2_000, 2, 50)), [0.5, 7, 20, 0]);
    assert.deepEqual(usageBetween(undefined, reading(2_000, 2, 50)), [null, 7, null, null]);
    assert.deepEqual(usageBetween(reading(0, 9, 90), reading(2_000, 2, 50)), [null, 7, null, 0]);
    assert.deepEqual(usageBetween(reading(0, 1, 10), reading(1, 2, 50)), [null, 7, null, null]);
  });

  it('of a router that restarted give no rates', () => {
    const routes = (atMs: number, count: number) => ({
      atMs,
      counters: [{ service: 'web', route: 'a/', statuses: [0, 0, 0, 0, count], durations: [count, 0] }],
    });
    assert.deepEqual(routeRatesBetween(routes(0, 2), routes(2_000, 8)), [['web', 'a/', [3, 3, 0]]]);
    assert.deepEqual(routeRatesBetween(routes(0, 8), routes(2_000, 8)), []);
    assert.equal(routeRatesBetween(routes(0, 8), routes(2_000, 2)), null);
  });

  it('are accepted only for the requested tasks, and within bounds', () => {
    const request = { taskIds: ['t'], routesMax: 1 };
    const good = { usage: [1, 2, null, null], routes: [], hasMoreRoutes: false };
    const route = ['web', 'a/', Array(9).fill(1)];
    assert.deepEqual(parseReport(good, request), good);
    for (const over of [
      ...[NaN, Infinity, -1, 1e30, '1'].map((value) => ({ usage: [value, 2, 3, 4] })),
      { usage: Array(8).fill(1) },
      { routes: [route, route] },
      { routes: [['web', 'a/', [1]]] },
      { routes: undefined },
    ])
      assert.equal(parseReport({ ...good, ...over }, request), null, JSON.stringify(over));
  });
});

it('a node with many tasks reads them in turns, and a failed read affects no other', async () => {
  const clock = new ManualClock(START_MS);
  let reads = 0;
  const stats = async (id: string) => {
    reads++;
    if (id === 't0') throw new Error('the engine failed');
    return statsOf(clock, id);
  };
  const sampler = new NodeSampler({ clock, runtimeOf: async () => ({ stats }) });
  const taskIds = Array.from({ length: 2.5 * READS_PER_ROUND_MAX }, (_, n) => `t${n}`);
  let report;
  for (let round = 0; round < 4; round++) {
    reads = 0;
    [report] = await Promise.all([sampler.sample({ taskIds, routesMax: 0 }, signal), pass(clock, 15_000)]);
  }
  assert.equal(reads, READS_PER_ROUND_MAX);
  assert.deepEqual(
    report.usage,
    taskIds.flatMap((id) => (id === 't0' ? [null, null, null, null] : [0.5, 100, null, null])),
  );
});

it('with very many tasks, every other round repeats the usage but not the restarts', async () => {
  const state = aState();
  const ended = Array.from({ length: TASKS_PER_ROUND }, (_, n) => aTask(`old${n}`, 'web', 'shutdown'));
  for (let from = 0; from < ended.length; from += 5_000)
    state.apply(ended.slice(from, from + 5_000).map((object) => ({ kind: 'create', table: 'task', object })));
  let usage = 0;
  const connectionOf = () => ({
    call: async (_method: string, { taskIds }) => ({
      usage: taskIds.flatMap(() => Array(4).fill(usage)),
      routes: null,
    }),
  });
  const clock = new ManualClock(START_MS);
  const collector = new Collector({ view: state.store, catalog: new Catalog(), connectionOf, clock, log });
  const restarts = [{ taskId: 't', serviceId: 'web', nodeId: '', stack: '' }];
  const steps = [];
  for (usage = 1; usage <= 4; usage++) {
    const round = await collector.collect(START_MS + usage, signal);
    steps.push(round.finish(usage === 1 ? [{ logIndex: 1, atMs: START_MS, restarts, marks: [] }] : []));
  }
  assert.deepEqual(
    steps.map(({ startMs, tables }) => [
      startMs - START_MS,
      tables.tasks.values[0],
      tables.restarts.keys.length > 0,
    ]),
    [
      [1, 1, true],
      [2, 1, false],
      [3, 3, false],
      [4, 3, false],
    ],
  );
});

it('the nodes of a large cluster take turns, except one whose tasks have changed', async () => {
  const state = aState();
  const clock = new ManualClock(START_MS);
  for (let n = 2; n < 2 * CALLS_PER_ROUND; n++) {
    state.apply([
      { kind: 'create', table: 'node', object: aNode(`n${n}`) },
      {
        kind: 'create',
        table: 'task',
        object: aTask(`t${n}`, 'web', 'running', { nodeId: `n${n}`, slot: n + 1 }),
      },
    ]);
  }
  let asked: string[] = [];
  const connectionOf = (id: string) => ({
    async call(_method: string, { taskIds }) {
      asked.push(id);
      return { usage: taskIds.flatMap(() => [1, 1, 1, 1]), routes: null };
    },
  });
  const collector = new Collector({ view: state.store, catalog: new Catalog(), connectionOf, clock, log });
  const round = async (): Promise<string[]> => {
    asked = [];
    const [collected] = await Promise.all([collector.collect(START_MS, signal), pass(clock, 2_000)]);
    const { values } = collected.finish([]).tables.tasks;
    assert.deepEqual([...values], Array(4 * (2 * CALLS_PER_ROUND + 1)).fill(1));
    return asked;
  };
  assert.equal((await round()).length, 2 * CALLS_PER_ROUND);
  const [first, second] = [await round(), await round()];
  assert.deepEqual(
    [first.length, new Set([...first, ...second]).size],
    [CALLS_PER_ROUND, 2 * CALLS_PER_ROUND],
  );
  const waiting = second.find((id) => id.startsWith('n'));
  restart(state, `t${waiting.slice(1)}`, 'next');
  assert.deepEqual(new Set(await round()), new Set([...first, waiting]));
});

/** Two managers on one state. Node `a` is current, and `b` a worker of 0.1.0. */
function managers(t: TestContext) {
  const state = aState();
  const clock = new ManualClock(START_MS);
  const sampler = new NodeSampler({
    clock,
    runtimeOf: async () => ({ stats: async (id) => statsOf(clock, id) }),
  });
  const connections = {
    a: { call: (_method: string, request) => sampler.sample(request, signal) },
    b: {
      async call(method: string, ids: string[]) {
        if (method !== 'worker.stats')
          throw new SwarmdError('INVALID_ARGUMENT', 'this node serves no such call');
        return ids.map((id) => statsOf(clock, id));
      },
    },
  };
  const link = { isUp: true };
  const all: Samples[] = [0, 1].map((index) => {
    const directory = mkdtempSync(join(tmpdir(), 'swarmd-samples-'));
    const call = async (method: string, params: unknown) => {
      if (!link.isUp) throw new Error('unreachable');
      return await sampleCalls(all[1 - index], () => {})[method](params, {});
    };
    const peers = () => [{ nodeId: 'other', connect: async () => ({ call }) }];
    const samples = new Samples(
      { directory, cipher: { isSealing: false } },
      { view: state.store, clock, log, peers },
    );
    t.after(() => samples.stop().then(() => rmSync(directory, { recursive: true })));
    return samples;
  });
  state.onApplied = (changes) => {
    for (const samples of all) samples.applied(changes, clock.nowMs());
  };
  const lead = async (index: number): Promise<AbortController> => {
    const term = new AbortController();
    await Promise.all(all.map(({ loaded }) => loaded));
    all[index].collect({ connectionOf: (id) => connections[id] }, term.signal);
    return term;
  };
  const total = (index: number, id: string, rounds: number) =>
    usageSamples(
      { ...all[index], isStored: true, view: state.store, caller: OWN_CALLER, nowMs: clock.nowMs() },
      { scope: { kind: 'node', id }, rangeMs: rounds * 15_000 },
    ).total;
  return { state, clock, link, lead, total };
}

it('a worker of 0.1.0 is sampled through its counters', async (t) => {
  const { clock, lead, total } = managers(t);
  await lead(0);
  await pass(clock, 32_000);
  const { cpu, memoryBytes } = total(1, 'b', 2);
  assert.deepEqual([...cpu, ...memoryBytes], [null, 0.5, 100, 100]);
});

it('a new leader gets the steps that it lacks, and counts each restart once', async (t) => {
  const { state, clock, link, lead, total } = managers(t);
  link.isUp = false;
  const term = await lead(0);
  restart(state, 'web1', 'web3');
  await pass(clock, 17_000);
  restart(state, 'web3', 'web4');
  term.abort();
  link.isUp = true;
  await lead(1);
  await pass(clock, 15_000);
  for (const index of [0, 1]) {
    const { cpu, restarts } = total(index, 'a', 2);
    assert.deepEqual([...cpu, ...restarts], [1, 1, 1, 1]);
  }
});

it('a leader sets no timer until a task runs', async (t) => {
  const { state, clock, lead, total } = managers(t);
  const setTimer = t.mock.method(clock, 'setTimer');
  const { status } = state.store.get('task', 'web1');
  const setState = (id: string, to: string) =>
    change(state, 'task', id, { status: { ...status, state: to } });
  state.apply(['web1', 'web2', 'db1'].map((id) => setState(id, 'starting')));
  await lead(0);
  await pass(clock, 31_000);
  assert.equal(setTimer.mock.callCount(), 0);
  state.apply([setState('web1', 'running')]);
  await pass(clock, 16_000);
  assert.deepEqual(total(0, 'a', 2).cpu, [null, 0.5]);
});
