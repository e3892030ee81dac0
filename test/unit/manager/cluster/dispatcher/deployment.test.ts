/** What a large deployment sends: each task once, in few sets, and shared lists compressed once. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { zstdCompressSync } from 'node:zlib';
import { silentLogger } from '../../../../../src/base/log.ts';
import {
  BroadcastPace,
  HOLD_MAX_MS,
  SUSTAINED_HOLD_MAX_MS,
} from '../../../../../src/manager/cluster/dispatcher/core/pace.ts';
import { DispatcherServer } from '../../../../../src/manager/cluster/dispatcher/server.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import type { AssignmentMessage, SessionMessage } from '../../../../../src/model/session/messages.ts';
import { defaultLimits } from '../../../../../src/rpc/limits.ts';
import { decodeValue, encodeMessage, encodeValue } from '../../../../../src/rpc/message-pack.ts';
import { parseSessionMessage } from '../../../../../src/worker/connection/session-message.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { aNode, aTask } from '../../../../support/fixtures/builders.ts';
import { created, node } from '../../../../support/fixtures/dispatcher.ts';
import {
  aConnection,
  aContext,
  FakeStream,
  MemoryLog,
  peerOf,
} from '../../../../support/fixtures/manager.ts';
import { Bed, nodeOn, taskOn } from '../../../../support/fixtures/scoped-cluster.ts';

async function settle(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await setImmediate();
}

/** A leader with a session for each of `count` nodes, of which the last takes no compressed lists. */
async function leaderOf(t: TestContext, count: number) {
  const [log, clock] = [new MemoryLog(), new ManualClock()];
  const ids = Array.from({ length: count }, (_, at) => `n${at}` as NodeId);
  log.apply(ids.map((id) => node(id)));
  const random = seededRandom(1);
  const server = new DispatcherServer({ store: log.store, proposer: log, clock, random, log: silentLogger });
  log.onApplied = (changes) => server.changed(changes);
  t.after(() => server.stop());
  const streams = ids.map((id) => {
    const stream = new FakeStream();
    const request = { description: aNode(id).description, takesCompressed: id !== ids.at(-1) };
    void server.session(request, stream, aContext(aConnection(peerOf(id))));
    return stream;
  });
  await settle();
  const place = async (
    name: string,
    nodes: readonly NodeId[],
    state: 'assigned' | 'running',
  ): Promise<void> => {
    log.apply(nodes.map((nodeId, at) => created(aTask(`${name}${at}`, 'web', state, { nodeId }))));
    await settle();
  };
  const differencesAt = (at: number): AssignmentMessage[] =>
    ((streams.at(at)?.written ?? []) as SessionMessage[])
      .filter((one) => one.kind === 'assignments')
      .filter(({ type }) => type === 'incremental');
  return { ids, clock, place, differencesAt };
}

describe('tasks for many nodes at once', () => {
  it('hold back the next sets for a limited time, but a steady trickle does not', () => {
    const pace = new BroadcastPace();
    for (let nowMs = 0; nowMs < 1_000; nowMs += 30) {
      pace.recordTasks(nowMs, 10, 1_000);
      assert.ok(pace.heldUntilMs <= nowMs);
    }
    pace.recordTasks(1_000, 1_000, 1_000);
    assert.equal(pace.heldUntilMs, 1_000 + HOLD_MAX_MS);
  });

  it('go out in fewer sets the longer they keep coming, and as at first after a pause', () => {
    const pace = new BroadcastPace();
    const holds: number[] = [];
    for (let nowMs = 0; nowMs < 30_000; nowMs = pace.heldUntilMs) {
      pace.recordTasks(nowMs, 1_000, 1_000);
      holds.push(pace.heldUntilMs - nowMs);
    }
    assert.deepEqual([holds[4], Math.max(...holds), holds.length], [HOLD_MAX_MS, SUSTAINED_HOLD_MAX_MS, 37]);
    pace.recordTasks(33_000, 1_000, 1_000);
    assert.equal(pace.heldUntilMs, 33_000 + HOLD_MAX_MS);
  });

  for (const [count, expected] of [
    [50, [['a0'], ['b0'], ['c0']]],
    [51, [['a0'], ['b0', 'c0']]],
  ] as const) {
    it(`reach each of ${count} nodes in ${expected.length} sets`, async (t) => {
      const { ids, clock, place, differencesAt } = await leaderOf(t, count);
      const sets = (): string[][] => differencesAt(0).map(({ put }) => put.map(({ id }) => id));
      await place('a', ids, 'assigned');
      assert.deepEqual(sets(), [['a0']]);
      for (const name of ['b', 'c']) await place(name, ids, 'assigned');
      clock.advance(HOLD_MAX_MS);
      await settle();
      assert.deepEqual(sets(), expected);
    });
  }
});

it('a node that joins a network gets only that network, and the tasks that waited for it', () => {
  const bed = new Bed([nodeOn('n1', ['a'])]);
  bed.put('task', taskOn('old', 'web', 'n1', ['a']), taskOn('new', 'db', 'n1', ['a', 'b']));
  bed.apply(bed.writing('node', nodeOn('n1', ['a', 'b'])));
  const put = bed.core.flush(bed.store).flatMap(({ messages }) => messages.flatMap((one) => one.put));
  const own = put.filter(({ kind }) => kind === 'task' || kind === 'network');
  assert.deepEqual(
    own.map(({ id }) => id),
    ['b', 'new'],
  );
});

describe('a list that nodes share', () => {
  const received = (message: unknown) => {
    const decoded = decodeValue(Buffer.concat(encodeMessage(message)));
    assert.ok(decoded.ok);
    return parseSessionMessage(decoded.value);
  };

  it('is compressed once, for the nodes that take that, and reads the same', async (t) => {
    const { ids, place, differencesAt } = await leaderOf(t, 4);
    await place('t', Array<NodeId>(100).fill(ids[0] as NodeId), 'running');
    const [second, third, plain] = [1, 2, 3].map((at) => differencesAt(at)[0]);
    assert.deepEqual([plain?.compressed, plain?.put.length, second?.put], [undefined, 100, []]);
    assert.equal(second?.compressed, third?.compressed);
    assert.ok(Number(second?.compressed?.length) * 4 < encodeValue(plain?.put).length);
    assert.deepEqual(received(second), received(plain));
  });

  it('is refused if it is damaged, or expands beyond the size of a message', () => {
    const set = { kind: 'assignments', type: 'complete', sequence: 1, more: false, put: [], remove: [] };
    const large = [{ kind: 'config', id: 'c', value: { data: 'x'.repeat(defaultLimits.messageBytesMax) } }];
    for (const compressed of [Buffer.from('damaged'), zstdCompressSync(encodeValue(large))])
      assert.deepEqual(received({ ...set, compressed }), {
        ok: false,
        reason: 'a set of assignments has a value that cannot be decompressed',
      });
  });
});
