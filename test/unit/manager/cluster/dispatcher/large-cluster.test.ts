/** What the dispatcher does differently in a cluster of many nodes. */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { silentLogger } from '../../../../../src/base/log.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { DispatcherServer } from '../../../../../src/manager/cluster/dispatcher/server.ts';
import type { SessionMessage } from '../../../../../src/model/session/messages.ts';
import {
  BACKLOG_MS_PER_NODE,
  BACKLOG_NODES_MIN,
  backlogMsOf,
} from '../../../../../src/model/session/reconnect.ts';
import { socketsMax } from '../../../../../src/rpc/limits.ts';
import { aCluster, aNode, aTask, aTaskSpec } from '../../../../support/fixtures/builders.ts';
import {
  aConnection,
  aContext,
  aWatch,
  FakeStream,
  MemoryLog,
  peerOf,
} from '../../../../support/fixtures/manager.ts';

const description = { ...aNode('n').description, dialsConcurrently: true } as const;
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** A new leader of `nodes` nodes, n0 and up. */
function aLeader(t: TestContext, nodes: number, sockets = Infinity, sizedHeartbeatMs = 1_000) {
  const log = new MemoryLog();
  const clock = new ManualClock();
  const add = (index: number): void =>
    void log.apply([{ kind: 'create', table: 'node', object: aNode(`n${index}`, { description }) }]);
  log.apply([{ kind: 'create', table: 'cluster', object: { ...aCluster(), sizedHeartbeatMs } }]);
  for (let index = 0; index < nodes; index++) add(index);
  const server = new DispatcherServer({
    store: log.store,
    proposer: log,
    clock,
    random: seededRandom(1),
    log: silentLogger,
    socketsMax: sockets,
  });
  log.onApplied = (changes) => server.changed(changes);
  t.after(() => server.stop());
  const open = async (index: number) => {
    const stream = new FakeStream();
    const silences: number[] = [];
    const connection = Object.assign(aConnection(peerOf(`n${index}`)), {
      allowSilence: (ms: number) => void silences.push(ms),
    });
    const context = aContext(connection);
    server.session({ description, address: '', previousSession: '' }, stream, context).catch(() => {});
    const messages = stream.written as SessionMessage[];
    while (messages.length === 0) await settle();
    const [welcome] = messages;
    assert.ok(welcome?.kind === 'welcome');
    return { messages, silences, beat: () => server.heartbeat({ sessionId: welcome.sessionId }, context) };
  };
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 100) {
      clock.advance(100);
      await settle();
    }
  };
  const stateOf = (index: number): string | undefined => log.store.get('node', `n${index}`)?.status.state;
  const fence = (index: number): void => {
    const spec = aTaskSpec({ whenCutOff: 'stop' });
    const object = aTask('db', 'db', 'assigned', { nodeId: aNode(`n${index}`).id, spec });
    log.apply([{ kind: 'create', table: 'task', object }]);
  };
  const resize = (ms: number): void => {
    const [cluster] = log.store.all('cluster');
    const object = { ...cluster, sizedHeartbeatMs: ms };
    log.apply([{ kind: 'update', table: 'cluster', object, expect: cluster.meta.version }]);
  };
  return { fence, resize, log, server, add, open, pass, stateOf };
}

it('tells all nodes once when the cluster has grown so that they must expect a queue', async (t) => {
  const { add, open } = aLeader(t, BACKLOG_NODES_MIN - 1);
  const early = await open(0);
  for (const index of [BACKLOG_NODES_MIN, BACKLOG_NODES_MIN + 1]) add(index);
  const late = await open(1);
  await settle();
  const told = ({ messages }: typeof early) =>
    messages.flatMap((one) => ('managers' in one ? [one.backlogMs] : []));
  assert.deepEqual(told(early), [undefined, backlogMsOf(BACKLOG_NODES_MIN)]);
  assert.deepEqual(told(late), [backlogMsOf(BACKLOG_NODES_MIN)]);
});

