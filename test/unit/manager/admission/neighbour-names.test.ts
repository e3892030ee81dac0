/** Admission, the dispatcher's records and the resolver together: no deployment changes a name for another stack. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import { recordTypes, resolveName } from '../../../../src/dns/resolve.ts';
import { NameTable } from '../../../../src/dns/table.ts';
import { stackOf } from '../../../../src/manager/admission/patterns.ts';
import { endpointOf, serviceItem } from '../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { SUPPORTED_FEATURE_LEVEL } from '../../../../src/base/feature-level.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { network, routing } from '../../../support/fixtures/routing.ts';
import { TeamCluster } from '../../../support/fixtures/team-cluster.ts';
import { DEPLOYER, labelsOf } from '../../../support/fixtures/ways-out.ts';
import { ONE_OFF_LABEL } from '../../../../src/model/stack/one-off.ts';

interface Shape {
  readonly on?: readonly string[];
  readonly aliases?: readonly string[];
  readonly hostname?: string;
  readonly search?: readonly string[];
  readonly kind?: 'vip' | 'dnsrr' | 'selector';
}

const TAKEN = { code: 'PERMISSION_DENIED', message: /swarmd grant add shop name=/ };

class Site extends TeamCluster {
  static async start(): Promise<Site> {
    const site = new Site(SUPPORTED_FEATURE_LEVEL);
    for (const [name, driver] of [
      ['proxy', 'overlay'],
      ['back', 'overlay'],
      ['local', 'bridge'],
    ])
      await site.as(LOCAL_ADMIN, 'network.create', { spec: { name, driver } });
    await site.grant('network=proxy', 'network=local');
    return site;
  }

  /** Creates or updates a service: as the deployer if it is of `shop`, otherwise as an admin. */
  async put(stack: string, key: string, shape: Shape = {}): Promise<string> {
    const { on = ['proxy'], aliases = [], hostname, search, kind = 'dnsrr' } = shape;
    const name = stack === '' ? key : `${stack}_${key}`;
    const head = { name, labels: stack === '' ? {} : labelsOf(stack) };
    const networks = on.map((target) => ({ target, aliases }));
    const container = { image: 'a:1', hostname, labels: { app: 'a' }, dns: search && { search } };
    const spec =
      kind === 'selector'
        ? {
            ...head,
            mode: { kind: 'replicated', replicas: 0 },
            task: { networks },
            selector: { labels: { app: 'a' } },
          }
        : { ...head, endpoint: { mode: kind }, task: { networks, container } };
    const caller = stack === 'shop' ? DEPLOYER : LOCAL_ADMIN;
    this.log.nowMs += 1_000;
    if (this.store.byName('service', name) === undefined) await this.as(caller, 'service.create', { spec });
    else await this.updateAs(caller, name, () => spec);
    await this.run(1);
    return name;
  }

  /** Resolves names to sorted addresses or to the kind of the outcome, while only tasks of `ready` stacks are ready. */
  resolver(
    ready: (stack: string) => boolean = () => true,
  ): (asker: string, name: string) => string[] | string {
    const { store } = this;
    const table = new NameTable();
    table.update(
      routing({
        networks: store.all('network').map(({ id, spec }, vni) => network(spec.name, vni, { id })),
        services: store.all('service').map((service) => serviceItem(store, service).value),
        endpoints: store
          .all('task')
          .filter((task) => ready(stackOf(task.serviceAnnotations)))
          .flatMap((task) => endpointOf(store, task) ?? []),
      }),
    );
    return (asker, name) => {
      const { spec } = this.service(asker);
      const client = { stack: stackOf(spec), networkIds: spec.task.networks.map(({ target }) => target) };
      const from = { kind: 'container', networkId: '', address: '', client } as const;
      const found = resolveName(table, from, { name, type: recordTypes.A }, seededRandom(1));
      return found.kind === 'answer'
        ? found.records.map(({ address }) => String(address)).sort()
        : found.kind;
    };
  }

  means(asker: string, name: string, service: string): void {
    const resolve = this.resolver();
    assert.match(String(resolve(asker, name)), /^[\d.,]+$/);
    assert.deepEqual(resolve(asker, name), resolve(asker, service));
  }
}

