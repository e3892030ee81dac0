/** After any changes, a watched copy equals a fresh summary, and that equals what the caller's lists give. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { TICK_MS } from '../../../../../src/manager/records/summary/broadcast.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import type { NetworkId, NodeId } from '../../../../../src/model/ids.ts';
import { STACK_LABEL } from '../../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import type { SummarySelection } from '../../../../../src/model/summary/api.ts';
import { summaryOfLists } from '../../../../../src/model/summary/lists.ts';
import { aNetwork, aNode, aTask, aTaskSpec } from '../../../../support/fixtures/builders.ts';
import { EVERYTHING, Replica, SHOP_VIEWER, serviceIn, sorted } from './cluster.ts';

type Step = (replica: Replica) => void;

const nodeId = fc.constantFrom('n1', 'n2');
const serviceId = fc.constantFrom('shop_web', 'shop_db', 'blog_web');
const taskId = fc.constantFrom('t1', 't2', 't3', 't4', 't5');
const message = fc.constantFrom('', 'exit 1', 'port 80 is used by blog_web', 'no route to blog_net');
const networks = [{ target: 'net' as NetworkId, aliases: [] }];

function taskSpec(image: string): ServiceSpec['task'] {
  const { container } = aTaskSpec();
  return aTaskSpec({ networks, container: { ...container, image, labels: { app: 'web' } } });
}

const putNode = fc
  .tuple(nodeId, fc.constantFrom('ready', 'ready', 'down'), fc.constantFrom('active', 'drain'), message)
  .map(
    ([id, state, availability, warning]): Step =>
      (replica) => {
        const node = aNode(id, { spec: { availability }, manager: { raftId: Number(id[1]), address: id } });
        const description = { ...node.description, warnings: warning === '' ? [] : [warning] };
        replica.put('node', { ...node, description, status: { ...node.status, state } });
      },
  );

const putService = fc
  .record({
    id: serviceId,
    stack: fc.constantFrom(null, null, null, 'shop', 'blog'),
    image: fc.constantFrom('web:1', 'web:2'),
    replicas: fc.integer({ min: 0, max: 2 }),
    waitsForDb: fc.boolean(),
    pendingDelete: fc.constantFrom(false, false, false, true),
  })
  .map(
    ({ id, stack, image, replicas, waitsForDb, pendingDelete }): Step =>
      (replica) => {
        const service = serviceIn(id, {
          task: taskSpec(image),
          mode: { kind: 'replicated', replicas },
          ...(stack === null ? {} : { labels: { [STACK_LABEL]: stack } }),
          ...(waitsForDb && id !== 'shop_db'
            ? { dependsOn: [{ service: 'shop_db', condition: 'completed', restart: false, required: true }] }
            : {}),
        });
        const specVersion = (replica.log.store.get('service', id)?.specVersion ?? 0) + 1;
        replica.put('service', { ...service, specVersion, pendingDelete });
      },
  );

const putTask = fc
  .record({
    id: taskId,
    of: serviceId,
    node: fc.constantFrom('n1', 'n2', ''),
    state: fc.constantFrom('pending', 'starting', 'running', 'running', 'failed', 'complete'),
    desiredState: fc.constantFrom('running', 'running', 'shutdown'),
    error: message,
    healthy: fc.boolean(),
  })
  .map(
    ({ id, of, node, state, desiredState, error, healthy }): Step =>
      (replica) => {
        const service = replica.log.store.get('service', of);
        if (service === undefined) return;
        const { name, labels, task: spec } = service.spec;
        const task = aTask(id, of, state, {
          nodeId: node as NodeId,
          desiredState,
          spec,
          specVersion: service.specVersion,
          serviceAnnotations: { name, labels },
          status: { state, at: replica.clock.nowMs(), message: '', error, healthy },
          ...(state === 'complete' ? { finished: true } : {}),
        });
        replica.delete('task', id);
        replica.put('task', task);
      },
  );

const simple = fc.oneof(
  { arbitrary: putNode, weight: 2 },
  { arbitrary: putService, weight: 3 },
  { arbitrary: putTask, weight: 6 },
  fc.oneof(
    nodeId.map(
      (id): Step =>
        (replica) =>
          replica.delete('node', id),
    ),
    serviceId.map(
      (id): Step =>
        (replica) =>
          replica.delete('service', id),
    ),
    taskId.map(
      (id): Step =>
        (replica) =>
          replica.delete('task', id),
    ),
  ),
  fc.constantFrom<Step>(
    (replica) => replica.put('network', aNetwork('blog_net')),
    (replica) => replica.delete('network', 'blog_net'),
  ),
  fc.constantFrom(1, 2, null).map(
    (id): Step =>
      (replica) => {
        replica.leaderId = id;
      },
  ),
  fc.constantFrom(300, 61_000, 61_000, 600_000).map(
    (ms): Step =>
      (replica) =>
        replica.clock.stall(ms),
  ),
);
const step = fc.oneof(
  { arbitrary: simple, weight: 20 },
  simple.map(
    (change): Step =>
      (replica) =>
        replica.bySnapshot(() => change(replica)),
  ),
);

const selections: readonly SummarySelection[] = [
  EVERYTHING,
  { nodes: false, services: false, tasks: { node: 'n1' } },
  { nodes: false, services: false, tasks: { service: 'blog_web', ended: true } },
  { nodes: false, services: true, tasks: { stack: 'shop' } },
];

async function fromLists(replica: Replica, caller: Caller, selection: SummarySelection): Promise<unknown> {
  const lists = {
    nodes: await replica.call(caller, 'node.list', {}),
    services: await replica.call(caller, 'service.list', { stack: null }),
    tasks: await replica.call(caller, 'task.list', { service: null, node: null, stack: null }),
  };
  return sorted(summaryOfLists(lists, selection, replica.clock.nowMs()));
}

test('a watched copy, a fresh summary and the lists agree, for an admin and a confined viewer', async () => {
  const batches = fc.array(fc.array(step, { minLength: 1, maxLength: 3 }), { minLength: 10, maxLength: 25 });
  const property = fc.property(batches, async (all) => {
    const replica = new Replica();
    const selector = { labels: { app: 'web' }, ports: [] };
    replica.put('service', serviceIn('shop_front', { selector, task: aTaskSpec({ networks }) }));
    const watchers = [];
    for (const caller of [LOCAL_ADMIN, SHOP_VIEWER])
      for (const selection of selections)
        watchers.push({ caller, selection, copy: await replica.watch(caller, selection) });
    for (const batch of all) {
      for (const change of batch) change(replica);
      await replica.pass(TICK_MS);
      // A new watcher brings the rows up to this very millisecond, at which the fresh summary is made.
      await (await replica.watch()).close();
      for (const { caller, selection, copy } of watchers) {
        const fresh = sorted(await replica.call(caller, 'cluster.summary', selection));
        assert.deepEqual(copy.rows, fresh);
        assert.deepEqual(copy.strangers, []);
        if (selection === EVERYTHING) assert.deepEqual(fresh, await fromLists(replica, caller, selection));
      }
    }
    replica.watches.stop();
  });
  await fc.assert(property, { numRuns: 60 });
});
