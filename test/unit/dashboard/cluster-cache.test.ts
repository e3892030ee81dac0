import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { ClusterCache, REFRESH_MS } from '../../../src/compat/dashboard/cluster-cache.ts';
import { FakeApi } from '../../support/fakes/api.ts';

test('in an idle cluster only the services are read again, because their conditions age', async () => {
  const [api, clock] = [new FakeApi(), new ManualClock(0)];
  const cache = new ClusterCache(api, clock, new AbortController().signal);
  const listsRead = async (): Promise<string[]> => {
    api.calls.length = 0;
    await cache.lists();
    return api.calls.map(({ method }) => method).filter((method) => method !== 'info');
  };
  assert.deepEqual(await listsRead(), ['node.list', 'service.list', 'task.list']);
  assert.deepEqual(await listsRead(), []);
  clock.advance(REFRESH_MS);
  assert.deepEqual(await listsRead(), ['service.list']);
});
