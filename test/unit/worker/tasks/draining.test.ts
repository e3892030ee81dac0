import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { silentLogger } from '../../../../src/base/log.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import type { Task } from '../../../../src/model/objects.ts';
import { noAssignments } from '../../../../src/worker/core/assignments.ts';
import { operationConcurrencyMax, OperationRunner } from '../../../../src/worker/operations.ts';
import {
  type OpenConnection,
  readConnections,
  RequestDrain,
  routerConnectionCheck,
} from '../../../../src/worker/tasks/draining.ts';
import type { RuntimeTaskState } from '../../../../src/worker/types.ts';
import { FakeRuntime, noTaskNetworks } from '../../../support/fakes/runtime.ts';
import { network, service } from '../../../support/fixtures/routing.ts';
import { makeTask, plainDescription, plainSetup } from '../../../support/fixtures/worker.ts';
import { waitFor } from '../../../support/wait.ts';
import { DRAIN_MS } from '../../../../src/worker/core/local-task.ts';

for (const host of ['127.0.0.1', undefined]) {
  test(`a connection to ${host ?? 'all addresses'} is seen with its peer until the peer closes it`, async (t) => {
    const server = createServer({ allowHalfOpen: true }, (socket) => t.after(() => socket.destroy()));
    t.after(() => server.close());
    await once(server.listen({ port: 0, host }), 'listening');
    const { port } = server.address() as AddressInfo;
    const seen = async (): Promise<string> =>
      (await readConnections(process.pid))
        .flatMap(({ localPort, peer }) => (localPort === port ? [peer] : []))
        .join();
    const client = connect({ port, host: '127.0.0.1', localAddress: '127.0.0.2' });
    await waitFor('the connection', async () => (await seen()) === '127.0.0.2');
    client.end();
    await waitFor('its end', async () => (await seen()) === '');
  });
}

test('on the ingress network only nodes count as routers; behind a mapped port everybody does', () => {
  const ingress = network('ingress', 4096, { ingress: true, peerList: [['192.0.2.2', '10.16.0.3/24']] });
  const networks = new Map([[ingress.id, ingress]]);
  const parts = { networks: [{ networkId: ingress.id, address: '10.16.0.9/24', aliases: [] }] };
  const connections = [
    { localPort: 80, peer: '10.16.0.3' },
    { localPort: 80, peer: '10.16.1.7' },
    { localPort: 81, peer: '10.16.0.3' },
    { localPort: 20_001, peer: '127.0.0.1' },
  ];
  const mapped = { ports: [{ protocol: 'tcp', targetPort: 80, hostPort: 20_001 }] } as const;
  const counted = (task: Task, state: Parameters<typeof routerConnectionCheck>[1]): boolean[] =>
    connections.map(routerConnectionCheck(task, state, [80], networks));
  const container = makeTask({ ...parts, spec: { runtime: 'docker' } });
  assert.deepEqual(counted(container, { ports: [] }), [true, false, false, false]);
  assert.deepEqual(counted(container, mapped), [true, true, false, false]);
  assert.deepEqual(counted(makeTask({ spec: { runtime: 'process' } }), mapped), [false, false, false, true]);
});

