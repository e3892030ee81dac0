/** The secrets and configs of routes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAINTENANCE_PAGE_BYTES_MAX } from '../../../../src/model/routes/limits.ts';
import { createRouteAuthority, issueHostCertificate } from '../../../../src/pki/route-authority.ts';
import { PASSWORDS, RoutedCluster, routes } from '../../../support/fixtures/routed-cluster.ts';
import { changed, target } from '../../../support/fixtures/stack-cluster.ts';
import { DEPLOYER } from '../../../support/fixtures/ways-out.ts';

const SHOP = 'https://shop.test=80';

test('they must exist, be readable by routers, and stay while a route uses them', async () => {
  const cluster = new RoutedCluster();
  await cluster.file('secret', 'plain', 'ann:hunter2');
  await cluster.file('secret', 'template', PASSWORDS, { templating: 'golang' });
  await cluster.file('secret', 'users', PASSWORDS);
  await cluster.file('config', 'huge', 'x'.repeat(MAINTENANCE_PAGE_BYTES_MAX + 1));
  await cluster.file('config', 'page', 'x'.repeat(MAINTENANCE_PAGE_BYTES_MAX));
  for (const [option, message] of Object.entries({
    'basic-auth=none': /secret not found: none/,
    'basic-auth=plain':
      /routes\[0\].basicAuth: secret plain is not a valid password file: line 1: (?!.*hunter2)/,
    'basic-auth=template': /is a template/,
    'maintenance=huge': /over the limit of 262144 for a maintenance page/,
  }))
    await assert.rejects(cluster.create('web', [`${SHOP},${option}`]), message);
  const many = Array.from({ length: 9 }, (_, at) => `https://shop.test/${at}=80,maintenance=page`);
  await assert.rejects(cluster.create('web', many), /counted for each route/);

  await cluster.create('web', [`${SHOP},basic-auth=users,maintenance=page`]);
  await assert.rejects(
    cluster.call('secret.remove', { ref: 'users' }),
    /in use by the following service: web/,
  );
  await assert.rejects(
    cluster.call('config.remove', { ref: 'page' }),
    /in use by the following service: web/,
  );
  await cluster.setRoutes('web', [SHOP]);
  await cluster.call('secret.remove', { ref: 'users' });
  const { version } = cluster.service('web').meta;
  await assert.rejects(cluster.call('service.rollback', { ref: 'web', version }), /secret users was removed/);
});

test('an own certificate must fit its key and cover the host', async () => {
  const cluster = new RoutedCluster();
  const nowMs = Date.UTC(2030, 0);
  const authority = await createRouteAuthority('c', nowMs);
  const own = await issueHostCertificate(authority, 'shop.test', nowMs);
  await cluster.file('secret', 'chain', own.certificatePem);
  await cluster.file('secret', 'key', own.privateKeyPem);
  await cluster.file('secret', 'wrong', authority.privateKeyPem);
  await assert.rejects(
    cluster.create('web', [`${SHOP},cert=chain,key=wrong`]),
    /certificate: secrets chain and wrong: .*key/,
  );
  await assert.rejects(cluster.create('web', ['https://blog.test=80,cert=chain,key=key']), /blog\.test/);
  await cluster.create('web', [`${SHOP},cert=chain,key=key`]);
  const list = () => cluster.call('route.list', { stack: null, service: 'web' });
  const expiresAt = nowMs + 90 * 86_400_000;
  assert.deepEqual((await list())[0]?.tls, { source: 'secret', issuedBy: 'secret', expiresAt });
  cluster.log.nowMs = expiresAt;
  assert.equal((await list())[0]?.tls?.error, 'the certificate has expired');
});

test("a stack's new version of a secret reaches its route, restarts no task, and is not pruned", async () => {
  const cluster = new RoutedCluster();
  const text = `services: {web: {image: web:1, x-routes: ['${SHOP},basic-auth=users']}}\nsecrets: {users: {environment: USERS}}`;
  const deploy = (user: string) =>
    cluster.apply({ ...target(text, { USERS: user + PASSWORDS }), prune: true });
  const used = (): unknown =>
    cluster.store.get('secret', cluster.service('shop_web').spec.routes?.[0]?.basicAuth?.id ?? '')?.spec.name;
  await deploy('a');
  await cluster.run(2);
  const tasks = cluster.store.all('task');
  assert.deepEqual(changed(await deploy('a')), []);
  const second = await deploy('b');
  assert.deepEqual(changed(second), ['create shop_users.v2', 'update shop_web']);
  assert.deepEqual(second.changes.at(-1)?.fields, [
    {
      path: ['routes', 'shop.test/'],
      old: routes(`${SHOP},basic-auth=shop_users`)[0],
      new: routes(`${SHOP},basic-auth=shop_users.v2`)[0],
    },
  ]);
  await cluster.run(10);
  assert.deepEqual(cluster.store.all('task'), tasks);
  assert.deepEqual(changed(await deploy('c')), ['create shop_users.v3', 'update shop_web']);
  assert.deepEqual(changed(await deploy('c')), ['remove shop_users']);
  await cluster.rollBack(1);
  assert.equal(used(), 'shop_users');

  await cluster.create('blog_web', ['https://blog.test=80,basic-auth=shop_users']);
  const { warnings } = await cluster.call('stack.remove', { stack: 'shop' });
  assert.deepEqual(warnings, ['secret shop_users is in use by service blog_web, and was kept']);
});

test("a neighbour's secret needs a grant, and its content is not described before that", async () => {
  const cluster = new RoutedCluster();
  await cluster.file('secret', 'blog_users', PASSWORDS);
  for (const option of ['basic-auth', 'cert'])
    await cluster.denies(
      () => cluster.create('shop_web', [`${SHOP},${option}=blog_users`], DEPLOYER),
      /grant add shop secret=blog_users$/,
    );
  await cluster.grant('secret=blog_users');
  await cluster.create('shop_web', [`${SHOP},basic-auth=blog_users`], DEPLOYER);
});
