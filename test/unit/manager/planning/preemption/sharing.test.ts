/** Preemption with the whole chain of planners: services that share as victims, and the timeline. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SCHEDULING_LEVEL } from '../../../../../src/base/feature-level.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { aTaskSpec } from '../../../../support/fixtures/builders.ts';
import { EventCluster, replicas } from '../../records/events/event-cluster.ts';

/** Creates a service whose tasks each reserve that part of a node. */
function create(
  cluster: EventCluster,
  name: string,
  part: number,
  over: Partial<ServiceSpec> = {},
  provider?: string,
): Promise<void> {
  const [node] = cluster.store.all('node');
  const nanoCpus = part * (node?.description.resources.nanoCpus ?? 0);
  return cluster.create(name, over, {
    // The fake workers leave such a task as it is; they would complete that of a job at once.
    ...(over.mode?.kind === 'replicated-job' && { container: { ...aTaskSpec().container, image: 'stuck' } }),
    resources: { reservations: { nanoCpus } },
    ...(provider !== undefined && { shares: [{ kind: 'network', service: provider }] }),
  });
}

const victims = ({ store }: EventCluster): string[] =>
  [...store.all('task')]
    .flatMap((task) => (task.preemptedBy ? `${task.serviceAnnotations.name}.${task.slot}` : []))
    .sort();

test('services that share yield together and move together, and the timeline says why', async () => {
  const cluster = new EventCluster(SCHEDULING_LEVEL);
  await create(cluster, 'vpn', 0);
  await create(cluster, 'app', 1, {}, 'vpn');
  await create(cluster, 'top', 1, { priority: 5 });
  await cluster.run(2);
  assert.deepEqual(victims(cluster), ['app.1', 'vpn.1']);
  assert.equal(cluster.running('top').length, 1);
  cluster.addNode('spare');
  await cluster.run(2);
  assert.deepEqual(
    ['vpn', 'app'].flatMap((name) => cluster.running(name).map(({ nodeId }) => nodeId)),
    ['spare', 'spare'],
  );
  assert.equal(
    (await cluster.story('app')).at(-1),
    'app: preempted by service top (priority 5) → app.1 replaced on spare',
  );
});

test('a gang and a service that shares with it yield together, and each task is replaced once', async () => {
  const cluster = new EventCluster(SCHEDULING_LEVEL);
  cluster.addNode('n2');
  const mode = { kind: 'replicated-job', maxConcurrent: 2, totalCompletions: 2, gang: true } as const;
  await create(cluster, 'gang', 0.5, { mode });
  for (const { id, nodeId, status } of [...cluster.store.all('task')]) {
    assert.ok(nodeId !== '');
    cluster.log.apply([{ kind: 'report-task', id, nodeId, status: { ...status, state: 'running' } }]);
  }
  await create(cluster, 'side', 0.5, {}, 'gang');
  assert.equal(cluster.running('side').length, 1);
  await create(cluster, 'top', 1, { priority: 5, ...replicas(2) });
  await cluster.run(2);
  assert.deepEqual(victims(cluster), ['gang.0', 'gang.1', 'side.1']);
  const replaced = cluster.log.batches
    .flat()
    .flatMap((action) => (action.kind === 'create' && action.table === 'task' ? action.object : []))
    .flatMap(({ origin, serviceAnnotations, slot }) => (origin ? `${serviceAnnotations.name}.${slot}` : []));
  assert.deepEqual(replaced.sort(), ['gang.0', 'gang.1', 'side.1']);
});
