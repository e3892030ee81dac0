/** Pods whose containers restart in place, through the worker's runtime, probes and hooks over a fake engine. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { defaultContainerSpec } from '../../../../src/model/defaults.ts';
import type { TaskId } from '../../../../src/model/ids.ts';
import type { ContainerSpec, PodContainer, PodOptions, TaskSpec } from '../../../../src/model/spec.ts';
import type { Observation } from '../../../../src/worker/core/local-task.ts';
import { splitPod } from '../../../../src/worker/core/pod.ts';
import { PAUSE } from '../../../../src/model/workload/member-id.ts';
import { historyAfter } from '../../../../src/worker/core/pod-restarts.ts';
import { PodRuntime } from '../../../../src/worker/runtime/pod-runtime.ts';
import { StopHooks } from '../../../../src/worker/tasks/hooks.ts';
import { TaskProbes } from '../../../../src/worker/tasks/probes.ts';
import type { GraceOf, RuntimeTaskState } from '../../../../src/worker/types.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { FakeRuntime } from '../../../support/fakes/runtime.ts';
import { makeTask, plainSetup } from '../../../support/fixtures/worker.ts';
import { FIRST_IMAGE_LABEL } from '../../../../src/model/workload/run-labels.ts';
import { ImageChanges } from '../../../../src/worker/tasks/image-changes.ts';

const { signal } = new AbortController();
const plain = { ...defaultContainerSpec, image: 'app:1', stopGraceMs: 30_000 };
const named = (name: string, more: Partial<PodContainer> = {}): PodContainer => ({
  name,
  container: plain,
  ...more,
});

class Engine extends FakeRuntime {
  readonly stops: [name: string | undefined, graceMs: number | undefined][] = [];
  onStop = (): void => {};

  override async inspect(id: TaskId): Promise<RuntimeTaskState | null> {
    const state = await super.inspect(id, signal);
    const shape = state && this.setup(id).pod?.shape;
    return state && shape ? { ...state, pod: { shape, volumes: new Map() } } : state;
  }

  override async stop(id: TaskId, _signal: AbortSignal, graceOf?: GraceOf): Promise<void> {
    const graceMs = await graceOf?.('');
    if (!this.held('running').includes(id)) return;
    this.stops.push([this.setup(id).pod?.name, graceMs]);
    this.onStop();
    this.exit(id, 0);
  }
}

async function aPod(
  restart: PodOptions['restart'],
  spec: Partial<TaskSpec> = {},
  main: Partial<ContainerSpec> = {},
  labels: Record<string, string> = {},
) {
  const clock = new ManualClock(1_000_000);
  const engine = new Engine({ kind: 'docker', clock });
  let task = makeTask({
    spec: { runtime: 'docker', pod: { restart }, ...spec },
    container: { ...plain, ...main },
  });
  const members = splitPod(task);
  const idOf = (name: string) => members.find(({ pod }) => pod?.name === name)?.task.id as TaskId;
  const newProbes = () =>
    new TaskProbes({
      clock,
      specOf: () => task.spec,
      taskOf: () => ({ ...task, serviceAnnotations: { name: 'web', labels } }),
      hasStarted: () => hasStarted,
      membersOf: () => reported,
      changed() {},
    });
  let probes = newProbes();
  const link = { isUp: true };
  const newImages = () =>
    new ImageChanges({
      clock,
      taskOf: () => (link.isUp ? task : undefined),
      storedTaskOf: () => task,
      pull: async () => assert.notEqual(task.spec.container.image, 'missing:1', 'no such image'),
      changed() {},
    });
  let images = newImages();
  let hasStarted = false;
  let runtime = new PodRuntime(engine, clock);
  let reported: Observation['members'] = [];
  const create = async (): Promise<void> => {
    for (const { task: one, pod } of members) {
      const history = historyAfter(reported?.find(({ name }) => name === pod?.name));
      const place = pod && { pod: { ...pod, ...(history && { history }) } };
      await runtime.create(one, { ...plainSetup, ...place }, signal);
    }
  };
  await create();
  const stop = () => new StopHooks({ clock, log: silentLogger }).stop(runtime, task, signal);
  const start = async (): Promise<void> => {
    await images.beforeStart(task.id, async () => {
      if (task.spec.container.image === 'refused:1') throw new SwarmdError('FAILED_PRECONDITION', 'root');
      for (const { task: one, pod } of splitPod(task))
        await runtime.changeImage(one, { ...plainSetup, ...(pod && { pod }) }, signal);
    });
    await runtime.start(task.id, signal);
  };
  /** Does what the pod needs, as the reconciler would. */
  const settle = async (): Promise<Observation> => {
    for (let rounds = 0; ; rounds++) {
      assert.ok(rounds < 20, 'the pod does not settle');
      await setImmediate();
      const probed = probes.apply(runtime, task.id, await runtime.inspect(task.id, signal));
      const seen = images.apply(runtime, task.id, probed) as Observation;
      if (seen.needs === undefined && seen.phase === 'running') reported = seen.members;
      hasStarted ||= seen.health === 'healthy';
      if (seen.needs === 'start' || seen.phase === 'created' || seen.mayBeginAnew) await start();
      else if (seen.needs === 'create') await create();
      else if (seen.needs === 'stop') await stop();
      else if (rounds > 2) return seen;
    }
  };
  await settle();
  return {
    clock,
    engine,
    idOf,
    link,
    settle,
    stop,
    exit: (name: string, code: number) => {
      engine.exit(idOf(name), code);
      return settle();
    },
    starts: (...names: string[]) => names.map((name) => engine.starts(idOf(name))),
    setImage: (image: string) => {
      const container = { ...task.spec.container, image, labels: { [FIRST_IMAGE_LABEL]: plain.image } };
      task = { ...task, spec: { ...task.spec, container } };
      return settle();
    },
    restartDaemon: () => {
      images.stop();
      images = newImages();
      probes.stop();
      [runtime, probes] = [new PodRuntime(engine, clock), newProbes()];
    },
    onEvent: (listener: () => void) => runtime.onEvent(listener),
  };
}

