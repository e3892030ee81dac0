/** The whole worker against a fault-injecting engine: it converges, leaks no container and reports nothing wrongly. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { systemClock } from '../../src/base/clock.ts';
import { SwarmdError } from '../../src/base/errors.ts';
import { silentLogger } from '../../src/base/log.ts';
import { seededRandom } from '../support/fakes/seeded-random.ts';
import type { Task } from '../../src/model/objects.ts';
import { Agent } from '../../src/worker/agent.ts';
import { type LocalTask, stuckWarning } from '../../src/worker/core/local-task.ts';
import { operationConcurrencyMax } from '../../src/worker/operations.ts';
import { DockerRuntime } from '../../src/worker/runtime/docker/runtime.ts';
import { FakeEngine, type SlowPull } from '../support/fakes/engine.ts';
import { FakeManager } from '../support/fakes/manager.ts';
import { noTaskNetworks } from '../support/fakes/runtime.ts';
import { waitFor } from '../support/wait.ts';
import { makeTask, nodeId, plainDescription } from '../support/fixtures/worker.ts';

const patient = { timeoutMs: 60_000 };

interface World {
  readonly engine: FakeEngine;
  readonly manager: FakeManager;
  readonly records: () => readonly LocalTask[];
  /** Lists the containers, as the worker does at its start. */
  readonly list: () => Promise<unknown>;
  /** Restarts the worker on the same disk and engine. */
  restart(): Promise<void>;
}

async function makeWorld(t: TestContext, tasks: readonly Task[]): Promise<World> {
  const engine = new FakeEngine();
  await engine.start();
  const manager = new FakeManager('m:2377');
  assign(manager, tasks);
  const dataDir = await mkdtemp(join(tmpdir(), 'swarmd-faults-'));
  let agent: Agent;
  let runtime: DockerRuntime;
  const open = async (): Promise<() => Promise<void>> => {
    runtime = new DockerRuntime(
      { engineHost: engine.host, nodeId, clusterId: 'c1' },
      { clock: systemClock(), log: silentLogger },
    );
    agent = new Agent(
      { nodeId, dataDir, nodeAddress: '10.0.0.7', hostname: 'w1', initialManagers: [manager.address] },
      {
        runtimes: [runtime],
        networks: noTaskNetworks,
        connect: (_address, handlers, signal) => manager.connect(handlers, signal),
        clock: systemClock(),
        random: seededRandom(1),
        log: silentLogger,
        describe: () => Promise.resolve(plainDescription),
        onRouting: () => Promise.resolve(),
        onManagers: () => {},
      },
    );
    await agent.start();
    return async () => {
      await agent.stop();
      await runtime.close();
    };
  };
  let close = await open();
  t.after(async () => {
    engine.unhang();
    await close();
    await engine.kill();
    await rm(dataDir, { recursive: true, force: true });
  });
  return {
    engine,
    manager,
    records: () => agent.tasks(),
    list: () => runtime.list(t.signal),
    restart: async () => {
      await close();
      close = await open();
    },
  };
}

/** Holds for later sessions too: a worker opens a new one whenever its description changes. */
function assign(manager: FakeManager, tasks: readonly Task[]): void {
  const put = tasks.map((task) => ({ kind: 'task' as const, id: task.id, value: task }));
  manager.onSession = () => manager.assign('complete', put);
  if (manager.hasSession) manager.onSession(manager);
}

const containerTask = (image = 'app:1'): Task =>
  makeTask({ spec: { runtime: 'docker' }, container: { image } });

const states = (manager: FakeManager, { id }: Task): string[] =>
  (manager.reported.get(id) ?? []).map(({ state }) => state);

const isRunning = (manager: FakeManager, task: Task): boolean => manager.status(task.id)?.state === 'running';

test('an engine restart that keeps its containers does not affect tasks', async (t) => {
  const task = containerTask();
  const { engine, manager } = await makeWorld(t, [task]);
  await waitFor('running', () => isRunning(manager, task), patient);
  await engine.kill({ containersLive: true });
  await engine.start();
  const second = containerTask();
  assign(manager, [task, second]);
  await waitFor('the next task', () => isRunning(manager, second), patient);
  assert.equal(states(manager, task).at(-1), 'running');
  assert.equal(engine.containers.size, 2);
});

test('containers that exited with their engine have failed, and are reported only once it responds', async (t) => {
  const task = containerTask();
  const { engine, manager } = await makeWorld(t, [task]);
  await waitFor('running', () => isRunning(manager, task), patient);
  await engine.kill();
  assert.equal(manager.status(task.id)?.state, 'running');
  await engine.start();
  await waitFor('the failure', () => manager.status(task.id)?.state === 'failed', patient);
  assert.match(manager.status(task.id)?.error ?? '', /exited while the engine was down/);
});

