/** The naive model is a second opinion only as long as it runs none of the product's code. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

test('the model imports only its own files, and the types of the stored objects', () => {
  const files = readdirSync(import.meta.dirname).filter((name) => !name.endsWith('.test.ts'));
  assert.ok(files.includes('rules.ts'));
  for (const name of files) {
    const source = readFileSync(join(import.meta.dirname, name), 'utf8');
    assert.doesNotMatch(source, /\bimport\s*['(]|\brequire\(/, name);
    for (const [, isType, path = ''] of source.matchAll(/^(?:import|export) (type )?[^;]*? from '(.*)';/gm)) {
      const isAllowed = path.startsWith('./') || (isType && path.startsWith('../../../src/model/'));
      assert.ok(isAllowed, `${name} imports ${path}`);
    }
  }
});
