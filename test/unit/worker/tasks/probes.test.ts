import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { createServer as createTcpServer, type AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';
import * as fc from 'fast-check';
import { systemClock, type Timer } from '../../../../src/base/clock.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import type { TaskId } from '../../../../src/model/ids.ts';
import type { Probe, ProbeAction, Probes } from '../../../../src/model/spec.ts';
import type { Observation } from '../../../../src/worker/core/local-task.ts';
import {
  afterProbe,
  dueProbes,
  initialProbes,
  probeHealth,
  PROBE_FAILURES,
  PROBE_INTERVAL_MS,
  type ProbeKind,
  type ProbesState,
} from '../../../../src/worker/core/probes.ts';
import { runProbe } from '../../../../src/worker/tasks/probe-actions.ts';
import { TaskProbes } from '../../../../src/worker/tasks/probes.ts';
import { FakeRuntime } from '../../../support/fakes/runtime.ts';
import { waitFor } from '../../../support/wait.ts';
import { makeTask, plainSetup } from '../../../support/fixtures/worker.ts';

const tcp: Probe = { action: { kind: 'tcp', port: 80 } };
const after = (state: ProbesState, kind: ProbeKind, passed: boolean, nowMs = 0): ProbesState =>
  afterProbe(state, kind, { passed, output: 'port 80: refused' }, { startedAtMs: nowMs, nowMs });
const healthOf = (state: ProbesState): string => probeHealth(state).health;

test('the startup probe blocks the other probes, and fails the task when it fails', () => {
  const probes: Probes = { startup: { ...tcp, failureThreshold: 2 }, readiness: tcp, liveness: tcp };
  const first = initialProbes(probes, 100);
  assert.deepEqual(dueProbes(first, 100), { due: ['startup'], nextAtMs: null });
  assert.equal(healthOf(first), 'starting');
  const failedOnce = after(first, 'startup', false, 100);
  assert.equal(healthOf(failedOnce), 'starting');
  assert.deepEqual(probeHealth(after(failedOnce, 'startup', false)), {
    health: 'unhealthy',
    reason: 'startup probe failed: port 80: refused',
  });
  const up = after(failedOnce, 'startup', true, 200);
  assert.deepEqual(dueProbes(up, 200).due, ['readiness', 'liveness']);
  assert.equal(healthOf(up), 'starting');
  assert.equal(healthOf(after(up, 'readiness', true)), 'healthy');
});

test('readiness follows its thresholds, and the task keeps running', () => {
  const readiness = { ...tcp, successThreshold: 2, initialDelayMs: 50 };
  let state = initialProbes({ readiness }, 0);
  assert.deepEqual(dueProbes(state, 0), { due: [], nextAtMs: 50 });
  const seen: string[] = [];
  const results = [true, false, true, true, false, false, true, false, false, false, true, true];
  for (const passed of results) {
    state = after(state, 'readiness', passed);
    seen.push(healthOf(state));
  }
  const [starting, healthy, unready] = ['starting', 'healthy', 'unready'];
  assert.deepEqual(seen, [
    ...[starting, starting, starting, healthy, healthy, healthy],
    ...[healthy, healthy, healthy, unready, unready, healthy],
  ]);
  assert.equal(dueProbes(state, 0).nextAtMs, PROBE_INTERVAL_MS);
});

test('for any results, a verdict changes only at its threshold', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.boolean(), { maxLength: 60 }),
      fc.integer({ min: 1, max: 5 }),
      (results, failureThreshold) => {
        let state = initialProbes({ liveness: { ...tcp, failureThreshold } }, 0);
        for (const [index, passed] of results.entries()) {
          state = after(state, 'liveness', passed);
          const inARow = results
            .slice(0, index + 1)
            .reverse()
            .findIndex(Boolean);
          if (healthOf(state) !== 'unhealthy')
            assert.ok(inARow < failureThreshold || index + 1 < failureThreshold);
          else return;
        }
      },
    ),
  );
});