test('only the container that exited restarts: at once, then after 10 s doubling to 5 minutes', async () => {
  const pod = await aPod('always', { sidecars: [named('side')] });
  assert.equal((await pod.exit('side', 0)).health, undefined);
  for (const [index, seconds] of [10, 20, 40, 80, 160, 300, 300].entries()) {
    const { health, reason } = await pod.exit('side', 1);
    assert.equal(health, 'unready');
    assert.equal(reason, `restart ${index + 2} in ${seconds} s after sidecar side exited with code 1`);
    pod.restartDaemon();
    pod.clock.advance(seconds * 1_000 - 1);
    assert.equal((await pod.settle()).members?.[1]?.state, 'backoff');
    let isWoken = false;
    pod.onEvent(() => (isWoken = true));
    pod.clock.advance(1);
    assert.ok(isWoken);
    assert.equal((await pod.settle()).members?.[1]?.restarts, index + 2);
  }
  pod.clock.advance(600_000);
  assert.equal((await pod.settle()).reason, undefined);
  const { state, restarts, exitsInRow, previousRun } = (await pod.exit('side', 7)).members?.[1] ?? {};
  assert.deepEqual([state, restarts, exitsInRow, previousRun?.exitCode], ['running', 9, 1, 7]);
  assert.deepEqual(pod.starts(PAUSE, ''), [1, 1]);
});

test('an init container is retried until it succeeds, and does not run again with the main container', async () => {
  const pod = await aPod('always', { initContainers: [named('proxy', { sidecar: true }), named('init')] });
  await pod.exit('init', 1);
  assert.deepEqual(pod.starts('proxy', 'init', ''), [1, 2, 0]);
  await pod.exit('init', 0);
  pod.engine.vanish(pod.idOf('init'));
  await pod.exit('proxy', 0);
  assert.equal((await pod.exit('', 1)).phase, 'running');
  assert.deepEqual(pod.starts('proxy', ''), [2, 2]);
});

