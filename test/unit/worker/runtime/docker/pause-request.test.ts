import assert from 'node:assert/strict';
import { test } from 'node:test';
import { engineError } from '../../../../../src/worker/runtime/docker/errors.ts';
import { requestPause } from '../../../../../src/worker/runtime/docker/pause-request.ts';

/** The engine answers with these statuses, and then succeeds. */
async function pause(...statuses: number[]): Promise<string> {
  let calls = 0;
  const json = async <T>(_: string, path: string): Promise<T> => {
    const statusCode = statuses[calls++];
    if (statusCode === undefined) return undefined as T;
    throw engineError({ statusCode, json: { message: 'unable to freeze' } }, 'engine', path);
  };
  const [{ status }] = await Promise.allSettled([
    requestPause({ json }, 'db', true, new AbortController().signal),
  ]);
  return `${status} after ${calls}`;
}

test('a pause that the runtime gives up is tried again, but not without end', async () => {
  assert.equal(await pause(500, 500), 'fulfilled after 3');
  assert.equal(await pause(500, 500, 500, 500), 'rejected after 4');
});

test('a pause of a container that has ended, or on an engine that is away, is not repeated', async () => {
  for (const status of [404, 409, 503]) assert.equal(await pause(status), 'rejected after 1');
});
