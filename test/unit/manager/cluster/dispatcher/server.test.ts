import assert from 'node:assert/strict';
import { afterEach, describe, it } from 'node:test';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { DispatcherServer } from '../../../../../src/manager/cluster/dispatcher/server.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import type { SessionMessage } from '../../../../../src/model/session/messages.ts';
import { COMPLETE_SETS_MAX } from '../../../../../src/manager/cluster/dispatcher/session-writer.ts';
import { encodeMessage } from '../../../../../src/rpc/message-pack.ts';
import { aCluster, aNode, aTask, aService } from '../../../../support/fixtures/builders.ts';
import {
  aConnection,
  aContext,
  aWatch,
  FakeStream,
  type LogLine,
  MemoryLog,
  peerOf,
  recordingLogger,
} from '../../../../support/fixtures/manager.ts';
import { waitFor } from '../../../../support/wait.ts';
import { RESTART_PERIODS_MAX } from '../../../../../src/model/session/lease.ts';

const quick = { timeoutMs: 2_000, everyMs: 1 };
const patient = { timeoutMs: 30_000, everyMs: 1 };
const HEARTBEAT_MS = 1_000;
/** How long a new leader waits for a worker of a small cluster. */
const GRACE_MS = 10_500;
const description = { ...aNode('host-of-n1').description, dialsConcurrently: true } as const;

async function settle(): Promise<void> {
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
}

let open: DispatcherServer[] = [];
afterEach(async () => {
  for (const server of open) await server.stop();
  open = [];
});

function setUp(beatsASecond?: number) {
  const log = new MemoryLog();
  log.apply([
    { kind: 'create', table: 'cluster', object: aCluster({ heartbeatMs: HEARTBEAT_MS }) },
    {
      kind: 'create',
      table: 'node',
      object: aNode('n1', { description, status: { state: 'unknown', message: '', address: '' } }),
    },
  ]);
  const clock = new ManualClock();
  const lines: LogLine[] = [];
  const server = new DispatcherServer({
    store: log.store,
    proposer: log,
    clock,
    random: seededRandom(1),
    log: recordingLogger(lines),
    ...(beatsASecond === undefined ? {} : { heartbeatsPerSecond: beatsASecond }),
  });
  open.push(server);
  log.onApplied = (changes) => server.changed(changes);
  return { log, clock, server, lines };
}

const request = { description, address: '', previousSession: '' };

/** Opens a session of a node; `ended` settles with it. */
function openSession({ server }: ReturnType<typeof setUp>, nodeId = 'n1', stream = new FakeStream()) {
  const leave = new AbortController();
  const closed = new Promise<string>((resolve) =>
    leave.signal.addEventListener('abort', () => resolve('left')),
  );
  const context = aContext({ ...aConnection(peerOf(nodeId)), closed }, leave.signal);
  const ended = server.session(request, stream, context).then(
    () => 'ended' as const,
    (error: Error & { code?: string }) => error,
  );
  const messages = stream.written as SessionMessage[];
  const welcome = async (): Promise<string> => {
    const first = await waitFor('the welcome', () => messages[0], quick);
    assert.ok(first.kind === 'welcome');
    return first.sessionId;
  };
  return { stream, context, ended, messages, welcome, leave };
}

const stateOf = (log: MemoryLog, id = 'n1'): string | undefined => log.store.get('node', id)?.status.state;

const task = (id: string, serviceId = 's1'): Action => ({
  kind: 'create',
  table: 'task',
  object: aTask(id, serviceId, 'assigned', { nodeId: 'n1' as NodeId }),
});

