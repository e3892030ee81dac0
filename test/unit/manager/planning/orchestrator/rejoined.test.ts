/** A project's service is pinned to n3, whose machine joins again as n4. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultRestartPolicy } from '../../../../../src/model/defaults.ts';
import { pinsOf, PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { FakeCluster, type TaskFate } from '../../../../support/fakes/cluster.ts';
import { makeNode, makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import {
  listing,
  type Options,
  place,
  places,
  removeNode,
  report,
  specWith,
} from '../../../../support/fixtures/volumes.ts';

const labels = { [PROJECT_LABEL]: 'true' };
const placement = { constraints: ['node.id==n3'], volumeAffinity: 'required' } as const;
const volumes = listing(['data'], 'engine');
const { hostname } = makeNode('n3').description;
const restart = { ...defaultRestartPolicy, condition: 'none' } as const;
const once = { task: makeTaskSpec({ placement, restart }) };
const job = { ...once, mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } } as const;

/** `svc` runs beside `db`, whose volume identifies the machine. */
function project(options: Options = {}, fate: TaskFate = 'run'): FakeCluster {
  const cluster = new FakeCluster();
  cluster.fate = ({ serviceId }) => (serviceId === 'svc' ? fate : 'run');
  report(cluster, 'n3', volumes);
  cluster.create(specWith({ labels, placement }), 'db');
  cluster.create(specWith({ labels, task: makeTaskSpec({ placement }), ...options }));
  cluster.advance(60_000);
  return cluster;
}

for (const isRemoved of [false, true]) {
  const when = isRemoved ? 'after node rm' : 'beside the old node';
  const rejoin = (cluster: FakeCluster, availability: 'active' | 'drain' = 'active'): void => {
    cluster.setNode('n3', 'down');
    cluster.advance(60_000);
    if (isRemoved) removeNode(cluster, 'n3');
    cluster.failOver();
    cluster.advance(60_000);
    cluster.addNode('n4', { description: { hostname, volumes } });
    cluster.setNode('n4', 'ready', availability);
    cluster.advance(60_000);
  };
  const assertNoRun = (cluster: FakeCluster): void => {
    const [only] = cluster.tasks();
    rejoin(cluster);
    assert.deepEqual(places(cluster, 'db'), ['n4']);
    assert.deepEqual(
      cluster.tasks().filter(({ id }) => id !== only?.id),
      [],
    );
  };

  test(`${when}, one-shots and jobs that have ended run again only on request`, () => {
    for (const options of [once, job])
      for (const fate of ['complete', 'failed'] as const) {
        const cluster = project(options, fate);
        assertNoRun(cluster);
        cluster.updateImage('app:2');
        cluster.advance(60_000);
        assert.equal(cluster.tasks().filter(({ nodeId }) => nodeId === 'n4').length, 1);
      }
    assertNoRun(project({ ...once, mode: { kind: 'global-job' } }, 'complete'));
  });

  test(`${when}, a one-shot that was pinned after its run stays finished`, () => {
    const task = makeTaskSpec({ restart, placement: { constraints: ['node.id!=n1', 'node.id!=n2'] } });
    const cluster = project({ task }, 'complete');
    place(cluster, placement);
    cluster.advance(60_000);
    assertNoRun(cluster);
  });

  test(`${when}, a paused update stays paused, and rolls back on the new node`, () => {
    const cluster = project();
    cluster.fate = ({ spec }) => (spec.container.image === 'bad' ? 'failed' : 'run');
    cluster.updateImage('bad');
    cluster.advance(60_000);
    const { updateStatus } = cluster.service();
    assert.equal(updateStatus?.state, 'paused');
    rejoin(cluster);
    assert.deepEqual(cluster.service().updateStatus, updateStatus);
    cluster.rollback();
    cluster.advance(60_000);
    assert.deepEqual(places(cluster), ['n4']);
  });

  test(`${when}, a service waits out a drain, and keeps its task when an old revision returns`, () => {
    const cluster = project();
    rejoin(cluster, 'drain');
    assert.deepEqual(
      [pinsOf(cluster.service().spec), cluster.active().map(({ nodeId }) => nodeId)],
      [['n4'], ['']],
    );
    place(cluster, placement);
    const [waiting] = cluster.active();
    cluster.setNode('n4', 'ready', 'active');
    cluster.advance(60_000);
    assert.deepEqual(
      cluster.active().map(({ id, nodeId }) => [id, nodeId]),
      [[waiting?.id, 'n4']],
    );
  });
}

test("a stack's own constraint stays", () => {
  const cluster = project({ labels: {} });
  cluster.setNode('n3', 'down');
  cluster.addNode('n4', { description: { hostname, volumes } });
  cluster.advance(60_000);
  assert.deepEqual(
    ['svc', 'db'].map((id) => pinsOf(cluster.service(id).spec)),
    [['n3'], ['n4']],
  );
});

test('they follow if the old node is removed before it is seen to be down, but not to a clone at another address', () => {
  for (const [isClone, expected] of [
    [false, ['n4']],
    [true, []],
  ] as const) {
    const cluster = project();
    const { status } = cluster.node('n3');
    cluster.addNode('n4', {
      description: { hostname, volumes },
      address: isClone ? '192.0.2.9' : status.address,
    });
    cluster.advance(1_000);
    removeNode(cluster, 'n3');
    cluster.advance(60_000);
    assert.deepEqual([places(cluster, 'db'), places(cluster)], [expected, expected]);
  }
});
