/** A project's global service has a record of its anonymous volumes on each node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assignedTask } from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { planAbandonment } from '../../../../../src/manager/planning/volumes/abandon.ts';
import { volumeWarnings } from '../../../../../src/manager/planning/volumes/records.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { isDesired } from '../../../../../src/model/task-state.ts';
import type { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { currentCluster } from '../../../../support/fixtures/rollout.ts';
import { listing, place, removeNode, report } from '../../../../support/fixtures/volumes.ts';

const PREFIX = 'swarmd-anonymous-svc-0';

/** It has run where the constraints allow, and its next tasks have yet to start. n1 has no volumes. */
function pruned(constraints: string[] = []): FakeCluster {
  const cluster = currentCluster();
  const container = { mounts: [{ type: 'volume', target: '/a', readOnly: false }] };
  const task = makeTaskSpec({ container, placement: { constraints } });
  cluster.create({ labels: { [PROJECT_LABEL]: 'true' }, mode: { kind: 'global' }, task });
  cluster.advance(60_000);
  place(cluster, { constraints: ['node.id==none'] });
  cluster.advance(60_000);
  report(cluster, 'n1', listing([]));
  cluster.fate = () => 'hang';
  place(cluster, { constraints: [] });
  cluster.advance(60_000);
  return cluster;
}

/** The nodes that are told not to create the volumes. */
function guarded(cluster: FakeCluster): string[] {
  const tasks = cluster.tasks().filter(isDesired);
  return tasks.flatMap((one) => (assignedTask(cluster.store, one).hasAnonymousData ? one.nodeId : [])).sort();
}

test('only a node that has had them must find them', () => {
  assert.deepEqual(guarded(pruned()), ['n1', 'n2']);
  assert.deepEqual(guarded(pruned(['node.id==n1'])), ['n1']);
});

test('abandoning them releases only the node that has lost them, for one start', () => {
  const cluster = pruned();
  report(cluster, 'n2', listing([`${PREFIX}-ab`]));
  cluster.apply(planAbandonment(cluster.store, PREFIX, null).value);
  cluster.settle();
  assert.deepEqual(guarded(cluster), ['n2']);
  const task = cluster.tasks().find((one) => isDesired(one) && one.nodeId === 'n1');
  cluster.report(task, 'running');
  cluster.settle();
  assert.deepEqual(guarded(cluster), ['n1', 'n2']);
  assert.match(volumeWarnings(cluster.store, task).join(), /starts on an empty volume/);
});

test('a preferred affinity ends the wait', () => {
  const cluster = pruned();
  place(cluster, { volumeAffinity: 'preferred' });
  assert.deepEqual(guarded(cluster), []);
});

test('a record ends with its node or its service', () => {
  const cluster = pruned();
  cluster.fate = () => 'run';
  cluster.setNode('n1', 'down');
  removeNode(cluster, 'n1');
  assert.equal(cluster.store.count('volume'), 1);
  cluster.remove();
  cluster.advance(60_000);
  assert.equal(cluster.store.count('volume'), 0);
});
