/** Where a stack returns to after releases that have failed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { codedError } from '../../../../../src/model/status/texts.ts';
import { SLOW_START_LABEL } from '../../../../../src/model/workload/slow-start.ts';
import { toDefinition } from '../../../../../src/stacks/compose/definition.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';
import { load } from '../../../../support/fixtures/stack-files.ts';

class Shop extends StackCluster {
  dbKeys = '';

  /** The image `crash` fails, so each argument is a version that is bad if it is negative. */
  async release(web: number, db = 1, more = {}): Promise<void> {
    const keys = (version: number) => `image: ${version < 0 ? 'crash' : 'app'}, command: [v${version}]`;
    const file = `services: {web: {${keys(web)}}, db: {${keys(db)}${this.dbKeys}}}\nvolumes: {data: {}}`;
    await this.apply({ ...target(file), ...more });
    await this.run(20);
  }

  async lastWorking() {
    return (await this.call('stack.history', { stack: 'shop' })).at(-1).lastWorking;
  }
}

const web = (revision: number, hasOtherChanges = false) => ({
  revision,
  services: ['shop_web'],
  hasOtherChanges,
});

for (const [name, releases, expected] of [
  ['one bad release', [[1], [-2]], undefined],
  ['two bad releases', [[1], [-2], [-3]], web(1)],
  ['a bad release that was repaired', [[1], [-2], [3]], web(1)],
  ['a bad version that was tried twice', [[1], [-2], [-3], [-2], [-3]], web(1)],
  ['bad releases that changed another service too', [[1], [-2, 2], [-3, 3]], web(1)],
  ['a release of another service between two bad ones', [[1], [-2], [-2, 2], [-3, 2]], web(1, true)],
  [
    'a bad release that also changed a service which the next one leaves alone',
    [[1], [-2, 2], [-3, 2]],
    web(1, true),
  ],
  ['a release beside a service that has failed', [[1], [-2], [-2, 2]], undefined],
  ['a good release between two bad ones', [[1], [-2], [3], [-4]], undefined],
] as const)
  test(`the target of a rollback after ${name}`, async () => {
    const shop = new Shop(LEVEL_0_5);
    for (const versions of releases) await shop.release(...versions);
    assert.deepEqual(await shop.lastWorking(), expected);
  });

test("the history remembers a failure after the service's own rollback", async () => {
  const shop = new Shop(LEVEL_0_5);
  for (const version of [1, -2, -3]) await shop.release(version);
  const { id, meta } = shop.service('shop_web');
  await shop.call('service.rollback', { ref: id, version: meta.version });
  await shop.run(20);
  assert.deepEqual(await shop.lastWorking(), web(1));
});

test('an atomic deployment does not return to a release that has failed', async () => {
  const shop = new Shop(LEVEL_0_5);
  await shop.elect();
  for (const version of [1, -2]) await shop.release(version);
  await shop.release(-3, 1, { atomicTimeoutMs: 60_000 });
  assert.deepEqual(shop.service('shop_web').spec.task.container.args, ['v1']);
  assert.equal(shop.store.get('stack', 'shop').atomic.previous, 1);
});

test('a cluster with older managers stores no failure', async () => {
  const shop = new Shop(LEVEL_0_4);
  for (const version of [1, -2, -3]) await shop.release(version);
  assert.deepEqual(
    shop.store.all('revision').map(({ failedBefore }) => failedBefore),
    [undefined, undefined, undefined],
  );
});

for (const [keys, isKept] of [
  ['volumes: [data:/data]', true],
  [`volumes: [/data], deploy: {labels: [${PROJECT_LABEL}=true]}`, true],
  ['deploy: {mode: replicated-job}', true],
  ['volumes: [/var/run/docker.sock:/var/run/docker.sock]', false],
] as const)
  test(`a service with ${keys} goes back by ${isKept ? 'one release only' : 'two releases'}`, async () => {
    const shop = new Shop(LEVEL_0_5);
    shop.dbKeys = `, ${keys}`;
    for (const versions of [[1], [-2, 2], [-3, 3]]) await shop.release(...versions);
    assert.deepEqual(await shop.lastWorking(), web(1, isKept));
  });

test('a service with data that has failed does not go back past a version that worked', async () => {
  const shop = new Shop(LEVEL_0_5);
  shop.dbKeys = ', volumes: [data:/data]';
  for (const versions of [[1], [-2, 2], [-3, -3], [-4, -4]]) await shop.release(...versions);
  const { revision, hasOtherChanges } = await shop.lastWorking();
  assert.deepEqual([revision, hasOtherChanges], [1, true]);
});

