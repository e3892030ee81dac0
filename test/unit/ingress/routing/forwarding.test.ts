import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decided, forwarded, headersOf, outcome, route, tableOf } from './fixture.ts';

const table = tableOf(
  [route('http://a.test'), route('https://s.test'), route('http://a.test/app', { stripPrefix: true })],
  {
    trustedProxies: ['10.0.0.0/8', 'fd00::1'],
    httpsPort: 8443,
  },
);
const proxy = '10.0.0.1';

function sent(headers: readonly string[], from = '192.0.2.1', target = '/'): Record<string, string> {
  const { 'x-request-id': _, ...rest } = headersOf(forwarded(table, target, { headers, from }));
  return rest;
}

const direct = {
  host: 'a.test',
  'x-real-ip': '192.0.2.1',
  'x-forwarded-for': '192.0.2.1',
  'x-forwarded-proto': 'http',
  'x-forwarded-host': 'a.test',
  'x-forwarded-port': '80',
  forwarded: 'for=192.0.2.1;host=a.test;proto=http',
};

test('the forwarding headers of a client are replaced', () => {
  const names = `Forwarded X-Forwarded-For X-Forwarded-Proto X-Forwarded-Host X-Forwarded-Port X-Forwarded-Ssl X-Real-IP
    X-Forwarded-User X_Forwarded_For X-Forwarded_User x_real_ip X.Real.IP X~Real~IP X_Request_Id X-Original-URL Proxy Content_Length`;
  assert.deepEqual(
    sent(
      names.split(/\s+/).map((name) => `${name}: 10.0.0.2`),
      '::ffff:192.0.2.1',
    ),
    direct,
  );
});

test('IPv6 addresses and ports are quoted in Forwarded', () => {
  const headers = headersOf(
    forwarded(table, '/', { host: 's.test:8443', tls: 's.test', from: '2001:db8::1' }),
  );
  assert.equal(headers.forwarded, 'for="[2001:db8::1]";host="s.test:8443";proto=https');
  assert.deepEqual([headers['x-forwarded-port'], headers['x-forwarded-for']], ['8443', '2001:db8::1']);
});

test('hop-by-hop headers go, and Connection cannot remove those of the router', () => {
  const connection = 'Connection: X-Hop, host, content-length, x-real-ip, X-Forwarded-For, forwarded';
  const hops = [
    'X-Hop: 1',
    'Keep-Alive: 1',
    'Proxy-Authorization: x',
    'TE: gzip',
    'Upgrade: x',
    'Expect: 100-continue',
  ];
  const kept = ['Content-Length: 3', 'My_Header: x-hop', 'Authorization: Bearer x'];
  assert.deepEqual(sent([...hops, connection, ...kept]), {
    ...direct,
    'content-length': '3',
    my_header: 'x-hop',
    authorization: 'Bearer x',
  });
});

test('cookies are joined, and gRPC keeps TE', () => {
  assert.deepEqual(sent(['cookie: a=1', 'cookie: b=2', 'te: trailers']), {
    ...direct,
    cookie: 'a=1; b=2',
    te: 'trailers',
  });
});

test('an upgrade needs Connection, and is never to HTTP/2 or TLS', () => {
  const upgrade = (...headers: string[]): string | undefined => forwarded(table, '/', { headers }).upgrade;
  assert.equal(upgrade('Connection: keep-alive, Upgrade', 'Upgrade: websocket'), 'websocket');
  assert.equal(upgrade('Upgrade: websocket'), undefined);
  assert.equal(upgrade('Connection: Upgrade', 'Upgrade: websocket, H2C'), undefined);
  assert.equal(upgrade('Connection: Upgrade', 'Upgrade: TLS/1.2'), undefined);
});