async function listen(t: TestContext, answer: (path: string) => number | null): Promise<number> {
  const server = createServer((request, response) => {
    const status = answer(request.url ?? '');
    if (status !== null)
      response.writeHead(status, { 'x-name': request.headers['x-name'] ?? '' }).end('text');
  });
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
  t.after(() => {
    server.closeAllConnections();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

async function startedTask(runtime: FakeRuntime, probes?: Probes): Promise<TaskId> {
  const task = makeTask(probes === undefined ? {} : { container: { probes } });
  const signal = AbortSignal.timeout(30_000);
  await runtime.create(task, plainSetup, signal);
  await runtime.start(task.id, signal);
  return task.id;
}

test('http, tcp and exec probes; one that hangs is aborted and reported', async (t) => {
  const port = await listen(t, (path) => (path === '/hang' ? null : Number(path.slice(1))));
  const closed = createTcpServer();
  await new Promise<void>((resolve) => void closed.listen(0, '127.0.0.1', resolve));
  const free = (closed.address() as AddressInfo).port;
  await new Promise((resolve) => closed.close(resolve));
  const runtime = new FakeRuntime({ clock: systemClock() });
  const taskId = await startedTask(runtime);
  const run = async (action: ProbeAction, timeoutMs = 30_000): Promise<string> => {
    const probe = { action, timeoutMs };
    return (await runProbe(runtime, taskId, probe, systemClock(), new AbortController().signal)).output;
  };
  assert.equal(await run({ kind: 'http', port, path: '/204' }), '');
  assert.equal(await run({ kind: 'http', port, path: '/503' }), `GET :${port}/503: answered 503`);
  assert.equal(await run({ kind: 'http', port, path: '/503', statusMin: 500, statusMax: 599 }), '');
  assert.equal(await run({ kind: 'http', port, path: '/hang' }, 50), `GET :${port}/hang: no answer in 50 ms`);
  assert.equal(await run({ kind: 'tcp', port }), '');
  assert.match(await run({ kind: 'tcp', port: free }), /^port \d+: .*ECONNREFUSED/);
  assert.equal(await run({ kind: 'exec', command: ['true'] }), '');
  runtime.hang('open');
  assert.equal(
    await run({ kind: 'exec', command: ['pg_isready', '-q'] }, 50),
    'pg_isready -q: no answer in 50 ms',
  );
  const isOutage = async (action: ProbeAction): Promise<boolean | undefined> =>
    (await runProbe(runtime, taskId, { action, timeoutMs: 50 }, systemClock(), t.signal)).isOutage;
  assert.equal(await isOutage({ kind: 'exec', command: ['true'] }), true);
  assert.equal(await isOutage({ kind: 'http', port, path: '/hang' }), undefined);
  runtime.unhang();
});

test('probes that a hung engine cannot run leave a ready task as it is', () => {
  let state = after(initialProbes({ readiness: tcp, liveness: tcp }, 0), 'readiness', true);
  const result = { passed: false, output: 'no answer', isOutage: true };
  for (let nowMs = 0; nowMs <= PROBE_FAILURES; nowMs++)
    for (const kind of ['readiness', 'liveness'] as const)
      state = afterProbe(state, kind, result, { startedAtMs: nowMs, nowMs });
  assert.equal(healthOf(state), 'healthy');
});

test('the worker merges probe results into observations, and stops the probes with the task', async (t) => {
  let status = 503;
  let requests = 0;
  const port = await listen(t, () => {
    requests += 1;
    return status;
  });
  const probes: Probes = { readiness: { action: { kind: 'http', port }, intervalMs: 1_000, timeoutMs: 1e9 } };
  let [timers, endedRuns] = [0, 0];
  const clock = new (class extends ManualClock {
    override setTimer(delayMs: number, callback: () => void): Timer {
      timers += 1;
      // A run ends by setting the timer of the next one.
      if (delayMs === 1_000) endedRuns += 1;
      return super.setTimer(delayMs, callback);
    }
  })(0);
  const runtime = new FakeRuntime({ clock });
  const taskId = await startedTask(runtime, probes);
  let changes = 0;
  const watch = new TaskProbes({
    clock,
    specOf: () => makeTask({ container: { probes } }).spec,
    hasStarted: () => false,
    changed: () => (changes += 1),
  });
  t.after(() => watch.stop());
  const look = async (): Promise<Observation | null> =>
    watch.apply(runtime, taskId, await runtime.inspect(taskId, AbortSignal.timeout(30_000)));
  // The clock moves only between runs. One that outlasted its interval would be followed by the next at once.
  const nextProbe = async (): Promise<void> => {
    const before = endedRuns;
    clock.advance(1_000);
    await waitFor('the next probe', () => endedRuns > before);
  };
  assert.equal((await look())?.health, 'starting');
  await waitFor('the first probe', () => endedRuns === 1);
  for (let i = 1; i < PROBE_FAILURES; i++) await nextProbe();
  assert.deepEqual([requests, changes], [PROBE_FAILURES, 1]);
  const { health, reason } = (await look()) ?? {};
  assert.deepEqual([health, reason], ['unready', `not ready: GET :${port}/: answered 503`]);
  status = 200;
  await nextProbe();
  assert.equal((await look())?.health, 'healthy');
  runtime.exit(taskId, 0);
  assert.equal((await look())?.phase, 'exited');
  const before = timers;
  clock.advance(10_000);
  await new Promise((resolve) => setImmediate(resolve));
  // A run that began would have set the timer of its timeout.
  assert.deepEqual([requests, timers], [PROBE_FAILURES + 1, before]);
});
