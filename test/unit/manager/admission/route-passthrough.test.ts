/** `tls` routes in the cluster's state: their rules, their owners, and what older routers get. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withOlderRoutes } from '../../../../src/compat/dispatcher/routes.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { routeText } from '../../../../src/stacks/compose/export/routes.ts';
import { RoutedCluster, routes } from '../../../support/fixtures/routed-cluster.ts';
import { DEPLOYER } from '../../../support/fixtures/ways-out.ts';

const DB = 'tls://db.test=443';

test('a tls route takes only the options that need no request', async () => {
  const cluster = new RoutedCluster();
  const all = `${DB},idle-timeout=1m,hold=5s,drain=9s,allow=10.0.0.0/8,rate-limit=5/s,access-log,proxy-protocol=v1`;
  assert.deepEqual(routes(all, `${DB},proxy-protocol`).map(routeText), [all, `${DB},proxy-protocol=v2`]);
  await cluster.create('db', [all]);
  for (const option of ['sticky', 'maintenance', 'issuer=acme', 'timeout=1s', 'forward-auth=http://auth'])
    await assert.rejects(cluster.setRoutes('db', [`${DB},${option}`]), /does not apply to a tls route/);
  for (const [text, message] of [
    ['tls://db.test/api=443', /cannot read the paths/],
    ['tls://*=443', /needs a name/],
    ['tls://10.0.0.1=443', /needs a name/],
    ['db.test=80,proxy-protocol', /only for a tls route/],
  ] as const)
    await assert.rejects(cluster.setRoutes('db', [text]), message);
});

test('a host is either passed through or terminated, and may have http routes too', async () => {
  const cluster = new RoutedCluster();
  await cluster.create('db', [DB, 'http://db.test=80']);
  await cluster.create('web', ['http://db.test/help=80', '*.test=80']);
  assert.deepEqual(await cluster.listed(), [
    'https://*.test/ web',
    'tls://db.test db',
    'http://db.test/ db',
    'http://db.test/help web',
  ]);
  const either = /either passed through or terminated/;
  await assert.rejects(cluster.setRoutes('db', [DB, 'db.test/api=80']), either);
  await assert.rejects(cluster.setRoutes('web', ['db.test/help=80']), either);
  await assert.rejects(cluster.setRoutes('db', ['tls://*.test=443']), either);
  await assert.rejects(cluster.setRoutes('web', [DB]), /tls:\/\/db.test is already a route of service db/);
  await cluster.setRoutes('db', ['db.test=80']);
});

test('an automatic rollback restores no tls route on a host that is terminated by now', async () => {
  const cluster = new RoutedCluster();
  await cluster.create('db', [DB, 'tls://free.test=443'], LOCAL_ADMIN, {
    update: { failureAction: 'rollback' },
  });
  await cluster.run(2);
  await cluster.update('db', (spec) => ({
    ...spec,
    routes: [],
    task: { ...spec.task, container: { ...spec.task.container, image: 'crash' } },
  }));
  await cluster.create('web', ['db.test=80']);
  await cluster.run(20);
  assert.deepEqual(await cluster.listed(), ['https://db.test/ web', 'tls://free.test db']);
});

test("a deployer takes neither another stack's connections nor its challenges", async () => {
  const cluster = new RoutedCluster();
  await cluster.create('blog_db', [DB, 'http://blog.test/blog=80']);
  const own = ['http://db.test/shop=80', 'http://blog.test=80'];
  await cluster.create('shop_web', own);
  const add = (text: string) => () => cluster.setRoutes('shop_web', [...own, text], DEPLOYER);
  await cluster.denies(add('http://db.test=80'), /another stack serves this path/);
  await cluster.denies(add('tls://blog.test=443'), /another stack has routes on this host/);
  await add('tls://shop.test=443')();
});

test('an older router keeps the http route of the host, and sends nothing to the port for TLS', () => {
  const item = { kind: 'routedService', value: { routes: routes(DB, 'http://db.test=80') } };
  assert.deepEqual(withOlderRoutes({ put: [item] }, 7).put[0].value.routes.map(routeText), [
    'http://db.test/.swarmd-tls=443,maintenance',
    'http://db.test=80',
  ]);
});

test('a client of 0.2.0, which tells routes by host and path, writes both routes of a host back', async () => {
  const cluster = new RoutedCluster();
  await cluster.create('db', [DB, 'http://db.test=80']);
  await cluster.update('db', (spec) => ({
    ...spec,
    routes: [...new Map(spec.routes.map((route) => [route.host + route.path, route])).values()],
  }));
  assert.deepEqual(await cluster.listed(), ['tls://db.test db', 'http://db.test/ db']);
});
