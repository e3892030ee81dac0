import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeService } from '../../../../support/fixtures/planner.ts';

for (const mode of [{ kind: 'replicated', replicas: 1 }, { kind: 'global' }] as const)
  test(`a ${mode.kind} task that outlasts its successor ends for good, if its policy says so`, () => {
    const cluster = new FakeCluster({ nodes: 1 });
    cluster.fate = ({ spec }) => (spec.container.image === 'bad' ? 'hang' : 'run');
    const { task, update } = makeService('svc').spec;
    cluster.create({
      mode,
      update: { ...update, order: 'start-first' },
      task: { ...task, restart: { ...task.restart, condition: 'none' } },
    });
    cluster.settle();
    const [old] = cluster.up();
    cluster.updateImage('bad');
    cluster.advance(1_000);
    cluster.rollback();
    cluster.advance(60_000);
    assert.deepEqual(
      cluster.up().map(({ id }) => id),
      [old.id],
    );
    cluster.report(old, 'complete');
    cluster.advance(60_000);
    assert.deepEqual(cluster.up(), []);
  });
