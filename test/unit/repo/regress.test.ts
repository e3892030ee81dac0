import assert from 'node:assert/strict';
import { it } from 'node:test';
import { compare } from '../../../bench/regress/compare.ts';

const figures = (...values: number[]) => values.map((value) => ({ name: 'time', unit: 's', value }));
const verdict = (release: number[], checkout: number[]) =>
  compare(figures(...release), figures(...checkout)).map(({ ratio, isWorse }) => [ratio, isWorse]);

it('reports a cost that has grown by more than a tenth in every run', () => {
  assert.deepEqual(verdict([10], [11]), [[1.1, false]]);
  assert.deepEqual(verdict([8], [9]), [[1.125, true]]);
  assert.deepEqual(verdict([4, 8], [9, 4]), [[1, false]]);
  assert.deepEqual(verdict([0], [0]), [[1, false]]);
  assert.deepEqual(verdict([0], [1]), [[Infinity, true]]);
});

it('passes no figure that one side lacks', () => {
  assert.throws(() => verdict([], [1]), /'time' has no value/);
  assert.throws(() => verdict([1], [Number.NaN]), /'time' has no value/);
});
