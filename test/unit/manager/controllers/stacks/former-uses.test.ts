import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

/** Deploys a database with these volumes and removes it. Resolves to what the inventory then knows of it. */
async function upAndRemove(cluster: StackCluster, volumes: string): Promise<unknown[]> {
  const db = `{image: pg, volumes: [${volumes}], deploy: {labels: [${PROJECT_LABEL}=true]}}`;
  await cluster.apply(target(`services: {db: ${db}}\nvolumes: {data: {name: pgdata}}`));
  await cluster.run(5);
  await cluster.call('service.remove', { ref: 'shop_db' });
  await cluster.run(5);
  const { formerUses = [] } = await cluster.call('volume.inventory', {
    stack: 'shop',
    volumes: [],
    images: [],
  });
  return formerUses.map(({ service, name, use }) => [service, name, ...use.targets]);
}

test('the inventory knows where a removed service last had its volume', async () => {
  const cluster = new StackCluster(LEVEL_0_5);
  assert.deepEqual(await upAndRemove(cluster, 'data:/data'), [['shop_db', 'pgdata', '/data']]);
  assert.deepEqual(await upAndRemove(cluster, 'data:/new'), [['shop_db', 'pgdata', '/new']]);
  assert.deepEqual(await upAndRemove(cluster, ''), []);
  assert.deepEqual(await upAndRemove(new StackCluster(LEVEL_0_4), 'data:/data'), []);
});
