import assert from 'node:assert/strict';
import { posix } from 'node:path';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { fold } from '../../../../src/ingress/routing/path-readings.ts';
import { decided, forwarded, headersOf, outcome, route, tableOf } from './fixture.ts';

const closed = { allow: ['10.0.0.1'] };

test('no spelling of a guarded prefix reaches it through an open route', () => {
  const table = tableOf([
    route('http://a.test'),
    route('http://a.test/pub'),
    route('http://a.test/admin', closed),
  ]);
  for (const target of ['/admin', '/%61dmin/x', '/admin//x', '/admin/;x'])
    assert.equal(outcome(table, target), 403, target);
  const spellings = String.raw`/pub/../admin /pub/%2e%2E/admin /pub/..;/admin /pub/..%2fadmin /pub/..\admin
    /pub/%252e%252e/admin /./admin //admin /%2fadmin /\admin /%5Cadmin /admin%2fx /admin\x /admin;a=b /;a/admin
    /;a%2fb/admin /%2561dmin /ADMIN /admin. /admin%20/x /admin%3f /admin%00 /admin%2500 /ad%09min /%u0061dmin
    /adm%C4%B1n /%EF%BD%81dmin //host/admin /%25252525252561dmin /admin/../pub`;
  for (const target of spellings.split(/\s+/)) assert.equal(outcome(table, target), 400, target);
});

test('unusual paths pass unchanged where they cannot enter a guarded route', () => {
  const table = tableOf([
    route('http://a.test'),
    route('http://a.test/api'),
    route('http://a.test/api/admin', closed),
  ]);
  const targets = `/api/v4/projects/group%2Fadmin/files /@scope%2fname /api/x//admin /page;jsessionid=1 /100% /%25 //x
    /compare/a...b /..a/b.. /.well-known/x /api/?next=/../admin /api/administrator /%C3%A9`;
  for (const target of targets.split(/\s+/)) assert.equal(forwarded(table, target).target, target);
  assert.equal(forwarded(tableOf([route('http://a.test')]), '/a/..%2f../b').target, '/a/..%2f../b');
});

test('a long run of combining marks is cut, since normalization would sort it in quadratic time', () => {
  for (const marks of ['\u0301\u0316', '\u0301\uff9e'])
    assert.equal(fold(encodeURI(`/1${marks.repeat(4_000)}/x`)), fold(encodeURI(`/1${marks.repeat(15)}/x`)));
});

test('a path cannot leave its prefix for one that has no route', () => {
  assert.equal(outcome(tableOf([route('http://a.test/pub')]), '/pub/%2e%2e/internal'), 400);
});

test('the prefix is forwarded as the route spells it', () => {
  const table = tableOf([route('http://a.test/caf%C3%A9/@me')]);
  assert.equal(forwarded(table, '/%63af%c3%a9/%40me/%41').target, '/caf%C3%A9/@me/%41');
});

test('stripping keeps the query, names the prefix and leaves one first slash', () => {
  const table = tableOf([
    route('http://a.test/app', { stripPrefix: true }),
    route('http://a.test', { stripPrefix: true }),
  ]);
  const expected = {
    '/app': '/',
    '/app?a=/b': '/?a=/b',
    '/app/x//y': '/x//y',
    '/app//b.test': '/b.test',
    '/app/\\b.test': '/b.test',
  };
  for (const [target, stripped] of Object.entries(expected)) {
    const decision = forwarded(table, target, { headers: ['X-Forwarded-Prefix: /forged'] });
    assert.deepEqual([decision.target, headersOf(decision)['x-forwarded-prefix']], [stripped, '/app']);
  }
  assert.equal(headersOf(forwarded(table, '/x'))['x-forwarded-prefix'], undefined);
});

/** What servers and frameworks do to a path before they route it. */
const steps: Record<string, (path: string) => string> = {
  decode: (path) =>
    path.replaceAll(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))),
  decodeDots: (path) => path.replaceAll(/%2e/gi, '.'),
  backslashes: (path) => path.replaceAll('\\', '/'),
  parameters: (path) => path.replaceAll(/;[^/]*/g, ''),
  mergeSlashes: (path) => path.replaceAll(/\/+/g, '/'),
  normalize: (path) => posix.normalize(path),
  url: (path) => URL.parse(path, 'http://a.test')?.pathname ?? path,
  lowerCase: (path) => path.toLowerCase(),
  cut: (path) => path.split(/[?#\0]/, 1)[0] as string,
  trim: (path) => path.replaceAll(/(?<=[^./ ])[. ]+(?=\/|$)/g, ''),
};

test('however a task reads a forwarded path, it finds no guards but those that were applied', async () => {
  const guarded = ['/a', '/p/a', '/x/b/a'];
  const paths = [...guarded, '/a/p', '/p', ''].toSorted((a, b) => b.length - a.length);
  const table = tableOf(
    paths.map((path) => route(`http://a.test${path}`, guarded.includes(path) ? { bodyBytesMax: 1 } : {})),
  );
  const word = fc.constantFrom(
    'a',
    'a',
    'A',
    '%61',
    '%2541',
    'p',
    'P',
    '%70',
    'x',
    'b',
    'z',
    '',
    '.',
    '..',
    '%2e',
    '.%2E',
    'a.',
    'a%20',
  );
  const separator = fc.oneof(
    fc.constant('/'),
    fc.constantFrom('//', '\\', '%2f', '%5C', '%252F', ';', '%3b', '%3f', '%23', '%2500', ''),
  );
  const target = fc
    .array(fc.tuple(word, separator), { maxLength: 5 })
    .map((parts) => `/${parts.flat().join('')}`);
  const readings = fc.array(fc.array(fc.constantFrom(...Object.keys(steps)), { maxLength: 6 }), {
    minLength: 8,
  });
  let passed = 0;
  await fc.assert(
    fc.property(target, readings, (sent, all) => {
      const decision = decided(table, sent);
      if (decision.kind === 'answer') return;
      passed++;
      const matched = decision.route.record.path.replace(/\/$/, '');
      for (const reading of all) {
        const read = `${reading.reduce((path, step) => steps[step]?.(path) ?? path, decision.target)}/`;
        const found = paths.find((path) => read.startsWith(`${path}/`)) ?? '';
        assert.ok(read.startsWith(`${matched}/`), `${read} is outside ${matched}`);
        assert.ok(found === matched || !guarded.includes(found), `${read} is inside ${found}`);
      }
    }),
    { numRuns: 3_000 },
  );
  assert.ok(passed > 500);
});