describe('dispatcher server: sessions', () => {
  it('registers the node, welcomes it, and sends the full set and then diffs', async () => {
    const it = setUp();
    it.log.apply([task('t1')]);
    const session = openSession(it);
    await session.welcome();
    const sets = () => session.messages.filter((message) => message.kind === 'assignments');
    await waitFor('the whole', () => sets().length >= 1, quick);
    const node = it.log.store.get('node', 'n1');
    assert.equal(node?.status.state, 'ready');
    assert.equal(node?.status.address, '10.1.2.3', 'the address the leader saw');
    assert.equal(node?.description.hostname, 'host-of-n1');
    it.log.apply([task('t2')]);
    it.log.apply([task('t3')]);
    await waitFor('a difference', () => sets().length >= 2, quick);
    const [whole, difference] = sets();
    assert.ok(whole !== undefined && difference !== undefined);
    assert.deepEqual([whole.type, whole.put.map((item) => item.id)], ['complete', ['t1']]);
    assert.deepEqual(
      [difference.type, difference.sequence, difference.put.map((item) => item.id)],
      ['incremental', 2, ['t2', 't3']],
    );
    assert.notEqual(it.server.connectionOf('n1' as NodeId), null);
  });

  it('sends many removals to many nodes over several iterations, and encodes them once', async () => {
    const it = setUp();
    const ids = Array.from({ length: 100 }, (_, index) => `w${index}`);
    it.log.apply(ids.map((id) => ({ kind: 'create', table: 'node', object: aNode(id) })));
    it.log.apply(ids.map((id) => ({ kind: 'create', table: 'service', object: aService(id) })));
    const sessions = ids.map((id) => openSession(it, id));
    const sets = (type: string) =>
      sessions.flatMap(({ messages }) =>
        messages.filter((one) => one.kind === 'assignments').filter((one) => one.type === type),
      );
    await waitFor('all wholes', () => sets('complete').length === ids.length, patient);
    it.log.apply(ids.map((id) => ({ kind: 'delete', table: 'service', id, expect: null })));
    const told = new Set<number>();
    for (let turn = 0; turn < 5; turn++) {
      await new Promise((resolve) => setImmediate(resolve));
      told.add(sets('incremental').length);
    }
    assert.deepEqual([...told], [0, 64, 100]);
    let reads = 0;
    Object.defineProperty(sets('incremental')[0]?.remove[0], 'id', { get: () => `w${reads++}` });
    for (const message of sets('incremental')) encodeMessage(message);
    assert.equal(reads, 1);
  });

  it('finishes the complete sets that it has begun before it begins more', async () => {
    const it = setUp();
    const ids = Array.from({ length: COMPLETE_SETS_MAX + 50 }, (_, index) => `w${index}`);
    it.log.apply(ids.map((id) => ({ kind: 'create', table: 'node', object: aNode(id) })));
    const services = Array.from({ length: 600 }, (_, index) => aService(`s${index}`));
    it.log.apply(services.map((object) => ({ kind: 'create', table: 'service', object })));
    const sessions = ids.map((id) => openSession(it, id));
    const having = (more: boolean): number =>
      sessions.filter(({ messages }) =>
        messages.some((one) => one.kind === 'assignments' && one.more === more),
      ).length;
    let mostAtOnce = 0;
    for (let turn = 0; turn < 1_000 && having(false) < ids.length; turn++) {
      await new Promise((resolve) => setImmediate(resolve));
      mostAtOnce = Math.max(mostAtOnce, having(true) - having(false));
    }
    assert.deepEqual([mostAtOnce, having(false)], [COMPLETE_SETS_MAX, ids.length]);
  });

  it('answers heartbeats of the current session only', async () => {
    const it = setUp();
    const session = openSession(it);
    const sessionId = await session.welcome();
    assert.equal(it.server.heartbeat({ sessionId }, session.context).heartbeatMs, HEARTBEAT_MS);
    for (const params of [{ sessionId: 'other' }, {}, null, 7]) {
      assert.throws(() => it.server.heartbeat(params, session.context), {
        code: 'FAILED_PRECONDITION',
        details: { reason: 'unknown-session' },
      });
    }
    assert.throws(() => it.server.heartbeat({ sessionId }, aContext(aConnection(null))), {
      code: 'UNAUTHENTICATED',
    });
  });

  it('refuses an unknown node and a malformed request', async () => {
    const it = setUp();
    const unknown = await openSession(it, 'n9').ended;
    assert.ok(unknown !== 'ended');
    assert.equal(unknown.code, 'NOT_FOUND');
    assert.match(unknown.message, /swarmd leave --force/);
    const context = aContext(aConnection(peerOf('n1')));
    for (const params of [null, {}, { description: null }, { description: { hostname: 7 } }]) {
      await assert.rejects(it.server.session(params, new FakeStream(), context), {
        code: 'INVALID_ARGUMENT',
      });
    }
    assert.equal(stateOf(it.log), 'unknown');
  });

  it('keeps only the known fields of a description, within limits', async () => {
    const it = setUp();
    const strange = {
      ...request,
      description: {
        ...request.description,
        hostname: 'h'.repeat(10_000),
        engineLabels: undefined,
        plugins: [null, { type: 'Volume', name: 'local', junk: 'x' }],
        runtimes: ['docker', 'rocket'],
        resources: { nanoCpus: Number.NaN, memoryBytes: -5, generic: { gpu: 2, bad: 'x' } },
        junk: 'x'.repeat(100_000),
      },
    };
    const stream = new FakeStream();
    void it.server.session(strange, stream, aContext(aConnection(peerOf('n1'))));
    await waitFor('the welcome', () => stream.written.length > 0, quick);
    const description = it.log.store.get('node', 'n1')?.description;
    assert.equal(description?.hostname.length, 255);
    assert.deepEqual(description?.engineLabels, {});
    assert.deepEqual(description?.runtimes, ['docker']);
    assert.deepEqual(description?.resources, { nanoCpus: 0, memoryBytes: 0, generic: { gpu: 2, bad: 0 } });
    assert.deepEqual(description?.plugins[1], { type: 'Volume', name: 'local' });
    assert.ok(!('junk' in (description ?? {})));
  });

  it('a newer session ends the older one; a late older one does not end the newer', async () => {
    const it = setUp();
    const first = openSession(it);
    await first.welcome();
    const second = openSession(it);
    const sessionId = await second.welcome();
    assert.equal(await first.ended, 'ended');
    // The worker abandoned this attempt while its registration was in flight.
    const late = openSession(it);
    late.leave.abort(new Error('gone'));
    const outcome = await late.ended;
    assert.ok(outcome !== 'ended');
    assert.equal(outcome.code, 'CANCELLED');
    assert.equal(it.server.heartbeat({ sessionId }, second.context).heartbeatMs, HEARTBEAT_MS);
    assert.notEqual(it.server.connectionOf('n1' as NodeId), null);
  });

  it('ends with the stream or the connection of the worker', async () => {
    const it = setUp();
    const first = openSession(it);
    await first.welcome();
    first.stream.finish();
    assert.equal(await first.ended, 'ended');
    assert.equal(it.server.connectionOf('n1' as NodeId), first.context.connection, 'between two sessions');
    const second = openSession(it);
    await second.welcome();
    second.leave.abort(new Error('connection lost'));
    assert.equal(await second.ended, 'ended');
    assert.equal(it.server.connectionOf('n1' as NodeId), null);
  });

  it('ends with an error when the node is removed', async () => {
    const it = setUp();
    const session = openSession(it);
    await session.welcome();
    it.log.apply([{ kind: 'delete', table: 'node', id: 'n1', expect: null }]);
    const outcome = await session.ended;
    assert.ok(outcome !== 'ended');
    assert.match(outcome.message, /was removed/);
  });

  it('ends with leadership, also one that was just opening; and leaves no timer', async () => {
    const it = setUp();
    const session = openSession(it);
    await session.welcome();
    const { promise: held, resolve: release } = Promise.withResolvers<void>();
    it.log.apply([
      {
        kind: 'create',
        table: 'node',
        object: aNode('n2', { status: { state: 'down', message: '', address: '' } }),
      },
    ]);
    it.log.before = () => held;
    const opening = openSession(it, 'n2');
    await settle();
    const stopped = it.server.stop();
    assert.equal(await session.ended, 'ended');
    release();
    await stopped;
    const outcome = await opening.ended;
    assert.ok(outcome !== 'ended');
    assert.match(outcome.message, /no longer the leader/);
    it.clock.advance(3_600_000);
    await settle();
    assert.deepEqual(
      it.lines.filter((line) => line.level === 'warn'),
      [],
    );
  });
});

