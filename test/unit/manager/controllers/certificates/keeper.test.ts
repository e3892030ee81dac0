/** The planner and its driver, with a fake clock and a CA that the test plays. */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { describe, it } from 'node:test';
import { certificateMetrics } from '../../../../../src/manager/controllers/certificates/core/metrics.ts';
import { DAY_MS } from '../../../../../src/manager/controllers/certificates/core/orders.ts';
import { UNUSED_KEPT_MS } from '../../../../../src/manager/controllers/certificates/core/plan.ts';
import { certificateRecordOf, isPublicName } from '../../../../../src/manager/state/certificates/sources.ts';
import { ORDERS_AT_ONCE } from '../../../../../src/manager/controllers/certificates/keeper.ts';
import type { SecretId } from '../../../../../src/model/ids.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';
import { ROUTE_ROOT_ID } from '../../../../../src/model/routes/certificate.ts';
import { waitFor } from '../../../../support/wait.ts';
import { aChain } from './chains.ts';
import { ACME, HOST, HOUR_MS, MINUTE_MS, START, setUp } from './keeper-harness.ts';

describe("the cluster's CA", () => {
  it('is the default for names that no public CA can validate', () => {
    const hosts = ['*.example.com', 'db', '192.0.2.1', 'a.internal', 'a.local', 'a.localhost', 'a.home.arpa'];
    assert.deepEqual([...hosts, HOST, 'local.example.org'].filter(isPublicName), [HOST, 'local.example.org']);
  });

  it('writes nothing and sets no timer without https routes', async (t) => {
    const { log, timers, pass, call } = setUp(t);
    await pass();
    assert.deepEqual([log.batches.length, timers.size], [1, 0]);
    await assert.rejects(call('certificate.root', {}), { code: 'NOT_FOUND' });
  });

  it('issues server certificates under its own root, renews them, and forgets them', async (t) => {
    const { store, route, pass, call, orders, timers } = setUp(t);
    const long = `${'a'.repeat(63)}.internal`;
    route(['*.apps.example.com', long]);
    await pass();
    const leafOf = (host: string) => new X509Certificate(certificateRecordOf(store, host)?.chainPem ?? '');
    const { certificatePem } = (await call('certificate.root', {})) as { certificatePem: string };
    const { publicKey } = new X509Certificate(certificatePem);
    const first = leafOf(long);
    assert.deepEqual(
      [first.verify(publicKey), first.ca, first.keyUsage],
      [true, false, ['1.3.6.1.5.5.7.3.1']],
    );
    assert.equal(leafOf('*.apps.example.com').checkHost('a.apps.example.com'), '*.apps.example.com');
    assert.equal(certificateRecordOf(store, ROUTE_ROOT_ID), undefined);
    await pass(59 * DAY_MS);
    assert.equal(leafOf(long).serialNumber, first.serialNumber);
    await pass(DAY_MS);
    assert.equal(leafOf(long).validToDate.getTime(), START + 150 * DAY_MS);
    assert.ok(leafOf(long).verify(publicKey));
    route([]);
    await pass();
    assert.deepEqual([store.count('certificate'), timers.size, orders], [1, 0, []]);
  });
});

