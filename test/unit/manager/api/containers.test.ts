/** Connecting and disconnecting containers concurrently, as Compose does. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runMethod } from '../../../../src/manager/api/methods.ts';
import { aNetwork, aNode } from '../../../support/fixtures/builders.ts';
import { apiContext, MemoryLog } from '../../../support/fixtures/manager.ts';

test('concurrent connects and disconnects on one node all succeed', async () => {
  const signal = AbortSignal.timeout(30_000);
  const log = new MemoryLog();
  const plain = aNetwork('shared');
  const network = { ...plain, spec: { ...plain.spec, attachable: true } };
  const node = aNode('n1');
  const description = { ...node.description, networkRung: 'overlay', runtimes: ['docker'] } as const;
  await log.propose(
    [
      { kind: 'create', table: 'network', object: network },
      { kind: 'create', table: 'node', object: { ...node, description } },
    ],
    signal,
  );
  // The second context stands for another writer of the node object, such as the allocator.
  const [api, other] = [apiContext(log, []), apiContext(log, [])];
  const ids = Array.from({ length: 50 }, (_, index) => index.toString(16));
  const forAll = (method: 'network.connect' | 'network.disconnect', extra: object): Promise<unknown> =>
    Promise.all(
      ids.map((container, index) =>
        runMethod(
          index < 3 ? other : api,
          method,
          { ref: network.id, node: node.id, container, ...extra },
          signal,
        ),
      ),
    );
  const connected = (): string[] =>
    (api.view.get('node', node.id)?.containers ?? []).map(({ container }) => container).sort();

  await forAll('network.connect', { address: null });
  assert.deepEqual(connected(), ids.toSorted());
  await forAll('network.disconnect', {});
  assert.deepEqual(connected(), []);
});
