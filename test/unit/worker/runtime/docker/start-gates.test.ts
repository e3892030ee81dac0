/** A one-off starts only while its client is attached. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ONE_OFF_CLIENT_WAIT_MS } from '../../../../../src/model/stack/one-off.ts';
import { StartGates } from '../../../../../src/worker/runtime/docker/start-gates.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';

test('a start is retried until a client attaches, and fails once the client has left', async (t) => {
  const clock = new ManualClock();
  const gates = new StartGates(clock);
  const attempt = (): Promise<void> => {
    const passing = gates.pass('task', t.signal);
    clock.advance(ONE_OFF_CLIENT_WAIT_MS);
    return passing;
  };
  gates.add('task');
  await gates.pass('ordinary', t.signal);
  await assert.rejects(attempt(), { code: 'UNAVAILABLE', details: { waits: true } });
  const waiting = gates.pass('task', t.signal);
  const left = Promise.withResolvers<void>();
  gates.open('task', left.promise);
  await waiting;
  left.resolve();
  await left.promise;
  await assert.rejects(attempt(), { code: 'UNAVAILABLE' });
  await assert.rejects(attempt(), { code: 'FAILED_PRECONDITION' });
});
