/** Dependencies within stacks: atomic deployments, and the networks of a removed stack. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

const ATOMIC = { atomicTimeoutMs: 60_000 };
const shop = (web: string, db = 'db'): string =>
  `services: {web: {image: ${web}, depends_on: [db]}, db: {image: ${db}}}`;

async function deployed(): Promise<StackCluster> {
  const cluster = new StackCluster();
  await cluster.elect();
  await cluster.apply(target(shop('web')));
  await cluster.run(2);
  return cluster;
}

it('an atomic deployment is rolled back at once if a dependency that it did not change has failed', async () => {
  const cluster = await deployed();
  await cluster.apply(target(shop('web', 'crash')));
  await cluster.run(2);
  await cluster.apply(target(shop('web2', 'crash')), ATOMIC);
  await cluster.run(2);
  const { state, message = '' } = cluster.store.get('stack', 'shop')?.atomic ?? {};
  assert.equal(state, 'rolled-back');
  assert.match(message, /^service shop_web: dependency shop_db failed: /);
  assert.equal(cluster.service('shop_web').dependencyStatus, undefined);
});

it('an atomic deployment lasts while a migration runs', async () => {
  const cluster = new StackCluster();
  const text = (image: string): string =>
    `services: {web: {image: web, depends_on: {job: {condition: service_completed_successfully}}}, job: {image: ${image}}}`;
  await cluster.elect();
  await cluster.apply(target(text('a')));
  await cluster.apply(target(text('b')), ATOMIC);
  await cluster.run(20);
  assert.equal(cluster.store.get('stack', 'shop')?.atomic?.state, 'watching');
});

it('a plan lists a completed migration or job only if it would run again', async () => {
  const cluster = new StackCluster();
  const text = (variable: string, label = 'a'): string => `
services:
  web: {image: web, depends_on: {migrate: {condition: service_completed_successfully}}}
  migrate: {image: once, environment: {V: ${variable}}, deploy: {labels: {l: ${label}}}}
  job: {image: once, environment: {V: ${variable}}, deploy: {mode: replicated-job}}`;
  const restarts = async (file: string): Promise<string[]> =>
    (await cluster.call('stack.plan', target(file))).changes.flatMap((change) => change.restarts ?? []);
  await cluster.elect();
  for (const variable of ['one', 'two']) {
    await cluster.apply(target(text(variable)));
    await cluster.run(10);
  }
  assert.deepEqual(await restarts(text('three')), ['shop_job.0', 'shop_migrate.1']);
  assert.deepEqual(await restarts(text('two', 'b')), []);
});

it('the network of a removed stack lasts until its services have stopped', async () => {
  const cluster = await deployed();
  await cluster.call('stack.remove', { stack: 'shop' });
  await cluster.run(0.25);
  assert.deepEqual([cluster.store.count('network'), await cluster.call('stack.list', {})], [1, []]);
  await cluster.run(2);
  assert.deepEqual([cluster.store.count('service'), cluster.store.count('network')], [0, 0]);
});

it('that network stays if the stack is deployed again meanwhile', async () => {
  const cluster = await deployed();
  await cluster.call('stack.remove', { stack: 'shop' });
  await cluster.apply(target(shop('web')));
  await cluster.run(3);
  const { objects, drifted } = await cluster.call('stack.inspect', { stack: 'shop' });
  assert.deepEqual([objects.networks, drifted], [['shop_default'], []]);
  const { definition } = await cluster.call('stack.revision', { stack: 'shop', revision: 1 });
  assert.deepEqual(
    definition.networks.map(({ name }) => name),
    ['shop_default'],
  );
});

it('a deployment that races with the deletion of that network creates it again', async () => {
  const cluster = await deployed();
  await cluster.call('stack.remove', { stack: 'shop' });
  cluster.log.before = async () => {
    cluster.log.before = async () => {};
    await cluster.run(2);
  };
  await cluster.apply(target(shop('web')));
  const [attachment] = cluster.service('shop_web').spec.task.networks;
  assert.equal(cluster.store.get('network', attachment?.target ?? '')?.spec.name, 'shop_default');
});
