import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { checkedHealth, initialHealth } from '../../../../src/worker/core/health.ts';
import { ProbeScheduler } from '../../../../src/worker/tasks/probe-scheduler.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';

for (const stepMs of [-3_600_000, 3_600_000])
  test(`checks keep their interval and start period when the clock is set by ${stepMs} ms`, async () => {
    const clock = new ManualClock();
    let offsetMs = 86_400_000;
    clock.nowMs = () => clock.monotonicMs() + offsetMs;
    const check = { test: ['CMD', 'false'], intervalMs: 1_000, startPeriodMs: 2_500, retries: 1 };
    const scheduler = new ProbeScheduler(initialHealth(check, clock.nowMs()) ?? assert.fail(), {
      clock,
      run: async () => ({ passed: false, output: '' }),
      changed: () => {},
    });
    offsetMs += stepMs;
    for (const health of ['starting', 'starting', 'unhealthy']) {
      clock.advance(1_000);
      await setImmediate();
      assert.equal(checkedHealth(scheduler.state), health);
    }
    scheduler.stop();
  });
