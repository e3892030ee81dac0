import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findNode } from '../../../../src/manager/calls/lookup.ts';
import { makeNode, makeStore } from '../../../support/fixtures/planner.ts';

test('a host name that two nodes have is answered with their ids and states', () => {
  const description = { hostname: 'server' };
  const nodes = [makeNode('old', { description, state: 'down' }), makeNode('new', { description })];
  assert.throws(() => findNode(makeStore({ nodes }), 'server'), {
    code: 'AMBIGUOUS',
    message: 'node server is ambiguous (2 matches found); use an id: old (down), new (ready)',
  });
});
