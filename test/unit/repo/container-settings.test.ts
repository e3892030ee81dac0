import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { test } from 'node:test';
import { serviceKeys } from '../../../src/stacks/compose/service/keys.ts';
import { taskFields } from '../../support/spec-fields.ts';

const read = (path: string): string =>
  readFileSync(fileURLToPath(new URL(`../../../${path}`, import.meta.url)), 'utf8');
const page = read('docs/reference/container-settings.md');
const rows = page.split('\n').flatMap((line) => {
  const cells = line.split(' | ').map((cell) => cell.replaceAll(/^\| | \|$/g, ''));
  return line.startsWith('| `') ? [cells] : [];
});

test('docs/reference/container-settings.md names every field of a task’s container, and no other', () => {
  const named = rows.filter((cells) => cells.length === 4).map(([field = '']) => field.replaceAll('`', ''));
  assert.deepEqual(named.toSorted(), taskFields().toSorted());
});

test('the page says why a compose key has no effect', () => {
  for (const [key, why] of Object.entries({ ...serviceKeys.ignored, ...serviceKeys.refused })) {
    assert.ok(page.includes(`| \`${key}\` | ${why} |`), key);
  }
});
