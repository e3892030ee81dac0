/** Every file of promises has a mutant. all-hunts.ts shows that the mix catches each. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { test } from 'node:test';
import { mutants } from './all.ts';

test('every file of promises has a mutant', () => {
  const promises = readdirSync(new URL('../promises/', import.meta.url)).map((one) => one.replace('.ts', ''));
  const covered = new Set(Object.values(mutants).map(({ promise }) => promise));
  assert.deepEqual(
    promises.filter((one) => !covered.has(one)),
    [],
  );
});
