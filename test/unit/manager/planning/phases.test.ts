import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inOrder, type NamedPlanner, type Phase } from '../../../../src/manager/planning/phases.ts';
import { emptyPlan } from '../../../../src/manager/state/planner.ts';

function planner(name: string, declared: Partial<NamedPlanner> = {}): NamedPlanner {
  return { name, plan: () => emptyPlan, ...declared };
}

function phase(name: string, ...planners: NamedPlanner[]): Phase {
  return { name, planners };
}

const writer = planner('writer');
const reader = planner('reader', { follows: { writer: 'it reads' } });

test('planners run as they are listed', () => {
  const other = planner('other');
  assert.deepEqual(inOrder([phase('one', writer, other), phase('two', reader)]), [writer, other, reader]);
});

test('a planner cannot come before one that it follows, or follow one that does not exist', () => {
  const refusal = /reader must follow writer: it reads/;
  assert.throws(() => inOrder([phase('one', reader, writer)]), refusal);
  assert.throws(() => inOrder([phase('one', reader), phase('two', writer)]), refusal);
  assert.throws(() => inOrder([phase('one', reader)]), refusal);
});

test('a phase can be followed only once all its planners have run', () => {
  const follows = { one: 'it needs all' };
  const [one, two] = [phase('one', writer), { ...phase('two', planner('other')), follows }];
  assert.equal(inOrder([one, two]).length, 2);
  assert.throws(() => inOrder([two, one]), /two must follow one/);
  assert.throws(() => inOrder([phase('one', writer, planner('own', { follows }))]), /own must follow one/);
});

test('the planners that open and conclude an iteration are at its ends', () => {
  const [opener, closer] = [planner('opener', { opens: true }), planner('closer', { concludes: true })];
  assert.equal(inOrder([phase('one', opener), phase('two', closer)]).length, 2);
  assert.throws(() => inOrder([phase('one', writer), phase('two', opener)]), /opener must be first/);
  assert.throws(() => inOrder([phase('one', closer), phase('two', writer)]), /closer must be last/);
});

test('a name stands for one planner or phase', () => {
  assert.throws(() => inOrder([phase('one', writer), phase('two', writer)]), /writer is used twice/);
  assert.throws(() => inOrder([phase('writer', writer)]), /writer is used twice/);
});
