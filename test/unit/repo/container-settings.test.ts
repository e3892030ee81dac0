import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { test } from 'node:test';
import { serviceKeys } from '../../../src/compose/service/keys.ts';
import { taskFields } from '../../support/spec-fields.ts';

const read = (path: string): string =>
  readFileSync(fileURLToPath(new URL(`../../../${path}`, import.meta.url)), 'utf8');
const page = read('docs/CONTAINER-SETTINGS.md');
const rows = page.split('\n').flatMap((line) => {
  const cells = line.split(' | ').map((cell) => cell.replaceAll(/^\| | \|$/g, ''));
  return line.startsWith('| `') ? [cells] : [];
});

test('docs/CONTAINER-SETTINGS.md names every field of a task’s container, and no other', () => {
  const named = rows.filter((cells) => cells.length === 4).map(([field = '']) => field.replaceAll('`', ''));
  assert.deepEqual(named.toSorted(), taskFields().toSorted());
});

test('what the page says of the engine is tested', () => {
  const tested = read('test/unit/worker/runtime/docker/container-options.test.ts');
  for (const [field, , engine = ''] of rows.filter((cells) => cells.length === 4)) {
    for (const [, path = ''] of engine.matchAll(/`([^`]+)`/g)) {
      const key = path.split('.').at(-1) ?? '';
      assert.ok(new RegExp(`\\b${key}\\b`).test(tested), `${field}: no test looks at the engine's ${key}`);
    }
  }
});

test('the page says why a compose key has no effect', () => {
  for (const [key, why] of Object.entries({ ...serviceKeys.ignored, ...serviceKeys.refused })) {
    assert.ok(page.includes(`| \`${key}\` | ${why} |`), key);
  }
});
