import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../src/base/feature-level.ts';
import { joinedSince } from '../../../../src/manager/state/join-order.ts';
import { currentHolder } from '../../../../src/manager/state/volume-index.ts';
import type { ClusterNode } from '../../../../src/model/objects.ts';
import { aCluster, aNode } from '../../../support/fixtures/builders.ts';
import { MemoryLog } from '../../../support/fixtures/manager.ts';

/** The holder of the data of `first`, which went down after a node of its host name had joined from its address. */
function holder(overlay: ClusterNode['description']['overlay']): string {
  const description: ClusterNode['description'] = {
    ...aNode('raspberrypi').description,
    volumes: { engineId: '', local: ['data'], other: [] },
    overlay,
  };
  const status = { state: 'ready', message: '', address: '203.0.113.1' } as const;
  const down = { ...status, state: 'down' } as const;
  const first = aNode('first', { description, status: down, joinIndex: 1, stateIndex: 3 });
  const second = aNode('second', { description, status, joinIndex: 2 });
  const log = new MemoryLog();
  log.apply([{ kind: 'create', table: 'node', object: second }]);
  return currentHolder(log.store, first, 'data').id;
}

test('an address identifies a machine that has rejoined, unless it is that of a NAT', () => {
  assert.equal(holder({ tunnel: 'listens' }), 'second');
  for (const tunnel of ['dials', 'listens', undefined] as const)
    assert.equal(holder({ tunnel, isBehindNat: true }), 'first');
});

test('a join that the removal of its former node could not see yet counts as later, from level 9', () => {
  const isLater = (featureLevel: number): boolean => {
    const log = new MemoryLog();
    log.apply([{ kind: 'create', table: 'cluster', object: { ...aCluster(), featureLevel } }]);
    const joining = aNode('second', { joinIndex: log.store.index + 1 });
    log.apply([{ kind: 'create', table: 'node', object: aNode('unrelated') }]);
    const loss = { lostAt: 0, lostIndex: log.store.index + 1 };
    log.apply([{ kind: 'create', table: 'node', object: joining }]);
    return joinedSince(log.store.get('node', 'second') as ClusterNode, loss);
  };
  assert.equal(isLater(LEVEL_0_4), true);
  // A manager of 0.3.0 must compute the same state.
  assert.equal(isLater(LEVEL_0_3), false);
});
