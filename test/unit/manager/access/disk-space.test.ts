/** What takes a disk's space reaches those who may see its stack, and nobody else. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../../src/base/feature-level.ts';
import { nodeView as kubernetesNode } from '../../../../src/manager/controllers/kubernetes/views/nodes.ts';
import { runMethod } from '../../../../src/manager/api/methods.ts';
import { nodeView } from '../../../../src/manager/calls/views/nodes.ts';
import { nextDescription } from '../../../../src/manager/cluster/dispatcher/core/description.ts';
import { alertsFor } from '../../../../src/manager/controllers/webhooks/core/queue.ts';
import { deriveEvents } from '../../../../src/manager/records/events/core/derive.ts';
import { listEvents } from '../../../../src/manager/records/events/list.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { aNode } from '../../../support/fixtures/builders.ts';
import { apiContext, aRaftStatus } from '../../../support/fixtures/manager.ts';
import { Replica, SHOP_VIEWER } from '../records/summary/cluster.ts';

const { signal } = new AbortController();
const message = 'the disk of /data is full';
const uses = ['bank', 'shop'].map((stack, index) => {
  return { kind: 'volume', name: `${stack}data`, path: `/v/${stack}data`, stack, bytes: 9_000 - index };
});
const condition = { type: 'DiskPressure', reason: 'Exhausted', message, space: { mountPoint: '/', uses } };

function reported(level, one = condition) {
  const node = aNode('n');
  const full = { ...node.description, conditions: [one], warnings: [one.message], isWaitingForRoom: true };
  return { ...node, description: nextDescription(node.description, full, level) };
}

function fullCluster(...conditions) {
  const replica = new Replica();
  const { log, clock } = replica;
  log.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
  replica.put('node', aNode('n'));
  const events = [];
  replica.listeners.add((changes) => {
    events.push(...deriveEvents(log.store, changes, { index: log.store.index, at: clock.nowMs() }));
  });
  for (const one of conditions.length > 0 ? conditions : [condition])
    replica.put('node', reported(LEVEL_0_5, one));
  return { log, events };
}

test('nodes and their summaries name only the volumes of the caller', async () => {
  const { log } = fullCluster();
  for (const [method, params] of [
    ['node.list', {}],
    ['cluster.summary', { nodes: true, services: false, tasks: null }],
  ]) {
    const read = async (caller) =>
      JSON.stringify(await runMethod({ ...apiContext(log), caller }, method, params, signal));
    assert.match(await read(LOCAL_ADMIN), /goes to volume bankdata.*du -ahx -d 2 \/v\/bankdata/);
    assert.match(await read(SHOP_VIEWER), /goes to other files.*volume shopdata/);
    assert.doesNotMatch(await read(SHOP_VIEWER), /bank/);
  }
});

test('the alert has the names and the remedy, except for a webhook or a caller with stack patterns', async () => {
  const { log, events } = fullCluster();
  const sent = (stacks) =>
    JSON.stringify(alertsFor({ alerts: ['node-unhealthy'], isSelective: true, stacks }, events));
  assert.match(sent(null), /volume bankdata.*du -ahx/);
  assert.match(sent(['shop']), /is full/);
  assert.doesNotMatch(sent(['shop']), /bank/);
  const history = { read: async () => ({ events, gaps: [], cursor: '', hasMore: false }) };
  const context = { caller: SHOP_VIEWER, view: log.store, nowMs: () => 0, events: history };
  const listed = JSON.stringify(await listEvents(context, {}, signal));
  assert.match(listed, /is full/);
  assert.doesNotMatch(listed, /bank/);
});

test("Kubernetes' view of the node, which all callers share, has no names", () => {
  assert.doesNotMatch(JSON.stringify(kubernetesNode(reported(LEVEL_0_5))), /bank|shopdata/);
  assert.match(JSON.stringify(kubernetesNode(reported(LEVEL_0_5))), /is full/);
});

test('while an older manager remains, no names are stored', () => {
  assert.doesNotMatch(JSON.stringify(reported(LEVEL_0_4)), /bank|shop|isWaitingForRoom/);
});

test('a manager that waits for room is not reachable, although its node is ready', () => {
  const node = { ...reported(LEVEL_0_5), manager: { raftId: 99, address: '' } };
  assert.equal(nodeView(node, aRaftStatus([])).managerStatus.reachable, false);
});

const dataDisk = {
  ...condition,
  message: 'a disk that tasks write to (device 8:16) is full',
  disk: 'task-data',
  mountPoint: '/mnt/bank',
  space: { mountPoint: '/mnt/bank', uses },
};

test('only callers and webhooks without stack patterns learn where a data disk is mounted', async () => {
  const { space: _space, ...unmeasured } = dataDisk;
  for (const one of [dataDisk, unmeasured]) {
    const { log, events } = fullCluster(one);
    const seen = async (caller) => [
      await runMethod({ ...apiContext(log), caller }, 'node.list', {}, signal),
      await runMethod(
        { ...apiContext(log), caller },
        'cluster.summary',
        { nodes: true, services: false, tasks: null },
        signal,
      ),
      alertsFor({ alerts: ['node-unhealthy'], isSelective: true, stacks: caller.stacks }, events),
    ];
    for (const all of await seen(LOCAL_ADMIN))
      assert.match(JSON.stringify(all), /mounted at \/mnt\/bank.*du -ahx/);
    for (const own of await seen(SHOP_VIEWER)) {
      assert.match(JSON.stringify(own), /is full/);
      assert.doesNotMatch(JSON.stringify(own), /bank/);
    }
  }
});

test("a full data disk does not keep back the alert for the node's own disk", () => {
  assert.equal(
    fullCluster(dataDisk, condition).events.filter(({ alert }) => alert === 'node-unhealthy').length,
    2,
  );
});

test('while an older manager remains, a data disk is only a warning', () => {
  const { conditions, warnings } = reported(LEVEL_0_4, dataDisk).description;
  assert.deepEqual([conditions, warnings], [[], [dataDisk.message]]);
});