describe('dispatcher server: many workers', () => {
  it('batches broadcasts, and sends node-specific changes at once', async () => {
    const it = setUp();
    const ids = Array.from({ length: 60 }, (_, index) => `n${index + 1}`);
    it.log.apply(ids.slice(1).map((id) => ({ kind: 'create', table: 'node', object: aNode(id) })));
    const sessions = ids.map((id) => openSession(it, id));
    await Promise.all(sessions.map((session) => session.welcome()));
    await settle();
    const told = (name: string): number =>
      sessions.filter(({ messages }) =>
        messages.some(
          (message) => message.kind === 'assignments' && message.put.some(({ id }) => id === name),
        ),
      ).length;
    const announce = (id: string): void => {
      it.log.apply([{ kind: 'create', table: 'service', object: aService(id) }]);
    };
    announce('first');
    await settle();
    it.clock.advance(100);
    await waitFor('the first service everywhere', () => told('first') === 60, patient);
    announce('second');
    it.log.apply([task('t1', 'second')]);
    await waitFor('the task on its node', () => told('t1') === 1, patient);
    it.clock.advance(30);
    await settle();
    assert.equal(told('second'), 1, 'a new service that nobody can reach is news for the nodes of its tasks');
    const status = { state: 'running' as const, at: 1, message: '', error: '' };
    it.log.apply([{ kind: 'patch-task', id: 't1' as never, patch: { status }, expect: null }]);
    await waitFor('the service that can be reached everywhere', () => told('second') === 60, patient);
    announce('third');
    it.clock.advance(30);
    await settle();
    assert.equal(told('third'), 0);
    it.clock.advance(2_000);
    await waitFor('the third service everywhere', () => told('third') === 60, patient);
    assert.ok(
      sessions[1]?.messages.every((message) => message.kind !== 'assignments' || message.sequence <= 4),
    );
  });
});

