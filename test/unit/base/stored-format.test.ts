import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { formatOf, isNewerDataError, rejectNewerFormat } from '../../../src/base/stored-format.ts';

test('a document without a format has the first one', () => {
  for (const document of [{}, [], null, 'text', { format: 1 }]) assert.equal(formatOf(document), 1);
  assert.equal(formatOf({ format: 7 }), 7);
});

test('a format that is not a positive integer is invalid, not newer', () => {
  for (const format of [0, -1, 1.5, '2', null, {}]) {
    assert.equal(formatOf({ format }), null);
    assert.doesNotThrow(() => rejectNewerFormat('a.json', { format }, 1));
  }
});

test('only a higher format is rejected, with advice that keeps the data', () => {
  for (const format of [1, 2]) assert.doesNotThrow(() => rejectNewerFormat('a.json', { format }, 2));
  assert.throws(() => rejectNewerFormat('a.json', { format: 3 }, 2), {
    code: 'FAILED_PRECONDITION',
    message:
      'a.json was written by a newer swarmd (format 3; this swarmd reads up to format 2); it is intact and was left unchanged: run the newer swarmd',
  });
  assert.throws(() => rejectNewerFormat('a.json', { format: 3 }, 2), isNewerDataError);
  assert.equal(isNewerDataError(new SwarmdError('FAILED_PRECONDITION', 'locked')), false);
});
