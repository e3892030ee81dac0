/** The order of an upgrade and its quorum check. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeView } from '../../../src/model/api.ts';
import {
  namesOf,
  orderObstacle,
  quorumObstacle,
  upgradeOrder,
} from '../../../src/host/remote/upgrade-order.ts';

type Kind = 'worker' | 'follower' | 'unreachable' | 'leader';

function nodeView(hostname: string, kind: Kind, swarmdVersion = '0.2.0'): NodeView {
  const managerStatus = { leader: kind === 'leader', reachable: kind !== 'unreachable', address: '' };
  return {
    id: `id-${hostname}`,
    spec: { role: kind === 'worker' ? 'worker' : 'manager' },
    description: { hostname, swarmdVersion },
    status: { state: kind === 'unreachable' ? 'down' : 'ready' },
    ...(kind === 'worker' ? {} : { managerStatus }),
  } as NodeView;
}

const leader = nodeView('a', 'leader');
const follower = nodeView('b', 'follower');
const unreachable = nodeView('c', 'unreachable');

test('workers go first, then managers without a vote, then followers, and the leader last', () => {
  const nodes = [leader, follower, unreachable, nodeView('w10', 'worker'), nodeView('w2', 'worker')];
  assert.equal(namesOf(upgradeOrder(nodes, '0.10.0')), 'w2, w10, c, b, a');
  assert.equal(namesOf(upgradeOrder(nodes.toReversed(), '0.10.0')), 'w2, w10, c, b, a');
});

test('nodes that have the version are omitted, so that an upgrade resumes', () => {
  const nodes = [leader, nodeView('done', 'worker', '0.3.0'), nodeView('candidate', 'worker', '0.3.0-rc.1')];
  assert.equal(namesOf(upgradeOrder(nodes, '0.3.0')), 'candidate, a');
});

test('a manager is not restarted while the quorum depends on it', () => {
  const three = [leader, follower, unreachable];
  assert.equal(
    quorumObstacle(three, follower),
    'restarting b would leave 1 of 3 managers, and the quorum is 2; restore c first',
  );
  assert.equal(quorumObstacle(three, unreachable), null);
  assert.equal(quorumObstacle(three, nodeView('w', 'worker')), null);
  assert.notEqual(quorumObstacle([...three, nodeView('d', 'follower')], follower), null);
  assert.equal(
    quorumObstacle([...three, nodeView('d', 'follower'), nodeView('e', 'follower')], follower),
    null,
  );
});

test('one or two healthy managers may be restarted', () => {
  assert.equal(quorumObstacle([leader], leader), null);
  assert.equal(quorumObstacle([leader, follower], follower), null);
});

test('the leader is not upgraded ahead of another manager', () => {
  assert.match(
    orderObstacle([leader, follower], [leader], '0.3.0') ?? '',
    /a is the leader.*upgrade or remove b first/,
  );
  assert.equal(orderObstacle([leader, follower], [follower, leader], '0.3.0'), null);
  assert.equal(
    orderObstacle([leader, nodeView('b', 'follower', '0.3.0'), nodeView('w', 'worker')], [leader], '0.3.0'),
    null,
  );
});
