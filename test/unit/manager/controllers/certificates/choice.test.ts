/** Which certificate visitors get while routes, secrets and settings change, as the dispatcher sends it to a router. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { Serving } from '../../../../../src/manager/calls/views/routes.ts';
import { Routers } from '../../../../../src/manager/cluster/dispatcher/core/routers.ts';
import { DAY_MS } from '../../../../../src/manager/controllers/certificates/core/orders.ts';
import { UNUSED_COPY_KEPT_MS } from '../../../../../src/manager/controllers/certificates/core/plan.ts';
import { trustCheck } from '../../../../../src/manager/controllers/certificates/public-trust.ts';
import { recordedPart } from '../../../../../src/manager/records/history/recorded-tables.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import { routeIndex } from '../../../../../src/manager/state/route-index.ts';
import type { SecretId } from '../../../../../src/model/ids.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';
import { STACK_LABEL } from '../../../../../src/model/objects.ts';
import type { CertificateSource } from '../../../../../src/model/routes/route.ts';
import type { AcmeConfig } from '../../../../../src/model/routes/settings.ts';
import { certificateHealth } from '../../../../../src/problems/route-health.ts';
import { aNode, aService, aServiceSpec } from '../../../../support/fixtures/builders.ts';
import { aChain } from './chains.ts';
import { ACME, HOST, HOUR_MS, MINUTE_MS, START, setUp } from './keeper-harness.ts';

const [WILDCARD, BLOG] = ['*.example.com', 'blog.example.com'];
const STAGING = { ...ACME, directory: 'https://staging.invalid/directory' };
const WITH_DNS = { ...ACME, dns: { provider: 'cloudflare' } };
const REFUSED = { message: 'refused' };

function site(t: TestContext, acme: AcmeConfig | null = ACME, level = LEVEL_0_5) {
  const bed = setUp(t, acme, level);
  const { log, store, followers, trusted } = bed;
  const names = new Map<string, string>();
  const routers = new Routers(store, { mark: () => {} });
  const node = { ...aNode('edge'), description: { ...aNode('edge').description, featureLevel: level } };
  /** The name of the secret, `cluster`, or `acme` with the number of that order. */
  const served = (host = HOST): string | undefined => {
    const items = routers.open(node);
    const routes = items.flatMap((item) => (item.kind === 'routedService' ? item.value.routes : []));
    const id = routes.find((route) => route.host === host)?.certificateId;
    const item = items.find((one) => one.kind === 'certificate' && one.id === id);
    return item?.kind === 'certificate' ? names.get(item.value.keyPem) : undefined;
  };
  /** Everything that the host was served with, after any entry of the log. */
  const history: string[] = [];
  let ordered = 0;
  followers.push((changes) => {
    for (const { issued } of store.all('certificate'))
      if (issued !== undefined)
        names.getOrInsertComputed(issued.keyPem, () =>
          issued.by === 'acme' ? `acme${++ordered}` : 'cluster',
        );
    routers.changed(store, changes);
    const name = served();
    if (name !== undefined && name !== history.at(-1)) history.push(name);
  });
  const serving = (): Serving => new Serving({ view: store, nowMs: () => log.nowMs });
  const claimOf = (host: string) => store.derived(routeIndex).onHost(host)[0] ?? assert.fail(host);
  return {
    ...bed,
    served,
    history,
    async secret(name: string, hosts: string[], days = 60, { from = -100, isTrusted = false } = {}) {
      const period = { notBefore: START + from * DAY_MS, notAfter: START + days * DAY_MS };
      const { leaf, key } = await aChain(hosts, period);
      const chain = { id: name as SecretId, name };
      const spec = { name, labels: {}, data: Buffer.from(leaf + key).toString('base64') };
      log.apply([{ kind: 'create', table: 'secret', object: { id: chain.id, meta: NEW_META, spec } }]);
      names.set(key, name);
      if (isTrusted) trusted.add(`${leaf.trimEnd()}\n`);
      return { kind: 'secret', chain } as const;
    },
    /** Replaces the routes of the service `STACK_NAME`, and removes secrets, in one entry. */
    async deploy(name: string, hosts: Record<string, CertificateSource | null>, pruned: string[] = []) {
      const routes = Object.entries(hosts).map(([host, certificate]) => ({
        ...({ scheme: 'https', host, path: `/${name}`, targetPort: 80 } as const),
        ...(certificate && { certificate }),
      }));
      const spec = aServiceSpec(name, { routes, labels: { [STACK_LABEL]: name.split('_')[0] ?? '' } });
      const actions: Action[] = [
        { kind: 'delete', table: 'service', id: name, expect: null },
        { kind: 'create', table: 'service', object: aService(name, { spec }) },
        ...pruned.map((id) => ({ kind: 'delete', table: 'secret', id, expect: null }) as const),
      ];
      assert.equal(log.apply(actions).kind, 'applied');
      await bed.pass();
    },
    health(host = HOST): string {
      const tls = serving().certificateOf(claimOf(host).route) ?? assert.fail(host);
      const { code = '', severity } = certificateHealth(tls, log.nowMs);
      return `${severity} ${code}`.trim();
    },
    lacksCertificate: (): boolean =>
      serving()
        .conditionsOf(store.get('service', claimOf(HOST).serviceId) ?? assert.fail())
        .some(({ reason }) => reason === 'NoCertificate'),
  };
}