describe('ACME', () => {
  for (const lifetimeMs of [90 * DAY_MS, 6 * DAY_MS, 9 * MINUTE_MS])
    it(`renews at two thirds of ${lifetimeMs / MINUTE_MS} minutes, whoever leads`, async (t) => {
      const { ca, route, pass, elect, orders, status, alerts } = setUp(t);
      ca.lifetimeMs = lifetimeMs;
      route([HOST]);
      await pass();
      assert.deepEqual(status(), { source: 'acme', issuedBy: 'acme', notAfter: START + lifetimeMs });
      await elect();
      await pass(lifetimeMs, lifetimeMs / 9);
      assert.deepEqual(orders, [0, (lifetimeMs * 2) / 3 / MINUTE_MS]);
      assert.deepEqual(alerts(), []);
    });

  it("backs off, alerts once, and serves the cluster's certificate meanwhile", async (t) => {
    const { store, ca, route, pass, elect, orders, status, alerts } = setUp(t);
    ca.error = { message: `no\u001b[31m\nrecord\u202e${'x'.repeat(9_000)}` };
    route([HOST]);
    await pass(30 * MINUTE_MS, MINUTE_MS);
    await elect();
    await pass(130 * MINUTE_MS, MINUTE_MS);
    assert.deepEqual(orders, [0, 1, 11, 31, 71, 151]);
    assert.equal(status()?.issuedBy, 'cluster');
    assert.match(status()?.error ?? '', /^no \[31m record x{385}…$/);
    assert.equal(alerts().length, 1);
    assert.deepEqual(certificateMetrics(store), {
      swarmd_route_certificate_expiry_timestamp_seconds: [[(START + 90 * DAY_MS) / 1_000, HOST, 'cluster']],
      swarmd_route_certificate_failed_orders: [[6, HOST]],
    });
  });

  it('keeps its certificate through failed renewals until it expires', async (t) => {
    const { ca, route, pass, status, alerts } = setUp(t);
    route([HOST]);
    await pass();
    ca.error = { message: 'refused' };
    await pass(89 * DAY_MS, DAY_MS);
    assert.deepEqual([status()?.issuedBy, status()?.error], ['acme', 'refused']);
    assert.deepEqual(alerts(), [
      `no certificate for ${HOST}: refused`,
      `the certificate for ${HOST} expires in 14 days`,
    ]);
    await pass(DAY_MS);
    assert.equal(status()?.issuedBy, 'cluster');
  });

  it("repeats an order for the route's owner, but not while the CA asks to wait", async (t) => {
    const { ca, route, pass, call, orders, status } = setUp(t);
    ca.error = { message: 'too many', waitMs: 3 * HOUR_MS };
    route([HOST]);
    await pass(2 * HOUR_MS, HOUR_MS);
    await assert.rejects(
      call('certificate.retry', { host: HOST }),
      /no order for \S+ before 2030-01-01T03:00/,
    );
    ca.error = { message: 'no record' };
    await pass(HOUR_MS);
    ca.error = null;
    await assert.rejects(call('certificate.retry', { host: HOST }, ['other']), { code: 'NOT_FOUND' });
    const params = { host: 'Shop.Example.com', once: 'k'.repeat(16) };
    await call('certificate.retry', params, ['shop']);
    await pass();
    assert.equal(await call('certificate.retry', params, ['shop']), null);
    assert.deepEqual([orders, status()?.issuedBy, status()?.error], [[0, 180, 180], 'acme', undefined]);
    await assert.rejects(call('certificate.retry', { host: HOST }), /no failed order/);
  });

  it('starts again with another address, and orders again from another directory', async (t) => {
    const { store, ca, route, pass, configure, orders, status } = setUp(t);
    ca.error = { message: 'invalid contact' };
    route([HOST]);
    await pass();
    ca.error = null;
    configure({ ...ACME, email: 'other@example.com' });
    await pass();
    assert.deepEqual([orders.length, status()?.issuedBy, store.count('acmeAccount')], [2, 'acme', 1]);
    ca.error = { message: 'refused' };
    configure({ ...ACME, directory: 'https://other.invalid/directory' });
    await pass();
    assert.deepEqual([orders.length, status()?.issuedBy, store.count('acmeAccount')], [3, 'acme', 2]);
  });

  it('orders nothing when a route or ACME comes back, and deletes what stays unused', async (t) => {
    const { store, route, pass, configure, orders, status, timers } = setUp(t);
    for (const change of [() => route([HOST]), () => route([]), () => route([HOST]), () => configure(null)]) {
      change();
      await pass(DAY_MS);
    }
    configure(ACME);
    await pass();
    assert.deepEqual([orders, status()?.issuedBy], [[0], 'acme']);
    route([]);
    await pass(UNUSED_KEPT_MS - 1);
    assert.notEqual(store.get('certificate', HOST), undefined);
    await pass(1);
    assert.deepEqual([store.get('certificate', HOST), timers.size], [undefined, 0]);
  });

  it("gives way at once to a route that asks for the cluster's CA", async (t) => {
    const { route, pass, status } = setUp(t);
    route([HOST]);
    await pass();
    route([HOST], { kind: 'cluster' });
    await pass();
    assert.equal(status()?.issuedBy, 'cluster');
  });

  it('runs few orders at once, and a new leader does not repeat them right away', async (t) => {
    const { ca, route, pass, elect, orders, status } = setUp(t);
    const hosts = Array.from({ length: 6 }, (_, index) => `h${index}.example.com`);
    ca.hangs = true;
    route(hosts);
    await waitFor('the first orders', () => orders.length >= ORDERS_AT_ONCE, { everyMs: 1 });
    ca.hangs = false;
    await elect();
    await pass();
    const interrupted = hosts.filter((host) => status(host)?.error?.includes('interrupted') === true);
    assert.deepEqual([interrupted.length, orders.length], [ORDERS_AT_ONCE, 6]);
    await pass(MINUTE_MS);
    assert.ok(hosts.every((host) => status(host)?.issuedBy === 'acme'));
  });

  it('records a certificate although the first write fails', async (t) => {
    const { log, store, route, pass, orders, status, timers, manual } = setUp(t);
    const refusal = Promise.withResolvers<void>();
    log.before = () => {
      if (store.get('certificate', HOST)?.orderedAt === undefined) return Promise.resolve();
      log.answers.push({ kind: 'unavailable', reason: 'busy' });
      log.before = () => Promise.resolve();
      refusal.resolve();
      return Promise.resolve();
    };
    route([HOST]);
    await refusal.promise;
    await waitFor('the pause', () => log.answers.length === 0 && timers.size > 0, { everyMs: 1 });
    manual.advance(1_000);
    await pass();
    assert.deepEqual([orders.length, status()?.issuedBy], [1, 'acme']);
  });

  it('recovers within an hour after a clock that was a year ahead is corrected', async (t) => {
    const { store, ca, skew, route, pass, status } = setUp(t);
    route([HOST, 'wiki.internal']);
    await pass();
    skew.ms = 365 * DAY_MS;
    ca.error = { message: 'certificate has expired' };
    await pass(HOUR_MS);
    assert.equal(status()?.issuedBy, 'cluster');
    skew.ms = 0;
    ca.error = null;
    await pass(HOUR_MS);
    assert.equal(status()?.issuedBy, 'acme');
    assert.ok((store.get('certificate', 'wiki.internal')?.issued?.notBefore ?? Infinity) < START + DAY_MS);
  });

  it("keeps the pace of an account's orders", async (t) => {
    const { ca, route, pass, elect, orders } = setUp(t);
    ca.error = { message: 'refused' };
    route(Array.from({ length: 100 }, (_, index) => `h${index}.example.com`));
    await pass(11 * MINUTE_MS, MINUTE_MS);
    await elect();
    await pass(9 * MINUTE_MS, MINUTE_MS);
    assert.equal(orders.length, 250 + (20 * 60) / 40);
  });
});

it('alerts before an own certificate expires', async (t) => {
  const { log, route, pass, orders, alerts } = setUp(t);
  const { leaf, key } = await aChain([HOST], { notBefore: START, notAfter: START + 365 * DAY_MS });
  const chain = { id: 'crt' as SecretId, name: 'crt' };
  const spec = { name: 'crt', labels: {}, data: Buffer.from(leaf + key).toString('base64') };
  log.apply([{ kind: 'create', table: 'secret', object: { id: chain.id, meta: NEW_META, spec } }]);
  route([HOST], { kind: 'secret', chain });
  await pass(350 * DAY_MS);
  assert.deepEqual(alerts(), []);
  await pass(3 * DAY_MS, DAY_MS);
  assert.deepEqual([alerts(), orders], [[`the certificate for ${HOST} expires in 14 days`], []]);
});
