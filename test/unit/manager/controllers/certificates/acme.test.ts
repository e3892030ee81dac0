/** Orders at a CA on loopback that refuses, hangs or talks nonsense. test/integration/routes has a real one. */
import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import {
  AcmeOrders,
  ORDER_TIMEOUT_MS,
  type OrderRequest,
} from '../../../../../src/manager/controllers/certificates/acme.ts';
import { generatePrivateKey } from '../../../../../src/pki/key-pair.ts';
import { newKeys, P256, x509 } from '../../../../support/other-x509.ts';
import { aChain } from './chains.ts';

const tls = await aChain(['127.0.0.1']);
const accountKeyPem = await generatePrivateKey();

type Reply = (response: ServerResponse, origin: string) => void;

function json(status: number, body: unknown, headers: Readonly<Record<string, string>> = {}): Reply {
  return (response, origin) => {
    const common = { 'replay-nonce': 'n', location: `${origin}/object`, 'content-type': 'application/json' };
    response
      .writeHead(status, { ...common, ...headers })
      .end(JSON.stringify(body).replaceAll('ORIGIN', origin));
  };
}

const working: Readonly<Record<string, Reply>> = {
  '/directory': json(200, {
    newNonce: 'ORIGIN/nonce',
    newAccount: 'ORIGIN/account',
    newOrder: 'ORIGIN/order',
  }),
  '/nonce': json(200, {}),
  '/account': json(201, { status: 'valid' }),
  '/order': json(201, { status: 'valid', certificate: 'ORIGIN/certificate' }),
};

