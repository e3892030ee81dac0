/** What the comparison with Compose refuses to run, and which differences it lets pass. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { differencesOf, unmatchedLines } from '../../projects/differences.ts';
import { escapingLinks, extensionsOf, hazardsOf } from '../../projects/hazards.ts';

const hazards = (web: object, rest: object = {}): string[] =>
  hazardsOf({ name: 'shop', services: { web }, ...rest }, '/shop');
const bind = (source: string): object => ({ volumes: [{ type: 'bind', source, target: '/data' }] });

test('paths must stay in the project', () => {
  assert.deepEqual(hazards(bind('/shop/data')), []);
  for (const path of ['/', '/shop-2', '/shop/../other']) {
    assert.deepEqual(hazards(bind(path)), [`web: ${path}`]);
    assert.deepEqual(hazards({ env_file: [{ path }] }), [`web: ${path}`]);
    assert.deepEqual(hazards({}, { secrets: { key: { file: path } } }), [`key: ${path}`]);
  }
  assert.deepEqual(hazards({ build: { context: '/shop', dockerfile: '../other' } }), ['web: /other']);
  assert.deepEqual(hazards({}, { volumes: { data: { driver_opts: { device: '/other' } } } }), [
    'data: driver',
  ]);
});

test('privileges and unknown keys are refused', () => {
  for (const key of ['privileged', 'devices', 'cap_add', 'pid', 'network_mode', 'provider', 'future_key'])
    assert.deepEqual(hazards({ [key]: 'host' }), [`web: ${key}`]);
  assert.deepEqual(extensionsOf('x-common: {}\nservices:\n  web:\n    x-sidecars: {}\n'), ['x-sidecars']);
});

test('links must stay in the project', (t) => {
  const parent = mkdtempSync(join(tmpdir(), 'swarmd-links-'));
  t.after(() => rmSync(parent, { recursive: true }));
  const project = join(parent, 'shop');
  for (const path of ['shop/data', 'other']) mkdirSync(join(parent, path), { recursive: true });
  for (const [name, target] of Object.entries({ inside: 'data', dangling: '../new', outside: '../other' }))
    symlinkSync(target, join(project, name));
  assert.deepEqual(escapingLinks(project).toSorted(), [join(project, 'dangling'), join(project, 'outside')]);
});

test('a warning covers only its service and key', () => {
  const warning = 'warning: compose.yaml:3: services.web.ports[0]: differs';
  const compose = new Map(
    ['web port 80', 'db port 81', 'web user', 'web running'].map((fact) => [fact, '1']),
  );
  const found = differencesOf(compose, new Map([['web running', '1']]), warning);
  assert.deepEqual(
    found.map(({ fact, announcement }) => [fact, announcement]),
    [
      ['web port 80', warning],
      ['db port 81', undefined],
      ['web user', undefined],
    ],
  );
});

test('outputs are compared in any order, and repeated lines count', () => {
  assert.deepEqual(unmatchedLines(['a', 'b', 'b'], ['c', 'b', 'a']), ['only Compose: b', 'only swarmd: c']);
});