test('each policy ends the task when it should, with the container that failed first', async () => {
  const outcome = async (restart: PodOptions['restart'], ...exits: [string, number][]): Promise<string> => {
    const pod = await aPod(restart, {
      initContainers: [named('proxy', { sidecar: true }), named('init')],
      sidecars: [named('side', { mayExit: true })],
    });
    pod.engine.onStop = () => pod.clock.advance(1);
    let seen = await pod.settle();
    for (const [name, code] of exits) {
      pod.clock.advance(1);
      seen = await pod.exit(name, code);
    }
    if (seen.phase === 'running') return `runs ${seen.running?.map((name) => name || 'main').join()}`;
    assert.deepEqual(pod.engine.held('running'), []);
    return `${seen.container.exitCode} ${seen.error}`.trim();
  };
  const init: [string, number] = ['init', 0];
  assert.equal(await outcome('never', ['init', 3]), '3 init container init failed');
  assert.equal(await outcome('never', init, ['', 2], ['proxy', 1]), 'runs proxy,side');
  assert.equal(await outcome('never', init, ['side', 4], ['', 2]), '4 sidecar side failed');
  assert.equal(await outcome('on-failure', init, ['', 0], ['side', 1]), 'runs proxy,side');
  assert.equal(await outcome('on-failure', init, ['', 0], ['side', 1], ['side', 0]), '0');
  assert.equal(await outcome('whole-task', init, ['', 0]), 'runs proxy,side');
  assert.equal(await outcome('whole-task', init, ['side', 5]), '5 sidecar side failed');
  assert.equal(await outcome('whole-task', init, ['proxy', 5]), '5 sidecar proxy failed');
});

test('a job restarts a sidecar that is not meant to exit, and does not wait for it', async () => {
  const pod = await aPod('never', { sidecars: [named('side')] });
  assert.deepEqual((await pod.exit('side', 1)).running, ['', 'side']);
  const { phase, error } = await pod.exit('', 0);
  assert.deepEqual([phase, error], ['exited', '']);
});

test('a job that is stopped because its pod has lost a container has not succeeded', async () => {
  const pod = await aPod('never');
  pod.engine.onStop = () => pod.clock.advance(1);
  assert.equal((await pod.exit(PAUSE, 137)).error, "the pod's pause container has ended");
  const other = await aPod('never', { sidecars: [named('side')] });
  other.engine.vanish(other.idOf('side'));
  assert.equal((await other.settle()).error, 'sidecar side was removed by another program');
});

test('after a restart of the engine a pod begins anew, with its init containers, until it is stopped', async () => {
  const initContainers = [named('proxy', { sidecar: true }), named('pruned'), named('init')];
  const pod = await aPod('always', { initContainers, sidecars: [named('side')] });
  await pod.exit('pruned', 0);
  await pod.exit('init', 0);
  pod.engine.vanish(pod.idOf('pruned'));
  for (const id of pod.engine.held('running')) pod.engine.exit(id, 137);
  pod.restartDaemon();
  assert.deepEqual((await pod.settle()).running, ['proxy', 'pruned']);
  assert.deepEqual((await pod.exit('pruned', 0)).running, ['proxy', 'init']);
  assert.deepEqual((await pod.exit('init', 0)).running, ['proxy', '', 'side']);
  assert.deepEqual(pod.starts(PAUSE, 'init', '', 'side'), [2, 2, 2, 2]);
  await pod.stop();
  assert.equal((await pod.settle()).phase, 'exited');
});

test('when its pause container ends, a job runs again only what had not succeeded before', async () => {
  const sidecars = [named('side', { mayExit: true })];
  const pod = await aPod('on-failure', { initContainers: [named('init')], sidecars });
  pod.engine.onStop = () => pod.clock.advance(1);
  await pod.exit('init', 0);
  await pod.exit('', 0);
  assert.deepEqual((await pod.exit(PAUSE, 137)).running, ['init']);
  assert.deepEqual((await pod.exit('init', 0)).running, ['side']);
  const { phase, error } = await pod.exit('side', 0);
  assert.deepEqual([phase, error, ...pod.starts('', 'side')], ['exited', '', 1, 2]);
});