const onlyShop = (stack: string): boolean => stack === 'shop';

test('stacks with the same short names deploy, each gets its own, and a third keeps the first', async () => {
  const site = await Site.start();
  await site.put('shop', 'web', { on: [] });
  await site.put('', 'gate');
  await site.put('blog', 'db', { on: ['back'], hostname: 'db' });
  await site.put('blog', 'web', { on: ['back', 'proxy'] });
  // The older service joins the network later.
  await site.put('shop', 'web', { aliases: ['web'] });
  await site.put('shop', 'db', { kind: 'vip' });
  for (const stack of ['blog', 'shop'])
    for (const name of ['web', 'db']) site.means(`${stack}_web`, name, `${stack}_${name}`);
  site.means('gate', 'web', 'blog_web');
  assert.deepEqual(site.resolver(onlyShop)('blog_web', 'db'), []);
});

test('an alias that an admin gives to several stacks leads to all of them', async () => {
  const site = await Site.start();
  for (const stack of ['blue', 'green']) await site.put(stack, 'web', { aliases: ['app'] });
  await site.put('', 'gate');
  assert.equal(site.resolver()('gate', 'app').length, 2);
});

test('a name that the resolver would not keep from a neighbour needs a grant', async () => {
  const site = await Site.start();
  await site.put('', 'db', {
    on: ['back'],
    aliases: ['cache.corp.test', 'shop_old'],
    hostname: 'pg-{{.Task.Slot}}',
  });
  await site.put('', 'site', { on: ['back', 'proxy', 'local'], search: ['corp.test'] });
  await assert.rejects(site.put('shop', 'app', { aliases: ['DB'] }), TAKEN);
  await assert.rejects(site.put('shop', 'app', { hostname: 'shop_old' }), TAKEN);
  await assert.rejects(site.put('shop', 'db', { on: ['local'] }), TAKEN);
  for (const key of ['cache', 'pg-1', 'old']) await assert.rejects(site.put('shop', key), TAKEN);
  await site.grant('name=db');
  await site.put('shop', 'app', { aliases: ['DB'] });
});

for (const hostname of ['shop_old.', 'shop_old.1', 'shop_old.back', 'shop_far']) {
  test(`the host name ${hostname}, another form of a neighbour's name, needs a grant`, async () => {
    const site = await Site.start();
    await site.put('', 'db', { on: ['back'], aliases: ['shop_old', 'shop_far.corp.test'] });
    await site.put('', 'site', { on: ['back', 'proxy'], search: ['corp.test'] });
    await assert.rejects(site.put('shop', 'app', { hostname }), TAKEN);
    await site.put('shop', 'app', { hostname: 'shop_new.corp.test' });
  });
}

test('a host name with a final dot is protected like one without', async () => {
  const site = await Site.start();
  await site.put('', 'postgres', { on: ['back'], hostname: 'db.' });
  await site.put('', 'site', { on: ['back', 'proxy'] });
  site.means('site', 'db', 'postgres');
  await assert.rejects(site.put('shop', 'app', { aliases: ['db'] }), TAKEN);
});

test('a service without networks hides no outside name from other stacks, with or without a task', async () => {
  const site = await Site.start();
  await site.put('blog', 'web');
  for (const name of ['api.example.com', 'intranet']) {
    await site.put('shop', name, { on: [] });
    for (const isReady of [true, false])
      assert.equal(site.resolver(() => isReady)('blog_web', name), 'forward');
  }
});