describe('dispatcher server: slow workers', () => {
  it('coalesces diffs while the worker is busy, so memory is bounded by the number of objects', async () => {
    const it = setUp();
    const session = openSession(it);
    await session.welcome();
    await settle();
    session.stream.accepts = false;
    const taken = session.messages.length;
    it.log.apply([task('t1')]);
    await settle();
    for (let i = 0; i < 500; i++) {
      it.log.apply([
        { kind: 'patch-task', id: 't1' as never, patch: { endpointPorts: [] }, expect: null },
        task(`more-${i}`),
      ]);
      if (i % 100 === 0) await settle();
    }
    session.stream.drain();
    await waitFor('the rest', () => session.messages.length >= taken + 2, quick);
    await settle();
    const rest = session.messages.slice(taken);
    // The 500 tasks take four messages of 128.
    assert.ok(rest.length <= 6, `${rest.length} messages`);
    const sequences = rest.map((message) => (message.kind === 'assignments' ? message.sequence : 0));
    // One in flight, one queued, and everything after that coalesced into one.
    assert.deepEqual([...new Set(sequences)], [2, 3, 4]);
    const ids = new Set(
      rest.flatMap((message) => (message.kind === 'assignments' ? message.put.map((item) => item.id) : [])),
    );
    assert.equal(ids.size, 501);
  });

  it('ends the session of a worker that reads nothing for too long', async () => {
    const it = setUp();
    const session = openSession(it);
    const sessionId = await session.welcome();
    await settle();
    session.stream.accepts = false;
    it.log.apply([task('t1')]);
    await settle();
    // It is alive, and does not read.
    for (let i = 0; i < 15; i++) {
      it.server.heartbeat({ sessionId }, session.context);
      it.clock.advance(2_000);
    }
    const outcome = await session.ended;
    assert.ok(outcome !== 'ended');
    assert.equal(outcome.code, 'RESOURCE_EXHAUSTED');
    assert.equal(it.server.connectionOf('n1' as NodeId), null);
  });
});

