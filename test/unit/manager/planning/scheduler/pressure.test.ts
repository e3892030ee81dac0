/** Pressure steers new tasks away, and keeps none from running. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { explainService } from '../../../../../src/manager/planning/forecast/explain.ts';
import { defaultRebalanceConfig } from '../../../../../src/model/defaults.ts';
import type { Placement } from '../../../../../src/model/spec.ts';
import { NODE_CONDITIONS, type NodeCondition } from '../../../../../src/model/status/node-conditions.ts';
import { verdictText } from '../../../../../src/presentation/verdict.ts';
import { PlannedCluster } from '../../../../support/fixtures/planned-cluster.ts';
import { makeTaskSpec, NOW_MS } from '../../../../support/fixtures/planner.ts';

function web(replicas: number | 'global', placement: Partial<Placement> = {}) {
  const mode = replicas === 'global' ? { kind: replicas } : { kind: 'replicated' as const, replicas };
  return { name: 'web', mode, task: makeTaskSpec({ placement }) };
}

function pressed(reason: string, type: NodeCondition['type'] = 'DiskPressure') {
  return { conditions: [{ type, reason, message: '' }] };
}

/** Of its two nodes, `a` would be chosen first. */
function withFullNode(type?: NodeCondition['type']): PlannedCluster {
  const cluster = new PlannedCluster({ a: { labels: { zone: '1' } }, b: { labels: { zone: '2' } } });
  cluster.describeNode('a', pressed('Exhausted', type));
  return cluster;
}

for (const type of NODE_CONDITIONS.filter((one) => one.endsWith('Pressure'))) {
  test(`new tasks avoid a node with ${type}, and use it again afterwards`, () => {
    const cluster = withFullNode(type);
    cluster.deploy(web(2));
    assert.deepEqual(cluster.places('web'), ['b', 'b']);
    const { nodes } = explainService(cluster.store, cluster.store.byName('service', 'web')!, NOW_MS);
    assert.deepEqual(nodes.map(verdictText), ['fits', 'fits, but is short of disk or memory']);
    cluster.describeNode('a', { conditions: [] });
    cluster.deploy(web(3));
    assert.deepEqual(cluster.places('web'), ['a', 'b', 'b']);
  });
}

test('pressure outweighs strategies and preferences', () => {
  const placements: Partial<Placement>[] = [
    { strategy: 'binpack' },
    { strategy: 'least-used' },
    { preferences: [{ spread: 'node.labels.zone' }] },
    { preferredConstraints: ['node.hostname==a'] },
  ];
  for (const placement of placements) {
    const cluster = withFullNode();
    cluster.deploy(web(2, placement));
    assert.deepEqual(cluster.places('web'), ['b', 'b'], JSON.stringify(placement));
  }
});

test('a node that is low is chosen before one that is full', () => {
  const cluster = withFullNode();
  cluster.describeNode('b', pressed('Low'));
  cluster.deploy(web(2));
  assert.deepEqual(cluster.places('web'), ['b', 'b']);
});

test('tasks that can run nowhere else still go there', () => {
  for (const [spec, expected] of [
    [web('global'), ['a', 'b']],
    [web(1, { constraints: ['node.hostname==a'] }), ['a']],
    [web(2, { maxReplicasPerNode: 1 }), ['a', 'b']],
  ] as const) {
    const cluster = withFullNode();
    cluster.deploy(spec);
    assert.deepEqual(cluster.places('web'), expected);
  }
});

test('running tasks stay, and rebalancing waits for the pressure to end', () => {
  const cluster = withFullNode();
  cluster.deploy({ ...web(4), rebalance: { ...defaultRebalanceConfig, cooldownMs: 0 } });
  assert.deepEqual(cluster.places('web'), ['b', 'b', 'b', 'b']);
  cluster.describeNode('a', { conditions: [] });
  assert.deepEqual(cluster.places('web'), ['a', 'a', 'b', 'b']);
  const before = cluster.tasks('web');
  cluster.describeNode('a', pressed('Exhausted'));
  assert.deepEqual(cluster.tasks('web'), before);
});
