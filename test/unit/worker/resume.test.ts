/** A worker that starts after a reboot, with and without a leader. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { SwarmdError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { defaultTaskSpec } from '../../../src/model/defaults.ts';
import type { ConfigId, NetworkId, SecretId } from '../../../src/model/ids.ts';
import type { Task, TaskStatus } from '../../../src/model/objects.ts';
import type { RestartPolicy } from '../../../src/model/spec.ts';
import { DEFAULT_RESTART_LABEL } from '../../../src/model/workload/one-shot.ts';
import { Agent } from '../../../src/worker/agent.ts';
import { FIRST_CONTACT_MS } from '../../../src/worker/connection/manager-link.ts';
import { RESUMES_MAX } from '../../../src/worker/core/resume.ts';
import { type StoredWorker, WorkerStore } from '../../../src/worker/store.ts';
import type { RoutingState } from '../../../src/worker/types.ts';
import { FakeManager } from '../../support/fakes/manager.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { FakeRuntime, noTaskNetworks } from '../../support/fakes/runtime.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { makeTask, nodeId, plainDescription, plainSetup } from '../../support/fixtures/worker.ts';

const RUNNING: TaskStatus = { state: 'running', at: 0, message: 'started', error: '' };
const { signal } = new AbortController();

const ran = (parts: Parameters<typeof makeTask>[0] = {}): Task => makeTask({ status: RUNNING, ...parts });
const restart = (policy: Partial<RestartPolicy>): { restart: RestartPolicy } => ({
  restart: { ...defaultTaskSpec.restart, ...policy },
});

class MemoryStore extends WorkerStore {
  readonly #stored: StoredWorker;

  constructor(stored: StoredWorker) {
    super('', silentLogger);
    this.#stored = stored;
  }

  override load(): Promise<StoredWorker> {
    return Promise.resolve(this.#stored);
  }

  override putTask(): void {}
  override removeTask(): void {}
  override putManagers(): void {}
  override putRouting(): void {}
}

interface Rebooted {
  readonly agent: Agent;
  readonly runtime: FakeRuntime;
  readonly manager: FakeManager;
  /** The tasks that have started since the reboot, in order. */
  readonly starts: string[];
  endpoints(): string[];
  pass(durationMs: number): Promise<void>;
}

/** Starts a worker whose `tasks` ran before the reboot. Its manager is down, or answers with `refusal`. */
async function reboot(
  t: TestContext,
  tasks: readonly Task[],
  {
    status = RUNNING,
    refusal,
    beginsAnew,
  }: { status?: TaskStatus; refusal?: SwarmdError; beginsAnew?: true } = {},
): Promise<Rebooted> {
  const clock = new ManualClock();
  const starts: string[] = [];
  const runtime = new FakeRuntime({ clock, onStart: (id) => starts.push(id) });
  for (const task of tasks) {
    await runtime.create(task, plainSetup, signal);
    await runtime.start(task.id, signal);
    runtime.exit(task.id, 255);
  }
  starts.length = 0;
  if (beginsAnew) {
    const inspect = runtime.inspect.bind(runtime);
    runtime.inspect = async (id, until) => {
      const state = await inspect(id, until);
      return state && { ...state, ...(starts.includes(id) ? { phase: 'running' } : { mayBeginAnew: true }) };
    };
    runtime.list = async () =>
      (await Promise.all(tasks.map(({ id }) => runtime.inspect(id, signal)))).filter((one) => one !== null);
    runtime.start = async (id) => void starts.push(id);
  }
  const manager = Object.assign(new FakeManager('m:2377'), { down: true });
  const endpoints = tasks.map(({ id, serviceId, slot, networks }) => {
    return { taskId: id, serviceId, slot, nodeId, nodeAddress: '', networks, ports: [] };
  });
  const services = tasks.map(({ serviceId: id }) => {
    return { id, name: id, stack: '', mode: 'vip' as const, ports: [], virtualIps: [] };
  });
  let routing: RoutingState | undefined;
  const agent = new Agent(
    { nodeId, dataDir: '', nodeAddress: '', hostname: 'w1', initialManagers: [manager.address] },
    {
      runtimes: [runtime],
      networks: noTaskNetworks,
      connect: (_address, handlers, dial) =>
        refusal ? Promise.reject(refusal) : manager.connect(handlers, dial),
      clock,
      random: seededRandom(1),
      log: silentLogger,
      describe: () => Promise.resolve(plainDescription),
      onRouting: (state, isCurrent) => {
        // A data plane that has outlived the last daemon would drop its routes for a state from the disk.
        assert.equal(isCurrent, manager.hasSession);
        routing = state;
        return Promise.resolve();
      },
      onManagers: () => {},
      store: new MemoryStore({
        tasks: tasks.map((task) => ({ task, status })),
        managers: [],
        routing: { networks: [], services, endpoints },
      }),
    },
  );
  t.after(() => {
    runtime.unhang();
    return agent.stop();
  });
  await agent.start();
  const pass = async (durationMs: number): Promise<void> => {
    for (let leftMs = durationMs; leftMs > 0; leftMs -= 50) {
      clock.advance(50);
      await turn();
    }
  };
  return { agent, runtime, manager, starts, pass, endpoints: () => [...(routing?.endpoints.keys() ?? [])] };
}