describe('dispatcher server: status reports', () => {
  const report = (sessionId: string, taskId: string, status: object = {}) => ({
    sessionId,
    updates: [{ taskId, status: { state: 'running', at: 5, message: 'started', error: '', ...status } }],
  });

  it('responds once the report is committed', async () => {
    const it = setUp();
    it.log.apply([task('t1')]);
    const session = openSession(it);
    const sessionId = await session.welcome();
    const { promise: held, resolve: release } = Promise.withResolvers<void>();
    it.log.before = () => held;
    let answered = false;
    const answer = it.server.status(report(sessionId, 't1'), session.context).then(() => {
      answered = true;
    });
    await settle();
    assert.equal(answered, false);
    assert.equal(it.log.store.get('task', 't1')?.status.state, 'assigned');
    release();
    await answer;
    assert.equal(it.log.store.get('task', 't1')?.status.state, 'running');
  });

  it('names the tasks that tell of anonymous volumes after they were replaced or deleted', async () => {
    const it = setUp();
    const object = aTask('replaced', 's1', 'assigned', { nodeId: 'n1' as NodeId, desiredState: 'shutdown' });
    it.log.apply([task('wanted'), { kind: 'create', table: 'task', object }]);
    const session = openSession(it);
    const sessionId = await session.welcome();
    const container = { containerId: 'c', pid: 0, hasLastingVolumes: true };
    const status = { ...object.status, state: 'starting', container };
    const updates = ['wanted', 'replaced', 'deleted'].map((taskId) => ({ taskId, status }));
    assert.deepEqual(await it.server.status({ sessionId, updates }, session.context), {
      late: ['replaced', 'deleted'],
    });
    assert.deepEqual(it.log.store.get('task', 'wanted')?.status.container, container);
  });

  it('batches the reports that arrive while one is in flight', async () => {
    const it = setUp();
    it.log.apply([task('t1'), task('t2'), task('t3')]);
    const session = openSession(it);
    const sessionId = await session.welcome();
    const before = it.log.batches.length;
    await Promise.all(
      ['t1', 't2', 't3'].map((id) => it.server.status(report(sessionId, id), session.context)),
    );
    assert.ok(it.log.batches.length - before <= 2);
    await it.server.status({ sessionId, updates: [] }, session.context);
  });

  it("keeps reports about other nodes' tasks out of the log, however many there are", async () => {
    const it = setUp();
    it.log.apply([{ kind: 'create', table: 'node', object: aNode('n2') }, task('t1')]);
    const session = openSession(it, 'n2');
    const sessionId = await session.welcome();
    const before = it.log.batches.length;
    const [known] = report(sessionId, 't1').updates;
    const updates = Array.from({ length: 20_000 }, (_, index) => ({ ...known, taskId: `t${index}` }));
    assert.equal(await it.server.status({ sessionId, updates }, session.context), null);
    assert.equal(it.log.batches.length, before);
    assert.equal(it.log.store.get('task', 't1')?.status.state, 'assigned');
  });

  it('rejects a malformed report entirely, and one from another session', async () => {
    const it = setUp();
    it.log.apply([task('t1')]);
    const session = openSession(it);
    const sessionId = await session.welcome();
    const good = report(sessionId, 't1').updates[0];
    const bad: unknown[] = [
      null,
      {},
      { taskId: 't1', status: null },
      { taskId: 7, status: good?.status },
      ...[
        { state: 'flying' },
        { state: 'assigned' },
        { state: 'orphaned' },
        { at: Number.NaN },
        { message: 7 },
        { error: undefined },
      ].map((status) => report(sessionId, 't1', status).updates[0]),
    ];
    for (const update of bad) {
      await assert.rejects(it.server.status({ sessionId, updates: [good, update] }, session.context), {
        code: 'INVALID_ARGUMENT',
      });
    }
    await assert.rejects(it.server.status({ sessionId, updates: 'x' }, session.context), {
      code: 'INVALID_ARGUMENT',
    });
    for (const params of [report('other', 't1'), null]) {
      await assert.rejects(it.server.status(params, session.context), {
        details: { reason: 'unknown-session' },
      });
    }
    assert.equal(it.log.store.get('task', 't1')?.status.state, 'assigned');
  });

  it('keeps only the known fields of a status, with bounded texts and valid ports', async () => {
    const it = setUp();
    it.log.apply([task('t1')]);
    const session = openSession(it);
    const sessionId = await session.welcome();
    const port = { protocol: 'tcp', targetPort: 80, hostPort: 30_000 };
    const status = {
      message: 'm'.repeat(100_000),
      error: 'e'.repeat(100_000),
      junk: 'x'.repeat(100_000),
      ports: [{ ...port, junk: 1 }, { ...port, hostPort: 70_000 }, null],
      container: { containerId: 'abc', pid: 7, exitCode: 0, junk: 1 },
      healthy: true,
    };
    await it.server.status(report(sessionId, 't1', status), session.context);
    const kept = it.log.store.get('task', 't1')?.status;
    assert.deepEqual([kept?.message.length, kept?.error.length], [1_024, 1_024]);
    assert.deepEqual(kept?.ports, [port]);
    assert.deepEqual(kept?.container, { containerId: 'abc', pid: 7, exitCode: 0 });
    assert.ok(!('junk' in (kept ?? {})));
  });

  it('makes the worker retry an uncommitted report, also when the log fails', async () => {
    const it = setUp();
    it.log.apply([task('t1')]);
    const session = openSession(it);
    const sessionId = await session.welcome();
    it.log.answers.push({ kind: 'unavailable', reason: 'busy' });
    await assert.rejects(it.server.status(report(sessionId, 't1'), session.context), {
      code: 'UNAVAILABLE',
      message: /send it again/,
    });
    it.log.before = () => {
      it.log.before = () => Promise.resolve();
      return Promise.reject(new Error('broken'));
    };
    await assert.rejects(it.server.status(report(sessionId, 't1'), session.context), /broken/);
    await it.server.status(report(sessionId, 't1'), session.context);
    assert.equal(it.log.store.get('task', 't1')?.status.state, 'running');
  });
});

