import assert from 'node:assert/strict';
import test from 'node:test';
import type { Action } from '../../../../src/manager/state/actions.ts';
import { byNode } from '../../../../src/manager/state/action-order.ts';
import { makeService, makeTask } from '../../../support/fixtures/planner.ts';

const task = (id: string, node: string): Action => ({
  kind: 'create',
  table: 'task',
  object: makeTask(id, { node }),
});

const idsOf = (actions: readonly Action[]): string[] =>
  actions.map((action) => (action.kind === 'create' ? action.object.id : ''));

test('tasks of one node go together, behind what came before them', () => {
  const service: Action = { kind: 'create', table: 'service', object: makeService('svc') };
  const plan = [task('a', 'n1'), task('b', 'n2'), task('c', 'n1'), service, task('d', 'n2'), task('e', 'n1')];
  assert.deepEqual(idsOf(byNode(plan)), ['a', 'c', 'b', 'svc', 'd', 'e']);
});
