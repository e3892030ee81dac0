/** Every file of promises has a mutant, and the mix catches each as a violation of its promise. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { test } from 'node:test';
import { HUNT_SEEDS_MAX, hunt } from '../../hunt.ts';
import { mutantNames, mutants } from './all.ts';

test('every file of promises has a mutant', () => {
  const promises = readdirSync(new URL('../promises/', import.meta.url)).map((one) => one.replace('.ts', ''));
  const covered = new Set(Object.values(mutants).map(({ promise }) => promise));
  assert.deepEqual(
    promises.filter((one) => !covered.has(one)),
    [],
  );
});

for (const name of mutantNames)
  test(`the mix catches that ${mutants[name].defect} (${name})`, async (t) => {
    const found = await hunt(name, 1);
    assert.ok(found, `none of ${HUNT_SEEDS_MAX} seeds catches it`);
    assert.ok(found.controlFailure === null, `the seed fails without the defect:\n${found.controlFailure}`);
    t.diagnostic(`seed ${found.seed}: ${found.violation}`);
  });
