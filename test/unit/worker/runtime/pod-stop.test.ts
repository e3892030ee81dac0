import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultContainerSpec, defaultRestartPolicy } from '../../../../src/model/defaults.ts';
import type { TaskId } from '../../../../src/model/ids.ts';
import { splitPod } from '../../../../src/worker/core/pod.ts';
import { PodRuntime } from '../../../../src/worker/runtime/pod-runtime.ts';
import type { RuntimeTaskState } from '../../../../src/worker/types.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { FakeRuntime } from '../../../support/fakes/runtime.ts';
import { makeTask, plainSetup } from '../../../support/fixtures/worker.ts';

const { signal } = new AbortController();

class Engine extends FakeRuntime {
  override async inspect(id: TaskId): Promise<RuntimeTaskState | null> {
    const state = await super.inspect(id, signal);
    const shape = state && this.setup(id).pod?.shape;
    return state && shape ? { ...state, pod: { shape, volumes: new Map() } } : state;
  }

  override list(): Promise<RuntimeTaskState[]> {
    return Promise.all(this.held().map((id) => this.inspect(id)));
  }
}

test('a stop ends a job whose main container succeeded before its awaited sidecar was started', async () => {
  const clock = new ManualClock(1_000_000);
  const engine = new Engine({ kind: 'docker', clock });
  const runtime = new PodRuntime(engine, clock);
  const container = { ...defaultContainerSpec, image: 'app:1' };
  const task = makeTask({
    spec: {
      runtime: 'docker',
      sidecars: [{ name: 'upload', container, mayExit: true }],
      restart: { ...defaultRestartPolicy, condition: 'none' },
    },
    container,
  });
  for (const { task: member, pod } of splitPod(task))
    await runtime.create(member, { ...plainSetup, ...(pod && { pod }) }, signal);
  // The daemon ends between the starts of the two containers.
  await engine.start(task.id, signal);
  engine.exit(task.id, 0);
  assert.partialDeepStrictEqual(await runtime.inspect(task.id, signal), { phase: 'running', needs: 'start' });

  await runtime.stop(task.id, signal);
  assert.equal((await runtime.inspect(task.id, signal))?.phase, 'exited');
});

test('after a restart, a pod whose main container was removed runs until its sidecar is stopped', async () => {
  const clock = new ManualClock(1_000_000);
  const engine = new Engine({ kind: 'docker', clock });
  const before = new PodRuntime(engine, clock);
  const container = { ...defaultContainerSpec, image: 'app:1' };
  const task = makeTask({
    spec: { runtime: 'docker', sidecars: [{ name: 'writer', container }] },
    container,
  });
  for (const { task: member, pod } of splitPod(task)) {
    await before.create(member, { ...plainSetup, ...(pod && { pod }) }, signal);
    await engine.start(member.id, signal);
  }
  engine.vanish(task.id);
  const runtime = new PodRuntime(engine, clock);
  assert.partialDeepStrictEqual(await runtime.inspect(task.id, signal), { phase: 'running', needs: 'stop' });
});