describe('a host that changes its source', () => {
  it('keeps its own certificate until ACME delivers, without the secret and under another leader', async (t) => {
    const { ca, secret, deploy, elect, pass, history, health, lacksCertificate, store } = site(t);
    await deploy('shop_web', { [HOST]: await secret('own', [HOST]) });
    ca.error = REFUSED;
    await deploy('shop_web', { [HOST]: null }, ['own']);
    await elect();
    await pass(MINUTE_MS);
    assert.deepEqual([history, health(), lacksCertificate()], [['own'], 'troubled CertificateFailed', false]);
    const recorded = recordedPart('certificate', store.get('certificate', HOST) ?? assert.fail());
    assert.doesNotMatch(JSON.stringify(recorded), /BEGIN/);
    ca.error = null;
    await pass(10 * MINUTE_MS);
    assert.deepEqual([history, health()], [['own', 'acme1'], 'fine']);
    assert.equal(store.get('certificate', HOST)?.choice?.kept, undefined);
  });

  it("is warned before that certificate expires, and then gets the cluster's CA", async (t) => {
    const { ca, secret, deploy, pass, history, health, alerts } = site(t);
    await deploy('shop_web', { [HOST]: await secret('own', [HOST]) });
    ca.error = REFUSED;
    await deploy('shop_web', { [HOST]: null });
    await pass(59 * DAY_MS, DAY_MS);
    assert.deepEqual([history, alerts().at(-1)], [['own'], `the certificate for ${HOST} expires in 14 days`]);
    await pass(DAY_MS);
    assert.deepEqual([history, health()], [['own', 'cluster'], 'broken CertificateFailed']);
  });

  it('never gets an own certificate that has expired', async (t) => {
    const { secret, deploy, pass, history, health } = site(t);
    await deploy('shop_web', { [HOST]: null });
    await deploy('shop_web', { [HOST]: await secret('expired', [HOST], -1) });
    assert.deepEqual([history, health()], [['cluster', 'acme1'], 'troubled CertificateExpired']);
    await deploy('shop_web', { [HOST]: await secret('brief', [HOST], 30) });
    await pass(30 * DAY_MS);
    await pass(60 * DAY_MS);
    assert.deepEqual(
      [history.slice(2), health()],
      [['brief', 'acme1', 'cluster'], 'broken CertificateExpired'],
    );
  });

  it('gets its next own certificate when that becomes valid', async (t) => {
    const { secret, deploy, pass, history, health } = site(t);
    await deploy('shop_web', { [HOST]: await secret('old', [HOST]) });
    await deploy('shop_web', { [HOST]: await secret('next', [HOST], 40, { from: 1 }) }, ['old']);
    assert.deepEqual([history, health()], [['old'], 'notice CertificatePending']);
    await pass(DAY_MS);
    assert.deepEqual([history, health()], [['old', 'next'], 'fine']);
  });

  it('does not give up a trusted certificate for one from a staging CA', async (t) => {
    const { ca, deploy, configure, pass, history, orders, health } = site(t);
    ca.isTrusted = true;
    await deploy('shop_web', { [HOST]: null });
    ca.isTrusted = false;
    configure(STAGING);
    await pass();
    assert.deepEqual([history, orders.length, health()], [['cluster', 'acme1'], 2, 'fine']);
    ca.isTrusted = true;
    configure(ACME);
    await pass();
    assert.deepEqual(history, ['cluster', 'acme1', 'acme3']);
  });

  it('keeps a certificate to its end after ACME is switched off, and is then a problem', async (t) => {
    const { deploy, configure, pass, served, health } = site(t);
    await deploy('shop_web', { [HOST]: null });
    configure(null);
    await pass(70 * DAY_MS);
    assert.deepEqual([served(), health()], ['acme1', 'fine']);
    await pass(19 * DAY_MS);
    assert.deepEqual([served(), health()], ['acme1', 'troubled CertificateExpiring']);
    await pass(DAY_MS);
    assert.deepEqual([served(), health()], ['cluster', 'troubled CertificateUntrusted']);
  });

  it("gets the cluster's CA if it asks for that, and no copy stays", async (t) => {
    const { secret, deploy, served, health } = site(t, null);
    await deploy('shop_web', { [HOST]: await secret('own', [HOST]) });
    await deploy('shop_web', { [HOST]: { kind: 'cluster' } });
    assert.deepEqual([served(), health()], ['cluster', 'fine']);
    await deploy('shop_web', { [HOST]: null });
    assert.equal(served(), 'cluster');
  });

  it('has nothing new in the state until all managers are upgraded', async (t) => {
    const { ca, log, store, secret, deploy, pass, served, dns } = site(t, ACME, LEVEL_0_4);
    ca.error = REFUSED;
    await deploy('shop_web', { [HOST]: null, [WILDCARD]: await secret('own', [WILDCARD]) });
    assert.deepEqual(
      [served(), store.get('certificate', HOST)?.choice, dns.lookups],
      ['cluster', undefined, 0],
    );
    log.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
    await pass();
    assert.deepEqual([served(), dns.lookups], ['own', 1]);
  });
});