describe('dispatcher server: nodes that go and return', () => {
  it('marks a silent node down, and ready when it returns', async () => {
    const it = setUp();
    const session = openSession(it);
    const sessionId = await session.welcome();
    it.clock.advance(2 * HEARTBEAT_MS);
    it.server.heartbeat({ sessionId }, session.context);
    it.clock.advance(2 * HEARTBEAT_MS);
    await settle();
    assert.equal(stateOf(it.log), 'ready');
    it.clock.advance(HEARTBEAT_MS);
    await waitFor('down', () => stateOf(it.log) === 'down', quick);
    assert.equal(await session.ended, 'ended');
    assert.equal(it.log.store.get('node', 'n1')?.status.since, 5 * HEARTBEAT_MS);
    await openSession(it).welcome();
    assert.equal(stateOf(it.log), 'ready');
  });

  it('a node whose keepalive connection is lost is down a period later, unless it sends a heartbeat', async () => {
    const it = setUp(1 / 8);
    const session = openSession(it);
    const sessionId = await session.welcome();
    const beat = () => it.server.heartbeat({ sessionId }, session.context);
    const first = aWatch();
    const { watch: token = '' } = beat();
    for (const wrong of ['', 'n1', 'n1.', 'n2.x', `${token}x`])
      assert.ok(!it.server.acceptKeepalive(wrong, aWatch()));
    assert.ok(it.server.acceptKeepalive(token, first));
    assert.ok(!it.server.acceptKeepalive(token, aWatch()), 'a token is good once');
    assert.deepEqual(beat(), { heartbeatMs: HEARTBEAT_MS, nextMs: 8 * HEARTBEAT_MS });
    it.clock.advance(5 * HEARTBEAT_MS);
    first.lose(2_000);
    await settle();
    const second = aWatch();
    assert.ok(it.server.acceptKeepalive(beat().watch ?? '', second));
    beat();
    it.clock.advance(5 * HEARTBEAT_MS);
    await settle();
    assert.equal(stateOf(it.log), 'ready');
    second.lose(2_000);
    await settle();
    it.clock.advance(HEARTBEAT_MS - 1);
    await settle();
    assert.equal(stateOf(it.log), 'ready');
    it.clock.advance(1);
    await waitFor('down', () => stateOf(it.log) === 'down', quick);
  });

  it('a leader that stalled for long gives nodes whose sessions ended time to reconnect', async () => {
    const it = setUp(1);
    const session = openSession(it);
    const sessionId = await session.welcome();
    const watch = aWatch();
    it.server.acceptKeepalive(it.server.heartbeat({ sessionId }, session.context).watch ?? '', watch);
    await waitFor('the node', () => stateOf(it.log) === 'ready', quick);
    it.clock.stall(20_000);
    session.leave.abort();
    await session.ended;
    it.clock.advance(GRACE_MS - 1);
    await settle();
    assert.equal(stateOf(it.log), 'ready');
    it.clock.advance(1);
    await waitFor('the node to be down', () => stateOf(it.log) === 'down', quick);
  });

  it('closes the keepalive connection with its session, and waits three periods for another', async () => {
    const it = setUp(1 / 8);
    const session = openSession(it);
    const sessionId = await session.welcome();
    const watch = aWatch();
    const beat = () => it.server.heartbeat({ sessionId }, session.context);
    it.server.acceptKeepalive(beat().watch ?? '', watch);
    beat();
    session.stream.finish();
    await session.ended;
    assert.ok(watch.isClosed());
    it.clock.advance(3 * HEARTBEAT_MS - 1);
    await settle();
    assert.equal(stateOf(it.log), 'ready');
    it.clock.advance(1);
    await waitFor('down', () => stateOf(it.log) === 'down', quick);
  });

  it('marks a node down that never came after a change of leader', async () => {
    const it = setUp();
    it.clock.advance(GRACE_MS);
    await waitFor('down', () => stateOf(it.log) === 'down', quick);
  });

  it('marks it down later when the log is not available', async () => {
    const it = setUp();
    it.log.answers.push({ kind: 'unavailable', reason: 'busy' }, { kind: 'unknown', reason: 'lost' });
    it.clock.advance(GRACE_MS);
    await settle();
    assert.equal(stateOf(it.log), 'unknown');
    it.clock.advance(HEARTBEAT_MS);
    await settle();
    it.clock.advance(HEARTBEAT_MS);
    await waitFor('down', () => stateOf(it.log) === 'down', quick);
  });

  it('keeps a node that requests a session while the log is slow, even if it gives up that request', async () => {
    const it = setUp();
    await openSession(it).welcome();
    const { promise: held, resolve: release } = Promise.withResolvers<void>();
    it.log.before = () => held;
    const leave = new AbortController();
    const changed = { ...request, description: { ...description, warnings: ['new'] } };
    const context = aContext(aConnection(peerOf('n1')), leave.signal);
    const opening = it.server.session(changed, new FakeStream(), context);
    await settle();
    it.clock.advance(5 * HEARTBEAT_MS);
    leave.abort();
    release();
    await assert.rejects(opening);
    await settle();
    assert.equal(stateOf(it.log), 'ready');
  });

  it("keeps a node's engine in its description while the restarted daemon waits for the first response", async () => {
    const it = setUp();
    const runtimesAfter = async (change: object): Promise<readonly string[] | undefined> => {
      const changed = { ...request, description: { ...description, runtimes: ['process'], ...change } };
      const stream = new FakeStream();
      void it.server.session(changed, stream, aContext(aConnection(peerOf('n1'))));
      await waitFor('the welcome', () => stream.written[0], quick);
      return it.log.store.get('node', 'n1')?.description.runtimes;
    };
    assert.deepEqual(await runtimesAfter({ isEnginePending: true }), ['docker', 'process']);
    assert.deepEqual(await runtimesAfter({}), ['process']);
  });

  it('keeps what pods rely on in the description of a node that awaits its engine', async () => {
    const it = setUp();
    const factsAfter = async (change: object): Promise<unknown> => {
      const stream = new FakeStream();
      const changed = { ...request, description: { ...description, ...change } };
      void it.server.session(changed, stream, aContext(aConnection(peerOf('n1'))));
      await waitFor('the welcome', () => stream.written[0], quick);
      const { rewritesFiles, engineLabels } = it.log.store.get('node', 'n1')?.description ?? {};
      return { rewritesFiles, engineLabels };
    };
    const facts = { rewritesFiles: 'all', engineLabels: { disk: 'ssd' } };
    await factsAfter(facts);
    assert.deepEqual(await factsAfter({ runtimes: ['process'], isEngineAwaited: true }), facts);
    assert.deepEqual(await factsAfter({}), { rewritesFiles: undefined, engineLabels: {} });
  });

  it('never marks its own node down: without a session it only gets no new tasks', async () => {
    const { log, clock, server } = setUp();
    await server.stop();
    log.apply([{ kind: 'create', table: 'node', object: aNode('own', { description }) }]);
    const dependencies = {
      store: log.store,
      proposer: log,
      clock,
      random: seededRandom(2),
      log: recordingLogger([]),
    };
    open.push(new DispatcherServer({ ...dependencies, ownNode: 'own' as NodeId }));
    clock.advance(10 * RESTART_PERIODS_MAX * HEARTBEAT_MS);
    await settle();
    assert.equal(stateOf(log, 'own'), 'disconnected');
  });

  it('a "down" that was already in flight does not overwrite a reconnect', async () => {
    const it = setUp();
    const first = openSession(it);
    await first.welcome();
    const { promise: held, resolve: release } = Promise.withResolvers<void>();
    it.log.before = () => held;
    it.clock.advance(3 * HEARTBEAT_MS);
    await settle();
    // The node is still "ready" in the state here: the mark waits in the log.
    const second = openSession(it);
    await settle();
    release();
    it.log.before = () => Promise.resolve();
    const sessionId = await second.welcome();
    await settle();
    assert.equal(stateOf(it.log), 'ready');
    assert.equal(it.server.heartbeat({ sessionId }, second.context).heartbeatMs, HEARTBEAT_MS);
  });
});

