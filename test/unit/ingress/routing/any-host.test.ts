import assert from 'node:assert/strict';
import { test } from 'node:test';
import { outcome, route, tableOf } from './fixture.ts';

test('the host * gets only the requests that no other host has', () => {
  const table = tableOf([route('http://*'), route('http://*.b.test'), route('http://a.test/api')]);
  const hosts = ['c.test', 'localhost', '192.0.2.9', 'x.b.test', 'a.test'];
  assert.deepEqual(
    hosts.map((host) => outcome(table, '/', { host })),
    ['*/', '*/', '*/', '*.b.test/', 404],
  );
});

test('an exact route takes no path below its own, and its guard has no way around', () => {
  const table = tableOf([
    route('http://a.test'),
    route('http://a.test/in', { exact: true, allow: ['10.0.0.0/8'] }),
  ]);
  const paths = ['/in', '/in/?a', '/in/x', '/in//', '/in/.', '/in;a/x', '/in/x/..'];
  assert.deepEqual(
    paths.map((path) => outcome(table, path)),
    [403, 403, 'a.test/', 400, 400, 400, 400],
  );
  const root = tableOf([route('http://a.test', { exact: true })]);
  assert.deepEqual([outcome(root, '/'), outcome(root, '/x')], ['a.test/', 404]);
});