test('a container that is pruned in its back-off is created again and keeps its count, and no other runs again', async () => {
  const pod = await aPod('always', { initContainers: [named('init')], sidecars: [named('side')] });
  await pod.exit('init', 0);
  await pod.exit('', 1);
  await pod.exit('', 2);
  for (const id of pod.engine.held('exited')) pod.engine.vanish(id);
  const { running, members } = await pod.settle();
  assert.deepEqual(
    [running, members?.[1]?.restarts, members?.[1]?.previousRun?.exitCode],
    [['', 'side'], 2, 2],
  );
  assert.deepEqual(pod.starts(PAUSE, 'init', 'side'), [1, 0, 1]);
  assert.match((await pod.exit('', 1)).reason ?? '', /^restart 3 in 20 s/);
});

test('a failed check stops its container after the stop hook, and counts although it exits with 0', async () => {
  const hooks = {
    postStart: { kind: 'sleep', durationMs: 1_000 },
    preStop: { kind: 'sleep', durationMs: 5_000 },
  } as const;
  const pod = await aPod(
    'on-failure',
    { sidecars: [named('side')] },
    { healthCheck: { test: ['CMD', 'true'] }, hooks },
  );
  pod.engine.setHealth(pod.idOf(''), 'unhealthy');
  assert.equal((await pod.settle()).health, 'unready');
  await pod.exit('side', 1);
  assert.deepEqual(pod.starts('', 'side'), [1, 2], 'the others restart during its hook');
  pod.clock.advance(5_000);
  assert.match((await pod.settle()).reason ?? '', /main container exited with code 0: unhealthy container/);
  assert.deepEqual(pod.engine.stops, [['', 25_000]]);
  pod.engine.setHealth(pod.idOf(''), 'healthy');
  assert.equal((await pod.settle()).health, 'unready', 'its start hook runs again');
  pod.clock.advance(1_000);
  assert.equal((await pod.settle()).health, 'healthy');
});

test('each run of a slow starter may fail its health check until that has passed', async () => {
  const pod = await aPod(
    'always',
    {},
    { healthCheck: { test: ['CMD', 'true'] } },
    { 'swarmd.slow-start': 'true' },
  );
  const stopsAfter = async (health: 'healthy' | 'unhealthy'): Promise<number> => {
    pod.engine.setHealth(pod.idOf(''), health);
    await pod.settle();
    return pod.engine.stops.length;
  };
  for (const restarts of [0, 1]) {
    assert.equal(await stopsAfter('unhealthy'), restarts);
    assert.equal(await stopsAfter('healthy'), restarts);
    assert.equal(await stopsAfter('unhealthy'), restarts + 1);
  }
});

test('a run that has been ready is no slow start after a restart of the daemon either', async () => {
  const main = { healthCheck: { test: ['CMD', 'true'] } };
  const pod = await aPod('always', {}, main, { 'swarmd.slow-start': 'true' });
  await pod.exit('', 1);
  for (const health of ['healthy', 'starting', 'unhealthy'] as const) {
    pod.restartDaemon();
    pod.engine.setHealth(pod.idOf(''), health);
    await pod.settle();
  }
  assert.equal(pod.engine.stops.length, 1);
});

test('the start hook of a run that is not ready yet is not repeated after a restart of the daemon', async (t) => {
  const hooks = { postStart: { kind: 'exec', command: ['true'] } } as const;
  const pod = await aPod('always', {}, { hooks, healthCheck: { test: ['CMD', 'true'] } });
  const { mock } = t.mock.method(pod.engine, 'open');
  assert.equal((await pod.exit('', 1)).members?.[0]?.isReady, false);
  assert.equal(mock.callCount(), 1);
  pod.restartDaemon();
  await pod.settle();
  assert.equal(mock.callCount(), 1);
});

