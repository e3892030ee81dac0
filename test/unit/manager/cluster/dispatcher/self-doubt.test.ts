/** How long a leader that stalls waits for an overdue node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SelfDoubt } from '../../../../../src/manager/cluster/dispatcher/core/self-doubt.ts';

function waitAfterStalls(nodes, heartbeatMs) {
  const doubt = new SelfDoubt();
  for (const atMs of [0, 4_000, 8_000]) doubt.stalled(3_000, atMs, heartbeatMs);
  doubt.expired(new Map([['lost', 8_000]]), { nodes, late: 1, heartbeatMs }, 8_000);
  return doubt.untilMs - 8_000;
}

test('pauses of several periods make the leader wait longer', () => {
  assert.equal(waitAfterStalls(5, 1_000), 10_000);
});

test('the same pauses are ordinary at the period of 5,000 nodes', () => {
  assert.equal(waitAfterStalls(5_000, 10_000), 25);
});