describe('dispatcher server: a daemon that restarts', () => {
  async function restarted(it: ReturnType<typeof setUp>): Promise<void> {
    const session = openSession(it);
    await it.server.restart({ sessionId: await session.welcome() }, session.context);
    session.leave.abort();
    await session.ended;
  }

  async function pass({ clock }: ReturnType<typeof setUp>, periods: number): Promise<void> {
    for (let period = 0; period < periods; period++) {
      clock.advance(HEARTBEAT_MS);
      await settle();
    }
  }

  it('is waited for, and marked down with that reason if it stays away', async () => {
    const it = setUp();
    await restarted(it);
    await pass(it, RESTART_PERIODS_MAX - 1);
    assert.equal(stateOf(it.log), 'disconnected');
    await pass(it, 1);
    assert.equal(stateOf(it.log), 'down');
    assert.match(it.log.store.get('node', 'n1')?.status.message ?? '', /not back from a restart/);
    const { reason, silentMs } = it.log.store.get('node', 'n1')?.status ?? assert.fail();
    assert.deepEqual([reason, silentMs], ['RestartOverdue', RESTART_PERIODS_MAX * HEARTBEAT_MS]);
  });

  it('is down at once if it leaves instead, and stays so for that reason', async () => {
    const it = setUp();
    const session = openSession(it);
    await it.server.leave({ sessionId: await session.welcome() }, session.context);
    assert.equal(stateOf(it.log), 'down');
    await pass(it, 10);
    assert.equal(it.log.store.get('node', 'n1')?.status.reason, 'Left');
  });

  it('is a node like any other once it is back', async () => {
    const it = setUp();
    await restarted(it);
    await pass(it, 10);
    await openSession(it).welcome();
    assert.equal(stateOf(it.log), 'ready');
    await pass(it, 4);
    assert.equal(stateOf(it.log), 'down');
  });

  it('is waited for by the next leader, too', async () => {
    const first = setUp();
    await restarted(first);
    const next = setUp();
    const { status } = first.log.store.get('node', 'n1') ?? assert.fail();
    next.log.apply([{ kind: 'create', table: 'node', object: aNode('n2', { description, status }) }]);
    const { store } = next.log;
    const log = recordingLogger([]);
    open.push(
      new DispatcherServer({ store, proposer: next.log, clock: next.clock, random: seededRandom(2), log }),
    );
    await pass(next, RESTART_PERIODS_MAX - 1);
    assert.deepEqual([stateOf(next.log, 'n1'), stateOf(next.log, 'n2')], ['down', 'disconnected']);
    await pass(next, 1);
    assert.equal(stateOf(next.log, 'n2'), 'down');
  });

  it('cannot revive a node that was marked down, nor act for a later session', async () => {
    const it = setUp();
    const old = openSession(it);
    const notice = { sessionId: await old.welcome() };
    await pass(it, 4);
    await assert.rejects(it.server.restart(notice, old.context), { code: 'FAILED_PRECONDITION' });
    assert.equal(stateOf(it.log), 'down');
    await openSession(it).welcome();
    await assert.rejects(it.server.restart(notice, old.context), { code: 'FAILED_PRECONDITION' });
    assert.equal(stateOf(it.log), 'ready');
  });
});