test('an engine that is shutting down reports exits, and gets no create or start requests', async (t) => {
  const [first, late] = [containerTask(), containerTask()];
  const next = containerTask();
  const { engine, manager } = await makeWorld(t, [first, { ...next, desiredState: 'ready' }]);
  await waitFor('both', () => isRunning(manager, first) && manager.status(next.id)?.state === 'ready');
  engine.beginToEnd();
  engine.exit(first.id, 137);
  await waitFor('the failure', () => manager.status(first.id)?.state === 'failed');
  for (const tasks of [[next], [next, late]]) {
    assign(manager, [first, ...tasks]);
    const task = tasks.at(-1) as Task;
    await waitFor('the try', () => isRunning(manager, task) || Boolean(manager.status(task.id)?.error));
    assert.match(manager.status(task.id)?.error ?? '', /does not answer/);
  }
  assert.deepEqual([engine.running(), engine.containers.size], [[], 2]);
  await engine.kill();
  await engine.start();
  await waitFor('the same tasks to run', () => isRunning(manager, next) && isRunning(manager, late));
});

test('a container that the engine cannot remove is reported, and removal is retried with backoff until it succeeds', async (t) => {
  const task = containerTask();
  const { engine, manager, records } = await makeWorld(t, [task]);
  await waitFor('running', () => isRunning(manager, task));
  engine.faults.push({ on: /^DELETE /, status: 500, message: 'device or resource busy' });
  assign(manager, []);
  await waitFor('a third attempt in a row', () => (records()[0]?.attempts ?? 0) >= 3, { timeoutMs: 20_000 });
  assert.match(stuckWarning(records()), new RegExp(`task ${task.id} .*device or resource busy`));
  engine.faults.length = 0;
  await waitFor('no warning', () => stuckWarning(records()) === '');
  assert.equal(engine.containers.size, 0);
});

test('a hung engine does not change the state of its tasks; they continue when it responds', async (t) => {
  const [first, second] = [containerTask(), containerTask()];
  const { engine, manager } = await makeWorld(t, [first]);
  await waitFor('running', () => isRunning(manager, first), patient);
  engine.hang();
  assign(manager, [first, second]);
  await waitFor('the try', () => engine.active > 0, patient);
  assert.equal(states(manager, first).at(-1), 'running');
  engine.unhang();
  await waitFor('the second', () => isRunning(manager, second), patient);
  assert.ok(!states(manager, first).some((state) => state === 'failed' || state === 'rejected'));
});

test('containers killed or removed externally fail their tasks', async (t) => {
  const [killed, removed] = [containerTask(), containerTask()];
  const { engine, manager } = await makeWorld(t, [killed, removed]);
  await waitFor('running', () => [killed, removed].every((task) => isRunning(manager, task)), patient);
  engine.exit(killed.id, 137);
  engine.lose(removed.id);
  await waitFor(
    'both',
    () => [killed, removed].every(({ id }) => manager.status(id)?.state === 'failed'),
    patient,
  );
  assert.match(manager.status(killed.id)?.error ?? '', /non-zero exit \(137\)/);
  assert.match(manager.status(removed.id)?.error ?? '', /removed by another program/);
});

test('an engine error is reported verbatim on the task, and no container is left', async (t) => {
  const [full, unmounted, nameless] = [
    containerTask('full:1'),
    containerTask('mount:1'),
    containerTask('gone:1'),
  ];
  const { engine, manager } = await makeWorld(t, []);
  const refusals: [Task, RegExp, number, string][] = [
    [full, /^POST \/containers\/create/, 500, 'mkdir /var/lib/docker/x: no space left on device'],
    [unmounted, /^POST \/containers\/create/, 400, 'bind source path does not exist: /none'],
    [nameless, /^POST \/images\/create/, 404, 'manifest for gone:1 not found: manifest unknown'],
  ];
  for (const [task, on, status, message] of refusals) {
    engine.faults.splice(0, engine.faults.length, { on, status, message });
    assign(manager, [task]);
    await waitFor(message, () => manager.status(task.id)?.state === 'rejected', patient);
    const error = manager.status(task.id)?.error ?? '';
    assert.ok(error.includes(message), error);
  }
  assert.equal(engine.containers.size, 0);
});

test('a task starts with five calls to the engine, and one container shows the log defaults to all', async (t) => {
  const { engine, manager, list } = await makeWorld(t, []);
  await list();
  engine.requests.length = 0;
  const tasks = Array.from({ length: 10 }, () => containerTask());
  assign(manager, tasks);
  await waitFor('running', () => tasks.every((task) => isRunning(manager, task)), patient);
  const calls = engine.requests.filter((one) => one.includes('/containers/'));
  const count = (call: string): number => calls.filter((one) => one === call).length;
  assert.equal(count('GET /containers/json'), 0);
  assert.equal(count('POST /containers/create'), tasks.length + 1);
  // The extra container takes four calls, and the event of its removal causes an inspection.
  assert.ok(calls.length <= 5 * tasks.length + 5, calls.join('\n'));
});