test('a stop waits for requests to its own task only, and for the drain time at most', async () => {
  const clock = new ManualClock();
  const runtime = new FakeRuntime({ clock });
  const stopping = (port: number): Task =>
    makeTask({
      desiredState: 'shutdown',
      endpointPorts: [{ protocol: 'tcp', targetPort: port, publishedPort: 0, publishMode: 'ingress' }],
      endpointSpec: { mode: 'vip', ports: [], routedPorts: [port] },
    });
  const hanging = Array.from({ length: operationConcurrencyMax.stop }, () => stopping(80));
  const [slow, idle] = [stopping(81), stopping(82)];
  const restarting = { ...stopping(81), desiredState: 'running' };
  const status = { ...restarting.status, state: 'running', members: [{ name: '', state: 'waiting' }] };
  const tasks = [...hanging, slow, restarting, idle];
  // Longer than the timeout of a stop.
  const record = { ...service('web'), draining: { ports: [], drainMs: 600_000 } };
  let open: OpenConnection[] = [80, 81].map((localPort) => ({ localPort, peer: '' }));
  const outcomes: string[] = [];
  const runner = new OperationRunner({
    runtimes: [runtime],
    networks: noTaskNetworks,
    clock,
    random: seededRandom(1),
    log: silentLogger,
    nodeAddress: '',
    hostname: '',
    platform: () => plainDescription.platform,
    drain: new RequestDrain(
      async () => open,
      async () => null,
      clock,
    ),
    assignments: () => ({
      ...noAssignments().tables,
      service: new Map(tasks.map(({ serviceId }) => [serviceId, record])),
    }),
    localTasks: () => [{ id: restarting.id, task: restarting, status, stopAt: 0 }],
    applyProbes: (_runtime, _id, seen) => seen,
    dispatch: ({ kind }) => void outcomes.push(kind),
  });
  const { signal } = new AbortController();
  for (const task of tasks) {
    await runtime.create(task, plainSetup, signal);
    await runtime.start(task.id, signal);
    runner.run({ kind: 'run', operation: 'stop', taskId: task.id, task, runtime: runtime.kind });
  }
  const stoppedAfter = async (ms: number): Promise<string[]> => {
    clock.advance(ms);
    await setImmediate();
    return runtime.held('exited').toSorted();
  };
  assert.deepEqual(await stoppedAfter(0), [idle.id]);
  open = open.slice(0, 1);
  assert.deepEqual(await stoppedAfter(1_000), [idle.id, slow.id, restarting.id].toSorted());
  assert.equal((await stoppedAfter(598_000)).length, 3);
  assert.equal((await stoppedAfter(1_000)).length, tasks.length);
  assert.deepEqual(new Set(outcomes), new Set(['done']));
});

test("a client of a published port on the task's node does not delay a stop that the service waits for", async () => {
  const ingress = network('ingress', 4096, { ingress: true, peerList: [['192.0.2.2', '10.16.0.3/24']] });
  const [gateway = ''] = ingress.gateway.split('/');
  const task = makeTask({
    spec: { runtime: 'docker' },
    networks: [{ networkId: ingress.id, address: '10.16.0.9/24', aliases: [] }],
    endpointPorts: [{ protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'ingress' }],
  });
  const state = { phase: 'running', container: { pid: process.pid + 1 }, ports: [] } as RuntimeTaskState;
  const draining = { ports: [80], drainMs: 30_000 };
  const stopsAtOnce = async (peer: string, dialedPort: number, isAwaited = true): Promise<boolean> => {
    const clock = new ManualClock();
    const ofHost = { localPort: 40_000, peer: '10.16.0.9', peerPort: dialedPort };
    const read = async (pid) => [pid === process.pid ? ofHost : { localPort: 80, peer, peerPort: 40_000 }];
    const { signal } = new AbortController();
    const finished = new RequestDrain(read, async () => null, clock)
      .finished(task, state, draining, new Map([[ingress.id, ingress]]), () => isAwaited, signal)
      .then(() => true);
    return await Promise.race([finished, setImmediate(false)]);
  };
  assert.equal(await stopsAtOnce(gateway, 22), true);
  assert.equal(await stopsAtOnce(gateway, 80), false, "the node's router is connected");
  assert.equal(await stopsAtOnce('10.16.0.3', 22), false, 'it may be the router of another node');
  assert.equal(await stopsAtOnce(gateway, 22, false), false, 'another task serves');
});

test('a task is idle unless a client is connected, or its sockets cannot be read', async () => {
  const listening = new Map([[80, 0]]);
  for (const [listeners, localPort, isIdle] of [
    [listening, 40_000, true],
    [listening, 80, false],
    [null, 40_000, false],
  ] as const) {
    const clock = new ManualClock();
    const drain = new RequestDrain(
      async () => [{ localPort, peer: '' }],
      async () => listeners,
      clock,
    );
    const state = { phase: 'running', container: { pid: 1 } } as RuntimeTaskState;
    const idle = drain.idle(state, new AbortController().signal).then(() => true);
    assert.equal(await Promise.race([idle, setImmediate(false)]), isIdle);
    clock.advance(DRAIN_MS);
    await idle;
  }
});
