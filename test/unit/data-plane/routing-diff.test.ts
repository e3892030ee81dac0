import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  applyDiffs,
  diffRouting,
  type RoutingDiff,
  splitDiff,
} from '../../../src/data-plane/routing-diff.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const tasks = Array.from({ length: 50 }, (_, index) => endpoint('web', index + 1));
const before = routing({ networks: [network('app', 1)], services: [service('web')], endpoints: tasks });

function overTheWire(diffs: readonly RoutingDiff[]): RoutingDiff[] {
  return JSON.parse(JSON.stringify(diffs)) as RoutingDiff[];
}

test('a difference holds only what changed, and leaves the rest the same objects', () => {
  const moved = endpoint('web', 2, { nodeId: 'node-b' });
  const after = { ...before, endpoints: routing({ endpoints: [moved, ...tasks.slice(2)] }).endpoints };
  const diff = diffRouting(before, after);
  assert.deepEqual(diff.changes, [
    ['endpoints', 'task-web-1', null],
    ['endpoints', 'task-web-2', moved],
  ]);
  const applied = applyDiffs(before, overTheWire([diff]));
  assert.deepEqual(applied, after);
  assert.equal(applied.services, before.services);
  assert.equal(applied.endpoints.get('task-web-3'), tasks[2]);
  assert.equal(before.endpoints.size, 50);
});

test('a complete state replaces what the receiver had, however it is split', () => {
  const stale = routing({ services: [service('old')], endpoints: [endpoint('old', 1)] });
  for (const state of [before, routing({})]) {
    for (const size of [1, 7, 52, 1_000]) {
      const parts = splitDiff(diffRouting(null, state), size);
      assert.ok(parts.every(({ changes }) => changes.length <= size));
      assert.deepEqual(applyDiffs(stale, overTheWire(parts)), state);
    }
  }
});
