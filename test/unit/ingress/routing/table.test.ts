import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { decided, forwarded, headersOf, outcome, route, routing, service, tableOf } from './fixture.ts';

test('a host matches in any case, with a port and with a final dot', () => {
  const table = tableOf([route('http://a.test'), route('http://[2001:db8::1]'), route('http://192.0.2.9')]);
  for (const host of ['A.Test', 'a.test:8080', 'a.test.', 'a.test.:80', 'a.test:']) {
    assert.equal(outcome(table, '/', { host }), 'a.test/', host);
    assert.equal(headersOf(forwarded(table, '/', { host })).host, host);
  }
  assert.equal(outcome(table, '/', { host: '[2001:DB8:0::1]:80' }), '[2001:db8::1]/');
  assert.equal(outcome(table, '/', { host: '192.0.2.9:80' }), '192.0.2.9/');
  assert.equal(outcome(table, '/', { host: 'b.test' }), 404);
});

test('a missing, repeated or malformed host gets 400', () => {
  const table = tableOf([route('http://a.test'), route('http://*.test')]);
  const hosts = [
    null,
    '',
    'a.test:x',
    'a.test:80:80',
    'b.test@a.test',
    'a.test/x',
    'a .test',
    '*.test',
    '[::1',
    '[1.2.3.4]',
    '<b>.test',
  ];
  for (const host of hosts) assert.equal(outcome(table, '/', { host }), 400, String(host));
  for (const target of ['/', 'http://a.test/'])
    assert.equal(outcome(table, target, { headers: ['Host: a.test'] }), 400);
});

test('an absolute target overrides Host, and :authority must agree with it', () => {
  const table = tableOf([route('http://a.test'), route('http://b.test')]);
  const absolute = forwarded(table, 'HTTP://b.test?q');
  assert.deepEqual(
    [absolute.route.key, absolute.target, headersOf(absolute).host],
    ['b.test/', '/?q', 'b.test'],
  );
  assert.equal(outcome(table, 'http://user@b.test/'), 400);
  assert.equal(outcome(table, '/', { host: null, authority: 'b.test', headers: [':path: /'] }), 'b.test/');
  assert.equal(outcome(table, '/', { authority: 'A.test:80' }), 'a.test/');
  assert.equal(outcome(table, '/', { authority: 'a.test:81' }), 400);
  assert.equal(outcome(table, '/', { authority: 'b.test' }), 400);
});

test('targets that are no paths reach no task', () => {
  const table = tableOf([route('http://a.test')]);
  assert.equal(outcome(table, '*', { method: 'OPTIONS' }), 200);
  assert.equal(outcome(table, 'a.test:443', { method: 'CONNECT' }), 501);
  for (const target of ['*', '', 'x', 'ftp://a.test/', '/a b', '/a#b', '/a\0', '/a%00', '/?\r\nx: y']) {
    assert.equal(outcome(table, target), 400, target);
  }
  assert.equal(outcome(table, '/?a=%00'), 'a.test/');
});

test('a wildcard matches one label, and no path of a host that has its own routes', () => {
  const table = tableOf([route('http://*.a.test'), route('http://shop.a.test/api')]);
  assert.equal(outcome(table, '/api', { host: 'x.a.test' }), '*.a.test/');
  assert.equal(outcome(table, '/api', { host: 'shop.a.test' }), 'shop.a.test/api');
  for (const host of ['shop.a.test', 'a.test', '.a.test', 'x.y.a.test'])
    assert.equal(outcome(table, '/', { host }), 404, host);
});

test('the longest prefix of whole segments wins', () => {
  const table = tableOf(['', '/api', '/api/v2/x'].map((path) => route(`http://a.test${path}`)));
  const expected = {
    '/apix': '/',
    '/API': '/',
    '/api': '/api',
    '/api/': '/api',
    '/api?/v2/x': '/api',
    '/api/v2': '/api',
    '/api/v2/x/y': '/api/v2/x',
  };
  for (const [target, path] of Object.entries(expected))
    assert.equal(outcome(table, target), `a.test${path}`, target);
});

