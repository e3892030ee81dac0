import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type OnProgress, SingleFlight } from '../../../../src/worker/runtime/single-flight.ts';

const forever = new AbortController().signal;

/** A fetch that runs until the test finishes it. */
class Fetch {
  readonly outcome = Promise.withResolvers<string>();
  abort: AbortController | null = null;
  tell: OnProgress = () => {};
  readonly run = (abort: AbortController, tell: OnProgress): Promise<string> => {
    this.abort = abort;
    this.tell = tell;
    return this.outcome.promise;
  };
}

test('one fetch serves all waiters, and each receives its progress', async () => {
  const fetches = new SingleFlight<string>();
  const [one, unused] = [new Fetch(), new Fetch()];
  const heard: string[] = [];
  const first = fetches.join('a', one.run, forever, (text) => heard.push(`1 ${text}`));
  await Promise.resolve();
  one.tell('half');
  const second = fetches.join('a', unused.run, forever, (text) => heard.push(`2 ${text}`));
  one.tell('most');
  one.outcome.resolve('it');
  assert.deepEqual(await Promise.all([first, second]), ['it', 'it']);
  assert.deepEqual(heard, ['1 half', '2 half', '1 most', '2 most']);
  assert.equal(unused.abort, null);
  const again = new Fetch();
  const third = fetches.join('a', again.run, forever);
  again.outcome.reject(new Error('gone'));
  await assert.rejects(third, /gone/);
});

test('a fetch continues while it has a waiter, is aborted with the last, and restarts for the next', async () => {
  const fetches = new SingleFlight<string>();
  const [one, two] = [new Fetch(), new Fetch()];
  const callers = [new AbortController(), new AbortController()];
  const waiting = callers.map(({ signal }) => assert.rejects(fetches.join('a', one.run, signal), /left/));
  await Promise.resolve();
  callers[0]?.abort(new Error('left'));
  await waiting[0];
  assert.equal(one.abort?.signal.aborted, false);
  callers[1]?.abort(new Error('left'));
  await waiting[1];
  assert.equal(one.abort?.signal.aborted, true);
  const next = fetches.join('a', two.run, forever);
  one.outcome.reject(new Error('cancelled'));
  two.outcome.resolve('it');
  assert.equal(await next, 'it');
});
