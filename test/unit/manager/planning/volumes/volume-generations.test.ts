/** Only `up -V` and its rollback change the generation of a service's anonymous volumes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { requestedSpec } from '../../../../../src/manager/calls/service-specs.ts';
import { withOwnGeneration } from '../../../../../src/stacks/plan/project/volume-generations.ts';

const plain = requestedSpec({ name: 'db', task: { container: { image: 'db' } } });
const renewed = { ...plain, task: { ...plain.task, volumeGeneration: 7 } };

test('an update that states no generation keeps it', () => {
  assert.deepEqual(requestedSpec(plain, renewed), renewed);
});

test('a revision sets the generation only of the service that it knew', () => {
  for (const [revised, spec] of [
    [plain, renewed],
    [renewed, plain],
  ]) {
    assert.deepEqual(withOwnGeneration(revised, 5, { spec, meta: { createdAt: 5 } }), revised);
    assert.deepEqual(withOwnGeneration(revised, 5, { spec, meta: { createdAt: 6 } }), spec);
  }
});
