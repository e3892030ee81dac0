import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withSignal } from '../../../src/cli/connection/host.ts';
import type { ApiClient } from '../../../src/model/api.ts';

test("a call ends with its connection's signal, unless it has its own", async () => {
  const call = (_method: string, _params: object, { signal }: { signal: AbortSignal }) =>
    Promise.reject(signal.reason as Error);
  const api = withSignal({ call } as unknown as ApiClient, AbortSignal.abort(new Error('interrupted')));
  await assert.rejects(api.call('info', {}), /interrupted/);
  await assert.rejects(api.call('info', {}, { signal: AbortSignal.abort(new Error('late')) }), /late/);
});