describe("the certificates of a host's stack", () => {
  it('stand in if they cover the host, and follow their replacement', async (t) => {
    const { secret, deploy, served, history } = site(t, null);
    await deploy('shop_blog', { [BLOG]: await secret('leaked', [WILDCARD], 300) });
    await deploy('shop_web', { [HOST]: null, 'example.com': null, 'a.b.example.com': null });
    await deploy('other_web', { 'other.example.com': null });
    for (const host of ['example.com', 'a.b.example.com', 'other.example.com'])
      assert.equal(served(host), 'cluster');
    await deploy('shop_blog', { [BLOG]: await secret('new', [WILDCARD], 90) }, ['leaked']);
    assert.deepEqual(history, ['leaked', 'new']);
  });

  it('include a wildcard from ACME that arrives later, and its renewals', async (t) => {
    // Nothing orders for this name, so only the wildcard can cover it.
    const { deploy, pass, served } = site(t, WITH_DNS);
    await deploy('shop_web', { 'wiki.shop.internal': null });
    await deploy('shop_any', { '*.shop.internal': { kind: 'acme' } });
    assert.equal(served('wiki.shop.internal'), 'acme1');
    await pass(60 * DAY_MS);
    assert.equal(served('wiki.shop.internal'), 'acme2');
  });

  it('are ranked by trust before their expiry', async (t) => {
    const { secret, deploy, served } = site(t, null);
    await deploy('shop_a', { [BLOG]: await secret('private', [WILDCARD], 900) });
    await deploy('shop_b', { 'b.example.com': await secret('public', [WILDCARD], 60, { isTrusted: true }) });
    await deploy('shop_web', { [HOST]: null });
    assert.equal(served(), 'public');
  });

  it('follow a host to another service, but are deleted if no route returns', async (t) => {
    const { store, secret, deploy, pass, history } = site(t, null);
    await deploy('shop_old', { [HOST]: await secret('own', [HOST]) });
    await deploy('shop_old', {}, ['own']);
    await pass(HOUR_MS / 2);
    await deploy('shop_new', { [HOST]: null });
    assert.deepEqual(history, ['own']);
    await deploy('shop_new', {});
    await pass(UNUSED_COPY_KEPT_MS);
    assert.equal(store.get('certificate', HOST), undefined);
  });

  it('never reach another stack that takes the host, not even before the leader has chosen again', async (t) => {
    const { secret, deploy, history } = site(t, null);
    await deploy('shop_web', { [HOST]: await secret('own', [WILDCARD]), [BLOG]: null });
    await deploy('shop_web', { [BLOG]: null });
    history.length = 0;
    await deploy('other_web', { [HOST]: null });
    assert.deepEqual(history, ['cluster']);
  });

  for (const domain of ['example.com', 'corp.internal'])
    it(`are missed with a problem while another stack shares a host under ${domain}`, async (t) => {
      const { secret, deploy, served, health } = site(t, null);
      const host = `wiki.${domain}`;
      await deploy('shop_web', { [`blog.${domain}`]: await secret('own', [`*.${domain}`]), [host]: null });
      await deploy('other_web', { [host]: null });
      assert.deepEqual([served(host), health(host)], ['cluster', 'troubled CertificateUntrusted']);
      await deploy('other_web', {});
      assert.deepEqual([served(host), health(host)], ['own', 'fine']);
    });

  it("do not include another stack's proof by DNS-01 when an own certificate has expired", async (t) => {
    const { secret, deploy, history } = site(t, WITH_DNS);
    await deploy('shop_web', { [HOST]: { kind: 'acme', challenge: 'dns' } });
    await deploy('shop_web', {});
    history.length = 0;
    await deploy('other_web', { [HOST]: await secret('expired', [HOST], -1) });
    assert.deepEqual(history, ['expired', 'cluster']);
  });
});

it("reports the cluster's CA only for a public host that did not ask for it", async (t) => {
  const { deploy, configure, pass, health } = site(t, null);
  const hosts = {
    [HOST]: null,
    [WILDCARD]: null,
    '*.apps.internal': null,
    [BLOG]: { kind: 'cluster' } as const,
  };
  await deploy('shop_web', hosts);
  const note = 'notice CertificateUntrusted';
  assert.deepEqual(Object.keys(hosts).map(health), [note, note, 'fine', 'fine']);
  configure(WITH_DNS);
  await pass();
  assert.deepEqual(Object.keys(hosts).map(health), ['fine', 'troubled CertificateUntrusted', 'fine', 'fine']);
});

it('trusts a chain only if its signatures lead to a root of the system', async () => {
  const [known, other] = [await aChain([HOST]), await aChain([HOST])];
  const isTrusted = trustCheck(() => [known.root]);
  const chains = [
    known.leaf + known.intermediate,
    known.leaf,
    other.leaf + other.intermediate + other.root,
    other.leaf + known.intermediate,
  ];
  assert.deepEqual(chains.map(isTrusted), [true, false, false, false]);
});