test('a body must have one clear length', () => {
  const of = (...headers: string[]): number | string => outcome(table, '/', { method: 'POST', headers });
  assert.equal(of('Transfer-Encoding: Chunked'), 'a.test/');
  assert.equal(of('Content-Length: 1', 'Transfer-Encoding: chunked'), 400);
  assert.equal(of('Content-Length: 1', 'Content-Length: 1'), 400);
  assert.equal(of('Content-Length: +1'), 400);
  assert.equal(of('Transfer-Encoding: gzip'), 400);
  assert.equal(of('Transfer-Encoding: gzip, chunked'), 501);
});

test('behind trusted proxies the client is the rightmost other address', () => {
  const client = (...headers: string[]): string =>
    decided(table, '/', { headers, from: proxy }).clientAddress;
  assert.equal(client(), proxy);
  assert.equal(client('X-Forwarded-For: 10.9.9.9, 192.0.2.7:4711', 'X-Forwarded-For: 10.0.0.2'), '192.0.2.7');
  assert.equal(client('X-Forwarded-For: 10.0.0.3, [fd00::1]:1'), '10.0.0.3');
  assert.equal(client('X-Forwarded-For: 10.0.0.3, nonsense'), 'unknown');
  assert.equal(
    client('Forwarded: for=10.9.9.9, proto=https;For="[2001:DB8::7]:1", for=10.0.0.2'),
    '2001:db8::7',
  );
  assert.equal(client('Forwarded: for=10.9.9.9', 'X-Forwarded-For: 192.0.2.7'), '192.0.2.7');
});

test('the headers of a trusted proxy are continued', () => {
  const headers = ['For: 192.0.2.7', 'Proto: https', 'Host: www.test', 'Prefix: /outer/', 'User: ann'].map(
    (line) => `X-Forwarded-${line}`,
  );
  assert.deepEqual(sent([...headers, 'X_Forwarded_For: 10.9.9.9', 'X-Real-IP: 10.9.9.9'], proxy, '/app'), {
    host: 'a.test',
    'x-real-ip': '192.0.2.7',
    'x-forwarded-for': '192.0.2.7, 10.0.0.1',
    'x-forwarded-proto': 'https',
    'x-forwarded-host': 'www.test',
    'x-forwarded-port': '443',
    'x-forwarded-prefix': '/outer/app',
    'x-forwarded-user': 'ann',
    forwarded: 'for=192.0.2.7;host=www.test;proto=https, for=10.0.0.1;host=a.test;proto=http',
  });
});

test('a trusted proxy that ended TLS is not redirected', () => {
  for (const line of [
    'X-Forwarded-Proto: HTTPS',
    'X-Forwarded-Proto: https, http',
    'Forwarded: for=192.0.2.7;proto=https',
  ]) {
    assert.equal(outcome(table, '/', { host: 's.test', headers: [line], from: proxy }), 's.test/', line);
    assert.equal(outcome(table, '/', { host: 's.test', headers: [line] }), 308, line);
  }
  const headers = ['X-Forwarded-For: 192.0.2.7', 'X-Forwarded-Proto: http'];
  assert.equal(
    headersOf(decided(table, '/', { host: 's.test', headers, from: proxy })).location,
    'https://s.test/',
  );
});

test('request ids are new, unless a trusted proxy sends a well-formed one', () => {
  const id = (from: string, given: string): string => {
    const decision = decided(table, '/', { from, headers: [`X-Request-Id: ${given}`] });
    assert.equal(headersOf(decision)['x-request-id'], decision.requestId);
    return decision.requestId;
  };
  assert.equal(id(proxy, 'abc-1'), 'abc-1');
  const elsewhere = [decided(tableOf([]), '/'), decided(tableOf([]), '/')].map(
    (answer) => headersOf(answer)['x-request-id'],
  );
  const ids = [id('192.0.2.1', 'abc-1'), id(proxy, 'a b'), id(proxy, 'a'.repeat(129)), ...elsewhere];
  for (const made of ids) assert.match(made ?? '', /^[a-z\d]{16}-[a-z\d]+$/);
  assert.equal(new Set(ids).size, ids.length);
});
