/** Which hosts a deployer may route, and what callers see of routes. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { NEW_META } from '../../../../src/model/meta.ts';
import type { RouteView } from '../../../../src/model/routes/api.ts';
import { ABANDONED_ORDERS_MAX, ACME_HOSTS_MAX } from '../../../../src/model/routes/limits.ts';
import { ACME, RoutedCluster, routes } from '../../../support/fixtures/routed-cluster.ts';
import { aSpec, DEPLOYER, OPERATOR, suggestedGrants } from '../../../support/fixtures/ways-out.ts';
import { routerPortName } from '../../../../src/model/validation/names.ts';
import { aNode } from '../../../support/fixtures/builders.ts';

const hosts = (count: number): string[] =>
  Array.from({ length: count }, (_, at) => `https://h${at}.example.com=80`);

describe('a deployer', () => {
  test("needs no grant for a free host, and one for a neighbour's or a wildcard", async () => {
    const cluster = new RoutedCluster();
    await cluster.create('blog_web', ['https://blog.test=80', 'https://*.blogs.test=80']);
    await cluster.create('loose', ['https://loose.test/a=80']);
    await cluster.create('shop_web', ['https://shop.test=80', 'https://a.blog.test=80'], DEPLOYER);
    await cluster.create('shop_api', ['https://shop.test/api=80'], DEPLOYER);
    for (const url of ['blog.test/login', 'loose.test/b', 'ann.blogs.test', '*.test', '*.shop.test']) {
      const claim = (): Promise<unknown> => cluster.setRoutes('shop_api', [`https://${url}=80`], DEPLOYER);
      const grants = suggestedGrants(await cluster.denies(claim, /routes\[0\].host needs/));
      assert.deepEqual(grants, [`host=${url.split('/')[0]}`]);
      await cluster.grant(...grants);
      await claim();
      await cluster.call('grant.remove', { stack: 'shop', allows: [] });
    }
    await cluster.create('shop_more', ['https://ann.shop.test=80'], DEPLOYER);
    await cluster.create('shop_ops', ['https://blog.test/shop=80'], OPERATOR);
  });

  test("keeps its part of a shared host, but cannot reach into the neighbour's or change the certificate", async () => {
    const cluster = new RoutedCluster();
    await cluster.create('shop_web', ['https://shop.test=80'], DEPLOYER);
    await cluster.create('blog_web', ['https://shop.test/blog=80']);
    const set = (...texts: string[]): Promise<unknown> => cluster.setRoutes('shop_web', texts, DEPLOYER);
    await set('https://shop.test=81', 'https://shop.test/blogs=80');
    await cluster.denies(() => set('https://shop.test/blog/login=80'), /another stack serves this path/);
    await cluster.denies(() => set('https://shop.test=80,issuer=cluster'), /uses this host's certificate/);
  });

  test("gets no more of a neighbour's paths through an exact route, and needs a grant for any host", async () => {
    const cluster = new RoutedCluster();
    await cluster.create('blog_web', ['http://blog.test=80']);
    await cluster.create('shop_web', ['http://blog.test/a=80,exact=true']);
    const set = (...texts: string[]): Promise<unknown> => cluster.setRoutes('shop_web', texts, DEPLOYER);
    await set('http://blog.test/a=81,exact=true');
    for (const texts of [
      ['http://blog.test/a=80'],
      ['http://blog.test/a=81,exact=true', 'http://blog.test/a/b=80'],
    ])
      await cluster.denies(() => set(...texts), /another stack serves this path/);
    await cluster.grant('host=*.test');
    await cluster.denies(() => set('http://*=80'), /a wildcard would take its names/);
  });

  test("does not see the name of a route's owner", async () => {
    const cluster = new RoutedCluster();
    await cluster.create('blog_web', ['https://blog.test=80']);
    await cluster.grant('host=*.test');
    await assert.rejects(
      cluster.create('shop_web', ['https://blog.test=80'], DEPLOYER),
      /route of service \[hidden\];/,
    );
  });

  test('needs a grant for a host name on the ingress network, which a route joins', async () => {
    const cluster = new RoutedCluster();
    const spec = aSpec({ routes: routes('https://shop.test=80') }, {}, { hostname: 'db' });
    await cluster.denies(() => cluster.as(DEPLOYER, 'service.create', { spec }), /needs name=db/);
  });

  test("cannot take a neighbour's host by a deployment, or by a rollback to a host that it gave up", async () => {
    const cluster = new RoutedCluster();
    const deploy = (url: string): Promise<unknown> =>
      cluster.deployAs(DEPLOYER, `services: {web: {image: v1, x-routes: ["http://${url}=80"]}}`);
    await deploy('old.test/login');
    await deploy('shop.test');
    await cluster.create('blog_web', ['http://old.test=80']);
    const { version } = cluster.service('shop_web').meta;
    for (const claim of [
      () => deploy('old.test/login'),
      () =>
        cluster.as(DEPLOYER, 'stack.apply', { stack: 'shop', definition: null, revision: 1, prune: false }),
      () => cluster.as(DEPLOYER, 'service.rollback', { ref: 'shop_web', version }),
    ])
      await cluster.denies(claim, /needs host=old.test/);
  });

  test("needs a grant for a router's port in host mode, unless it had the port before", async () => {
    const cluster = new RoutedCluster();
    const publish = (name: string, publishedPort: number): Promise<unknown> =>
      cluster.create(name, [], DEPLOYER, {
        endpoint: { ports: [{ targetPort: 80, publishedPort, publishMode: 'host' }] },
      });
    await publish('shop_old', 80);
    await cluster.configure({ router: { httpsPort: 8443, constraints: ['node.labels.edge==true'] } });
    await cluster.create('blog_web', ['https://blog.test=80']);
    await cluster.updateAs(DEPLOYER, 'shop_old', (spec) => ({
      ...spec,
      task: { ...spec.task, forceUpdate: 1 },
    }));
    await publish('shop_free', 443);
    await cluster.denies(() => publish('shop_web', 8443), /needs port=8443/);
    await cluster.grant('port=8443');
    await publish('shop_web', 8443);
  });

  test('gets a limited number of ACME certificates without a grant', async () => {
    const cluster = new RoutedCluster();
    const { scoped } = ACME_HOSTS_MAX;
    await cluster.configure({ acme: ACME });
    await cluster.create('blog_web', ['https://blog.example.com=80']);
    await cluster.denies(() => cluster.create('shop_web', hosts(scoped + 1), DEPLOYER), /at most 25 hosts/);
    await cluster.create('shop_web', hosts(scoped), DEPLOYER);
    const free = [
      'https://h0.example.com/a=80',
      'http://a.example.com=80',
      'https://b.example.com=80,issuer=cluster',
    ];
    await cluster.create('shop_api', free, DEPLOYER);
    const more = (): Promise<unknown> =>
      cluster.setRoutes('shop_api', ['https://b.example.com=80'], DEPLOYER);
    await cluster.denies(more, /at most 25 hosts/);
    await cluster.grant('host=h*.example.com');
    await more();
  });

  test('cannot order without end by replacing its hosts', async () => {
    const cluster = new RoutedCluster();
    await cluster.configure({ acme: ACME });
    for (let at = 0; at < ABANDONED_ORDERS_MAX; at++) {
      const object = { id: `old${at}.example.com`, meta: NEW_META, orderedAt: 1 };
      cluster.log.apply([{ kind: 'create', table: 'certificate', object }]);
    }
    await cluster.denies(() => cluster.create('shop_web', hosts(1), DEPLOYER), /whose routes were removed/);
    await cluster.create('shop_web', ['https://old0.example.com=80'], DEPLOYER);
    await cluster.setRoutes('shop_web', [], DEPLOYER);
    await cluster.call('grant.add', { stack: 'previews', allows: ['host=old*.example.com'] });
    await cluster.setRoutes('shop_web', hosts(1), DEPLOYER);
  });
});

describe('the list of routes', () => {
  test("has the caller's stacks, with their ready tasks", async () => {
    const cluster = new RoutedCluster();
    await cluster.create('shop_web', ['http://shop.test/api=8080,sticky']);
    await cluster.create('blog_web', ['http://blog.test=80']);
    await cluster.create('loose', ['http://loose.test=80']);
    const viewer = { ...DEPLOYER, role: 'viewer' } as const;
    const list = async (params = {}): Promise<RouteView[]> =>
      (await cluster.as(viewer, 'route.list', params)) as RouteView[];
    assert.deepEqual((await list())[0]?.tasks, { ready: 0, desired: 1 });
    await cluster.run(2);
    assert.deepEqual(await list(), [
      {
        ...routes('http://shop.test/api=8080,sticky')[0],
        key: 'shop.test/api',
        url: 'http://shop.test/api',
        serviceId: cluster.service('shop_web').id,
        service: 'shop_web',
        stack: 'shop',
        tasks: { ready: 1, desired: 1 },
        nodeProblems: [],
      },
    ]);
    for (const params of [{ stack: 'blog' }, { service: 'loose' }])
      await assert.rejects(list(params), { code: 'PERMISSION_DENIED' });
    assert.equal(((await cluster.as(LOCAL_ADMIN, 'route.list', { stack: 'blog' })) as unknown[]).length, 1);
  });

  test('names the nodes that cannot serve a route', async () => {
    const cluster = new RoutedCluster();
    await cluster.create('web', ['http://a.test=80', 'https://b.test=80']);
    const node = cluster.store.get('node', 'n1') ?? assert.fail();
    const warning = `${routerPortName('http', 80)} is in use`;
    const object = { ...node, description: { ...node.description, warnings: [warning] } };
    cluster.log.apply([
      { kind: 'update', table: 'node', object, expect: node.meta.version },
      { kind: 'create', table: 'node', object: aNode('n2', { spec: { ...node.spec, role: 'worker' } }) },
    ]);
    const [plain, secure] = await cluster.call('route.list', { stack: null, service: null });
    for (const route of [plain, secure])
      assert.deepEqual(
        route?.nodeProblems.map(({ message }) => message),
        [warning, 'its swarmd is too old to serve routes; upgrade it'],
      );
    assert.match(plain?.problem ?? '', /^no node serves it .*HTTP port 80 is in use/);
    assert.equal(secure?.problem, undefined);
  });

  test('and the conditions of a service show why a route is not served', async () => {
    const cluster = new RoutedCluster();
    const reasons = async (): Promise<unknown> =>
      (await cluster.call('service.inspect', { ref: 'web' })).conditions
        ?.slice(1)
        .map(({ reason }) => reason);
    const route = async (): Promise<RouteView | undefined> =>
      (await cluster.call('route.list', { stack: null, service: null }))[0];
    await cluster.create('web', ['https://shop.test=80', 'https://shop.test/a=80']);
    await cluster.configure({ router: { constraints: ['node.labels.edge==true'] } });
    assert.deepEqual(await reasons(), ['NoRouter', 'NoCertificate']);
    assert.equal(
      (await route())?.problem,
      "no node satisfies the router's constraints: node.labels.edge==true",
    );

    await cluster.configure({ router: {} });
    const issued = {
      by: 'cluster',
      chainPem: '',
      keyPem: '',
      notBefore: 0,
      notAfter: 9e9,
      renewAt: 8e9,
    } as const;
    cluster.log.apply([
      { kind: 'create', table: 'certificate', object: { id: 'shop.test', meta: NEW_META, issued } },
    ]);
    assert.deepEqual(await reasons(), []);
    assert.deepEqual((await route())?.tls, { source: 'cluster', issuedBy: 'cluster', expiresAt: 9e9 });
  });
});
