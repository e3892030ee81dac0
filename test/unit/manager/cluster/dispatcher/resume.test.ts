/** A new session begins with only what its node lacks, and a new leader publishes a large state in steps. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { canonicalText } from '../../../../../src/base/canonical-text.ts';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import { silentLogger } from '../../../../../src/base/log.ts';
import { PREPARED_PER_STEP } from '../../../../../src/manager/cluster/dispatcher/core/deliveries.ts';
import { nodeScopes } from '../../../../../src/manager/cluster/dispatcher/core/scopes.ts';
import { DispatcherCore } from '../../../../../src/manager/cluster/dispatcher/core/sessions.ts';
import { SharedRecords } from '../../../../../src/manager/cluster/dispatcher/core/shared-records.ts';
import { Topics } from '../../../../../src/manager/cluster/dispatcher/core/topics.ts';
import { DispatcherServer } from '../../../../../src/manager/cluster/dispatcher/server.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import type { ClusterNode, Task } from '../../../../../src/model/objects.ts';
import { ALL_BUCKETS, DIGESTS_NEEDED, Inventory } from '../../../../../src/model/session/inventory.ts';
import type { AssignmentItem, SessionMessage } from '../../../../../src/model/session/messages.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { created, HEARTBEAT, normal } from '../../../../support/fixtures/dispatcher.ts';
import {
  aConnection,
  aContext,
  FakeStream,
  MemoryLog,
  peerOf,
} from '../../../../support/fixtures/manager.ts';
import { completeSet } from '../../../../support/fixtures/needed-records.ts';
import {
  Bed,
  crowd,
  NODES,
  nodeOn,
  ROUTER_KINDS,
  serviceOn,
  step,
  taskOn,
} from '../../../../support/fixtures/scoped-cluster.ts';
import { waitFor } from '../../../../support/wait.ts';

const keysOf = (items: readonly AssignmentItem[]): string[] =>
  items.map(({ kind, id }) => `${kind}/${id}`).sort();
const nodeOf = (bed: Bed, id: string): ClusterNode => bed.store.get('node', id) as ClusterNode;
const manyTasks = (length: number, networks = ['a']): Task[] =>
  Array.from({ length }, (_, at) => taskOn(`t${at}`, 'web', 'n1', networks));

function newLeader(bed: Bed): void {
  bed.core = new DispatcherCore(bed.store, HEARTBEAT);
}

describe('a node that resumes', () => {
  function deployed(): Bed {
    const bed = new Bed([nodeOn('n1', ['a']), nodeOn('n2', ['a'])]);
    bed.put('service', serviceOn('web', ['a']));
    bed.put('task', ...manyTasks(200));
    newLeader(bed);
    return bed;
  }

  it('is sent nothing if nothing has changed, after one request', () => {
    const bed = deployed();
    for (const id of ['n1', 'n2']) {
      assert.deepEqual(bed.resume(id), { sent: [], requests: 1 });
      assert.deepEqual(normal(bed.itemsAt(id)), normal(completeSet(bed.store, nodeOf(bed, id))));
    }
  });

  it('is sent what it has missed, and drops what is gone', () => {
    const bed = deployed();
    bed.apply(created(taskOn('late', 'web', 'n1', ['a'])), {
      kind: 'delete',
      table: 'task',
      id: 't7',
      expect: null,
    });
    const { sent, requests } = bed.resume('n2');
    assert.deepEqual([keysOf(sent), requests], [['endpoint/late'], 2]);
    assert.deepEqual(normal(bed.itemsAt('n2')), normal(completeSet(bed.store, nodeOf(bed, 'n2'))));
  });

  it('is sent a record that its former leader computed differently, and a task whose status was lost', () => {
    const bed = deployed();
    const items = bed.itemsAt('n1').map((item): AssignmentItem => {
      if (item.kind === 'service') return { ...item, value: { ...item.value, images: [] } };
      if (item.kind !== 'task' || item.id !== 't3') return item;
      return { ...item, value: { ...item.value, status: { ...item.value.status, state: 'failed' } } };
    });
    assert.deepEqual(keysOf(bed.resume('n1', items).sent), ['service/web', 'task/t3']);
    assert.deepEqual(normal(bed.itemsAt('n1')), normal(completeSet(bed.store, nodeOf(bed, 'n1'))));
  });

  it('gets exactly the rest of its complete set, whatever it or another node once had', async () => {
    const resumes = fc.record({ isNewLeader: fc.boolean(), from: fc.nat(), id: fc.constantFrom(...NODES) });
    const texts = (items: readonly AssignmentItem[]): string[] =>
      items
        .map((item) =>
          canonicalText(item.kind === 'task' ? { ...item, value: { ...item.value, meta: 0 } } : item),
        )
        .sort();
    const shared = (items: AssignmentItem[]): unknown =>
      normal(items.filter(({ kind }) => kind !== 'task' && !ROUTER_KINDS.includes(kind)));
    await fc.assert(
      fc.property(fc.array(fc.tuple(step, resumes), { maxLength: 25, size: 'max' }), (steps) => {
        const bed = new Bed([
          nodeOn('n1', ['a', 'b', 'local', 'ingress']),
          nodeOn('n2', ['a', 'ingress'], true),
          nodeOn('n3', []),
        ]);
        bed.put('service', serviceOn('s1', ['a']), serviceOn('s2', []));
        const past = [bed.itemsAt('n1')];
        for (const [{ crowds, writes }, { isNewLeader, from, id }] of steps) {
          for (const action of writes.flatMap((one) => one(bed) ?? []).slice(0, 1)) bed.apply(action);
          if (crowds !== null) bed.apply(...crowd(bed, crowds));
          if (isNewLeader) {
            newLeader(bed);
            for (const one of NODES) bed.resume(one);
          } else bed.flush();
          for (const one of NODES)
            assert.deepEqual(shared(bed.itemsAt(one)), shared(completeSet(bed.store, nodeOf(bed, one))));
          const held = past[from % past.length] ?? [];
          const { sent } = bed.resume(id, held);
          const fresh = new DispatcherCore(bed.store, HEARTBEAT).open(bed.store, nodeOf(bed, id), id, 0);
          const [complete, known] = [texts(fresh.flatMap(({ put }) => put)), new Set(texts(held))];
          assert.deepEqual(texts(bed.itemsAt(id)), complete);
          assert.deepEqual(
            texts(sent),
            complete.filter((text) => !known.has(text)),
          );
          past.push(bed.itemsAt(id));
        }
      }),
      { numRuns: 60 },
    );
  });

  it('costs the leader nothing for the records that it shares with an earlier node', () => {
    const bed = new Bed(['n1', 'n2', 'n3'].map((id) => nodeOn(id, ['a', 'ingress'])));
    bed.put('service', serviceOn('web', ['a', 'ingress'], true));
    bed.put('task', ...manyTasks(200, ['a', 'ingress']));
    const topics = new Topics();
    const records = new SharedRecords(topics, () => {});
    records.refreshService(bed.store, 'web');
    for (const { id } of bed.store.all('task')) records.refreshTask(bed.store, id);
    const partsAt = (id: string): Set<Inventory> =>
      new Set(topics.setOf(nodeScopes(bed.store, nodeOf(bed, id))).parts);
    const sizeOf = (parts: Set<Inventory>): number =>
      [...parts].flatMap((part) => ALL_BUCKETS.flatMap((bucket) => part.digestsIn(bucket))).length;
    const [first, second] = [partsAt('n2'), partsAt('n3')];
    assert.deepEqual([sizeOf(second), sizeOf(second.difference(first))], [201, 0]);
  });
});

describe('a new leader of a large state', () => {
  const TASKS = 2.5 * PREPARED_PER_STEP;

  it('follows the changes between its steps, and waits for no node that has expired meanwhile', () => {
    const bed = new Bed(['n1', 'n2', 'lost'].map((id) => nodeOn(id, ['a'])));
    bed.apply(...manyTasks(TASKS).map(created));
    newLeader(bed);
    const gone = [0, TASKS - 1].map(
      (at): Action => ({ kind: 'delete', table: 'task', id: `t${at}`, expect: null }),
    );
    bed.apply(...gone, created(taskOn('late', 'web', 'n1', ['a'])));
    bed.put('task', taskOn('t1', 'web', 'n1', ['a'], { desiredState: 'shutdown' }));
    bed.core.forget('lost' as NodeId);
    assert.deepEqual([bed.core.prepare(), bed.core.prepare()], [false, true]);
    for (const id of ['n1', 'n2']) bed.open(id);
    assert.deepEqual(keysOf(bed.itemsAt('n2')), keysOf(completeSet(bed.store, nodeOf(bed, 'n2'))));
    assert.deepEqual(
      ['n1', 'n2'].map((id) => bed.core.confirm(id as NodeId, 1)),
      [false, true],
    );
  });

  it('opens a session only after its last step', async (t) => {
    const { messages, request } = leaderOf(t, manyTasks(2 * TASKS));
    void request();
    await setImmediate();
    assert.equal(messages.length, 0);
    const endpoints = (await firstSet(messages)).put.filter(({ kind }) => kind === 'endpoint');
    assert.equal(endpoints.length, 2 * TASKS);
  });
});

/** A leader, and the means to request sessions for the node n2. */
function leaderOf(t: TestContext, tasks: readonly Task[], featureLevel = LEVEL_0_3) {
  const log = new MemoryLog();
  const node = nodeOn('n2', [], false, { featureLevel, servesHostDns: true });
  log.apply([nodeOn('n1', ['a']), node].map((object) => ({ kind: 'create', table: 'node', object })));
  log.apply(tasks.map(created));
  const dependencies = { store: log.store, proposer: log, clock: new ManualClock(), random: seededRandom(1) };
  const server = new DispatcherServer({ ...dependencies, log: silentLogger });
  log.onApplied = (changes) => server.changed(changes);
  t.after(() => server.stop());
  const stream = new FakeStream();
  const request = (inventory?: unknown): Promise<void> =>
    server.session(
      { description: node.description, address: '', previousSession: 'old', takesPeers: true, inventory },
      stream,
      aContext(aConnection(peerOf('n2'))),
    );
  return { messages: stream.written as SessionMessage[], request, items: completeSet(log.store, node) };
}