test('a TLS connection serves the hosts of its certificate, and no http route', () => {
  const table = tableOf([
    route('https://a.test', { certificateId: 'shared' }),
    route('https://b.test', { certificateId: 'shared' }),
    route('https://*.test'),
    route('http://a.test/plain'),
  ]);
  assert.equal(outcome(table, '/', { tls: 'B.test' }), 'a.test/');
  assert.equal(outcome(table, '/', { tls: 'x.test', host: 'y.test' }), '*.test/');
  assert.equal(outcome(table, '/', { tls: false }), 'a.test/');
  assert.equal(outcome(table, '/', { tls: 'x.test' }), 421);
  assert.equal(outcome(table, '/', { tls: 'unknown.example' }), 421);
  assert.equal(outcome(table, '/plain', { tls: 'a.test' }), 404);
  assert.deepEqual(
    ['A.test.', 'x.test', 'x.y.test'].map((name) => table.certificateIdFor(name)),
    ['shared', '*.test', undefined],
  );
});

test('a plain request for an https route is redirected within its host', () => {
  const location = (httpsPort: number, target: string): string | undefined => {
    const decision = decided(tableOf([route('https://a.test')], { httpsPort }), target, {
      method: 'POST',
      host: 'A.test:8080',
    });
    assert.equal(decision.kind === 'answer' && decision.status, 308);
    return headersOf(decision).location;
  };
  assert.equal(location(443, '/a%2Fb?c=d'), 'https://a.test/a%2Fb?c=d');
  assert.equal(location(8443, '//b.test/\xc3\xa9'), 'https://a.test:8443//b.test/%C3%A9');
});

test('challenges are answered before redirects and guards, for hosts that use ACME only', () => {
  const guarded = route('https://a.test/app', { usesAcme: true, allow: ['10.0.0.1'], maintenance: {} });
  const table = tableOf([guarded, route('http://b.test')], { acmeThumbprint: 'print' });
  const token = 'LoqXcYV8q5ONbJQxbmR7SC-_';
  const path = `/.well-known/acme-challenge/${token}`;
  const proof = decided(table, path);
  assert.equal(proof.kind === 'answer' && Buffer.from(proof.body).toString(), `${token}.print`);
  for (const suffix of ['<b>', '/x', '%41', '.', 'a'.repeat(300)])
    assert.equal(outcome(table, path + suffix), 404);
  assert.equal(outcome(table, path, { method: 'POST' }), 404);
  assert.equal(outcome(table, path, { host: 'b.test' }), 'b.test/');
});

test('an update compiles only the services that changed', () => {
  const kept = service('kept', route('http://a.test'));
  const table = tableOf([]);
  table.update(routing([kept, service('other', route('http://b.test'))]));
  const before = forwarded(table, '/').route;
  table.update(routing([kept, service('other', route('http://c.test'))]));
  assert.equal(forwarded(table, '/').route, before);
  assert.deepEqual(
    ['b.test', 'c.test'].map((host) => outcome(table, '/', { host })),
    [404, 'c.test/'],
  );
  table.update({});
  assert.equal(outcome(table, '/'), 404);
});

test('after any updates the table decides as a new one does', async () => {
  const urls = ['a.test', '*.test'].flatMap((host) =>
    ['', '/x', '/x/y'].map((path) => `http://${host}${path}`),
  );
  const owners = fc.array(fc.tuple(fc.nat(3), fc.boolean()), {
    minLength: urls.length,
    maxLength: urls.length,
  });
  await fc.assert(
    fc.property(fc.array(owners, { minLength: 1 }), (states) => {
      const table = tableOf([]);
      for (const state of states) {
        const routes = state.map(([, isGuarded], index) =>
          route(urls[index] as string, isGuarded ? { bodyBytesMax: 1 } : {}),
        );
        const services = [0, 1].map((owner) =>
          service(`s${owner}`, ...routes.filter((_, index) => state[index]?.[0] === owner)),
        );
        table.update(routing(services));
        const fresh = tableOf(services.flatMap((record) => record.routes));
        for (const target of ['/', '/x', '/X', '/x/y', '/x/Y', '/..'])
          assert.equal(outcome(table, target), outcome(fresh, target));
      }
    }),
  );
});
