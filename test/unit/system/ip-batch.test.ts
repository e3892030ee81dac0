import assert from 'node:assert/strict';
import test from 'node:test';
import { runBatch } from '../../../src/system/ip-batch.ts';

test('a line break in an argument does not begin another command', async () => {
  await assert.rejects(runBatch('ip', ['link show lo\nlink show lo']), /has a line break/);
});
