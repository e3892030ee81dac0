/** Records reach their nodes in lists that the nodes share, at a cost for each list. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { silentLogger } from '../../../../../src/base/log.ts';
import { messages, partsOf } from '../../../../../src/manager/cluster/dispatcher/core/parts.ts';
import { type Scope, visiblePart } from '../../../../../src/manager/cluster/dispatcher/core/scopes.ts';
import { SharedRecords } from '../../../../../src/manager/cluster/dispatcher/core/shared-records.ts';
import { GROUPED_RECORDS_MIN, Topics } from '../../../../../src/manager/cluster/dispatcher/core/topics.ts';
import {
  type OpenSession,
  SessionWriter,
} from '../../../../../src/manager/cluster/dispatcher/session-writer.ts';
import type { NetworkId, NodeId } from '../../../../../src/model/ids.ts';
import type { AssignmentItem } from '../../../../../src/model/session/messages.ts';
import { defaultLimits } from '../../../../../src/rpc/limits.ts';
import { encodeValue } from '../../../../../src/rpc/message-pack.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { FakeStream } from '../../../../support/fixtures/manager.ts';
import { Bed, NODES, nodeOn, serviceOn, taskOn } from '../../../../support/fixtures/scoped-cluster.ts';

/** They are spread over the nodes n0 and n1. */
function endpoints(length: number, address = ''): AssignmentItem[] {
  const networks = ['a', 'b', 'ingress'].map((networkId) => ({ networkId, address }));
  return Array.from({ length }, (_, at) => {
    return {
      kind: 'endpoint',
      id: `t${at}`,
      value: { nodeId: `n${at % 2}`, networks },
    } as unknown as AssignmentItem;
  });
}

it('gives all nodes one list for the endpoints of a published service on two networks', () => {
  const networks = ['a', 'b', 'ingress'];
  const bed = new Bed(NODES.map((id) => nodeOn(id, networks)));
  bed.put('service', serviceOn('web', networks, true));
  const tasks = Array.from({ length: 90 }, (_, at) => taskOn(`t${at}`, 'web', `n${1 + (at % 3)}`, networks));
  bed.apply(...tasks.map((task) => bed.writing('task', task)));
  const incremental = bed.core.flush(bed.store).flatMap((set) => set.messages);
  const complete = bed.store.all('node').flatMap((node) => bed.core.open(bed.store, node, node.id, 0));
  for (const sent of [incremental, complete]) {
    const lists = sent.map(({ put }) => put).filter((put) => put.some(({ kind }) => kind === 'endpoint'));
    assert.deepEqual([lists.length, new Set(lists).size, lists[0]?.length], [3, 1, 90]);
  }
});

it('gives a node exactly its view of grouped records, however its scopes and theirs change', async () => {
  const wide = fc.subarray<Scope>(['network/a', 'network/b', 'ports']);
  const write = fc.record({
    scopes: fc.option(wide),
    address: fc.constantFrom('x', 'x', 'y'),
    count: fc.constantFrom(1, GROUPED_RECORDS_MIN, GROUPED_RECORDS_MIN + 2),
  });
  const read = fc.record({ node: fc.constantFrom('n0', 'n2'), joins: fc.option(wide, { freq: 2 }) });
  const ingressId = 'ingress' as NetworkId;
  await fc.assert(
    fc.property(fc.array(fc.oneof(write, read), { minLength: 12, maxLength: 12 }), (steps) => {
      const topics = new Topics();
      const nodes = new Map<string, { scopes: Set<Scope>; items: Map<string, AssignmentItem> }>();
      for (const step of steps) {
        if ('count' in step) {
          for (const [at, item] of endpoints(step.count, step.address).entries())
            topics.publish(
              'endpoint',
              item.id,
              step.scopes && { item, ingressId, scopes: [...step.scopes, `node/n${at % 2}`, 'all'] },
            );
          continue;
        }
        const node = nodes.getOrInsert(step.node, { scopes: new Set(), items: new Map() });
        if (step.joins !== null) node.scopes = new Set([...step.joins, `node/${step.node}`]);
        topics.release(new Set());
        for (const { put, remove } of topics.take(step.node as NodeId, step.joins && node.scopes)) {
          for (const { id } of remove) node.items.delete(id);
          for (const item of put) node.items.set(item.id, item);
        }
        for (const id of ['t0', 't1', 't2', `t${GROUPED_RECORDS_MIN}`]) {
          const record = topics.get('endpoint', id);
          const common = record?.scopes.filter((scope) => node.scopes.has(scope)) ?? [];
          assert.deepEqual(
            node.items.get(id),
            record && common.length > 0 ? visiblePart(record, common) : undefined,
          );
        }
      }
    }),
  );
});

it('fills messages with endpoints by their size', () => {
  assert.equal(partsOf(endpoints(1_000), []).length, 2);
  for (const part of partsOf(endpoints(50, 'x'.repeat(10_000)), []))
    assert.ok(encodeValue(part).length <= defaultLimits.streamWindowBytes);
});

it('writes the messages of an incremental set in one iteration of the event loop', async () => {
  const writer = new SessionWriter({
    clock: new ManualClock(),
    log: silentLogger,
    onDrained() {},
    onSlow() {},
  });
  const session = { queue: [], over: new AbortController() } as unknown as OpenSession;
  const stream = new FakeStream();
  const parts = [1, 100, 100].flatMap((length) => partsOf(endpoints(length), []));
  for (const message of messages('incremental', 2, parts, {})) writer.sendSet(session, message);
  void writer.pump(session, stream);
  assert.equal(stream.written.length, 0);
  await setImmediate();
  assert.equal(stream.written.length, 3);
});

it('publishes one peer for a node that joins one more network', (t) => {
  const [bed, topics] = [new Bed([nodeOn('n1', ['a'])]), new Topics()];
  const records = new SharedRecords(topics, () => {});
  records.refreshNode(bed.store, 'n1' as NodeId);
  const publish = t.mock.method(topics, 'publish');
  bed.put('node', nodeOn('n1', ['a', 'b']));
  records.refreshNode(bed.store, 'n1' as NodeId);
  assert.deepEqual(
    publish.mock.calls.map((call) => call.arguments[1]),
    ['n1/b'],
  );
});
