/** Who may build the images of a commit. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../src/base/feature-level.ts';
import { admitBuild } from '../../../../src/manager/admission/builds.ts';
import { KubernetesCluster } from '../../../support/fixtures/kubernetes-cluster.ts';
import { DEPLOYER, OPERATOR } from '../../../support/fixtures/ways-out.ts';

test('a non-admin builds only while the stack has the grant, and with what else it was granted', async () => {
  const cluster = new KubernetesCluster();
  await assert.rejects(cluster.call('grant.add', { stack: 'shop', allows: ['build'] }), /feature level 9/);
  cluster.log.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  const refusal = { code: 'PERMISSION_DENIED', message: /swarmd grant add shop build$/ };
  assert.equal(admitBuild(cluster.store, undefined, 'shop').isConfined, false);
  await cluster.call('grant.add', { stack: 'blog', allows: ['build', 'base-image=*'] });
  for (const by of [DEPLOYER, OPERATOR]) assert.throws(() => admitBuild(cluster.store, by, 'shop'), refusal);
  await cluster.call('grant.add', { stack: 'sh*', allows: ['build'] });
  const rights = { stack: 'shop', isConfined: true, hasHostNetwork: false, baseImages: [] };
  assert.deepEqual(admitBuild(cluster.store, DEPLOYER, 'shop'), rights);
  await cluster.call('grant.add', { stack: 'shop', allows: ['host-namespace=network', 'base-image=os:*'] });
  assert.deepEqual(admitBuild(cluster.store, DEPLOYER, 'shop'), {
    ...rights,
    hasHostNetwork: true,
    baseImages: ['os:*'],
  });
  await cluster.call('grant.remove', { stack: 'sh*', allows: ['build'] });
  assert.throws(() => admitBuild(cluster.store, DEPLOYER, 'shop'), refusal);
});
