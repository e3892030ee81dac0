/** The client for outside servers, and each of its users behind a proxy. Only the proxy sees names under `.test`. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { brotliCompressSync, gzipSync } from 'node:zlib';
import { systemClock } from '../../../src/base/clock.ts';
import { Git } from '../../../src/manager/controllers/follow/git/git.ts';
import { providerFetch } from '../../../src/manager/access/oidc/provider-fetch.ts';
import { AcmeOrders } from '../../../src/manager/controllers/certificates/acme.ts';
import { post } from '../../../src/manager/controllers/webhooks/post.ts';
import { decoded, openDownload } from '../../../src/outgoing/download.ts';
import { proxyFor, proxyVariables } from '../../../src/outgoing/proxy.ts';
import { send } from '../../../src/outgoing/request.ts';
import { issueApiCertificate } from '../../../src/pki/api-certificate.ts';
import { createCertificateAuthority } from '../../../src/pki/certificate-authority.ts';
import { proxyNoteOf } from '../../../src/worker/volumes/restic/repository.ts';
import { startProxy } from '../../support/fakes/proxy.ts';
import { waitFor } from '../../support/wait.ts';

const { signal } = new AbortController();
const nowMs = Date.now();
const firm = await createCertificateAuthority({ clusterId: 'firm', nowMs });
const other = await createCertificateAuthority({ clusterId: 'other', nowMs });
const directory = mkdtempSync(join(tmpdir(), 'swarmd-outgoing-'));
after(() => rmSync(directory, { recursive: true }));
writeFileSync((process.env.SSL_CERT_FILE = join(directory, 'system.pem')), firm.certificatePem);

async function secureServer(authority, host: string) {
  const issued = await issueApiCertificate(authority, { name: 'server', unit: 'test', hosts: [host], nowMs });
  return createSecureServer({ cert: issued.certificatePem, key: issued.privateKeyPem });
}

/** Responds with what it was sent. */
async function echo(t, server = createServer()): Promise<number> {
  server.on('request', async (request, response) =>
    response.end(JSON.stringify({ ...request.headers, url: request.url, body: await text(request) })),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return server.address().port;
}

async function behindProxy(t, scheme = 'http', server?) {
  const proxy = await startProxy(t, server);
  const url = `${scheme}://ann:s%2Fcret@${proxy.host}`;
  Object.assign(process.env, { http_proxy: url, https_proxy: url, no_proxy: '', NO_PROXY: '' });
  return proxy;
}

const ask = async (url: string, more = {}) =>
  JSON.parse(await text(await send(new URL(url), { signal, ...more })));

test('no_proxy takes domains, ports, addresses and ranges, and loopback is always direct', () => {
  for (const [list, direct, proxied] of [
    ['', ['localhost', '127.8.0.1', '[::1]'], ['a.test', 'a.test.', 'localhost.test']],
    ['A.test, .b.test *.c.test', ['a.test', 'x.a.test.', 'b.test', 'x.c.test'], ['xa.test']],
    ['a.test:443,[fd00::1]:8443', ['a.test', '[fd00::1]:8443'], ['a.test:8443', '[fd00::1]']],
    ['10.0.0.0/8,fd00::/8,192.0.2.1', ['10.9.8.7', '[fd12::1]', '192.0.2.1'], ['192.0.2.11', '[fc00::1]']],
    ['10.0.0.0/99,0.0.1,/,[', [], ['10.0.0.1']],
    ['*', ['a.test', '10.0.0.1'], []],
  ]) {
    const env = { HTTPS_PROXY: 'proxy.test:3128', NO_PROXY: list };
    const chosen = (host: string) => proxyFor(new URL(`https://${host}`), env).value;
    for (const host of direct) assert.equal(chosen(host), null, host);
    for (const host of proxied) assert.equal(chosen(host)?.origin, 'http://proxy.test:3128', host);
  }
});

test('an unusable proxy is refused by the name of its variable', () => {
  for (const value of ['socks5://ann:1234@proxy.test', 'http://ann:1234/x@proxy.test', 'http://[1234'])
    assert.match(proxyFor(new URL('http://a.test'), { http_proxy: value }).reason, /^http_proxy (?!.*1234)/);
});

test("the system's authorities are trusted, unless others are given", async (t) => {
  const known = `https://127.0.0.1:${await echo(t, await secureServer(firm, '127.0.0.1'))}`;
  const unknown = `https://127.0.0.1:${await echo(t, await secureServer(other, '127.0.0.1'))}`;
  const given = { caPem: other.certificatePem };
  assert.deepEqual([(await ask(known)).url, (await ask(unknown, given)).url], ['/', '/']);
  await assert.rejects(ask(known, given), /certificate/);
  await assert.rejects(openDownload(new URL(unknown), signal), /add its CA to the system's certificates$/);
});

for (const scheme of ['http', 'https'])
  test(`an ${scheme} proxy gets its own password, and the server behind it is verified`, async (t) => {
    const proxy = await behindProxy(
      t,
      scheme,
      scheme === 'https' ? await secureServer(firm, '127.0.0.1') : undefined,
    );
    const [plain, secure] = [await echo(t), await echo(t, await secureServer(other, 'a.test'))];
    const more = { method: 'POST', body: 'é', caPem: other.certificatePem };
    const expected = { url: '/p?q', body: 'é', authorization: `Basic ${btoa('bob:pw')}` };
    assert.partialDeepStrictEqual(await ask(`http://bob:pw@a.test:${plain}/p?q`, more), expected);
    const tunnelled = await ask(`https://bob:pw@a.test:${secure}/p?q`, more);
    assert.partialDeepStrictEqual(tunnelled, { ...expected, host: `a.test:${secure}` });
    assert.equal(tunnelled['proxy-authorization'], undefined);
    const login = `Basic ${btoa('ann:s/cret')}`;
    assert.deepEqual(proxy.seen, [
      ['POST', `http://a.test:${plain}/p?q`, login],
      ['CONNECT', `a.test:${secure}`, login],
    ]);
    await assert.rejects(ask(`https://b.test:${secure}`, more), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' });
    await waitFor('the connections to close', () => proxy.sockets.size === 0);
  });

test('a body without a length is not taken for whole after an abort or a reset', async (t) => {
  let peer;
  const server = createServer(({ socket }) => (peer = socket).write('HTTP/1.0 200 OK\r\n\r\npart'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  const read = async (end): Promise<string> => {
    const abort = new AbortController();
    const response = await send(new URL(`http://127.0.0.1:${server.address().port}`), {
      signal: abort.signal,
    });
    end(abort);
    return await text(response);
  };
  assert.equal(await read(() => peer.end()), 'part');
  await assert.rejects(
    read((abort) => abort.abort(new Error('too late'))),
    /too late/,
  );
  await assert.rejects(
    read(() => peer.resetAndDestroy()),
    { code: 'ECONNRESET' },
  );
});

test("a proxy's demand for a password is not taken for the server's answer", async (t) => {
  (await behindProxy(t)).answer = 407;
  await assert.rejects(ask('http://a.test'), /the proxy answered 407/);
});

test('content codings are undone in reverse order, unless one is unknown', async () => {
  const read = (body: Buffer, codings: string) => text(decoded(Readable.from([body]), codings));
  assert.equal(await read(brotliCompressSync(gzipSync('a')), 'GZIP, br'), 'a');
  assert.equal(await read(Buffer.from('a'), 'gzip, constructor'), 'a');
});

const url = 'https://a.test/T0KEN';
const users = {
  'a download': (abort) => openDownload(new URL(url), abort).catch(String),
  'a webhook': async (abort) =>
    (await post({ url, secret: 'whsec_AAAA' }, { id: '1', body: '' }, systemClock(), abort)).error,
  'a sign-in': () => providerFetch('', 60_000)(url, { method: 'GET', headers: {} }).catch(String),
  ACME: async (abort) => {
    const order = { host: 'b.test', acme: { directory: url }, accountKeyPem: firm.privateKeyPem };
    return (await new AcmeOrders(systemClock()).order(order, abort)).reason.message;
  },
};

for (const [name, use] of Object.entries(users))
  test(`${name} names a proxy that refuses, and no secret`, async (t) => {
    const proxy = await behindProxy(t);
    proxy.answer = 407;
    const error = await use(signal);
    assert.ok(
      error.includes('the proxy answered 407') && error.includes(`through the proxy ${proxy.host}`),
      error,
    );
    assert.doesNotMatch(error, /T0KEN|cret/);
  });

test('a request that a proxy leaves hanging ends with its signal, and names the proxy', async (t) => {
  const proxy = await behindProxy(t);
  proxy.answer = 'nothing';
  const abort = new AbortController();
  const errors = ['a download', 'a webhook', 'ACME'].map((name) => users[name](abort.signal));
  await waitFor('the requests', () => proxy.seen.length === errors.length);
  abort.abort();
  for (const error of await Promise.all(errors)) assert.match(error, /through the proxy/);
  await waitFor('the connections to close', () => proxy.sockets.size === 0);
});

test('a proxy that hangs gets the time of a connection, also for plain HTTP', async (t) => {
  (await behindProxy(t)).answer = 'nothing';
  for (const url of ['http://files.test/a', 'https://files.test/a'])
    await assert.rejects(send(new URL(url), { signal, connectTimeoutMs: 100 }), /no response within 0.1 s/);
});

test('a body that has begun has the longer time', async (t) => {
  await behindProxy(t);
  const server = createServer((_request, response) => void response.write('a'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  const response = await send(new URL(`http://files.test:${server.address().port}`), { signal });
  assert.equal(response.socket.timeout, 300_000);
  response.destroy();
});

test('other programs get the same choice in both cases', () => {
  const env = {
    HTTP_PROXY: 'p.test',
    https_proxy: 'lower.test',
    HTTPS_PROXY: 'upper.test',
    NO_PROXY: '*.c.test',
  };
  assert.deepEqual(proxyVariables(env, new URL('https://git.c.test')), {
    ...{ http_proxy: 'p.test', HTTP_PROXY: 'p.test', https_proxy: 'lower.test', HTTPS_PROXY: 'lower.test' },
    ...{ no_proxy: '*.c.test,git.c.test', NO_PROXY: '*.c.test,git.c.test' },
  });
  assert.equal(proxyVariables(env, new URL('https://git.test')).no_proxy, '*.c.test');
  assert.deepEqual(proxyVariables({}, new URL('https://git.test')), {});
});

const gitHead = (url: string, queryMs = 60_000): Promise<string> =>
  new Git(
    { spec: { url }, credentials: null },
    directory,
    { queryMs, fetchMs: 0, fetchBytes: 2 ** 20 },
    signal,
  )
    .head()
    .catch(String);

test('git takes HTTP_PROXY and SSL_CERT_FILE, and its errors and those of restic name the proxy', async (t) => {
  const proxy = await behindProxy(t);
  Object.assign(process.env, { HTTP_PROXY: process.env.http_proxy, http_proxy: '' });
  t.after(() => delete process.env.HTTP_PROXY);
  const note = ` (through the proxy ${proxy.host})`;
  await gitHead(`http://git.test:${await echo(t)}/shop.git`);
  assert.match(proxy.seen[0][1], /^http:\/\/git\.test/);
  const server = await secureServer(firm, 'git.test');
  let requests = 0;
  server.on('request', () => requests++);
  delete process.env.GIT_SSL_CAINFO;
  await gitHead(`https://git.test:${await echo(t, server)}/shop.git`);
  assert.ok(requests > 0);
  proxy.answer = 'nothing';
  assert.ok((await gitHead('https://git.test/shop.git', 200)).endsWith(`did not finish in 0.2s${note}`));
  const credentials = { AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 'b' };
  assert.equal(
    proxyNoteOf({ url: 's3:https://s3.test/bucket', path: 'a', password: 'p', credentials }),
    note,
  );
  assert.equal(proxyNoteOf({ url: '/backups', path: 'a', password: 'p', credentials: {} }), '');
});
