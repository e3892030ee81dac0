/** The export of every public compose file that loads gives the same objects again. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../src/base/errors.ts';
import type { StackPlan } from '../../src/compose/load-stack.ts';
import { assertRoundTrip } from '../support/export-round-trip.ts';
import { loadPublicFile } from '../support/fixtures/stack-files.ts';
import { dataPath, readVectors } from '../support/shared-data.ts';

const directory = dataPath('compose');
const cases =
  directory === null
    ? null
    : readVectors<{ id: string; file: string; env: Record<string, string> }>('stack-deploy');

test('public stacks survive an export', { skip: cases === null }, () => {
  let exported = 0;
  for (const { file, env } of cases ?? []) {
    let plan: StackPlan;
    try {
      plan = loadPublicFile(`${directory}/${file}`, env);
    } catch (error) {
      // compose-deploy.test.ts lists these, with their reasons.
      if (error instanceof SwarmdError && error.code === 'COMPOSE') continue;
      throw error;
    }
    assertRoundTrip(plan);
    exported++;
  }
  assert.ok(exported >= 80, `only ${exported} files load`);
});