test('a service with data that has worked since its addition is not removed without a question', async () => {
  const shop = new Shop(LEVEL_0_5);
  await shop.apply(target('services: {web: {image: app, command: [v1]}}'));
  await shop.run(20);
  shop.dbKeys = ', volumes: [data:/data]';
  for (const versions of [
    [-2, 2],
    [-3, -3],
    [-4, -4],
  ])
    await shop.release(...versions);
  const { revision, hasOtherChanges } = await shop.lastWorking();
  assert.deepEqual([revision, hasOtherChanges], [1, true]);
});

test('a failed version that has served on its data is not skipped', async () => {
  const shop = new Shop(LEVEL_0_5);
  shop.dbKeys = ', volumes: [data:/data], deploy: {replicas: 2}';
  await shop.release(1, 1);
  shop.crashes = ({ spec }) => spec.container.args[0] === 'v2';
  await shop.release(1, 2);
  shop.crashes = () => false;
  await shop.run(90);
  assert.equal(shop.service('shop_db').updateStatus.state, 'paused');
  await shop.release(1, 3);
  assert.equal(await shop.lastWorking(), undefined);
});

async function releaseWithMigration(shop: Shop, version: number): Promise<void> {
  const deploy = `deploy: {labels: [${PROJECT_LABEL}=true]}`;
  const file = `services:
  migrate: {image: "once:${version}", ${deploy}}
  web: {image: "web:${version}", restart: always, ${deploy}, depends_on: {migrate: {condition: service_completed_successfully}}}`;
  const definition = toDefinition(load(file, { stack: 'shop', isProject: true }));
  await shop.apply({ ...target(file), definition, retry: true });
  await shop.run(25);
}

test('a migration that has completed goes back by one release only', async () => {
  const shop = new Shop(LEVEL_0_5);
  shop.crashes = ({ spec }) => /web:[23]/.test(spec.container.image);
  for (const version of [1, 2, 3]) await releaseWithMigration(shop, version);
  assert.deepEqual(await shop.lastWorking(), web(1, true));
});

test('a migration that completes at its second attempt is no failure', async () => {
  const shop = new Shop(LEVEL_0_5);
  shop.crashes = ({ spec }) => spec.container.image === 'once:2';
  for (const version of [1, 2]) await releaseWithMigration(shop, version);
  shop.crashes = () => false;
  await releaseWithMigration(shop, 2);
  await shop.run(20);
  await releaseWithMigration(shop, 3);
  assert.deepEqual(
    shop.store.all('revision').flatMap(({ failedBefore = [] }) => failedBefore),
    [],
  );
});

for (const keys of ['', ', deploy: {x-identity: ordered}'])
  test(`a version that has recovered from a failed update is no failure${keys}`, async () => {
    const shop = new Shop(LEVEL_0_5);
    shop.dbKeys = keys;
    await shop.release(1, 1);
    shop.crashes = ({ spec }) => spec.container.args[0] === 'v2';
    await shop.release(1, 2);
    shop.crashes = () => false;
    await shop.run(60);
    await shop.skip(3_600);
    await shop.release(1, 3);
    assert.equal(await shop.lastWorking(), undefined);
  });

/** A release of a stack that is no project. The job fails if its version is negative. */
async function releaseWithJob(shop: Shop, job: number, version: number, more = {}): Promise<void> {
  const file = `services:
  migrate: {image: ${job < 0 ? 'crash' : 'once'}, command: [v${job}], deploy: {mode: replicated-job}}
  web: {image: "web:${version}", depends_on: {migrate: {condition: service_completed_successfully}}}`;
  await shop.apply(target(file), more);
  await shop.run(30);
}

test('an atomic deployment goes back past two jobs that failed to migrate', async () => {
  const shop = new Shop(LEVEL_0_5);
  await shop.elect();
  await releaseWithJob(shop, 1, 1);
  await releaseWithJob(shop, -2, 2);
  await releaseWithJob(shop, -3, 3, { atomicTimeoutMs: 60_000 });
  assert.deepEqual(shop.service('shop_migrate').spec.task.container.args, ['v1']);
  assert.equal(shop.service('shop_web').spec.task.container.image, 'web:1');
});