it('stops pinging a node from its request on, and for longer in a large cluster', async (t) => {
  assert.deepEqual((await aLeader(t, BACKLOG_NODES_MIN).open(0)).silences, [25_800, 25_800]);
  assert.deepEqual((await aLeader(t, BACKLOG_NODES_MIN - 1).open(0)).silences, [13_000, 13_000]);
});

it('offers keepalive connections only while every node can still have a session', async (t) => {
  const { server, open, pass } = aLeader(t, 18, 20);
  const [first, second] = [await open(0), await open(1)];
  const keepalive = aWatch();
  assert.ok(server.acceptKeepalive(first.beat().watch ?? '', keepalive));
  assert.equal(second.beat().watch, undefined);
  keepalive.lose(0);
  await pass(100);
  assert.notEqual(second.beat().watch, undefined);
});

it('leaves file descriptors for the rest of the manager', () => {
  assert.deepEqual(
    [1_024, 20_000, Infinity].map((files) => socketsMax(files)),
    [512, 18_976, 32_768],
  );
});

it('marks no node down while others keep arriving, however slowly, and the missing ones afterwards', async (t) => {
  const { open, pass, stateOf } = aLeader(t, 600);
  for (let index = 0; index < 15; index++) {
    await open(index);
    await pass(3_000);
  }
  assert.equal(stateOf(599), 'ready');
  await pass(2_000 + 600 * BACKLOG_MS_PER_NODE);
  assert.equal(stateOf(599), 'down');
});

it('waits 25 ms longer for each node that is overdue, and spares those that return meanwhile', async (t) => {
  const { open, pass, stateOf } = aLeader(t, 1_000);
  const nodes = [];
  for (let index = 0; index < 1_000; index++) nodes.push(await open(index));
  const live = nodes.slice(0, 200);
  const beatFor = async (seconds: number): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      for (const { beat } of live) beat();
      await pass(1_000);
    }
  };
  // The arrivals postpone all deadlines by 10 s. Then 800 nodes are overdue, which makes 20 s.
  await beatFor(20);
  live.push(...nodes.slice(200, 300));
  await beatFor(9);
  assert.equal(stateOf(999), 'ready');
  await beatFor(2);
  assert.deepEqual([stateOf(299), stateOf(300), stateOf(999)], ['ready', 'down', 'down']);
});

it("gives nodes the period for the cluster's size, from its start and after a change", async (t) => {
  const { resize, open } = aLeader(t, 1, Infinity, 5_000);
  const { beat } = await open(0);
  assert.equal(beat().heartbeatMs, 5_000);
  resize(2_000);
  assert.equal(beat().heartbeatMs, 2_000);
});

it('keeps the set period and the session of a node with a fenced task as the cluster grows', async (t) => {
  const { server, fence, resize, open } = aLeader(t, 1);
  const { beat } = await open(0);
  fence(0);
  resize(20_000);
  assert.partialDeepStrictEqual(beat(), { heartbeatMs: 1_000, nextMs: 1_000 });
  assert.equal(server.sessionCount, 1);
});

for (const [first, second] of [
  [20_000, 20_000],
  [1_000, 20_000],
  [20_000, 1_000],
])
  it(`sends a fenced task only in a new session after periods of ${first} and ${second} ms`, async (t) => {
    const { server, fence, resize, open } = aLeader(t, 1, Infinity, first);
    const { beat } = await open(0);
    resize(second);
    beat();
    fence(0);
    assert.equal(server.sessionCount, 0);
    assert.partialDeepStrictEqual((await open(0)).messages[0], { heartbeatMs: 1_000 });
  });

it('opens the session of a node with a fenced task ahead of the queue', async (t) => {
  const { server, fence, open } = aLeader(t, 400, Infinity, 2_000);
  fence(399);
  const opened = Array.from({ length: 400 }, (_, index) => open(index));
  await opened[399];
  assert.ok(server.sessionCount < 200);
  await Promise.all(opened);
});