function returns(manager: FakeManager, ...tasks: Task[]): void {
  manager.down = false;
  manager.onSession = () =>
    manager.assign(
      'complete',
      tasks.map((value) => ({ kind: 'task', id: value.id, value })),
    );
}

test('without a leader the safe tasks start again, and the others are named with the reason', async (t) => {
  const file = { name: 'f', file: { name: 'f', uid: '0', gid: '0', mode: 0o444 } };
  const volume = { type: 'volume', target: '/data', readOnly: false } as const;
  const held: [Task, RegExp][] = [
    [ran({ spec: { whenCutOff: 'stop' } }), /never run twice/],
    [ran({ firstOrdinal: 0 }), /stable identity/],
    [
      ran({ spec: { networks: [{ target: 'n' as NetworkId, aliases: [], ipv4Address: '10.0.1.9' }] } }),
      /fixed address/,
    ],
    [ran({ container: { mounts: [{ ...volume, source: 'pg' }] } }), /volume pg/],
    [ran({ container: { mounts: [volume] } }), /anonymous volume/],
    [ran({ jobIteration: 1 }), /job/],
    [ran({ spec: restart({ condition: 'none' }) }), /policy is none/],
    [ran({ spec: restart({ maxAttempts: 2 }), restarts: { count: 2, times: [] } }), /no further attempt/],
    [ran({ desiredState: 'shutdown' }), /being stopped/],
    [ran({ container: { secrets: [{ ...file, id: 's' as SecretId }] } }), /secrets/],
    [ran({ container: { configs: [{ ...file, id: 'c' as ConfigId }] } }), /configs/],
    [ran({ spec: { discoveryVariables: true } }), /list of services/],
    [
      ran({
        spec: restart({ condition: 'on-failure' }),
        serviceAnnotations: { name: 'migrate', labels: { [DEFAULT_RESTART_LABEL]: 'true' } },
      }),
      /one-shot/,
    ],
  ];
  const safe = [
    ran(),
    ran({ slot: 0, spec: restart({ condition: 'on-failure' }) }),
    ran({ spec: restart({ maxAttempts: 1, windowMs: 1_000 }), restarts: { count: 1, times: [-1_000] } }),
    ran({ container: { mounts: [{ ...volume, source: 'scratch', volume: { scope: 'task' } }] } }),
  ];
  const node = await reboot(t, [...safe, ...held.map(([task]) => task)]);
  await node.pass(FIRST_CONTACT_MS - 100);
  assert.deepEqual([node.starts, node.agent.unstartedTasks()], [[], []]);
  await node.pass(1_000);
  const ids = safe.map(({ id }) => id).sort();
  assert.deepEqual(node.starts.toSorted(), ids);
  assert.deepEqual(node.endpoints().sort(), ids, 'only the tasks that run get traffic');
  const reasons = new Map(node.agent.unstartedTasks().map(({ taskId, reason }) => [taskId, reason]));
  assert.equal(reasons.size, held.length);
  for (const [{ id }, reason] of held) assert.match(reasons.get(id) ?? '', reason);
  assert.equal(node.runtime.held('exited').length, held.length, 'their containers are kept');
});

