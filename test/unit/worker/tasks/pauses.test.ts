/** Probes, hooks and the engine's health checks of a paused task. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type Dockerode from 'dockerode';
import { initialProbes, probeHealth } from '../../../../src/worker/core/probes.ts';
import { taskState } from '../../../../src/worker/runtime/docker/state.ts';
import { PauseTimes } from '../../../../src/worker/runtime/pause-times.ts';
import { inContainer, runAction } from '../../../../src/worker/tasks/probe-actions.ts';
import { ProbeScheduler } from '../../../../src/worker/tasks/probe-scheduler.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { freshTaskId } from '../../../support/fixtures/worker.ts';

const id = freshTaskId();
const action = { kind: 'exec', command: ['check'] } as const;

test('probes count again from the first run that begins after a pause', async () => {
  const clock = new ManualClock();
  const pauses = new PauseTimes(clock);
  const runs: (() => void)[] = [];
  const liveness = { action, intervalMs: 1_000, failureThreshold: 1 };
  const scheduler = new ProbeScheduler(initialProbes({ liveness }, clock.nowMs()), {
    clock,
    run: () => new Promise((resolve) => runs.push(() => resolve({ passed: false, output: '' }))),
    wasPaused: (sinceMs) => pauses.wasPaused(id, sinceMs),
    changed: () => {},
  });
  const afterFailure = async (): Promise<unknown> => {
    runs.at(-1)?.();
    await setImmediate();
    return [runs.length, probeHealth(scheduler.state).health];
  };
  pauses.observe(id, true);
  clock.advance(500);
  pauses.observe(id, false);
  assert.deepEqual(await afterFailure(), [1, 'healthy']);
  pauses.observe(id, true);
  clock.advance(500);
  assert.deepEqual(await afterFailure(), [1, 'healthy']);
  pauses.observe(id, false);
  clock.advance(1_000);
  assert.deepEqual(await afterFailure(), [2, 'unhealthy']);
  scheduler.stop();
});

test('a hook waits for the end of a pause, within its time limit', async ({ signal }) => {
  const clock = new ManualClock();
  let isPaused = true;
  const open = (): Promise<never> => Promise.reject(new Error(isPaused ? 'too early' : 'reached'));
  const runtime = inContainer({ open, addressOf: open, wasPaused: () => isPaused }, '');
  const [short, long] = [50, null].map((limitMs) => runAction(runtime, id, action, limitMs, clock, signal));
  clock.advance(50);
  assert.equal((await short)?.output, 'no answer in 50 ms');
  isPaused = false;
  clock.advance(1_000);
  assert.equal((await long)?.output, 'reached');
});

test('a container that the engine calls unhealthy is so only after its retries and its start period', () => {
  for (const [codes, StartPeriod, health] of [
    [[], 0, 'starting'],
    [[0, 1, 1], 0, 'healthy'],
    [[0, 1, 1, 1], 60e9, 'unhealthy'],
    [[1, 1, 1], 60e9, 'starting'],
    [[1, 1, 1], 5e9, 'unhealthy'],
  ] as const) {
    const Log = codes.map((ExitCode) => ({ ExitCode, Start: '2026-01-01T00:00:10Z' }));
    const Health = { Status: 'unhealthy', FailingStreak: codes.filter(Boolean).length, Log };
    const info = {
      State: { Running: true, StartedAt: '2026-01-01T00:00:00Z', Health },
      Config: { Healthcheck: { StartPeriod } },
      NetworkSettings: {},
    };
    assert.equal(taskState(id, info as unknown as Dockerode.ContainerInspectInfo, true).health, health);
  }
});
