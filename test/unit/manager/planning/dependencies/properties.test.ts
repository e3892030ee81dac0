/** Properties of the dependency planner over random graphs and histories. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { Task } from '../../../../../src/model/objects.ts';
import type { ServiceMode } from '../../../../../src/model/spec.ts';
import { findCycle } from '../../../../../src/model/stack/dependency-cycle.ts';
import { isUp } from '../../../../../src/model/task-state.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';

const SERVICES = 5;
const index = fc.nat(SERVICES - 1);

const service = fc.record({
  mode: fc.constantFrom<ServiceMode>(
    { kind: 'replicated', replicas: 2 },
    { kind: 'global' },
    { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 2 },
  ),
  isOneShot: fc.boolean(),
  on: fc.uniqueArray(index, { maxLength: 3 }),
  restart: fc.boolean(),
});

const step = fc.record({
  kind: fc.constantFrom('turn', 'turn', 'work', 'work', 'wait', 'release', 'kill', 'fail-over'),
  target: index,
});

test('every release reaches each service after its dependencies, whatever happens in between', async () => {
  const graphs = fc.array(service, { minLength: SERVICES, maxLength: SERVICES });
  await fc.assert(
    fc.property(graphs, fc.array(step, { maxLength: 60, size: 'max' }), (graph, steps) => {
      const edges = graph.map(({ on }, i) => on.filter((other) => other < i));
      const ends = graph.map(
        ({ mode, isOneShot }, i) => mode.kind === 'replicated-job' || (isOneShot && edges.flat().includes(i)),
      );
      const cluster = new FakeCluster({ nodes: 2 });
      const numberOf = (task: Task): number => Number(task.serviceId);
      cluster.fate = (task) => (ends[numberOf(task)] ? 'complete' : 'run');
      const ready = new Set<string>();
      cluster.afterApply = () => {
        for (const task of cluster.store.all('task')) {
          const [i, { image }] = [numberOf(task), task.spec.container];
          if (ends[i] ? task.status.state === 'complete' : isUp(task)) ready.add(`${i} ${image}`);
          for (const other of task.status.state === 'new' ? [] : (edges[i] ?? []))
            assert.ok(ready.has(`${other} ${image}`), `${i} runs ${image} before ${other}`);
        }
      };
      for (const [i, { mode, restart }] of graph.entries()) {
        const dependsOn = (edges[i] ?? []).map((other) => ({
          service: String(other),
          condition: ends[other] ? ('completed' as const) : ('healthy' as const),
          required: true,
          restart,
        }));
        cluster.create({ mode, dependsOn }, String(i));
      }
      let releases = 0;
      const release = (): void => {
        releases++;
        for (const i of graph.keys()) cluster.updateImage(`v${releases}`, String(i));
      };
      for (const { kind, target } of steps) {
        const [victim] = cluster.up(String(target));
        if (kind === 'turn') cluster.turn();
        else if (kind === 'work') cluster.work();
        else if (kind === 'wait') cluster.advance(3_000);
        else if (kind === 'release') release();
        else if (kind === 'fail-over') cluster.failOver();
        else if (victim !== undefined) cluster.report(victim, 'failed');
      }
      // A killed task may have paused an update, which only the next one resumes.
      release();
      cluster.advance(600_000);
      for (const i of graph.keys()) {
        assert.ok(ready.has(`${i} v${releases}`), `${i} never got the last release`);
        assert.equal(cluster.service(String(i)).dependencyStatus?.wait, undefined);
      }
      for (const i of graph.keys()) cluster.remove(String(i));
      cluster.settle();
      assert.equal(cluster.store.count('service'), 0);
    }),
    { numRuns: 100 },
  );
});

test('a cycle is found exactly if no order of the services exists', async () => {
  const graphs = fc.array(fc.uniqueArray(index, { maxLength: 2 }), {
    minLength: SERVICES,
    maxLength: SERVICES,
  });
  await fc.assert(
    fc.property(graphs, (graph) => {
      const ordered = new Set<number>();
      for (let round = 0; round < SERVICES; round++)
        for (const [i, on] of graph.entries()) if (on.every((other) => ordered.has(other))) ordered.add(i);
      const dependenciesOf = (name: string): string[] => (graph[Number(name)] ?? []).map(String);
      const cycle = findCycle(Object.keys(graph), dependenciesOf);
      assert.equal(cycle === null, ordered.size === SERVICES);
      for (const [i, name] of cycle?.entries() ?? [])
        assert.ok(dependenciesOf(name).includes(cycle?.[(i + 1) % cycle.length] ?? ''));
    }),
  );
});
