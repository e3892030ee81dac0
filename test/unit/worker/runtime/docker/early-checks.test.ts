/** The health checks that a node runs before the engine's first one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type Dockerode from 'dockerode';
import { EARLY_CHECKS_LABEL, EarlyChecks } from '../../../../../src/worker/runtime/docker/early-checks.ts';
import type { RuntimeTaskState } from '../../../../../src/worker/types.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { freshTaskId } from '../../../../support/fixtures/worker.ts';

function container(passesAt: (nowMs: number) => boolean, check: object = {}, label = 'true') {
  const clock = new ManualClock(0);
  const runs: number[] = [];
  const checks = new EarlyChecks({
    clock,
    run: () => {
      runs.push(clock.nowMs());
      return Promise.resolve({ passed: passesAt(clock.nowMs()), output: '' });
    },
    changed: () => {},
  });
  const taskId = freshTaskId();
  const Healthcheck = { Test: ['CMD', 'check'], Interval: 300e9, ...check };
  const Config = { Labels: { [EARLY_CHECKS_LABEL]: label }, Healthcheck };
  const healthAfter = async (seconds: number, health = 'starting', StartedAt = 'first') => {
    const info = { Config, State: { StartedAt } } as unknown as Dockerode.ContainerInspectInfo;
    const observe = () => checks.apply({ taskId, health } as RuntimeTaskState, info).health;
    observe();
    for (let step = 0; step < seconds * 4; step++) {
      clock.advance(250);
      await setImmediate();
    }
    return observe();
  };
  return { runs, healthAfter };
}

test('each run becomes healthy long before its interval, and the verdict of the engine stands', async () => {
  const { runs, healthAfter } = container(() => true);
  assert.equal(await healthAfter(60), 'healthy');
  assert.deepEqual(runs, [2_000, 3_000]);
  assert.equal(await healthAfter(0, 'starting', 'second'), 'starting');
  assert.equal(await healthAfter(3, 'starting', 'second'), 'healthy');
  assert.equal(await healthAfter(0, 'unhealthy', 'second'), 'unhealthy');
});

test('neither failures nor the single pass of a temporary server count', async () => {
  const { healthAfter } = container((nowMs) => nowMs === 3_000 || nowMs > 100_000);
  assert.equal(await healthAfter(100), 'starting');
  assert.equal(await healthAfter(11), 'healthy');
});

test('a short interval, a long start interval and a stack get no early checks', async () => {
  for (const [check, label] of [[{ Interval: 1e9 }], [{ StartInterval: 300e9 }], [{}, '']] as const) {
    const { runs, healthAfter } = container(() => true, check, label);
    await healthAfter(10);
    assert.deepEqual(runs, []);
  }
});