test("property: whatever a deployer may create leaves the other stacks' names as they were", async () => {
  const WORDS = [
    'db',
    'db',
    'DB',
    'web',
    'back',
    'proxy',
    'tasks',
    '1',
    'shop_db',
    'db.1',
    'db.proxy',
    'db.ns.svc.cluster.local',
  ];
  const asked = [...new Set(WORDS)]
    .flatMap((name) => [name, `tasks.${name}`, `${name}.1`, `web.${name}`])
    .flatMap((name) => [name, `${name}.proxy`, `${name}.back`]);
  const word = fc.constantFrom(...WORDS);
  const services = (stacks: string[], places: string[][]) =>
    fc.uniqueArray(
      fc
        .tuple(
          fc.constantFrom(...stacks),
          word,
          fc.record({
            on: fc.constantFrom(...places),
            aliases: fc.array(word, { maxLength: 1 }),
            hostname: fc.constantFrom(undefined, undefined, undefined, 'db', 'web', 'shop_db'),
            kind: fc.constantFrom('vip', 'dnsrr', 'selector'),
          }),
        )
        .filter(([, , { on, kind }]) => on.length > 0 || kind !== 'selector'),
      { minLength: 2, maxLength: 4, selector: ([stack, key]) => `${stack} ${key.toLowerCase()}` },
    );
  // A service without networks is protected only under a full name that is no other stack's.
  const neighbours = services(['', 'blog', 'data'], [['back'], ['proxy'], ['back', 'proxy'], []]).filter(
    (all) => all.every(([stack, key, { on }]) => on.length > 0 || (stack === '' && key !== 'shop_db')),
  );
  let admitted = 0;
  await fc.assert(
    fc.property(neighbours, services(['shop'], [['proxy'], ['proxy'], []]), async (existing, added) => {
      const site = await Site.start();
      const askers = [await site.put('', 'gate')];
      for (const stack of ['', 'blog']) askers.push(await site.put(stack, 'site', { on: ['back', 'proxy'] }));
      for (const one of existing) await site.put(...one);
      const before = [site.resolver(), site.resolver(onlyShop)];
      for (const one of added)
        await site.put(...one).then(
          () => admitted++,
          (error) => assert.match(error.code, /PERMISSION_DENIED|ALREADY_EXISTS|NOT_FOUND/, error),
        );
      const after = [site.resolver(), site.resolver(onlyShop)];
      for (const asker of askers)
        for (const name of asked.filter((one) => /^\d/.test(String(before[0](asker, one)))))
          assert.deepEqual(
            [asker, name, ...after.map((resolve) => resolve(asker, name))],
            [asker, name, ...before.map((resolve) => resolve(asker, name))],
          );
    }),
    { numRuns: 60 },
  );
  assert.ok(admitted > 10, `only ${admitted} services were admitted`);
});

test("a host name that a neighbour's template expands to needs a grant", async () => {
  const site = await Site.start();
  await site.put('', 'db', { on: ['back'], hostname: 'shop_db{{.Task.Slot}}' });
  await site.put('', 'site', { on: ['back', 'proxy'] });
  await assert.rejects(site.put('shop', 'app', { hostname: 'shop_db1' }), TAKEN);
});

test("a one-off cannot take the name of another stack's service in network policies", async () => {
  const site = await Site.start();
  const copy = (origin: string) =>
    site.as(DEPLOYER, 'service.create', {
      spec: {
        name: 'shop_job',
        labels: { ...labelsOf('shop'), [ONE_OFF_LABEL]: origin },
        task: { container: { image: 'a:1' } },
      },
    });
  await assert.rejects(copy(await site.put('shop_eu', 'api')), { message: /a service of another stack/ });
  await copy(await site.put('shop', 'web'));
});

test("a selector keeps its members' names, although its own name ends in a network's", async () => {
  const site = await Site.start();
  await site.put('', 'site', { on: ['back', 'proxy'] });
  await site.put('blog', 'app', { on: ['back'], hostname: 'web' });
  await site.put('blog', 'db.proxy', { on: ['back'], kind: 'selector' });
  await site.put('shop', 'db', { kind: 'selector' });
  site.means('site', 'web.db.proxy', 'blog_app');
});