async function firstSet(messages: readonly SessionMessage[]) {
  const sets = () => messages.filter((one) => one.kind === 'assignments');
  const last = await waitFor('the first set', () => sets().find(({ more }) => !more), { everyMs: 1 });
  return { put: sets().flatMap(({ put }) => put), keepsAllBut: last.keepsAllBut };
}

describe('a session request with an inventory', () => {
  it('is refused until it lists the buckets that differ', async (t) => {
    const { messages, request, items } = leaderOf(t, manyTasks(50));
    const claimed = new Inventory(items.slice(1));
    const listed = ALL_BUCKETS.filter((bucket) => new Inventory(items).sums[bucket] !== claimed.sums[bucket]);
    await assert.rejects(request(claimed.claim([])), {
      details: { reason: DIGESTS_NEEDED, buckets: listed },
    });
    assert.equal(messages.length, 0);
    void request(claimed.claim(listed));
    assert.deepEqual(await firstSet(messages), { put: items.slice(0, 1), keepsAllBut: [] });
  });

  for (const [name, level, change] of [
    ['is malformed', LEVEL_0_3, { sums: [1] }],
    ['comes from a node whose records are converted', LEVEL_0_3 - 1, {}],
  ] as const) {
    it(`gets the whole set if it ${name}`, async (t) => {
      const { messages, request, items } = leaderOf(t, manyTasks(5), level);
      void request({ ...new Inventory(items).claim([]), ...change });
      assert.deepEqual(await firstSet(messages), { put: items, keepsAllBut: undefined });
    });
  }
});
