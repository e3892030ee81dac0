import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { systemClock } from '../../../../src/base/clock.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import type { PortConfig } from '../../../../src/model/spec.ts';
import {
  ACCEPT_WAIT_MS,
  LISTEN_WAIT_MS,
  parseListeners,
  readListeners,
  TaskSockets,
} from '../../../../src/worker/tasks/listening-sockets.ts';
import { readCpuWaitMs } from '../../../../src/worker/tasks/cpu-wait.ts';
import type { RuntimeTaskState } from '../../../../src/worker/types.ts';
import { waitFor } from '../../../support/wait.ts';
import { noAssignments } from '../../../../src/worker/core/assignments.ts';
import type { WorkerEvent } from '../../../../src/worker/core/local-task.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import { OperationRunner } from '../../../../src/worker/operations.ts';
import { FakeRuntime, noTaskNetworks } from '../../../support/fakes/runtime.ts';
import { makeTask, plainDescription, plainSetup } from '../../../support/fixtures/worker.ts';

const noWait = async () => 0;
const missingOf = ({ missing }) => missing;
const HEAD = '  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid';

test('listening sockets and their accept queues are parsed from /proc', () => {
  const text = [
    HEAD,
    '   0: 0100007F:1F90 00000000:0000 0A 00000000:00000003 00:00000000 00000000     0',
    '   1: 0100007F:1F90 0100007F:A2C4 01 00000000:00000000 00:00000000 00000000     0',
    '   2: 00000000000000000000000000000000:0050 00000000000000000000000000000000:0000 0A 00000000:00000000 00:0',
  ].join('\n');
  assert.deepEqual(
    [...parseListeners(text)],
    [
      [8080, 3],
      [80, 0],
    ],
  );
});

test('this process is seen to listen', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  t.after(() => server.close());
  const port = await waitFor('a port', () => {
    const address = server.address();
    return typeof address === 'object' ? address?.port : undefined;
  });
  if (process.platform === 'linux') assert.equal((await readListeners(process.pid))?.get(port), 0);
});

const tcp = (targetPort: number): PortConfig => ({
  protocol: 'tcp',
  targetPort,
  publishedPort: 8_000 + targetPort,
  publishMode: 'ingress',
});
const running = (ports: RuntimeTaskState['ports'] = []): RuntimeTaskState => ({
  taskId: makeTask().id,
  phase: 'running',
  container: { containerId: 'c', pid: 7 },
  ports,
  error: '',
});

test('a task is waited for until it listens on each port, a process on the ports it was given', async () => {
  const tables = [
    new Map([[80, 0]]),
    new Map([[80, 0]]),
    new Map([
      [80, 0],
      [81, 0],
    ]),
  ]; // prettier-ignore
  const read = (): Promise<Map<number, number>> =>
    Promise.resolve(
      tables.length > 1 ? (tables.shift() as Map<number, number>) : (tables[0] as Map<number, number>),
    );
  const { signal } = new AbortController();
  const sockets = new TaskSockets(read, systemClock(), noWait);
  assert.deepEqual(
    await sockets
      .listening(makeTask({ endpointPorts: [tcp(80), tcp(81)] }), running(), signal)
      .then(missingOf),
    [],
  );
  assert.equal(tables.length, 1);
  const spec = { ...makeTask().spec, runtime: 'process' as const };
  const given = running([{ protocol: 'tcp', targetPort: 5_000, hostPort: 81 }]);
  assert.deepEqual(
    await sockets.listening(makeTask({ spec, endpointPorts: [tcp(5_000)] }), given, signal).then(missingOf),
    [],
  );
});

test('the waits end on a timeout, when the process exits, and if its sockets cannot be read', async () => {
  const clock = new ManualClock();
  const { signal } = new AbortController();
  const task = makeTask({ endpointPorts: [tcp(80)] });
  const busy = new TaskSockets(() => Promise.resolve(new Map([[80, 2]])), clock, noWait);
  const none = new TaskSockets(() => Promise.resolve(new Map()), clock, noWait);
  for (const [wait, limitMs] of [
    [busy.accepted(task, running(), signal), ACCEPT_WAIT_MS],
    [none.listening(task, running(), signal).then(missingOf), LISTEN_WAIT_MS],
  ] as const) {
    let ended = false;
    const left = wait.then((ports) => {
      ended = true;
      return ports;
    });
    for (let passedMs = 0; !ended; passedMs += 250) {
      assert.ok(passedMs <= limitMs + 1_000);
      await new Promise((resolve) => setImmediate(resolve));
      clock.advance(250);
    }
    assert.deepEqual(await left, [80]);
  }
  const blind = new TaskSockets(() => Promise.resolve(null), clock, noWait);
  assert.deepEqual(await blind.listening(task, running(), signal).then(missingOf), []);
  assert.deepEqual(await none.listening(task, { ...running(), phase: 'exited' }, signal).then(missingOf), []);
});

for (const [share, expected] of [
  [0.1, [81]],
  [0.9, [80, 81]],
] as const)
  test(`a task that waits for a processor ${share} of the time gets another round for port ${expected.join()}`, async () => {
    const clock = new ManualClock();
    const runtime = new FakeRuntime({ clock });
    const task = makeTask({
      spec: { runtime: 'docker' },
      endpointPorts: [tcp(80), tcp(81), tcp(82)],
      endpointSpec: { mode: 'vip', ports: [], routedPorts: [81, 82] },
    });
    const result = Promise.withResolvers<WorkerEvent>();
    const read = async (): Promise<Map<number, number>> => {
      clock.stall(LISTEN_WAIT_MS);
      return new Map([[82, 0]]);
    };
    const runner = new OperationRunner({
      runtimes: [runtime],
      networks: noTaskNetworks,
      clock,
      random: seededRandom(1),
      log: silentLogger,
      nodeAddress: '',
      hostname: '',
      platform: () => plainDescription.platform,
      sockets: new TaskSockets(read, clock, async () => 60_000 + share * clock.monotonicMs()),
      assignments: () => noAssignments().tables,
      applyProbes: (_runtime, _id, seen) => seen,
      dispatch: result.resolve,
    });
    const { signal } = new AbortController();
    await runtime.create(task, plainSetup, signal);
    await runtime.start(task.id, signal);
    runner.run({ kind: 'run', operation: 'listen', taskId: task.id, task, runtime: runtime.kind });
    assert.partialDeepStrictEqual(await result.promise, {
      observed: { note: 'nothing listens on port 80, 81' },
    });
    const event = await result.promise;
    assert.deepEqual(event.kind === 'done' && event.observed?.closedPorts, expected);
  });

test('the wait for a processor is read from /proc, and is 0 for a missing process', async () => {
  assert.equal((await readCpuWaitMs(process.pid)) > 0, existsSync('/proc/self/schedstat'));
  assert.equal(await readCpuWaitMs(0), 0);
});
