/** The decisions as clients and tasks see them, through the parsers of the real router. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { IncomingHttpHeaders } from 'node:http';
import { type ClientHttp2Session, connect as connectHttp2, type OutgoingHttpHeaders } from 'node:http2';
import { text } from 'node:stream/consumers';
import { describe, type TestContext, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { hashSync } from 'bcryptjs';
import { createRouteAuthority, issueHostCertificate } from '../../../../src/pki/route-authority.ts';
import { HOST, Rig, type Setup, startTask } from '../../../support/router/rig.ts';

interface Seen {
  readonly target: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

const guarded = [{}, { path: '/admin', allow: ['192.0.2.1'] }];

async function start(t: TestContext, setup: Setup): Promise<{ rig: Rig; seen: Seen[] }> {
  const seen: Seen[] = [];
  const task = await startTask(t, (request, response) => {
    text(request).then(
      (body) =>
        response.end(String(seen.push({ target: request.url ?? '', headers: request.headers, body }))),
      () => response.destroy(),
    );
  });
  return { rig: await Rig.start(t, { ...setup, tasks: [task] }), seen };
}

async function http1Status(rig: Rig, line: string, headers = [`Host: ${HOST}`], body = ''): Promise<number> {
  const lines = [`${line} HTTP/1.1`, 'Connection: close', ...headers, '', body];
  return Number((await rig.raw(lines.join('\r\n')).closed).split(' ', 2)[1]);
}

async function http2Status(session: ClientHttp2Session, headers: OutgoingHttpHeaders): Promise<number> {
  const [response] = await once(session.request(headers).resume(), 'response');
  return response[':status'];
}

describe('the router', { timeout: 60_000 }, () => {
  test('lets no spelling of a guarded path through, in either protocol', async (t) => {
    const { rig, seen } = await start(t, { routes: guarded });
    const session = rig.session();
    const ambiguous = [
      '/x/../admin',
      '/x/%2e%2e/admin',
      '/x%2f..%2fadmin',
      '/admin%2fx',
      '//admin',
      '/\\admin',
      '/Admin',
      '/admin;x',
    ];
    for (const [status, paths] of [
      [403, ['/admin', '/%61dmin/']],
      [400, ambiguous],
    ] as const) {
      for (const path of paths) {
        assert.equal(await http1Status(rig, `GET ${path}`), status, path);
        assert.equal(await http1Status(rig, `GET http://${HOST}${path}`), status, path);
        assert.equal(await http2Status(session, { ':path': path }), status, path);
      }
    }
    assert.equal(await http1Status(rig, 'GET /admin#x'), 400);
    assert.deepEqual(seen, []);
  });

  test('forwards other paths byte for byte', async (t) => {
    const { rig, seen } = await start(t, { routes: guarded });
    const targets = ['/p/a%2Fb?q=%2e%2e/"|', '//x/./y', '/x\\y;z', '/100%', '/?'];
    for (const target of targets) assert.equal(await http1Status(rig, `GET ${target}`), 200, target);
    assert.deepEqual(
      seen.map(({ target }) => target),
      targets,
    );
  });

  test('refuses unknown and contradictory hosts', async (t) => {
    const { rig, seen } = await start(t, {});
    assert.equal(await http1Status(rig, 'GET /', ['Host: other.test']), 404);
    assert.equal(await http1Status(rig, 'GET /', []), 400);
    assert.equal(await http1Status(rig, 'GET /', [`Host: ${HOST}`, 'Host: other.test']), 400);
    assert.equal(await http1Status(rig, 'OPTIONS *'), 200);
    assert.equal(await http2Status(rig.session(), { ':authority': HOST, host: 'other.test' }), 400);
    assert.deepEqual(seen, []);
  });

  test('never lets a task take a body for a request', async (t) => {
    const { rig, seen } = await start(t, { routes: guarded });
    const inner = `GET /admin HTTP/1.1\r\nHost: ${HOST}\r\n\r\n`;
    const [host, length] = [`Host: ${HOST}`, `Content-Length: ${inner.length}`];
    assert.equal(await http1Status(rig, 'GET /', [host, 'Connection: content-length', length], inner), 200);
    assert.equal(
      await http1Status(rig, 'POST /', [host, 'Transfer-Encoding: gzip, chunked'], '0\r\n\r\n'),
      501,
    );
    assert.deepEqual(
      seen.map(({ target, body }) => [target, body]),
      [['/', inner]],
    );
  });

  test('reads the headers that follow thousands of others', async (t) => {
    const { rig, seen } = await start(t, { routes: [{ bodyBytesMax: 1 }] });
    const headers = [`Host: ${HOST}`, ...Array<string>(3_000).fill('a: b'), 'Content-Length: 2'];
    assert.equal(await http1Status(rig, 'POST /', headers, 'xx'), 413);
    assert.deepEqual(seen, []);
  });

  test('gives the task the user and the id that the client gets, and nothing forged', async (t) => {
    const { rig, seen } = await start(t, { routes: [{ basicAuth: `ann:${hashSync('secret', 4)}` }] });
    assert.equal((await rig.fetch({ auth: 'ann:wrong' })).status, 401);
    const headers = { 'x-forwarded-user': 'root', 'x-real-ip': '192.0.2.1', connection: 'x-forwarded-user' };
    const reply = await rig.fetch({ method: 'POST', auth: 'ann:secret', headers }, 'sent while hashing');
    assert.partialDeepStrictEqual(seen, [
      {
        body: 'sent while hashing',
        headers: {
          'x-forwarded-user': 'ann',
          'x-real-ip': '127.0.0.1',
          'x-request-id': reply.headers['x-request-id'],
        },
      },
    ]);
    assert.equal(seen[0]?.headers.authorization, undefined);
  });

  test('guards the client that a trusted proxy names, and trusts no other peer', async (t) => {
    const { rig, seen } = await start(t, { routes: guarded, router: { trustedProxies: ['127.0.0.2'] } });
    const statusOf = async (localAddress: string, list: string): Promise<number> =>
      (await rig.fetch({ path: '/admin', localAddress, headers: { 'x-forwarded-for': list } })).status;
    assert.equal(await statusOf('127.0.0.1', '192.0.2.1'), 403);
    assert.equal(await statusOf('127.0.0.2', '192.0.2.1, 192.0.2.2'), 403);
    assert.equal(await statusOf('127.0.0.2', '192.0.2.1'), 200);
    assert.equal(seen[0]?.headers['x-forwarded-for'], '192.0.2.1, 127.0.0.2');
  });

  test('knows clients on an IPv6 socket by their own kind of address', async (t) => {
    const routes = [{ allow: ['127.0.0.1'] }, { path: '/six', allow: ['::1'] }];
    const mapped = await start(t, { routes, address: '::ffff:127.0.0.1' });
    if (mapped.rig.port === 0) return t.skip('this machine has no IPv6');
    assert.equal((await mapped.rig.fetch()).status, 200);
    assert.equal((await mapped.rig.fetch({ path: '/six' })).status, 403);
    const { rig, seen } = await start(t, { routes, address: '::1' });
    if (rig.port === 0) return t.skip('this machine has no IPv6 on loopback');
    assert.equal((await rig.fetch({ host: '::1' })).status, 403);
    assert.equal((await rig.fetch({ host: '::1', path: '/six' })).status, 200);
    assert.equal(seen[0]?.headers.forwarded, `for="[::1]";host=${HOST};proto=http`);
  });

  test('answers a challenge on a closed route, and lets nothing else through beside it', async (t) => {
    const { rig, seen } = await start(t, {
      routes: [{ scheme: 'https', usesAcme: true, allow: ['192.0.2.1'] }],
      router: { acmeThumbprint: 'print' },
    });
    const token = 'a'.repeat(43);
    const path = `/.well-known/acme-challenge/${token}`;
    assert.equal((await rig.fetch({ path })).body, `${token}.print`);
    assert.equal(await http1Status(rig, `GET ${path}/../../../admin`), 404);
    assert.equal(await http1Status(rig, `GET ${path}`, ['Host: other.test']), 404);
    assert.deepEqual(seen, []);
  });

  test('serves the hosts of a wildcard on one connection, but not one with its own certificate', async (t) => {
    const authority = await createRouteAuthority('test', Date.now());
    const issued = await issueHostCertificate(authority, `*.${HOST}`, Date.now());
    const { rig } = await start(t, {
      routes: [`*.${HOST}`, `own.${HOST}`].map((host) => ({ scheme: 'https', host, certificateId: host })),
      certificates: { [`*.${HOST}`]: { chainPem: issued.certificatePem, keyPem: issued.privateKeyPem } },
    });
    const tls = { servername: `a.${HOST}`, ca: authority.certificatePem, ALPNProtocols: ['h2'] };
    const session = connectHttp2(`https://a.${HOST}`, {
      createConnection: () => connectTls(rig.tlsPort, '127.0.0.1', tls),
    });
    t.after(() => session.on('error', () => {}).destroy());
    for (const [label, status] of Object.entries({ a: 200, own: 421, b: 200 })) {
      assert.equal(await http2Status(session, { ':authority': `${label}.${HOST}` }), status);
    }
  });
});
