/** The versions that a stack's backup saves while an update has failed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { servingVersions } from '../../../../../src/manager/controllers/volumes/stacks/serving.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

class Shop extends StackCluster {
  async release(services: string): Promise<void> {
    await this.apply({ ...target(`services: {${services}}\nvolumes: {data: {}}`), prune: true });
    await this.run(20);
  }

  /** The specs that a backup has instead of the deployed ones. */
  saved() {
    const versions = servingVersions(this.store, 'shop', this.store.all('service'), this.log.nowMs);
    return Array.from(versions.values(), ({ spec }) => spec);
  }

  savedImages(): string[] {
    return this.saved().map(({ task }) => task.container.image);
  }
}

const web = (image: string, keys = '') => `web: {image: "${image}", deploy: {replicas: 2}, ${keys}}`;

test('the previous version keeps its port, unless another service has taken that', async () => {
  for (const [proxyPort, expected] of [
    [81, [80]],
    [80, []],
  ] as const) {
    const shop = new Shop(LEVEL_0_5);
    await shop.release(web('web:1', 'ports: ["80:80"]'));
    await shop.release(`${web('crash')}, proxy: {image: proxy, ports: ["${proxyPort}:80"]}`);
    assert.deepEqual(
      shop.saved().map(({ endpoint }) => endpoint.ports.map(({ publishedPort }) => publishedPort)),
      [expected],
    );
  }
});

test('the previous version does not wait for a service that is gone', async () => {
  const shop = new Shop(LEVEL_0_5);
  await shop.release(`${web('web:1', 'depends_on: [redis]')}, redis: {image: redis}`);
  await shop.release(`${web('crash', 'depends_on: [valkey]')}, valkey: {image: valkey}`);
  assert.deepEqual(
    shop.saved().map(({ task, dependsOn }) => [task.container.image, dependsOn[0].service]),
    [['web:1', 'shop_valkey']],
  );
});

for (const [source, expected] of [
  ['data', ['web:1']],
  ['"data-{{.Task.Slot}}"', []],
] as const)
  test(`the previous version is saved only if it serves on all data that the failed one had: ${source}`, async () => {
    const shop = new Shop(LEVEL_0_5);
    shop.hasContainers = true;
    const keys = 'volumes: [data:/data]';
    for (const image of ['web:1', 'crash']) {
      const file = `services: {${web(image, keys)}}\nvolumes: {data: {name: ${source}}}`;
      await shop.apply(target(file));
      await shop.run(20);
    }
    assert.deepEqual(shop.savedImages(), expected);
  });

const withMigration = (migration: string, image: string): string =>
  `migrate: {image: "${migration}", deploy: {mode: replicated-job}}, ${web(image, 'depends_on: {migrate: {condition: service_completed_successfully}}')}`;

async function failNextRun(shop: Shop): Promise<void> {
  const { id, meta, spec } = shop.service('shop_migrate');
  shop.crashes = (task) => task.serviceId === id;
  await shop.call('service.update', { ref: id, version: meta.version, spec });
  await shop.run(20);
}

test('a migration that has completed stays, also if it fails when it runs again', async () => {
  const shop = new Shop(LEVEL_0_5);
  await shop.release(withMigration('once:1', 'web:1'));
  await shop.release(withMigration('once:2', 'crash'));
  await failNextRun(shop);
  assert.deepEqual(shop.savedImages(), ['web:1']);
});

test('a migration of an earlier release stays, also if it holds back this one', async () => {
  const shop = new Shop(LEVEL_0_5);
  for (const version of [1, 2]) await shop.release(withMigration(`once:${version}`, `web:${version}`));
  await failNextRun(shop);
  await shop.release(withMigration('once:2', 'web:3'));
  assert.deepEqual(shop.savedImages(), ['web:2']);
});

for (const [name, releases] of [
  ['came in a release of its own', [['crash', 'web:1']]],
  [
    'holds back a version that ran before',
    [
      ['once:2', 'web:2'],
      ['once:1', 'web:1'],
    ],
  ],
] as const)
  test(`a failed migration goes back if it ${name}`, async () => {
    const shop = new Shop(LEVEL_0_5);
    for (const [migration, image] of [['once:1', 'web:1'], ...releases, ['crash', 'web:2']])
      await shop.release(withMigration(migration, image));
    assert.deepEqual(shop.savedImages(), ['web:1', 'once:1']);
  });

test('after two failed migrations, the versions that served before both are saved', async () => {
  const shop = new Shop(LEVEL_0_5);
  shop.crashes = ({ spec }) => /once:[23]/.test(spec.container.image);
  for (const version of [1, 2, 3]) await shop.release(withMigration(`once:${version}`, `web:${version}`));
  assert.deepEqual(shop.savedImages(), ['web:1', 'once:1']);
});