test('an atomic deployment does not go back past a job that migrated alone, and failed in a later run', async () => {
  const shop = new Shop(LEVEL_0_5);
  await shop.elect();
  for (const job of [1, 2]) await releaseWithJob(shop, job, 1);
  const { id } = shop.service('shop_migrate');
  shop.crashes = ({ serviceId }) => serviceId === id;
  await shop.update('shop_migrate', (spec) => spec);
  await shop.run(20);
  shop.crashes = () => false;
  await releaseWithJob(shop, -3, 1, { atomicTimeoutMs: 60_000 });
  assert.deepEqual(shop.service('shop_migrate').spec.task.container.args, ['v2']);
});

test('a job that has migrated is no failure if it fails when it runs again', async () => {
  const shop = new Shop(LEVEL_0_5);
  for (const version of [1, 2]) await releaseWithJob(shop, version, version);
  const { id } = shop.service('shop_migrate');
  shop.crashes = ({ serviceId }) => serviceId === id;
  await shop.update('shop_migrate', (spec) => spec);
  await shop.run(20);
  await releaseWithJob(shop, -3, 3);
  assert.equal(await shop.lastWorking(), undefined);
  assert.deepEqual(shop.service('shop_migrate').previousSpec.task.container.args, ['v2']);
});

const FAILED_CHECK = { state: 'starting', ...codedError({ code: 'Unhealthy' }) } as const;
const NO_CHECK_YET = { state: 'starting', error: '' } as const;
const RESTARTING = {
  ...NO_CHECK_YET,
  members: [{ name: '', state: 'backoff', restarts: 0, exitsInRow: 1, isReady: false }],
} as const;

/** A project whose second version stays at `status`, so that its update has no verdict. */
async function undecided(status: typeof NO_CHECK_YET | typeof FAILED_CHECK, keys = '', deployKeys = '') {
  const shop = new Shop(LEVEL_0_5);
  await shop.elect();
  shop.lingers = ({ spec }) => spec.container.image === 'app:2' && status;
  const up = async (image: string, labels = '', more = {}): Promise<void> => {
    const deploy = `deploy: {labels: [${PROJECT_LABEL}=true, ${SLOW_START_LABEL}=true, ${labels}], ${deployKeys}}`;
    const file = `services: {web: {image: "${image}", restart: always, ${deploy}, ${keys}}}\nvolumes: {data: {}}`;
    await shop.apply({ ...target(file), ...more });
    await shop.run(20);
  };
  await up('app:1');
  await up('app:2');
  assert.equal(shop.service('shop_web').updateStatus.state, 'updating');
  return { shop, up };
}

for (const [name, status, keys, isSkipped, deployKeys = ''] of [
  ['has only failed its health check', FAILED_CHECK, '', true],
  [
    'has crashed before it was up',
    RESTARTING,
    '',
    true,
    'replicas: 2, update_config: {failure_action: continue, delay: 1h}',
  ],
  ['has shown no fault', NO_CHECK_YET, '', false],
  ['has failed its health check on data', FAILED_CHECK, 'volumes: [data:/data]', false],
] as const)
  test(`a rollback ${isSkipped ? 'skips' : 'returns to'} a replaced version that ${name}`, async () => {
    const { shop, up } = await undecided(status, keys, deployKeys);
    await up('crash');
    assert.deepEqual(await shop.lastWorking(), isSkipped ? web(1) : undefined);
    assert.equal(shop.service('shop_web').previousSpec.task.container.image, isSkipped ? 'app:1' : 'app:2');
  });

test('an atomic deployment does not return to a version that has only failed its health check', async () => {
  const { shop, up } = await undecided(FAILED_CHECK);
  await up('crash', '', { atomicTimeoutMs: 60_000 });
  assert.equal(shop.service('shop_web').spec.task.container.image, 'app:1');
});

test('a release that keeps a slow starter does not judge it', async () => {
  const { shop, up } = await undecided(FAILED_CHECK);
  await up('app:2', 'team=a');
  assert.equal(await shop.lastWorking(), undefined);
  assert.equal(shop.service('shop_web').hasFailedUpdate, undefined);
});

test('a slow starter that has come up stays the target of a rollback', async () => {
  const { shop, up } = await undecided(FAILED_CHECK);
  shop.lingers = () => false;
  await shop.run(1);
  await up('crash');
  assert.equal(await shop.lastWorking(), undefined);
  assert.equal(shop.service('shop_web').previousSpec.task.container.image, 'app:2');
});
