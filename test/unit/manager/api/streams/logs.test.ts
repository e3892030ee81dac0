import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { STACK_LABEL } from '../../../../../src/model/meta.ts';
import type { Annotations } from '../../../../../src/model/spec.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../../../src/base/errors.ts';
import { NODE_RETRY_MS, serviceLogs } from '../../../../../src/manager/api/streams/logs.ts';
import type { ChangeListener } from '../../../../../src/manager/state/state-machine.ts';
import type { ServiceLogBatch, ServiceLogsParams } from '../../../../../src/model/api.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import type { LogSelection, LogWish } from '../../../../../src/model/task-io.ts';
import { aCluster, aNode, aService, aServiceSpec, aTask } from '../../../../support/fixtures/builders.ts';
import { aConnection, FakeStream, MemoryLog, peerOf } from '../../../../support/fixtures/manager.ts';
import { waitFor } from '../../../../support/wait.ts';
import { TaskAccess } from '../../../../../src/manager/api/streams/task-access.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';

const quick = { timeoutMs: 30_000, everyMs: 1 };

const lines = (taskId: string, position: string, ...texts: string[]) => ({
  kind: 'lines',
  taskId,
  position,
  records: texts.map((line) => ({ stream: 'stdout', atMs: 1, line })),
});
const end = (taskId: string, error = '') => ({ kind: 'end', taskId, error });