async function setUp(t: TestContext, replies: Readonly<Record<string, Reply>>, roots = tls.root) {
  const paths: string[] = [];
  const server = createServer(
    { cert: tls.leaf + tls.intermediate, key: tls.key },
    ({ url = '' }, response) => {
      paths.push(url);
      (replies[url] ?? working[url] ?? json(404, {}))(response, origin);
    },
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  const origin = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const clock = new ManualClock(Date.UTC(2030, 0));
  const orders = new AcmeOrders(clock);
  const acme = { email: 'ops@example.com', directory: `${origin}/directory`, directoryRootsPem: roots };
  const abort = new AbortController();
  const failure = async (more: Partial<OrderRequest> = {}) => {
    const result = await orders.order(
      { host: 'shop.example.com', acme, accountKeyPem, ...more },
      abort.signal,
    );
    return result.ok ? assert.fail('a certificate was issued') : result.reason;
  };
  return {
    server,
    clock,
    abort,
    paths,
    failure,
    acme,
    ask: (pem: string) => orders.renewalInfo(acme, pem, abort.signal),
  };
}

describe('an order', () => {
  const limited = { type: 'urn:ietf:params:acme:error:rateLimited', detail: 'too many' };
  const waits: readonly (readonly [string, Reply, number | undefined])[] = [
    ['seconds', json(429, limited, { 'retry-after': '7200' }), 7_200_000],
    ['a date', json(503, limited, { 'retry-after': 'Tue, 01 Jan 2030 00:05:00 GMT' }), 300_000],
    ['a rate limit without a time', json(403, limited, { 'retry-after': 'soon' }), 3_600_000],
    ['a plain refusal', json(400, { detail: 'too many' }), undefined],
  ];
  for (const [name, reply, waitMs] of waits)
    it(`is placed once, and reports the wait for ${name}`, async (t) => {
      const { failure, paths } = await setUp(t, { '/order': reply });
      const error = await failure();
      assert.match(error.message, /^the CA answered \d+: too many$/);
      assert.deepEqual([error.waitMs, paths.filter((path) => path === '/order').length], [waitMs, 1]);
    });

  const nonsense: readonly (readonly [string, Readonly<Record<string, Reply>>, RegExp])[] = [
    ['a wrong URL', { '/directory': json(404, {}) }, /answered 404: .*\/directory$/],
    ['a web page', { '/directory': (response) => response.end('<html>') }, /Unable to locate API resource/],
    ['a huge response', { '/order': json(201, 'x'.repeat(100_000)) }, /larger than 65536 bytes/],
    ['null', { '/order': json(201, null) }, /not valid ACME/],
    ['a redirect', { '/order': json(302, {}) }, /answered 302/],
    ['a plain URL', { '/directory': json(200, { newAccount: 'x', newNonce: 'file:///x' }) }, /not https/],
    ['no authorization', { '/order': json(201, { status: 'pending' }) }, /one authorization/],
    ['no certificate', { '/certificate': (response) => response.end('hello') }, /no certificate in PEM/],
    ["another's certificate", { '/certificate': (response) => response.end(tls.leaf) }, /does not match/],
  ];
  for (const [name, replies, message] of nonsense)
    it(`fails on ${name}`, async (t) => {
      const { failure } = await setUp(t, replies);
      assert.match((await failure()).message, message);
    });

  it('trusts only the given roots', async (t) => {
    const { failure, paths } = await setUp(t, {}, (await aChain([])).root);
    assert.match((await failure()).message, /^the request to the CA failed: .*certificate/);
    assert.deepEqual(paths, []);
  });

  it('ends at its deadline, and with the leadership', async (t) => {
    const { server, clock, abort, failure } = await setUp(t, {
      '/directory': (response) => response.write('{'),
    });
    const timedOut = failure();
    await once(server, 'request');
    clock.advance(ORDER_TIMEOUT_MS);
    assert.equal((await timedOut).message, 'the CA did not finish within 180 s');
    const aborted = failure();
    await once(server, 'request');
    abort.abort(new Error('no longer the leader'));
    assert.equal((await aborted).message, 'no longer the leader');
  });
});

/** Answers with each reply in turn, and keeps the payloads of the requests. */
function inTurn(payloads: object[], ...replies: readonly Reply[]): Reply {
  return (response, origin) =>
    void text(response.req).then((body) => {
      const { payload } = JSON.parse(body) as { payload: string };
      payloads.push(JSON.parse(Buffer.from(payload, 'base64url').toString()) as object);
      replies[payloads.length - 1]?.(response, origin);
    });
}

describe('an account binding', () => {
  const unknown = json(400, { type: 'urn:ietf:params:acme:error:accountDoesNotExist' });
  for (const [name, replies, sent] of [
    ['is sent for a new account', [unknown, json(201, {})], [false, true]],
    ['is not sent again for one that exists', [json(200, {})], [false]],
  ] as const)
    it(name, async (t) => {
      const payloads: object[] = [];
      const { failure, acme, paths } = await setUp(t, {
        '/account': inTurn(payloads, ...replies),
        '/object': json(200, {}),
      });
      await failure({ acme: { ...acme, bindingKeyId: 'customer' }, bindingKey: 'a'.repeat(43) });
      assert.deepEqual(
        payloads.map((payload) => 'externalAccountBinding' in payload),
        sent,
      );
      assert.ok(paths.includes('/order'));
    });
});

describe('renewal information', async () => {
  // The values of RFC 9773, section 4.1. The serial number has its first bit set.
  const ID = 'aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE';
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: '0087654321',
    name: 'CN=example.com',
    signingAlgorithm: P256,
    keys: await newKeys(),
    extensions: [new x509.AuthorityKeyIdentifierExtension('69885b6b87464041e1b37b847ba0ae2cde01c8d4')],
  });
  const pem = certificate.toString('pem');
  const resources = { newNonce: 'ORIGIN/nonce', newAccount: 'ORIGIN/account', newOrder: 'ORIGIN/order' };
  const offered = { '/directory': json(200, { ...resources, renewalInfo: 'ORIGIN/renewal' }) };
  const [start, end] = ['2030-02-01T00:00:00Z', '2030-02-03T00:00:00Z'];

  it('is read with its Retry-After', async (t) => {
    const reply = json(200, { suggestedWindow: { start, end } }, { 'retry-after': '21600' });
    const { ask } = await setUp(t, { ...offered, [`/renewal/${ID}`]: reply });
    const window = { start: Date.parse(start), end: Date.parse(end) };
    assert.deepEqual(await ask(pem), { ok: true, value: { window, retryAfterMs: 21_600_000 } });
  });

  it('is refused without a valid window', async (t) => {
    for (const reply of [
      json(404, {}),
      json(200, null),
      json(200, { suggestedWindow: { start: end, end: start } }),
    ]) {
      const { ask } = await setUp(t, { ...offered, [`/renewal/${ID}`]: reply });
      assert.equal((await ask(pem)).ok, false);
    }
  });

  it('is neither asked for nor used at a CA without it', async (t) => {
    const payloads: object[] = [];
    const { ask, failure } = await setUp(t, { '/order': inTurn(payloads, json(400, {})) });
    assert.deepEqual(await ask(pem), { ok: true, value: null });
    await failure({ replacedPem: pem });
    assert.deepEqual(payloads.map(Object.keys), [['identifiers']]);
  });

  for (const [name, status, sent] of [
    ['an order is repeated without `replaces` if the CA refuses that', 409, [ID, undefined]],
    ['an order is not repeated at a rate limit', 429, [ID]],
  ] as const)
    it(name, async (t) => {
      const payloads: { replaces?: string }[] = [];
      const { failure } = await setUp(t, {
        ...offered,
        '/order': inTurn(payloads, json(status, {}), json(400, {})),
      });
      await failure({ replacedPem: pem });
      assert.deepEqual(
        payloads.map(({ replaces }) => replaces),
        sent,
      );
    });
});

it("the time that a DNS provider takes does not count as the CA's", async (t) => {
  const { failure, clock } = await setUp(t, {
    '/order': json(201, { status: 'pending', authorizations: ['ORIGIN/authorization'] }),
    '/authorization': json(200, { status: 'pending', challenges: [{ type: 'dns-01', token: 'abc' }] }),
  });
  const withRecord = (token: string): Promise<never> => {
    clock.advance(10 * ORDER_TIMEOUT_MS);
    return Promise.reject(new Error(`no record for ${token}`));
  };
  assert.equal((await failure({ withRecord })).message, 'no record for abc');
});
