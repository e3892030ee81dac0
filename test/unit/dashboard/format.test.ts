/** How the pages write numbers, sizes and times. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  bytesText,
  cpusText,
  dateTimeText,
  numberText,
  spacedUnits,
} from '../../../src/dashboard/browser/ui/format.ts';

test('a size has the unit that suits it, after a space', () => {
  assert.deepEqual([0, 1_023, 32 * 2 ** 20, 18.02 * 2 ** 30].map(bytesText), [
    '0 B',
    '1,023 B',
    '32 MiB',
    '18 GiB',
  ]);
  assert.equal(spacedUnits('0.2 CPU, 1.5GiB'), '0.2 CPU, 1.5 GiB');
});

test('a count is exact, and a fraction has three digits', () => {
  assert.deepEqual([10_001, 0.12345].map(numberText), ['10,001', '0.123']);
  assert.deepEqual([1e9, 25e7].map(cpusText), ['1 CPU', '0.25 CPUs']);
});

test('a time beyond the calendar is shown as its number', () => {
  assert.equal(dateTimeText(9e15), '9000000000000000');
});
