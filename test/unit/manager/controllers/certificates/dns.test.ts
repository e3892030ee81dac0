/** Who uses DNS-01, who may, and what becomes of its secrets. test/integration/routes has the real lego. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import {
  cleanUpProblem,
  legoProblem,
} from '../../../../../src/manager/controllers/certificates/core/lego-output.ts';
import { theCluster } from '../../../../../src/manager/calls/lookup.ts';
import { settingsDigest } from '../../../../../src/manager/state/certificates/sources.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import { featureTable, proposalRefusal } from '../../../../../src/manager/state/feature-levels.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';
import { routeOptionsText } from '../../../../../src/stacks/compose/export/routes.ts';
import { aCluster, aService, aServiceSpec } from '../../../../support/fixtures/builders.ts';
import { RoutedCluster, routes } from '../../../../support/fixtures/routed-cluster.ts';
import { DEPLOYER, OPERATOR } from '../../../../support/fixtures/ways-out.ts';
import { waitFor } from '../../../../support/wait.ts';
import { ACME, HOST, MINUTE_MS, setUp } from './keeper-harness.ts';

const WILDCARD = '*.example.com';
const WITH_DNS = { ...ACME, dns: { provider: 'cloudflare' } };
const BY_DNS = { kind: 'acme', challenge: 'dns' } as const;

describe('DNS-01', () => {
  it('is used only by routes that ask for it, also for a private name', async (t) => {
    const { route, pass, challenges } = setUp(t, WITH_DNS, LEVEL_0_3);
    route([WILDCARD, HOST]);
    await pass();
    route([WILDCARD], { kind: 'acme' });
    await pass();
    route(['wiki.internal'], BY_DNS);
    await pass();
    assert.deepEqual(challenges, [`http ${HOST}`, `dns ${WILDCARD}`, 'dns wiki.internal']);
    assert.deepEqual(routes(`${HOST}=80,issuer=acme-dns`).map(routeOptionsText), ['issuer=acme-dns']);
  });

  it('proves one name at a time without holding up HTTP-01, and the next leader begins again', async (t) => {
    const { ca, route, pass, elect, challenges, store } = setUp(t, WITH_DNS, LEVEL_0_3);
    ca.hangs = true;
    route([WILDCARD, '*.example.org', HOST], { kind: 'acme' });
    await waitFor('two orders', () => challenges.length >= 2);
    assert.deepEqual(challenges, [`dns ${WILDCARD}`, `http ${HOST}`]);
    await elect();
    ca.hangs = false;
    await pass(MINUTE_MS);
    for (const host of [WILDCARD, '*.example.org'])
      assert.equal(store.get('certificate', host)?.issued?.challenge, 'dns');
  });

  it('needs a grant from all but admins, even before a provider is set', async () => {
    const cluster = new RoutedCluster(LEVEL_0_3);
    await cluster.create('shop_web', [`${WILDCARD}=80`, `${HOST}=80`]);
    for (const caller of [DEPLOYER, OPERATOR])
      for (const text of [
        `${WILDCARD}=80,issuer=acme`,
        `${HOST}=80,issuer=acme-dns`,
        'mail.example.org=80,issuer=acme-dns',
      ])
        await cluster.denies(() => cluster.setRoutes('shop_web', [text], caller), /DNS-01/);
    await cluster.grant(`host=${WILDCARD}`);
    await cluster.setRoutes(
      'shop_web',
      [`${WILDCARD}=80,issuer=acme`, `${HOST}=80,issuer=acme-dns`],
      DEPLOYER,
    );
    await cluster.denies(
      () => cluster.setRoutes('shop_web', ['example.com=80,issuer=acme-dns'], DEPLOYER),
      /DNS-01/,
    );
    await cluster.call('grant.remove', { stack: 'shop', allows: [] });
    await cluster.setRoutes('shop_web', [`${HOST}=81,issuer=acme-dns`], DEPLOYER);
  });

  it("keeps a removed host's certificate from a deployer without a grant", async () => {
    const cluster = new RoutedCluster(LEVEL_0_3);
    const issued = {
      by: 'acme',
      challenge: 'dns',
      chainPem: '',
      keyPem: '',
      notBefore: 0,
      notAfter: 1,
      renewAt: 1,
    } as const;
    cluster.log.apply([
      { kind: 'create', table: 'certificate', object: { id: HOST, meta: NEW_META, issued } },
    ]);
    await cluster.denies(() => cluster.create('shop_web', [`${HOST}=80`], DEPLOYER), /proved by DNS-01/);
  });

  it('waits for all managers to be upgraded, as does a binding', () => {
    const { store } = new RoutedCluster(LEVEL_0_3 - 1);
    const spec = aServiceSpec('web', { routes: routes(`${WILDCARD}=80,issuer=acme`) });
    const actions: Action[] = [
      { kind: 'create', table: 'service', object: aService('web', { spec }) },
      { kind: 'update', table: 'cluster', object: aCluster({ acme: WITH_DNS }), expect: 1 },
      {
        kind: 'update',
        table: 'cluster',
        object: aCluster({ acme: { ...ACME, bindingKeyId: 'a' } }),
        expect: 1,
      },
    ];
    for (const action of actions)
      assert.match(JSON.stringify(proposalRefusal(store, [action], featureTable)), /needs feature level 8/);
  });
});

describe('the secrets of ACME', () => {
  const acme = { ...WITH_DNS, bindingKeyId: 'customer' };
  const acmeSecrets = { bindingKey: 'k'.repeat(43), dnsEnv: { CF_DNS_API_TOKEN: 's3cret' } };

  it('stay through other updates, and go with what they belong to', async () => {
    const cluster = new RoutedCluster(LEVEL_0_3);
    const stored = () => theCluster(cluster.store);
    const digest = (): string => settingsDigest(stored().spec.acme ?? ACME);
    await cluster.configure({ acme }, { acmeSecrets });
    const first = digest();
    await cluster.configure({ acme, taskHistoryLimit: 3 });
    assert.deepEqual([stored().acmeSecrets, digest()], [acmeSecrets, first]);
    await cluster.configure({}, { acmeSecrets: { dnsEnv: { CF_DNS_API_TOKEN: 'another' } } });
    assert.notEqual(digest(), first);
    await assert.rejects(
      cluster.configure({ acme: { ...acme, directory: 'https://other.invalid/' } }),
      /needs its key/,
    );
    await cluster.configure({ acme: { ...acme, dns: { provider: 'hetzner' } } });
    assert.deepEqual(stored().acmeSecrets, { bindingKey: acmeSecrets.bindingKey });
    await cluster.configure({ acme: ACME });
    assert.deepEqual([stored().acmeSecrets, stored().spec.acme], [undefined, ACME]);
  });

  it('are refused without being quoted', async () => {
    const cluster = new RoutedCluster(LEVEL_0_3);
    for (const bad of [
      { bindingKey: 's3cret key' },
      { dnsEnv: 's3cret' },
      { dnsEnv: { s3cret: '' } },
      { dnsEnv: { CF_KEY: 's3cret\0' } },
      { dnsEnv: { CF_KEY_FILE: '/s3cret' } },
      { s3cret: '' },
    ])
      await assert.rejects(
        cluster.configure({ acme }, { acmeSecrets: { ...acmeSecrets, ...bad } }),
        ({ message }: Error) => message.startsWith('acmeSecrets') && !message.includes('s3cret'),
      );
    for (const dns of [{ provider: '--run-hook=x' }, { provider: 'ovh', resolvers: ['--x'] }])
      await assert.rejects(cluster.configure({ acme: { ...ACME, dns } }), /acme\.dns\./);
  });

  it('lead to a new account for another binding, but not for none', async (t) => {
    const { route, pass, configure, store } = setUp(t, acme, LEVEL_0_3);
    const keys = new Set<string | undefined>();
    for (const [at, next] of [acme, ACME, acme, { ...acme, bindingKeyId: 'other' }].entries()) {
      configure(next);
      route([`h${at}.example.com`]);
      await pass();
      assert.equal(keys.add(store.get('acmeAccount', ACME.directory)?.keyPem).size, at < 3 ? 1 : 2);
    }
  });

  it("are masked in lego's errors", () => {
    const env = { X_PASSWORD: 'p@ss', X_TOKENS: 'a.org:0123456789,b.org:abcdefghij', X_TTL: '4' };
    const cause = 'x: 403 for p@ss, p%40ss and abcdefghij at https://x.invalid/api?signature=zzz';
    const shown = 'x: 403 for $X_PASSWORD, $X_PASSWORD and $X_TOKENS at https://x.invalid/api';
    const at = '2030/01/01 00:00:00';
    const four = `${at} [WARN] [a.org] acme: cleaning up failed: ${cause}\n${at} Could not obtain certificates:\n\terror: one or more domains had a problem:\n[a.org] [a.org] acme: ${cause}\n`;
    const five = [
      { level: 'WARN', msg: 'Cleaning up failed.', error: cause },
      { level: 'ERROR', msg: 'Error', error: cause },
    ].map((record) => JSON.stringify(record));
    for (const output of [four, five.join('\n')]) {
      assert.equal(legoProblem(output, env).split('; ')[0], `lego did not publish the DNS record: ${shown}`);
      assert.equal(cleanUpProblem(output, env), shown);
    }
  });
});
