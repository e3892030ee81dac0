/** Hooks, the probes of sidecars, gRPC probes, and ports that are chosen before a task is created. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import type { Observation } from '../../../../src/worker/core/local-task.ts';
import { type ContainerHealth, withHealth } from '../../../../src/worker/core/pod-checks.ts';
import { concealedHookFailure } from '../../../../src/worker/core/variables/messages.ts';
import { MASK } from '../../../../src/model/access/masks.ts';
import { checkGrpcHealth } from '../../../../src/worker/tasks/grpc-health.ts';
import { GRACE_AFTER_HOOK_MIN_MS, runBackupHooks, StopHooks } from '../../../../src/worker/tasks/hooks.ts';
import { NodePorts } from '../../../../src/worker/tasks/node-ports.ts';
import { TaskProbes } from '../../../../src/worker/tasks/probes.ts';
import type { GraceOf, Runtime } from '../../../../src/worker/types.ts';
import { FakeRuntime } from '../../../support/fakes/runtime.ts';
import { freshTaskId, makeTask, plainSetup } from '../../../support/fixtures/worker.ts';

const { signal } = new AbortController();
const container = { containerId: 'c', pid: 1 };
const running = { taskId: freshTaskId(), phase: 'running', container, ports: [], error: '' } as const;

test('a task starts once its start hook has ended; a restarted worker repeats it only until the task has run', async () => {
  const clock = new ManualClock(0);
  const runtime = new FakeRuntime({ clock });
  const { spec } = makeTask({ container: { hooks: { postStart: { kind: 'sleep', durationMs: 500 } } } });
  const worker = (hasStarted: boolean): (() => Observation['health']) => {
    const probes = new TaskProbes({
      clock,
      specOf: () => spec,
      hasStarted: () => hasStarted,
      changed: () => {},
    });
    return () => probes.apply(runtime, running.taskId, running)?.health;
  };
  const health = worker(false);
  assert.equal(health(), 'starting');
  clock.advance(500);
  await setImmediate();
  assert.equal(health(), undefined);
  assert.deepEqual([worker(false)(), worker(true)()], ['starting', undefined]);
});

test('a stop hook delays the signal, counts against the grace period, and cannot outlast it', async () => {
  for (const [durationMs, takesMs, leftMs] of [
    [3_000, 3_000, 7_000],
    [60_000, 10_000, GRACE_AFTER_HOOK_MIN_MS],
  ] as const) {
    const clock = new ManualClock(0);
    const task = makeTask({
      container: { stopGraceMs: 10_000, hooks: { preStop: { kind: 'sleep', durationMs } } },
    });
    const graces: unknown[] = [];
    const runtime = Object.assign(new FakeRuntime({ clock }), {
      inspect: () => Promise.resolve(running),
      stop: async (_id: string, _signal: AbortSignal, graceOf?: GraceOf) =>
        void graces.push(await graceOf?.('')),
    });
    const hooks = new StopHooks({ clock, log: silentLogger });
    const stopped = hooks.stop(runtime, task, signal);
    await setImmediate();
    assert.equal(graces.length, 0);
    clock.advance(takesMs);
    await stopped;
    await hooks.stop(runtime, task, signal);
    assert.deepEqual(graces, [leftMs, leftMs]);
  }
});

test("a command's timeout replaces the grace period of the main container", async () => {
  const clock = new ManualClock(0);
  const graces: unknown[] = [];
  const runtime = Object.assign(new FakeRuntime({ clock }), {
    stop: async (_id: string, _signal: AbortSignal, graceOf?: GraceOf) =>
      void graces.push(await graceOf?.(''), await graceOf?.('proxy')),
  });
  await new StopHooks({ clock, log: silentLogger }).stop(runtime, makeTask({}), signal, 0);
  assert.deepEqual(graces, [0, undefined]);
});

test("a sidecar's start gates the next container, its readiness the task, and its liveness fails the task", () => {
  const sidecar = (health: ContainerHealth['health'], isStarted: boolean, reason = ''): ContainerHealth[] => [
    { name: 'proxy', health, isStarted, reason, hasProbes: true },
  ];
  const early: Observation = { ...running, main: 'created', needs: 'start' };
  assert.deepEqual(withHealth(early, sidecar('starting', false)), {
    ...running,
    main: 'created',
    waitsFor: 'sidecar proxy',
  });
  assert.deepEqual(withHealth(early, sidecar('unready', true)), early);
  assert.equal(withHealth(running, sidecar('unready', true, 'not ready')).reason, 'sidecar proxy: not ready');
  assert.deepEqual(withHealth(running, sidecar('healthy', true)), running);
  const { health, needs } = withHealth(early, sidecar('unhealthy', true));
  assert.deepEqual([health, needs], ['unhealthy', undefined]);
});

test('a gRPC probe passes only for SERVING', async (t) => {
  const server = createHttp2Server((request, response) => {
    void request.toArray().then((chunks) => {
      const service = Buffer.concat(chunks as Buffer[])
        .subarray(7)
        .toString();
      if (service !== 'web') response.addTrailers({ 'grpc-status': service === 'missing' ? '5' : '0' });
      response.end(Buffer.from([0, 0, 0, 0, 2, 8, service === 'down' ? 2 : 1]));
    });
  }).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const address = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const results = await Promise.all(
    ['', 'down', 'missing', 'web'].map((name) => checkGrpcHealth(address, name, signal)),
  );
  assert.deepEqual(results, [
    '',
    'answered NOT_SERVING',
    'the server does not know this service',
    'the response is not gRPC',
  ]);
  await new Promise((resolve) => server.close(resolve));
  assert.match(await checkGrpcHealth(address, '', signal), /ECONNREFUSED/);
});

test('a chosen port stays with a task that exists, and one that was taken meanwhile is a conflict', async (t) => {
  const port = {
    protocol: 'tcp',
    targetPort: 1,
    publishedPort: 0,
    publishMode: 'host',
    dynamic: true,
  } as const;
  const task = makeTask({ endpointPorts: [port] });
  const fake = new FakeRuntime({ clock: new ManualClock(0) });
  const chosen = await new NodePorts(seededRandom(1), () => [task]).choose(fake, task, false, signal);
  await fake.create(task, plainSetup, signal);
  const runtime: Runtime = Object.assign(fake, {
    inspect: () => Promise.resolve({ ...running, phase: 'created' as const, ports: chosen }),
  });
  const restarted = new NodePorts(seededRandom(2), () => [task]);
  assert.deepEqual(await restarted.choose(runtime, task, false, signal), chosen);
  const other = createServer().listen(chosen[0]?.hostPort, '127.0.0.1');
  t.after(() => other.close());
  await once(other, 'listening');
  await assert.rejects(restarted.start(runtime, task, signal), { code: 'CONFLICT' });
});

test("a backup hook's failure has no variable's value, and no output if that could quote a secret file", () => {
  const shown = (container: object): string =>
    concealedHookFailure('dump: exit code 1, bad swordfish', makeTask({ container }).spec, {
      secret: new Map(),
      config: new Map(),
    });
  assert.equal(shown({ env: ['A=swordfish'] }), `dump: exit code 1, bad ${MASK}`);
  assert.equal(shown({ secrets: [{ id: 's' }] }), `dump: exit code 1, ${MASK}`);
});

test("a backup hook's failure hides all of a secret that contains another variable's value", () => {
  const url = 'pg://alice:swordfish@db';
  const container: object = { env: ['USER=alice'], secrets: [{ id: 's', variable: true }] };
  const tables = { secret: new Map([['s', { data: btoa(url) }]]), config: new Map() };
  assert.equal(
    concealedHookFailure(`dump: exit code 1, bad ${url}`, makeTask({ container }).spec, tables as never),
    `dump: exit code 1, bad ${MASK}`,
  );
});

test('a backup hook whose container is not running has not passed', async () => {
  const clock = new ManualClock(0);
  const action = { kind: 'sleep', durationMs: 1 } as const;
  const task = makeTask({ container: { hooks: { preBackup: action, postBackup: action } } });
  const runtime = Object.assign(new FakeRuntime({ clock }), {
    inspect: () => Promise.resolve({ ...running, running: ['sidecar'] }),
  });
  const run = { runtime, taskId: task.id, clock, signal };
  assert.equal(await runBackupHooks(task, 'preBackup', run), null);
  assert.match(String(await runBackupHooks(task, 'postBackup', run)), /post_backup hook has not passed/);
});
