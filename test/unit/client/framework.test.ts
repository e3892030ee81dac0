/** The client of frameworks, against scripted managers: when it subscribes again, and when it must not. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { type ErrorCode, SwarmdError } from '../../../src/base/errors.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { Framework, type FrameworkConnection } from '../../../src/client/framework.ts';
import type { FrameworkEvent } from '../../../src/model/frameworks/api.ts';

const HEARTBEAT_MS = 15_000;
/** What a manager does on one stream, after which it is silent. */
type Script = readonly ('subscribed' | 'heartbeat' | ErrorCode)[];

function setUp(scripts: Script[], callError?: SwarmdError) {
  const clock = new ManualClock();
  const seen: string[] = [];
  const connect = (host: string): FrameworkConnection => ({
    async *subscribe({ frameworkId }, { signal }): AsyncGenerator<FrameworkEvent> {
      seen.push(`${host} subscribe ${frameworkId ?? 'new'}`);
      for (const kind of scripts.shift() ?? []) {
        if (kind === 'heartbeat') yield { kind };
        else if (kind === 'subscribed')
          yield { kind, frameworkId: 'id', streamId: host, heartbeatMs: HEARTBEAT_MS };
        else throw new SwarmdError(kind, 'scripted');
      }
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
    },
    call(method, params) {
      seen.push(`${host} ${method} ${JSON.stringify(params)}`);
      return callError === undefined ? Promise.resolve(null as never) : Promise.reject(callError);
    },
    serviceLogs: () => assert.fail('no logs are read'),
    close: () => {},
  });
  const framework = new Framework(
    { name: 'f', hosts: ['a', 'b'] },
    { clock, random: seededRandom(1), connect },
  );
  const events = framework.events();
  /** The kind of the next event, while time passes. */
  async function next(): Promise<string> {
    const result = events.next().then(({ value }) => value?.kind ?? 'end');
    const settled = result.catch(() => {}).then(() => true);
    while (!(await Promise.race([settled, setImmediate(false)]))) clock.advance(1_000);
    return await result;
  }
  return { framework, seen, next, clock };
}

test('it goes from manager to manager, resumes with its id, and calls on the current stream', async () => {
  const { framework, seen, next } = setUp([
    ['UNAVAILABLE'],
    ['subscribed', 'heartbeat', 'NO_LEADER'],
    ['subscribed'],
  ]);
  assert.deepEqual([await next(), await next()], ['subscribed', 'subscribed']);
  assert.equal(await framework.decline(['o'], 7), true);
  assert.deepEqual(seen, [
    'a subscribe new',
    'b subscribe new',
    'a subscribe id',
    'a framework.decline {"offerIds":["o"],"refuseMs":7,"frameworkId":"id","streamId":"a"}',
  ]);
});

test('it leaves a manager that never answers, or whose heartbeats stop', async () => {
  const { seen, next } = setUp([[], ['subscribed'], ['subscribed']]);
  assert.deepEqual([await next(), await next()], ['subscribed', 'subscribed']);
  assert.equal(seen.length, 3);
});

test('a slow consumer does not lose its stream', async () => {
  const { framework, next, clock } = setUp([['subscribed']]);
  await next();
  clock.advance(10 * HEARTBEAT_MS);
  assert.equal(await framework.revive(), true);
});

for (const code of ['CONFLICT', 'NOT_FOUND', 'PERMISSION_DENIED', 'INVALID_ARGUMENT'] as const) {
  test(`it does not subscribe again after ${code}`, async () => {
    const { seen, next } = setUp([['subscribed', code]]);
    await next();
    await assert.rejects(next(), { code });
    assert.equal(seen.length, 1);
  });
}

test('a call with an unknown outcome gives false, and a new subscription follows', async () => {
  const { framework, seen, next } = setUp(
    [['subscribed'], ['subscribed']],
    new SwarmdError('OUTCOME_UNKNOWN', ''),
  );
  await next();
  assert.equal(await framework.kill('t'), false);
  assert.equal(await next(), 'subscribed');
  assert.equal(seen.at(-1), 'b subscribe id');
});

test('a process that was replaced does not take the framework back', async () => {
  const closed = new SwarmdError('FAILED_PRECONDITION', '', { details: { reason: 'stream' } });
  const { framework, next } = setUp([['subscribed', 'CONFLICT']], closed);
  await next();
  assert.equal(await framework.suppress(), false);
  await assert.rejects(next(), { code: 'CONFLICT' });
});

test('a refused call throws', async () => {
  const { framework, next } = setUp([['subscribed']], new SwarmdError('INVALID_ARGUMENT', ''));
  await assert.rejects(framework.revive(), /not subscribed/);
  await next();
  await assert.rejects(framework.decline([], -1), { code: 'INVALID_ARGUMENT' });
});

test('a teardown ends the events, also if its answer is lost', async () => {
  for (const error of [undefined, new SwarmdError('OUTCOME_UNKNOWN', '')]) {
    const { framework, next } = setUp([['subscribed'], ['NOT_FOUND']], error);
    await next();
    assert.equal(await framework.teardown(), error === undefined);
    assert.equal(await next(), 'end');
  }
});
