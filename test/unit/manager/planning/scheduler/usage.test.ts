import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { clusterUsage, ClusterUsage } from '../../../../../src/manager/planning/scheduler/usage.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import type { Store } from '../../../../../src/manager/state/store.ts';
import type { NodeId, TaskId } from '../../../../../src/model/ids.ts';
import type { ClusterNode, Task } from '../../../../../src/model/objects.ts';
import {
  applyAll,
  makeNode,
  makeStore,
  makeTask,
  makeTaskSpec,
  NOW_MS,
} from '../../../../support/fixtures/planner.ts';

/** What can be compared of a node. */
function contentOf({ nodes }: ClusterUsage): unknown {
  return {
    nodes: nodes.map(({ failures, available, ...info }) => ({
      ...info,
      isDirty: null,
      available: { ...available, generic: [...available.generic].filter(([, left]) => left !== 0) },
      failures: [...failures]
        .map(([key, tasks]) => [key, [...tasks.keys()].toSorted()])
        .toSorted(([a = ''], [b = '']) => (a < b ? -1 : 1)),
    })),
  };
}

const step = fc.record({
  kind: fc.constantFrom('create', 'assign', 'report', 'stop', 'delete', 'node', 'lose-node'),
  task: fc.integer({ min: 0, max: 7 }),
  node: fc.integer({ min: 0, max: 3 }),
  state: fc.constantFrom('running', 'failed', 'complete', 'rejected'),
});
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

const spec = makeTaskSpec({ resources: { reservations: { nanoCpus: 1e9, generic: { gpu: 1 } } } });

function actionsOf(store: Store, { kind, task: number, node: place, state }: Step): Action[] {
  const id = `t${number}` as TaskId;
  const nodeId = `n${place}` as NodeId;
  const task = store.get('task', id);
  const node = store.get('node', nodeId);
  const patch = (change: Partial<Task>): Action[] =>
    task === undefined ? [] : [{ kind: 'patch-task', id, expect: null, patch: change }];
  switch (kind) {
    case 'create':
      if (task !== undefined) return [];
      return [{ kind: 'create', table: 'task', object: makeTask(id, { spec, service: `s${number % 2}` }) }];
    case 'assign':
      return patch({ nodeId, status: { state: 'assigned', at: NOW_MS, message: '', error: '' } });
    case 'report': {
      const status = { state: state as Task['status']['state'], at: NOW_MS, message: '', error: '' };
      return [{ kind: 'report-task', id, nodeId: task?.nodeId as NodeId, status }];
    }
    case 'stop':
      return patch({ desiredState: 'shutdown' });
    case 'delete':
      return [{ kind: 'delete', table: 'task', id, expect: null }];
    case 'node': {
      if (node === undefined) return [{ kind: 'create', table: 'node', object: makeNode(nodeId) }];
      const availability = node.spec.availability === 'active' ? 'pause' : 'active';
      const object: ClusterNode = { ...node, spec: { ...node.spec, availability } };
      return [{ kind: 'update', table: 'node', object, expect: node.meta.version }];
    }
    default:
      return [{ kind: 'delete', table: 'node', id: nodeId, expect: null }];
  }
}

test('usage that follows every change is what would be computed from scratch', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), fc.array(step, { maxLength: 10 }), (steps, tentative) => {
      const store = makeStore({ nodes: [makeNode('n0'), makeNode('n1')] });
      const usage = store.derived(clusterUsage);
      for (const one of steps) applyAll(store, actionsOf(store, one));
      store.tentatively(NOW_MS, (apply) => {
        for (const one of tentative) apply(actionsOf(store, one));
        assert.deepEqual(contentOf(usage), contentOf(new ClusterUsage(store)));
      });
      assert.deepEqual(contentOf(usage), contentOf(new ClusterUsage(store)));
      assert.deepEqual(
        [...(usage.classes('spread', false).get('')?.ascending({ nanoCpus: 0, memoryBytes: 0 }) ?? [])].map(
          (info) => info.node.id,
        ),
        usage.nodes
          .filter((info) => info.takesTasks)
          .toSorted((a, b) => a.activeTasks - b.activeTasks || (a.node.id < b.node.id ? -1 : 1))
          .map((info) => info.node.id),
      );
    }),
    { numRuns: 300 },
  );
});