test('an incomplete container of an earlier daemon or attempt is replaced', async (t) => {
  const { engine, manager, list } = await makeWorld(t, []);
  const [retried, inherited] = [containerTask(), containerTask()];
  engine.containers.set('left', {
    id: 'left',
    name: 'left.partial',
    labels: { 'swarmd.task': inherited.id, 'com.docker.swarm.node.id': nodeId },
    status: 'created',
    exitCode: 0,
    finishedAt: '',
  });
  await list();
  // The container that shows the log defaults stays behind.
  engine.faults.push({ on: /^DELETE /, status: 503, message: 'busy', times: 1 });
  assign(manager, [retried]);
  await waitFor('the retried task', () => isRunning(manager, retried), patient);
  assign(manager, [retried, inherited]);
  await waitFor('the inherited task', () => isRunning(manager, inherited), patient);
  assert.equal(engine.containers.size, 2);
});

test('500 tasks on one node are started and removed with bounded concurrency', async (t) => {
  const tasks = Array.from({ length: 500 }, () => containerTask());
  const { engine, manager } = await makeWorld(t, tasks);
  await waitFor('all of them', () => tasks.every((task) => isRunning(manager, task)), { timeoutMs: 240_000 });
  assert.equal(engine.running().length, 500);
  // One image is pulled once, however many wait for it.
  assert.equal(engine.pulls, 1);
  const { create, start, stop, remove, inspect } = operationConcurrencyMax;
  const limit = create + start + stop + remove + inspect;
  assert.ok(engine.activeMax <= limit + 8, `${engine.activeMax} requests at once`);
  assign(manager, []);
  await waitFor('the first removal', () => engine.containers.size < 500, patient);
  manager.endSession();
  await waitFor('an empty engine', () => engine.containers.size === 0, { timeoutMs: 240_000 });
});

test('a node that returns after hours of cluster changes keeps only what is still desired', async (t) => {
  const [kept, replaced, ended] = [containerTask(), containerTask(), containerTask()];
  const { engine, manager, restart } = await makeWorld(t, [kept, replaced, ended]);
  await waitFor('running', () => [kept, replaced, ended].every((task) => isRunning(manager, task)), patient);
  manager.down = true;
  manager.endSession(new SwarmdError('UNAVAILABLE', 'cut off'));
  // Its own restart, and a container that ended meanwhile, fall into the same time.
  await restart();
  engine.exit(ended.id, 1);
  const fresh = containerTask();
  assign(manager, [kept, ended, fresh]);
  manager.down = false;
  await waitFor('the new task', () => isRunning(manager, fresh), patient);
  await waitFor('the end of the replaced one', () => engine.of(replaced.id) === undefined, patient);
  await waitFor('the news of the ended one', () => manager.status(ended.id)?.state === 'failed', patient);
  assert.deepEqual(engine.running().toSorted(), [kept.id, fresh.id].toSorted());
  assert.equal(states(manager, kept).at(-1), 'running');
});

test('a slow pull is reported and shared, blocks no other task, and is cancelled when no task needs it', async (t) => {
  const [first, second, quick] = [containerTask('big:1'), containerTask('big:1'), containerTask()];
  const others = Array.from({ length: 8 }, (_, i) => containerTask(`big:${i + 2}`));
  const { engine, manager } = await makeWorld(t, []);
  for (const { spec } of [first, ...others]) engine.slowImages.add(spec.container.image);
  assign(manager, [first, second, ...others]);
  const pullOf = (): SlowPull | undefined => engine.slowPulls.get('big:1');
  await waitFor('all pulls', () => engine.slowPulls.size === 1 + others.length, patient);
  assign(manager, [first, second, ...others, quick]);
  await waitFor('the task whose image is at hand', () => isRunning(manager, quick), patient);
  const progressDetail = { current: 10_000_000, total: 200_000_000 };
  pullOf()?.tell({ id: 'a', status: 'Downloading', progressDetail });
  const isTold = ({ id }: Task): boolean => manager.status(id)?.message.includes('10 of 200 MB') === true;
  await waitFor('word of the pull', () => isTold(first) && isTold(second), patient);
  assert.equal(manager.status(first.id)?.state, 'preparing');
  // An update takes the first away; the second still wants the image.
  assign(manager, [second, quick]);
  await waitFor('the pulls that nobody wants', () => engine.slowPulls.get('big:2')?.isLeft === true, patient);
  assert.equal(pullOf()?.isLeft, false);
  assign(manager, [quick]);
  await waitFor('the end of the pull', () => pullOf()?.isLeft === true, patient);
  const before = pullOf();
  const third = containerTask('big:1');
  assign(manager, [third, quick]);
  await waitFor('another pull', () => pullOf() !== before, patient);
  pullOf()?.finish();
  await waitFor('the third', () => isRunning(manager, third), patient);
  assert.equal(engine.pulls, others.length + 3);
  assert.equal(engine.containers.size, 2);
});
