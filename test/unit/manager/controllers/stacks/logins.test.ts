/** A stack keeps one login for each registry. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { STACK_LABEL } from '../../../../../src/model/objects.ts';
import { ONE_OFF_LABEL } from '../../../../../src/model/stack/one-off.ts';
import { aServiceSpec } from '../../../../support/fixtures/builders.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

const login = (password: string): string => btoa(JSON.stringify({ username: 'ci', password }));
const WEB = 'web: {image: r.test/web}';
const BOTH = `${WEB}, worker: {image: r.test/worker}`;

async function aStack(web = WEB) {
  const cluster = new StackCluster(LEVEL_0_5);
  const apply = (services: string, more = {}) => cluster.apply(target(`services: {${services}}`), more);
  await apply(web, { registryAuth: { shop_web: login('first') } });
  const authsOf = (name: string) => cluster.store.get('credential', cluster.service(name).id)?.auths;
  /** As `compose run` does. */
  const run = async (name: string, more = {}, caller: Caller = LOCAL_ADMIN) => {
    const { task, ...rest } = aServiceSpec(name, {
      labels: { [STACK_LABEL]: 'shop', [ONE_OFF_LABEL]: 'shop_web' },
    });
    const spec = { ...rest, task: { ...task, container: { ...task.container, image: 'r.test/web' } } };
    await runMethod(
      { ...cluster.context, caller },
      'service.create',
      { spec, ...more },
      new AbortController().signal,
    );
    return authsOf(name);
  };
  return { cluster, apply, authsOf, run };
}

test('a service gets the login when it is added or moves to the registry, and no other service does', async () => {
  const { cluster, apply, authsOf } = await aStack();
  await apply(`${BOTH}, db: {image: postgres}`);
  await cluster.apply(target(`services: {${WEB}}`, {}, 'blog'));
  assert.deepEqual(['shop_worker', 'shop_db', 'blog_web'].map(authsOf), [
    { 'r.test': login('first') },
    undefined,
    undefined,
  ]);
  await apply(`${BOTH}, db: {image: r.test/postgres}`);
  assert.deepEqual(authsOf('shop_db'), { 'r.test': login('first') });
});

test('the login outlasts a rename of its only service', async () => {
  const { apply, authsOf } = await aStack();
  await apply('app: {image: r.test/web}', { prune: true });
  assert.deepEqual(authsOf('shop_app'), { 'r.test': login('first') });
});

test('a new login reaches the services that the deployment leaves out, and those that a rollback brings back', async () => {
  const { cluster, apply, authsOf } = await aStack();
  await apply(BOTH);
  await apply(WEB, { registryAuth: { shop_web: login('second') } });
  assert.deepEqual(authsOf('shop_worker'), { 'r.test': login('second') });
  await apply(WEB, { prune: true });
  await cluster.run(2);
  await apply(WEB, { registryAuth: { shop_web: login('third') } });
  await cluster.rollBack(2);
  assert.deepEqual(authsOf('shop_worker'), { 'r.test': login('third') });
});

test("a one-off uses the stack's login, and its own does not become the stack's", async () => {
  const { apply, authsOf, run } = await aStack();
  assert.deepEqual(await run('shop_run-1'), { 'r.test': login('first') });
  assert.deepEqual(await run('shop_run-2', { registryAuth: login('own') }), { 'r.test': login('own') });
  await apply(BOTH);
  assert.deepEqual(authsOf('shop_worker'), { 'r.test': login('first') });
});

test('a deployer gets the login only from a service that it may change', async () => {
  const deployer: Caller = { ...LOCAL_ADMIN, name: 'ann', role: 'deployer', stacks: ['shop'] };
  assert.deepEqual(await (await aStack()).run('shop_run-1', {}, deployer), { 'r.test': login('first') });
  const locked = await aStack('web: {image: r.test/web, volumes: ["/etc:/host"]}');
  assert.equal(await locked.run('shop_run-1', {}, deployer), undefined);
});

test('a service that has left the registry does not bring back its old login', async () => {
  const { apply, authsOf } = await aStack();
  await apply(BOTH);
  const moved = `${WEB}, worker: {image: other.test/worker}`;
  await apply(moved, { registryAuth: { shop_web: login('second') } });
  await apply(moved, { registryAuth: { shop_worker: login('other') } });
  await apply(`${moved}, cron: {image: r.test/cron}`);
  assert.deepEqual(authsOf('shop_cron'), { 'r.test': login('second') });
});
