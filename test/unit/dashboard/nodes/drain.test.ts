/** What the dashboard says of a drain. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeSummary } from '../../../../src/model/summary/node.ts';
import { aNode, aTask } from '../../../support/fixtures/builders.ts';

test('a node is drained only when its tasks have left', () => {
  const node = aNode('n1', { spec: { availability: 'drain' } });
  assert.match(nodeSummary(node, [aTask('t1', 'web', 'running')]).problems[0]?.what ?? '', /^is draining/);
  assert.match(nodeSummary(node, []).problems[0]?.what ?? '', /^is drained/);
});