test('a returning leader keeps a resumed task that it still wants, and stops one that it has replaced', async (t) => {
  const [kept, replaced, held] = [ran(), ran(), ran({ firstOrdinal: 0 })];
  const node = await reboot(t, [kept, replaced, held]);
  await node.pass(FIRST_CONTACT_MS + 1_000);
  returns(node.manager, kept, { ...replaced, desiredState: 'shutdown' }, held);
  await node.pass(5_000);
  assert.deepEqual(node.runtime.held('running'), [kept.id]);
  assert.equal(node.starts.length, 2);
  assert.deepEqual(
    [kept, replaced, held].map(({ id }) => node.manager.status(id)?.state),
    ['running', 'shutdown', 'failed'],
  );
  assert.ok(node.manager.reported.get(kept.id)?.every(({ state }) => state === 'running'));
  assert.deepEqual(node.agent.unstartedTasks(), []);

  node.manager.down = true;
  node.manager.endSession();
  node.runtime.exit(kept.id, 1);
  await node.pass(3 * FIRST_CONTACT_MS);
  assert.equal(node.starts.length, 2, 'the managers may know of this end');
});

test('a leader that returns during the start routes to the task only once it is up', async (t) => {
  const task = ran();
  const node = await reboot(t, [task]);
  node.runtime.hang('start');
  await node.pass(FIRST_CONTACT_MS + 1_000);
  returns(node.manager, task);
  await node.pass(5_000);
  assert.partialDeepStrictEqual(node.manager.status(task.id), { state: 'running', healthy: false });
  node.runtime.unhang();
  await node.pass(1_000);
  const { state, healthy } = node.manager.status(task.id) ?? {};
  assert.deepEqual([state, healthy], ['running', undefined]);
});

test('a node that finds a leader reports the failure and starts nothing', async (t) => {
  const task = ran();
  const node = await reboot(t, [task]);
  returns(node.manager, task);
  await node.pass(2 * FIRST_CONTACT_MS);
  assert.deepEqual([node.starts, node.manager.status(task.id)?.state], [[], 'failed']);
});

test('a node that the managers refuse starts nothing', async (t) => {
  const node = await reboot(t, [ran()], { refusal: new SwarmdError('PERMISSION_DENIED', 'removed') });
  await node.pass(2 * FIRST_CONTACT_MS);
  assert.deepEqual(node.starts, []);
});

test('a task whose end the daemon saw during the shutdown is resumed too', async (t) => {
  const task = ran();
  const node = await reboot(t, [task], { status: { ...RUNNING, state: 'failed' } });
  await node.pass(FIRST_CONTACT_MS + 1_000);
  assert.deepEqual(node.runtime.held('running'), [task.id]);
});

test('a resumed task that keeps failing is tried a limited number of times, and then named', async (t) => {
  const node = await reboot(t, [ran({ container: { command: ['exit', '3'] } })]);
  await node.pass(FIRST_CONTACT_MS + 2_000);
  assert.equal(node.starts.length, 1, 'it waits for its restart delay');
  await node.pass(120_000);
  assert.equal(node.starts.length, RESUMES_MAX);
  assert.match(node.agent.unstartedTasks()[0]?.reason ?? '', /each of 8 starts: task: non-zero exit \(3\)/);
});

test('a pod with discovery variables begins anew from what its node has stored', async (t) => {
  const task = ran({ spec: { pod: { restart: 'always' }, discoveryVariables: true } });
  const node = await reboot(t, [task], { beginsAnew: true });
  await node.pass(FIRST_CONTACT_MS + 1_000);
  assert.deepEqual([node.starts, node.agent.unstartedTasks()], [[task.id], []]);
});
