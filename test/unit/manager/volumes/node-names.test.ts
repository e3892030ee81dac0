import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newVolume } from '../../../../src/manager/controllers/volumes/core/adoption.ts';
import { volumeHold } from '../../../../src/manager/state/volume-holds.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import { currentCluster } from '../../../support/fixtures/rollout.ts';
import { current, specWith } from '../../../support/fixtures/volumes.ts';

test('no task starts on an outdated volume that is named after its node', () => {
  const cluster = currentCluster(2);
  cluster.create(specWith({ source: 'data-{{.Node.ID}}' }));
  cluster.settle();
  const [former, owner] = [cluster.node('n1'), cluster.node('n2')];
  const restored = newVolume(cluster.store, 'data-n1', owner, cluster.nowMs, seededRandom(1));
  cluster.apply([
    { kind: 'create', table: 'managedVolume', object: { ...restored, formerNodes: [former.id] } },
  ]);
  assert.match(volumeHold(cluster.store, current(cluster), former.id) ?? '', /outdated data-n1/);
  assert.equal(volumeHold(cluster.store, current(cluster), owner.id), null);
});
