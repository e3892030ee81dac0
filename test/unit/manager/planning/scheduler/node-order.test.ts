import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { newNodeInfo } from '../../../../../src/manager/planning/scheduler/node-info.ts';
import { NodeOrder } from '../../../../../src/manager/planning/scheduler/node-order.ts';
import { makeNode } from '../../../../support/fixtures/planner.ts';

const NODES = 500;

test('nodes come by load, of equals the lowest id first; closed ones never', async () => {
  const loads = fc.array(fc.option(fc.nat(5)), { minLength: NODES, maxLength: NODES });
  await fc.assert(
    fc.property(fc.array(fc.noShrink(loads), { minLength: 1, maxLength: 5 }), (rounds) => {
      const nodes = Array.from({ length: NODES }, (_, index) => newNodeInfo(makeNode(`node-${index}`)));
      const order = new NodeOrder(nodes, 'spread', () => '');
      for (const round of rounds) {
        for (const [index, info] of nodes.entries()) {
          info.takesTasks = round[index] !== null;
          info.activeTasks = round[index] ?? 0;
          order.markDirty(info);
        }
        const expected = nodes
          .filter(({ takesTasks }) => takesTasks)
          .sort((a, b) => a.activeTasks - b.activeTasks || (a.node.id < b.node.id ? -1 : 1));
        const found = order.classes().get('')?.ascending({ nanoCpus: 0, memoryBytes: 0 }) ?? [];
        assert.deepEqual(
          [...found].map(({ node }) => node.id),
          expected.map(({ node }) => node.id),
        );
      }
    }),
  );
});
