/** One owner for each route, one certificate for each host, and the router's ports. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Routers } from '../../../../src/manager/cluster/dispatcher/core/routers.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { CLUSTER_ROUTES_MAX, SERVICE_ROUTES_MAX } from '../../../../src/model/routes/limits.ts';
import { aService } from '../../../support/fixtures/builders.ts';
import { PASSWORDS, RoutedCluster, routes } from '../../../support/fixtures/routed-cluster.ts';
import { target } from '../../../support/fixtures/stack-cluster.ts';
import { aSpec } from '../../../support/fixtures/ways-out.ts';

const SHOP = 'https://shop.test=80';
const TAKEN = {
  code: 'FAILED_PRECONDITION',
  message: /https:\/\/shop.test\/ is already a route of service web;/,
};
const stackOf = (web: string, api: string): string =>
  `services:\n  web: {image: web:1, x-routes: ['${web}']}\n  api: {image: web:1, x-routes: ['${api}']}`;

describe('a route', () => {
  test('has one owner, whatever its scheme, until that is removed', async () => {
    const cluster = new RoutedCluster();
    await cluster.create('web', [SHOP]);
    await assert.rejects(cluster.create('other', ['http://SHOP.test/=81']), TAKEN);
    await cluster.create('api', ['https://shop.test/api=80', 'https://*.test=80']);
    await assert.rejects(cluster.setRoutes('api', [SHOP]), TAKEN);
    await assert.rejects(
      cluster.as(LOCAL_ADMIN, 'service.forecast', { spec: aSpec({ routes: routes(SHOP) }) }),
      TAKEN,
    );
    await cluster.call('service.remove', { ref: 'web' });
    await cluster.setRoutes('api', [SHOP]);
    assert.deepEqual(await cluster.listed(), ['https://shop.test/ api']);
  });

  test('goes to one of many concurrent requests', async () => {
    const cluster = new RoutedCluster();
    cluster.log.before = () => setImmediate();
    const results = await Promise.allSettled(['a', 'b', 'c'].map((name) => cluster.create(name, [SHOP])));
    assert.deepEqual(
      results.map(({ status }) => status),
      ['fulfilled', 'rejected', 'rejected'],
    );
  });

  test('moves between the services of a stack, which cannot have it twice', async () => {
    const cluster = new RoutedCluster();
    const other = 'https://api.test=80';
    await cluster.apply(target(stackOf(SHOP, other)));
    await cluster.apply(target(stackOf(other, SHOP)));
    assert.deepEqual(await cluster.listed(), ['https://api.test/ shop_web', 'https://shop.test/ shop_api']);
    const message =
      /^compose.yml:2: services.web: service shop_web: https:\/\/shop.test\/ is already a route of service shop_api/;
    await assert.rejects(cluster.call('stack.plan', target(stackOf(SHOP, SHOP))), { message });
    await assert.rejects(cluster.apply(target(stackOf(SHOP, SHOP))), { message });
    await cluster.rollBack(1);
    assert.deepEqual(await cluster.listed(), ['https://api.test/ shop_api', 'https://shop.test/ shop_web']);
  });

  test('that was taken meanwhile refuses a rollback', async () => {
    const cluster = new RoutedCluster();
    await cluster.create('old', [SHOP]);
    await cluster.setRoutes('old', []);
    await cluster.create('web', [SHOP]);
    const { version } = cluster.service('old').meta;
    await assert.rejects(cluster.call('service.rollback', { ref: 'old', version }), TAKEN);
  });

  test('is restored by an automatic rollback only if it is free and has its files', async () => {
    const cluster = new RoutedCluster();
    await cluster.file('secret', 'first', PASSWORDS);
    await cluster.file('secret', 'second', PASSWORDS);
    const former = [
      SHOP,
      'https://free.test=80',
      'https://blog.test/a=80',
      'https://admin.test=80,basic-auth=first',
    ];
    await cluster.create('old', former, LOCAL_ADMIN, { update: { failureAction: 'rollback' } });
    await cluster.run(2);
    await cluster.update('old', (spec) => ({
      ...spec,
      routes: routes('https://admin.test=80,basic-auth=second'),
      task: { ...spec.task, container: { ...spec.task.container, image: 'crash' } },
    }));
    await cluster.create('web', [SHOP]);
    await cluster.create('blog_web', ['https://blog.test=80']);
    await cluster.call('secret.remove', { ref: 'first' });
    await cluster.run(20);
    const { spec } = cluster.service('old');
    assert.equal(spec.task.container.image, 'web:1');
    assert.deepEqual(
      spec.routes?.map(({ host, basicAuth }) => [host, basicAuth?.name]),
      [
        ['free.test', undefined],
        ['admin.test', 'second'],
      ],
    );
  });

  test('that two services have all the same is served for the older one, and then for the other', async () => {
    const cluster = new RoutedCluster();
    await cluster.create('web', [SHOP]);
    const routers = new Routers(cluster.store, { mark: () => {} });
    cluster.log.onApplied = (changes) => routers.changed(cluster.store, changes);
    const served = (): string[] =>
      routers
        .open(cluster.store.get('node', 'n1') ?? assert.fail())
        .flatMap((item) =>
          item.kind === 'routedService' && item.value.routes.length > 0 ? item.value.name : [],
        );
    cluster.log.nowMs += 1;
    const object = aService('0', { spec: aSpec({ name: 'late', routes: routes(SHOP) }) });
    cluster.log.apply([{ kind: 'create', table: 'service', object }]);
    assert.deepEqual(served(), ['web']);
    const { conditions } = await cluster.call('service.inspect', { ref: 'late' });
    assert.match(
      conditions?.find(({ reason }) => reason === 'Conflict')?.message ?? '',
      /service web has the same route/,
    );
    await cluster.call('service.remove', { ref: 'web' });
    assert.deepEqual(served(), ['late']);
  });

  test('is refused on the network none', async () => {
    const cluster = new RoutedCluster();
    await cluster.as(LOCAL_ADMIN, 'network.create', { spec: { name: 'none', driver: 'null' } });
    const spec = aSpec({ routes: routes(SHOP) }, { networks: [{ target: 'none' }] });
    await assert.rejects(
      cluster.call('service.create', { spec }),
      /no router can reach a task on the network none/,
    );
  });

  test('is one of at most 20,000', async () => {
    const cluster = new RoutedCluster();
    const texts = (name: number): string[] =>
      Array.from({ length: SERVICE_ROUTES_MAX }, (_, at) => `https://shop.test/${name}/${at}=80`);
    for (let name = 0; name < CLUSTER_ROUTES_MAX / SERVICE_ROUTES_MAX; name++)
      await cluster.create(`s${name}`, texts(name));
    await cluster.setRoutes('s0', texts(99));
    await assert.rejects(cluster.create('web', [SHOP]), { code: 'RESOURCE_EXHAUSTED' });
    assert.equal((await cluster.listed()).length, CLUSTER_ROUTES_MAX);
  });
});

describe("a host's certificate", () => {
  const OTHER = /https:\/\/shop.test has another certificate in service/;

  test('binds a service that joins the host, and can be changed one service after another', async () => {
    const cluster = new RoutedCluster();
    const errors = async (): Promise<unknown[]> =>
      (await cluster.call('route.list', { stack: null, service: null })).flatMap(
        ({ tls }) => tls?.error ?? [],
      );
    await cluster.create('web', [SHOP]);
    await assert.rejects(cluster.create('api', ['https://shop.test/api=80,issuer=cluster']), OTHER);
    await cluster.create('api', ['https://shop.test/api=80']);
    await cluster.setRoutes('api', ['https://shop.test/api=80,issuer=cluster']);
    assert.match(String(await errors()), /different certificates/);
    await cluster.setRoutes('web', [`${SHOP},issuer=cluster`]);
    assert.deepEqual(await errors(), []);
  });

  test('changes for all services of a stack at once', async () => {
    const cluster = new RoutedCluster();
    const api = 'https://shop.test/api=80';
    await cluster.apply(target(stackOf(SHOP, api)));
    await assert.rejects(cluster.apply(target(stackOf(`${SHOP},issuer=cluster`, api))), OTHER);
    await cluster.apply(target(stackOf(`${SHOP},issuer=cluster`, `${api},issuer=cluster`)));
  });
});

describe("the router's ports", () => {
  const publishing = (publishedPort: number, more: object = {}): object => ({
    endpoint: { ports: [{ targetPort: 80, publishedPort, ...more }] },
  });
  const inTheWay = (port: number): RegExp =>
    new RegExp(`service proxy and the HTTP router.* both have port ${port};`);

  test('may be published while there is no route', async () => {
    const cluster = new RoutedCluster();
    await cluster.create('proxy', [], LOCAL_ADMIN, publishing(80));
    await cluster.run(1);
    await assert.rejects(cluster.create('web', [SHOP]), inTheWay(80));
    await cluster.update('proxy', (spec) => ({
      ...spec,
      endpoint: { ...spec.endpoint, ports: [] },
      routes: routes(SHOP),
    }));
  });

  test('cannot be published while there is one, nor moved to a published port', async () => {
    const cluster = new RoutedCluster();
    await cluster.create('web', [SHOP]);
    await assert.rejects(cluster.create('proxy', [], LOCAL_ADMIN, publishing(443)), inTheWay(443));
    await cluster.create('quic', [], LOCAL_ADMIN, publishing(443, { protocol: 'udp' }));
    await cluster.create('proxy', [], LOCAL_ADMIN, publishing(8080));
    await assert.rejects(cluster.configure({ router: { httpPort: 8080 } }), inTheWay(8080));
    await cluster.configure({ router: { httpsPort: 8443 } });
    await cluster.create('tls', [], LOCAL_ADMIN, publishing(443));
    assert.deepEqual(await cluster.listed(), ['https://shop.test:8443/ web']);
  });

  test('are not given to a published port without a number', async () => {
    const cluster = new RoutedCluster();
    await cluster.configure({ router: { httpPort: 30_000 } });
    await cluster.create('web', [SHOP], LOCAL_ADMIN, publishing(0));
    await cluster.run(1);
    assert.equal(cluster.service('web').endpoint.ports[0]?.publishedPort, 30_001);
  });

  test('are free in host mode if only some nodes serve routes', async () => {
    const cluster = new RoutedCluster();
    const create = (): Promise<unknown> =>
      cluster.create('proxy', [], LOCAL_ADMIN, publishing(80, { publishMode: 'host' }));
    await cluster.create('web', [SHOP]);
    await assert.rejects(create(), inTheWay(80));
    await cluster.configure({ router: { constraints: ['node.labels.edge==true'] } });
    await create();
    await assert.rejects(cluster.configure({ router: {} }), inTheWay(80));
  });
});
