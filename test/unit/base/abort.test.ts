import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { abortable, timeLimit } from '../../../src/base/abort.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';

const late = new Error('late');

test('a time limit ends work that ignores its signal', async () => {
  const clock = new ManualClock();
  using limit = timeLimit(clock, 10, () => late);
  const ended = assert.rejects(
    abortable(limit.signal, () => new Promise(() => {})),
    late,
  );
  clock.advance(10);
  await ended;
});

test('a cancelled time limit still follows its parent, as does one that starts too late', () => {
  const [clock, parent] = [new ManualClock(), new AbortController()];
  using limit = timeLimit(clock, 10, () => late, parent.signal);
  limit.cancel();
  clock.advance(10);
  parent.abort('stopped');
  using next = timeLimit(clock, 10, () => late, parent.signal);
  assert.deepEqual([limit.signal.reason, next.signal.reason], ['stopped', 'stopped']);
});

test('finished work leaves no listener and no timer', async () => {
  const [clock, { signal }] = [new ManualClock(), new AbortController()];
  assert.equal(await abortable(signal, () => Promise.resolve(7)), 7);
  const limit = timeLimit(clock, 10, () => late, signal);
  limit[Symbol.dispose]();
  clock.advance(10);
  assert.equal(limit.signal.aborted, false);
  assert.deepEqual(getEventListeners(signal, 'abort'), []);
});
