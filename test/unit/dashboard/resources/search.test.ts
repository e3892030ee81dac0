import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Entry, search } from '../../../../src/dashboard/browser/search/ranking.ts';

const entry = (kind: Entry['kind'], name: string, rest: Partial<Entry> = {}): Entry => ({
  kind,
  name,
  path: [],
  ...rest,
});
const entries = [
  entry('task', 'shop_web.30'),
  entry('task', 'shop_web.3', { id: 'k3x9abcdef' }),
  entry('task', 'shop_web.4'),
  entry('service', 'cobweb'),
  entry('service', 'webhooks'),
  entry('service', 'shop_web', { detail: 'nginx:1.27' }),
  entry('network', 'web'),
  entry('stack', 'web'),
  entry('page', 'Networks'),
];
const found = (text: string): string[] =>
  search(entries, text, 20).best.map(({ kind, name }) => `${kind} ${name}`);

test('whole names come before parts of names, and tasks after other objects', () => {
  assert.deepEqual(found('WEB'), [
    'stack web',
    'network web',
    'service shop_web',
    'service webhooks',
    'service cobweb',
    'task shop_web.3',
    'task shop_web.4',
    'task shop_web.30',
  ]);
});

test('finds by slot, id, image and kind, and needs every word', () => {
  assert.deepEqual(found('web.3'), ['task shop_web.3', 'task shop_web.30']);
  assert.deepEqual(found('k3x9'), ['task shop_web.3']);
  assert.deepEqual(found('k3'), []);
  assert.deepEqual(found('nginx'), ['service shop_web']);
  assert.deepEqual(found('network web'), ['network web']);
  assert.deepEqual(found('.*'), []);
  assert.deepEqual(found(' '), ['page Networks']);
});

test('keeps the best of many matches, in whatever order they come, and counts all', () => {
  const tasks = Array.from({ length: 10_000 }, (_, at) => entry('task', `web.${10_000 - at}`));
  const { best, total } = search(tasks, 'web', 3);
  assert.deepEqual([best.map(({ name }) => name), total], [['web.1', 'web.2', 'web.3'], 10_000]);
});
