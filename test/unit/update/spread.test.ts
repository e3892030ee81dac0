/** An update leaves a service as well spread as it found it, though start-first has old and new tasks side by side. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { defaultUpdateConfig } from '../../../src/model/defaults.ts';
import { FakeCluster } from '../../support/fake-cluster.ts';
import { makeTaskSpec } from '../../support/planner-fixtures.ts';

const anyService = fc.record({
  /** The zone of each node. */
  zones: fc.array(fc.constantFrom('a', 'b', 'c'), { minLength: 1, maxLength: 20 }),
  byZone: fc.boolean(),
  replicas: fc.integer({ min: 1, max: 9 }),
  parallelism: fc.nat(3),
  order: fc.constantFrom('start-first', 'stop-first'),
});

test('after an update and after its rollback, nodes and zones have their numbers of tasks again', () => {
  fc.assert(
    fc.property(anyService, ({ zones, byZone, replicas, parallelism, order }) => {
      const cluster = new FakeCluster({ nodes: 0 });
      for (const [index, zone] of zones.entries())
        cluster.addNode(`n${index}`, { spec: { labels: { zone } } });
      const update = { ...defaultUpdateConfig, parallelism, order };
      const preferences = byZone ? [{ spread: 'node.labels.zone' }] : [];
      const task = makeTaskSpec({ placement: { preferences } });
      cluster.create({ mode: { kind: 'replicated', replicas }, update, rollback: update, task });
      const counts = (): number[] => {
        cluster.advance(60_000);
        const places = Map.groupBy(cluster.up(), ({ nodeId }) =>
          byZone ? cluster.node(nodeId).spec.labels['zone'] : nodeId,
        );
        return [...places.values()].map(({ length }) => length).sort((a, b) => a - b);
      };
      const before = counts();
      cluster.updateImage('next');
      assert.deepEqual(counts(), before);
      cluster.rollback();
      assert.deepEqual(counts(), before);
    }),
    { numRuns: 200 },
  );
});
