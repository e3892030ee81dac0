import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runMethod } from '../../../../src/manager/api/methods.ts';
import { aCluster, aNode } from '../../../support/fixtures/builders.ts';
import { apiContext, MemoryLog } from '../../../support/fixtures/manager.ts';

test('a worker that is promoted during its removal stays, so that Raft keeps no member without a node', async () => {
  const [log, worker] = [new MemoryLog(), aNode('w1')];
  log.apply([
    { kind: 'create', table: 'cluster', object: aCluster() },
    { kind: 'create', table: 'node', object: worker },
  ]);
  const manager = { raftId: 7, address: 'w1:2377' };
  const object = { ...worker, spec: { ...worker.spec, role: 'manager' as const }, manager };
  log.before = async () => void log.apply([{ kind: 'update', table: 'node', object, expect: 1 }]);
  const { signal } = new AbortController();
  await assert.rejects(
    runMethod(apiContext(log), 'node.remove', { ref: 'w1', force: true }, signal),
    /just been promoted/,
  );
  assert.deepEqual(log.store.get('node', 'w1')?.manager, manager);
});
