/** Only a deployment or update that states a lower `keep` gives backups up, and it says so. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newVolume } from '../../../../../src/manager/controllers/volumes/core/adoption.ts';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { clusterWithTarget, withVolume } from '../../../../support/fixtures/backed-up-stack.ts';
import { backupCreation } from '../backup-targets/fixtures.ts';
import { policyOf } from '../../../../../src/manager/state/volume-policy.ts';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';

type Cluster = ReturnType<typeof clusterWithTarget>;

const keeping = (rules: string, services?: string) =>
  withVolume(`x-backup: { to: offsite${rules && `, keep: { ${rules} }`} }`, services);
const keepOf = ({ store }: Cluster) => policyOf(store, { name: 'shop_data' })?.backup?.keep;

async function deployed(...revisions: ReturnType<typeof withVolume>[]): Promise<Cluster> {
  const cluster = clusterWithTarget();
  for (const one of revisions) {
    await cluster.apply(one, { prune: true });
    await cluster.run(2);
  }
  return cluster;
}

for (const [first, second, expected, higher] of [
  ['last: 2', 'last: 30', { last: 30 }, 'last 30, not 2'],
  ['last: 30', 'last: 2', { last: 30 }, ''],
  ['last: 2', '', undefined, 'last 10, not 2; daily 7, not 0; weekly 4, not 0; monthly 6, not 0'],
  ['', 'yearly: 5', { last: 10, daily: 7, weekly: 4, monthly: 6, yearly: 5 }, 'yearly 5, not 0'],
  // Together they would exceed the limit.
  ['last: 400', 'daily: 400', { daily: 400 }, 'daily 400, not 0'],
] as const)
  test(`a rollback from {${second}} to {${first}} lowers no rule`, async () => {
    const said =
      higher === ''
        ? []
        : [
            `a rollback deletes no backups, so "keep" of volume shop_data stays higher (${higher}); deploy to lower it`,
          ];
    const stack = await deployed(keeping(first), keeping(second));
    assert.deepEqual([(await stack.rollBack(1)).warnings, keepOf(stack)], [said, expected]);
    const service = await deployed(keeping(first), keeping(second));
    const { version } = service.service('shop_db').meta;
    const { warnings = [] } = await service.call('service.rollback', { ref: 'shop_db', version });
    assert.deepEqual([warnings, keepOf(service)], [said, expected]);
  });

test('nor does one past a renamed service, or past a revision without backups', async () => {
  for (const last of [keeping('last: 30', 'pg: { image: db, volumes: [data:/d] }'), withVolume('')]) {
    const cluster = await deployed(keeping('last: 2'), keeping('last: 50'), keeping('last: 30'), last);
    await cluster.rollBack(1);
    assert.deepEqual(keepOf(cluster), { last: 30 });
  }
});

for (const [subject, image] of [
  ['service', 'db'],
  ['stack', 'db'],
  ['stack', 'crash'],
] as const)
  test(`the automatic rollback of a ${subject} to the image ${image} lowers no rule`, async () => {
    const update = `update_config: { failure_action: ${subject === 'stack' ? 'pause' : 'rollback'} }`;
    const db = (name: string) => `db: { image: ${name}, volumes: [data:/data], deploy: { ${update} } }`;
    const cluster = await deployed(keeping('last: 2', db(image)));
    const { task } = cluster.service('shop_db').spec;
    await cluster.elect();
    await cluster.apply(
      keeping('last: 30', db('crash')),
      subject === 'stack' ? { atomicTimeoutMs: 20_000 } : {},
    );
    await cluster.run(30);
    assert.deepEqual([cluster.service('shop_db').spec.task, keepOf(cluster)], [task, { last: 30 }]);
    if (subject === 'stack') assert.equal(cluster.store.get('stack', 'shop')?.atomic?.state, 'rolled-back');
  });

test('a new policy says that it will delete backups from before it', async () => {
  const warningsOf = async (rules: string) => {
    const cluster = await deployed(withVolume(''));
    const [node = assert.fail()] = cluster.store.all('node');
    const volume = newVolume(cluster.store, 'shop_data', node, 0, { uint32: () => 7 });
    cluster.log.apply([
      put('managedVolume', volume),
      ...['a', 'b', 'c'].map((id) => backupCreation(id, volume.id)),
    ]);
    return (await cluster.apply(keeping(rules))).warnings;
  };
  assert.deepEqual(await warningsOf('last: 4'), []);
  assert.deepEqual(await warningsOf('last: 1'), [
    'volume shop_data has 3 backups at offsite, and "keep" covers 1; its next backup deletes the others. To keep them, raise "keep"',
  ]);
});

for (const [first, second, last] of [
  ['{ keep: { last: 20 } }', 'true', 50],
  ['{ keep: { last: 20 } }', '', 50],
  ['{ to: offsite, keep: { last: 20 } }', 'true', 50],
  ['true', '{ keep: { last: 60 } }', 60],
  ['true', '{ keep: { last: 20 } }', 50],
  ['true', '{ to: offsite, keep: { last: 60 } }', 60],
] as const)
  test(`with a default that keeps 50, a rollback from "${second}" to "${first}" keeps ${last}`, async () => {
    for (const way of ['stack', 'service', 'crash']) {
      const cluster = clusterWithTarget(LEVEL_0_4);
      const [target] = cluster.store.all('backupTarget');
      const settings = { schedule: '@daily', keep: { last: 50 }, since: 0 };
      cluster.log.apply([put('backupTarget', { ...target, default: settings })]);
      for (const [policy, image] of [
        [first, 'db'],
        [second, way],
      ]) {
        const db = `db: { image: ${image}, volumes: [data:/d], deploy: { update_config: { failure_action: rollback } } }`;
        await cluster.apply(withVolume(policy && `x-backup: ${policy}`, db));
        await cluster.run(image === 'crash' ? 30 : 2);
      }
      const { version } = cluster.service('shop_db').meta;
      if (way === 'stack') await cluster.rollBack(1);
      if (way === 'service') await cluster.call('service.rollback', { ref: 'shop_db', version });
      assert.match(cluster.service('shop_db').spec.task.container.image, /^db/);
      assert.deepEqual(keepOf(cluster), { last }, way);
    }
  });