test('a probe that has a grace period stops its container with that', async () => {
  const liveness = {
    action: { kind: 'exec', command: ['true'] },
    initialDelayMs: 1_000,
    failureThreshold: 1,
  } as const;
  const pod = await aPod('always', {}, { probes: { liveness: { ...liveness, stopGraceMs: 3_000 } } });
  pod.engine.fail('open', new SwarmdError('INVALID_ARGUMENT', 'no such command'));
  pod.clock.advance(1_000);
  await pod.settle();
  assert.deepEqual(pod.engine.stops, [['', 3_000]]);
});

test('the early sidecars stop last, in reverse order, within the same grace period', async () => {
  const early = ['first', 'second'].map((name) => named(name, { sidecar: true }));
  const pod = await aPod('always', { initContainers: early, sidecars: [named('side')] });
  pod.engine.onStop = () => pod.clock.advance(11_000);
  await pod.stop();
  assert.deepEqual(pod.engine.stops, [
    ['', undefined],
    ['side', undefined],
    ['second', 8_000],
    ['first', 2_000],
    [PAUSE, 0],
  ]);
});

test('a task is ready only once each set of its probes has passed', async () => {
  const after = (initialDelayMs: number) =>
    ({ readiness: { action: { kind: 'exec', command: ['true'] }, initialDelayMs } }) as const;
  const pod = await aPod('always', {}, { probes: after(1_000), moreProbes: [after(5_000)] });
  for (const [stepMs, health] of [
    [1_000, 'unready'],
    [4_000, 'healthy'],
  ] as const) {
    pod.clock.advance(stepMs);
    assert.equal((await pod.settle()).health, health);
  }
});

test('a pod that is only partly created has no exit code, which would say that its volumes have data', async () => {
  const clock = new ManualClock(1_000_000);
  const runtime = new PodRuntime(new Engine({ kind: 'docker', clock }), clock);
  const task = makeTask({ spec: { runtime: 'docker', pod: { restart: 'always' } }, container: plain });
  const { task: pause, ...place } = splitPod(task)[0] ?? assert.fail();
  await runtime.create(pause, { ...plainSetup, ...place }, signal);
  const { phase, needs, container } = (await runtime.inspect(task.id, signal)) ?? assert.fail();
  assert.deepEqual([phase, needs, container.exitCode], ['created', 'create', undefined]);
});

const runsIn = ({ members = [] }: Observation): string[] =>
  members.map(({ state, restarts, image = 'first' }) => `${state} ${restarts} ${image}`);

for (const policy of ['always', 'never'] as const)
  test(`with the policy ${policy}, a new image restarts its container alone, and a bad one ends nothing`, async () => {
    const pod = await aPod(policy, { sidecars: [named('side')] });
    assert.match((await pod.setImage('missing:1')).reason ?? '', /^cannot change the image: no such image/);
    assert.deepEqual(pod.engine.stops, []);
    assert.deepEqual(runsIn(await pod.setImage('app:2')), ['running 1 app:2', 'running 0 first']);
    pod.restartDaemon();
    assert.deepEqual(runsIn(await pod.settle()), ['running 1 app:2', 'running 0 first']);
    assert.equal((await pod.setImage('refused:1')).reason, 'cannot change the image: root');
    pod.clock.advance(600_000);
    assert.deepEqual(runsIn(await pod.settle()), ['running 2 app:2', 'running 0 first']);
    assert.deepEqual(pod.starts(PAUSE), [1]);
  });

test('a new image ends the back-off of a container that crashes', async () => {
  const pod = await aPod('always');
  await pod.exit('', 1);
  assert.deepEqual(runsIn(await pod.exit('', 1)), ['backoff 1 first']);
  assert.deepEqual(runsIn(await pod.setImage('app:2')), ['running 2 app:2']);
});

test('a pod that never restarts gets its new image although the daemon dies after stopping the container', async () => {
  const pod = await aPod('never');
  pod.engine.onStop = () => {
    pod.restartDaemon();
    pod.link.isUp = false;
  };
  await pod.setImage('app:2');
  assert.deepEqual(runsIn(await pod.settle()), ['backoff 0 first']);
  pod.link.isUp = true;
  assert.deepEqual(runsIn(await pod.settle()), ['running 1 app:2']);
  assert.equal((await pod.exit('', 0)).phase, 'exited');
});
