/** Volumes of a slot: its tasks return to the node that holds their data. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { explainService } from '../../../../../src/manager/planning/forecast/explain.ts';
import { planScheduling } from '../../../../../src/manager/planning/scheduler/scheduler.ts';
import { planVolumeRecords } from '../../../../../src/manager/planning/volumes/records.ts';
import type { Store } from '../../../../../src/manager/state/store.ts';
import type { NodeId, TaskId, VolumeId } from '../../../../../src/model/ids.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';
import type { ClusterNode, Task } from '../../../../../src/model/objects.ts';
import {
  applyAll,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  NOW_MS,
  planContext,
} from '../../../../support/fixtures/planner.ts';
import { database, listing, places, report } from '../../../../support/fixtures/volumes.ts';

const mount = { type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data', readOnly: false } as const;
const spec = makeTaskSpec({ container: { mounts: [mount] } });
const ofSlot = (id: string, slot: number): Task => makeTask(id, { spec, slot });

function schedule(store: Store): void {
  applyAll(store, planScheduling(store, planContext()).actions);
}

const nodeOf = (store: Store, id: string): string => store.get('task', id)?.nodeId ?? '';

test('a slot returns to its data, and waits with the reason while the node is away', () => {
  const nodes = ['a', 'b', 'c'].map((id) => makeNode(id));
  const store = makeStore({
    nodes,
    services: [makeService('svc', { spec: { task: spec } })],
    tasks: [ofSlot('one', 1), ofSlot('two', 2)],
  });
  schedule(store);
  const home = nodeOf(store, 'one');
  assert.notEqual(home, nodeOf(store, 'two'));
  assert.deepEqual(Object.fromEntries([...store.all('volume')].map(({ id, nodeId }) => [id, nodeId])), {
    'data-1': home,
    'data-2': nodeOf(store, 'two'),
  });

  const down = (state: ClusterNode['status']['state']): void => {
    const node = store.get('node', home) as ClusterNode;
    const object = { ...node, status: { ...node.status, state } };
    applyAll(store, [{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  };
  const status = { state: 'running', at: NOW_MS, message: '', error: '' } as const;
  applyAll(store, [{ kind: 'report-task', id: 'one' as TaskId, nodeId: home as NodeId, status }]);
  applyAll(store, planVolumeRecords(store, planContext()).actions);
  down('down');
  applyAll(store, [
    { kind: 'delete', table: 'task', id: 'one', expect: null },
    { kind: 'create', table: 'task', object: ofSlot('again', 1) },
  ]);
  schedule(store);
  assert.equal(nodeOf(store, 'again'), '');
  assert.equal(
    store.get('task', 'again')?.status.error,
    'no suitable node (waiting for node host-a, which has volume data-1; to keep all the data, bring host-a back online; to start empty and lose all the data, run "swarmd volume abandon data-1"; no data of volume data-1 on 2 nodes; 1 node not available for new tasks)',
  );
  const setAvailability = (availability) => {
    const node = store.get('node', home);
    const object = { ...node, spec: { ...node.spec, availability } };
    applyAll(store, [{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  };
  setAvailability('drain');
  schedule(store);
  assert.match(
    store.get('task', 'again').status.error,
    /back online, and run "swarmd node update --availability active host-a"; to start empty/,
  );
  setAvailability('active');
  down('ready');
  schedule(store);
  assert.equal(nodeOf(store, 'again'), home);
});

test('an explanation reports which node a slot waits for, though others could take the next one', () => {
  const service = makeService('svc', { spec: { task: spec } });
  const nodes = [makeNode('a'), makeNode('b', { spec: { availability: 'drain' } })];
  const store = makeStore({ nodes, services: [service], tasks: [ofSlot('one', 1)] });
  const object = { id: 'data-1' as VolumeId, meta: NEW_META, nodeId: 'b' as NodeId };
  applyAll(store, [{ kind: 'create', table: 'volume', object }]);
  schedule(store);
  const { tasks, nodes: next } = explainService(store, service, NOW_MS);
  assert.deepEqual(
    next.map(({ rank }) => rank),
    [null, null],
  );
  assert.match(tasks[0]?.reason ?? '', /^no suitable node \(.*no data of volume data-1/);
  assert.match(
    tasks[0]?.help.join('; ') ?? '',
    /^host-b availability is drain: .*; host-a has no data of volume data-1/,
  );
});

test('each slot finds the unrecorded volume of its name, also beside other replicas', () => {
  const cluster = database({ source: 'data-{{.Task.Slot}}' });
  report(cluster, 'n3', listing(['data-1', 'data-2', 'data-3']));
  cluster.scale(3);
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), ['n3', 'n3', 'n3']);
});