function setUp() {
  const log = new MemoryLog();
  const clock = new ManualClock(0);
  /** Every stream opened, by node. */
  const streams = new Map<string, FakeStream[]>();
  const selections: LogSelection[] = [];
  const listeners = new Set<ChangeListener>();
  const gone = new Set<string>();
  const abort = new AbortController();
  log.onApplied = (changes) => {
    for (const listener of listeners) listener(changes);
  };
  log.apply([
    { kind: 'create', table: 'service', object: aService('s1', { spec: aServiceSpec('web') }) },
    { kind: 'create', table: 'node', object: aNode('n1') },
    { kind: 'create', table: 'node', object: aNode('n2') },
  ]);
  const addTask = (id: string, nodeId = 'n1', state: Parameters<typeof aTask>[2] = 'running'): void => {
    const serviceAnnotations = { name: 'web', labels: {} };
    const object = aTask(id, 's1', state, { nodeId: nodeId as NodeId, serviceAnnotations });
    log.apply([{ kind: 'create', table: 'task', object }]);
  };
  const sources = {
    clock,
    view: log.store,
    connectionOf: (nodeId: NodeId) =>
      gone.has(nodeId)
        ? null
        : aConnection(peerOf(nodeId), (_method, params, { signal }) => {
            selections.push(params as LogSelection);
            const stream = new FakeStream();
            streams.set(nodeId, [...(streams.get(nodeId) ?? []), stream]);
            signal.addEventListener('abort', () => stream.finish(new SwarmdError('CANCELLED', 'given up')));
            return stream;
          }),
    subscribe: (listener: ChangeListener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
  const read = (params: Partial<ServiceLogsParams> = {}) =>
    serviceLogs(sources, { ref: 'web', follow: false, tail: 5, sinceMs: 9, ...params }, abort.signal);
  const collect = async (batches: AsyncIterable<ServiceLogBatch>, into: ServiceLogBatch[] = []) => {
    for await (const batch of batches) into.push(batch);
    return into;
  };
  const stream = (nodeId: string, nth = 0): Promise<FakeStream> =>
    waitFor(`stream ${nth} of ${nodeId}`, () => streams.get(nodeId)?.[nth], quick);
  return { log, sources, clock, streams, selections, listeners, gone, abort, addTask, read, collect, stream };
}

const textsOf = (batch: ServiceLogBatch): string[] =>
  batch.kind === 'lines' ? batch.records.map(({ line }) => line) : [batch.message];
const wishes = (stream: FakeStream): LogWish[] => stream.written.flat() as LogWish[];

describe('service logs', () => {
  it('asks for attributes only for those who may read variables, and only nodes that know them', async () => {
    for (const [role, clusterLevel, featureLevel, expected] of [
      ['deployer', 9, 9, true],
      ['viewer', 9, 9, undefined],
      ['admin', 8, 9, undefined],
      ['admin', 9, 8, undefined],
    ] as const) {
      const it = setUp();
      const node = aNode('n3');
      it.log.apply([
        { kind: 'create', table: 'cluster', object: { ...aCluster(), featureLevel: clusterLevel } },
        {
          kind: 'create',
          table: 'node',
          object: { ...node, description: { ...node.description, featureLevel } },
        },
      ]);
      it.addTask('t1', 'n3');
      const access = new TaskAccess({
        clock: it.clock,
        stateMachine: { store: it.log.store, subscribe: it.sources.subscribe },
        calls: { atLeader: (_signal: AbortSignal, { local }: { local: () => unknown }) => local() },
        leadership: () => ({ dispatcher: it.sources, ended: it.abort.signal }),
      } as never);
      const params = { ref: 'web', follow: false, tail: null, sinceMs: null, details: true };
      const all = it.collect(access.serviceLogs(params, it.abort.signal, { ...LOCAL_ADMIN, role }));
      (await it.stream('n3')).finish();
      await all;
      assert.equal(it.selections[0]?.details, expected, role);
    }
  });

  it('merges the lines of every task that began, over one stream a node, with where they come from', async () => {
    const it = setUp();
    for (const id of ['t1', 't2']) it.addTask(id);
    it.addTask('t3', 'n2');
    it.addTask('waiting', 'n2', 'assigned');
    it.addTask('stopped-while-pulling', 'n1', 'shutdown');
    it.addTask('placed-nowhere', '', 'failed');
    const all = it.collect(it.read());
    const [one, two] = [await it.stream('n1'), await it.stream('n2')];
    assert.deepEqual(wishes(one), [{ taskId: 't1' }, { taskId: 't2' }]);
    one.push(lines('t1', '2', 'one', 'two'), end('t1'), lines('t2', '1', 'three'), end('t2'));
    two.push(lines('t3', '1', 'four'), end('t3'));
    one.finish();
    two.finish();
    const batches = (await all).map((batch) => [batch.kind, batch.taskId, batch.hostname, ...textsOf(batch)]);
    assert.deepEqual(
      batches.sort((a, b) => (String(a) < String(b) ? -1 : 1)),
      [
        ['lines', 't1', 'n1', 'one', 'two'],
        ['lines', 't2', 'n1', 'three'],
        ['lines', 't3', 'n2', 'four'],
      ],
    );
    assert.deepEqual(it.selections[0], { follow: false, tail: 5, sinceMs: 9 });
    assert.equal(it.listeners.size, 0);
  });

  it('names a node that cannot be reached, one that breaks off and a task that cannot be read; the rest continues', async () => {
    const it = setUp();
    for (const id of ['t1', 't2']) it.addTask(id);
    it.addTask('t3', 'n2');
    it.gone.add('n2');
    const all = it.collect(it.read());
    const one = await it.stream('n1');
    one.push(end('t1', 'its container is gone'), lines('t2', '1', 'one'));
    one.finish(new SwarmdError('UNAVAILABLE', 'the connection is lost'));
    assert.deepEqual((await all).flatMap(textsOf).sort(), [
      'its container is gone',
      'node n1 cannot be read: the connection is lost',
      'node n2 cannot be read: it is not connected',
      'one',
    ]);
  });

  it('reads a node on where it was left when it is back, and reports its absence once', async () => {
    const it = setUp();
    for (const id of ['t1', 't2', 't3']) it.addTask(id);
    const batches: ServiceLogBatch[] = [];
    const all = it.collect(it.read({ follow: true, after: { t3: '7' } }), batches);
    const first = await it.stream('n1');
    assert.deepEqual(wishes(first), [{ taskId: 't1' }, { taskId: 't2' }, { taskId: 't3', after: '7' }]);
    first.push(lines('t1', '1', 'a'), lines('t1', '2', 'b'), end('t2'));
    await waitFor('the lines', () => batches.length === 2, quick);
    it.gone.add('n1');
    first.finish(new SwarmdError('UNAVAILABLE', 'the connection is lost'));
    await waitFor('the notice', () => batches.length === 3, quick);
    for (let i = 0; i < 3; i++) {
      await new Promise((resolve) => setImmediate(resolve));
      it.clock.advance(NODE_RETRY_MS);
    }
    it.gone.clear();
    await waitFor(
      'a second stream',
      () => {
        it.clock.advance(NODE_RETRY_MS);
        return it.streams.get('n1')?.length === 2;
      },
      quick,
    );
    const second = await it.stream('n1', 1);
    assert.deepEqual(wishes(second), [
      { taskId: 't1', after: '2' },
      { taskId: 't3', after: '7' },
    ]);
    second.push(lines('t1', '3', 'c'));
    await waitFor('the next line', () => batches.length === 4, quick);
    it.abort.abort();
    await all;
    assert.deepEqual(batches.flatMap(textsOf), [
      'a',
      'b',
      'node n1 cannot be read: the connection is lost',
      'c',
    ]);
  });

  it('reads one task by id, and reports what is not found', async () => {
    const it = setUp();
    for (const id of ['t1', 't2']) it.addTask(id);
    const all = it.collect(it.read({ ref: 't2' }));
    const stream = await it.stream('n1');
    assert.deepEqual(wishes(stream), [{ taskId: 't2' }]);
    stream.finish();
    await all;
    await assert.rejects(it.collect(it.read({ ref: 'wep' })), {
      code: 'NOT_FOUND',
      message: 'service wep not found; did you mean web?',
    });
  });

  it('takes one batch a node for a reader that does not read, and loses none', async () => {
    const it = setUp();
    it.addTask('t1');
    it.addTask('t2', 'n2');
    const batches = it.read()[Symbol.asyncIterator]();
    const first = batches.next();
    const [one, two] = [await it.stream('n1'), await it.stream('n2')];
    for (let i = 0; i < 100; i++) {
      one.push(lines('t1', String(i), 'x'));
      two.push(lines('t2', String(i), 'y'));
    }
    await first;
    for (let i = 0; i < 10; i++) await new Promise((resolve) => setImmediate(resolve));
    assert.ok(one.reads <= 2 && two.reads <= 2, `${one.reads} and ${two.reads} batches were taken`);
    one.finish();
    two.finish();
    let count = 1;
    for (let step = await batches.next(); step.done !== true; step = await batches.next()) count += 1;
    assert.equal(count, 200);
  });

  it('follows tasks created later, until it is aborted; then nothing is left', async () => {
    const it = setUp();
    it.addTask('t1');
    const batches: ServiceLogBatch[] = [];
    const all = it.collect(it.read({ follow: true }), batches);
    const one = await it.stream('n1');
    one.push(lines('t1', '1', 'one'), end('t1'));
    await waitFor('the first line', () => batches.length === 1, quick);
    it.addTask('t2', 'n2', 'assigned');
    it.addTask('t3', 'n1');
    await waitFor('the next task on the same stream', () => wishes(one).length === 2, quick);
    // Only what there was at first is cut to its last lines.
    assert.deepEqual(wishes(one), [{ taskId: 't1' }, { taskId: 't3', isNew: true }]);
    const status = { state: 'running', at: 1, message: '', error: '' } as const;
    it.log.apply([{ kind: 'report-task', id: 't2' as never, nodeId: 'n2' as NodeId, status }]);
    (await it.stream('n2')).push(lines('t2', '1', 'two'));
    await waitFor('the second line', () => batches.length === 2, quick);
    it.abort.abort();
    await all;
    assert.deepEqual(batches.flatMap(textsOf), ['one', 'two'], 'no notice about the abort');
    assert.equal(it.listeners.size, 0);
  });

  it('follows a name to the next service that has it, if the caller may read that, but not an id', async () => {
    const team: Caller = { ...LOCAL_ADMIN, role: 'viewer', stacks: ['shop'] };
    for (const [ref, caller, expected] of [
      ['api', LOCAL_ADMIN, ['first', 'neighbour', 'second', 'last']],
      ['api', team, ['first', 'second', 'last']],
      ['first', team, ['first', 'last']],
    ] as const) {
      const it = setUp();
      const addTask = (id: string, serviceId: string, { name, labels }: Annotations): void => {
        const object = aTask(id, serviceId, 'running', {
          nodeId: 'n1' as NodeId,
          serviceAnnotations: { name, labels },
        });
        it.log.apply([{ kind: 'create', table: 'task', object }]);
      };
      let present: string | null = null;
      const replace = (id: string, stack: string): Annotations => {
        const spec = aServiceSpec('api', { labels: { [STACK_LABEL]: stack } });
        if (present !== null) it.log.apply([{ kind: 'delete', table: 'service', id: present, expect: null }]);
        it.log.apply([{ kind: 'create', table: 'service', object: aService(id, { spec }) }]);
        present = id;
        addTask(`${id}.task`, id, spec);
        return spec;
      };
      replace('earlier', 'shop');
      const spec = replace('first', 'shop');
      const params = { ref, follow: true, tail: null, sinceMs: null };
      const all = it.collect(serviceLogs(it.sources, params, it.abort.signal, caller));
      const stream = await it.stream('n1');
      replace('neighbour', 'blog');
      replace('second', 'shop');
      addTask('last.task', 'first', spec);
      const asked = (): string[] => wishes(stream).map(({ taskId }) => taskId.replace('.task', ''));
      await waitFor('the last task', () => asked().includes('last'), quick);
      assert.deepEqual(asked(), expected);
      it.abort.abort();
      await all;
    }
  });

  it('a reader that leaves ends the sources', async () => {
    const it = setUp();
    it.addTask('t1');
    const batches = it.read({ follow: true })[Symbol.asyncIterator]();
    const first = batches.next();
    const stream = await it.stream('n1');
    stream.push(lines('t1', '1', 'one'));
    await first;
    await batches.return?.(undefined);
    await stream.closed;
    assert.equal(it.listeners.size, 0);
  });

  it('ends at once when it was aborted before', async () => {
    const it = setUp();
    it.addTask('t1');
    it.abort.abort();
    assert.deepEqual(await it.collect(it.read({ follow: true })), []);
  });
});
