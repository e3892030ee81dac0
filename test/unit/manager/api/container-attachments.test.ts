import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ownContainersCall } from '../../../../src/manager/api/container-attachments.ts';
import type { PeerIdentity } from '../../../../src/rpc/types.ts';

const worker: PeerIdentity = { nodeId: 'w1', role: 'worker', clusterId: 'c', certificateExpiresAtMs: 0 };

test("a request applies to the caller's own containers, whichever node it names", () => {
  const params = { ref: 'net', node: 'other', container: 'abc', address: null };
  const { method, params: own } = ownContainersCall(worker, { method: 'network.connect', params });
  assert.deepEqual([method, own], ['network.connect', { ...params, node: 'w1' }]);
});

test('other methods and unauthenticated callers are denied', () => {
  for (const method of ['service.create', 'network.create', 'cluster.tokens', undefined, 3, 'toString'])
    assert.throws(() => ownContainersCall(worker, { method, params: {} }), { code: 'PERMISSION_DENIED' });
  assert.throws(() => ownContainersCall(worker, null), { code: 'PERMISSION_DENIED' });
  assert.throws(() => ownContainersCall(null, { method: 'network.connect', params: {} }), {
    code: 'PERMISSION_DENIED',
  });
});
