import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type Claims, KeyedLock } from '../../../../src/manager/calls/keyed-lock.ts';

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Calls that the test finishes explicitly. */
function setUp() {
  const turns = new KeyedLock();
  const running: string[] = [];
  const ends = new Map<string, (error?: Error) => void>();
  const call = (name: string, claims: Claims): Promise<void> =>
    turns.run(claims, async () => {
      running.push(name);
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      ends.set(name, (error) => (error === undefined ? resolve() : reject(error)));
      await promise.finally(() => running.splice(running.indexOf(name), 1));
    });
  const end = async (name: string, error?: Error): Promise<void> => {
    ends.get(name)?.(error);
    await settle();
  };
  return { running, call, end };
}

describe('keyed lock', () => {
  it('runs calls with disjoint keys concurrently, in FIFO order', async () => {
    const { running, call, end } = setUp();
    const calls = [
      call('a', ['80']),
      call('b', []),
      call('c', ['443', '80']),
      call('d', []),
      call('e', 'all'),
      call('f', []),
    ];
    await settle();
    assert.deepEqual(running, ['a', 'b']);
    await end('a');
    assert.deepEqual(running, ['b', 'c', 'd']);
    for (const name of ['b', 'c']) await end(name);
    assert.deepEqual(running, ['d']);
    await end('d');
    assert.deepEqual(running, ['e'], 'what claims all runs alone');
    await end('e');
    assert.deepEqual(running, ['f']);
    await end('f');
    await Promise.all(calls);
  });

  it('continues after a failed call, which affects no other', async () => {
    const { running, call, end } = setUp();
    const failing = assert.rejects(call('a', 'all'), /broken/);
    const next = call('b', 'all');
    await settle();
    await end('a', new Error('broken'));
    await failing;
    assert.deepEqual(running, ['b']);
    await end('b');
    await next;
  });

  it('limits concurrency', async () => {
    const { running, call, end } = setUp();
    const calls = Array.from({ length: 200 }, (_, index) => call(String(index), []));
    await settle();
    assert.equal(running.length, 128);
    for (let index = 0; index < 200; index++) await end(String(index));
    await Promise.all(calls);
  });
});
