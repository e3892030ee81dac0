import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { SharedTimer } from '../../../src/rpc/shared-timer.ts';

describe('ticks', () => {
  it('reach all subscribers, and keep no timer once there are none', () => {
    const clock = new ManualClock(0);
    const ticks = new SharedTimer(clock, 1_000);
    const seen: string[] = [];
    const leaveFirst = ticks.subscribe(() => seen.push('first'));
    clock.advance(500);
    const leaveSecond = ticks.subscribe(() => seen.push('second'));
    clock.advance(500);
    assert.deepEqual(seen, ['first', 'second']);
    leaveFirst();
    clock.advance(1_000);
    assert.deepEqual(seen, ['first', 'second', 'second']);
    leaveSecond();
    clock.advance(10_000);
    assert.equal(seen.length, 3);
    ticks.subscribe(() => seen.push('third'));
    clock.advance(1_000);
    assert.equal(seen.at(-1), 'third');
  });

  it('skip a paused subscriber, and do not resume one that unsubscribed meanwhile', () => {
    const clock = new ManualClock(0);
    const ticks = new SharedTimer(clock, 1_000);
    const seen: number[] = [];
    const leave = ticks.subscribe(() => assert.fail('it left'), 2);
    ticks.subscribe(() => seen.push(clock.monotonicMs()), 2);
    leave();
    for (let tick = 0; tick < 4; tick++) clock.advance(1_000);
    assert.deepEqual(seen, [3_000, 4_000]);
  });
});
