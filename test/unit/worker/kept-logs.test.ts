import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { inTimeOrder } from '../../../src/base/time-order.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import { lineFilter } from '../../../src/model/log-filter.ts';
import { defaultLogRetention } from '../../../src/model/logs/retention.ts';
import type { LogSearch } from '../../../src/model/logs/search.ts';
import type { LogBatch, LogRecord } from '../../../src/model/task-io.ts';
import type { TaskState } from '../../../src/model/task-state.ts';
import { HASTY_SAVE, SAVE_DEFERRAL_MS, SAVE_SILENCE_MS } from '../../../src/worker/logs/keeper.ts';
import { LOG_LINE_BYTES_MAX, logRecord, splitLines } from '../../../src/worker/runtime/log-lines.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { aTask, aTaskSpec } from '../../support/fixtures/builders.ts';
import { aLoggingTask, lineAt, LoggingNode } from '../../support/fixtures/kept-logs.ts';
import { waitFor } from '../../support/wait.ts';

const NOW = 1_000_000;
const MIB = 2 ** 20;

async function search(node: LoggingNode, over: Partial<LogSearch> = {}) {
  const all = {
    tasks: [],
    owners: [{ stack: 'shop' }],
    stacks: null,
    tenures: null,
    deletions: [],
    tail: null,
    sinceMs: null,
  };
  const found = { records: [] as LogRecord[], errors: [] as string[], completeFromMs: -1 };
  for await (const message of node.search({ ...all, ...over }, new AbortController().signal)) {
    if (message.kind === 'end') found.completeFromMs = message.completeFromMs;
    else
      for (const { records, error } of message.runs) {
        found.records.push(...records);
        if (error !== undefined) found.errors.push(error);
      }
  }
  return { ...found, times: found.records.map(({ atMs }) => atMs) };
}

/** Lines of 1 KiB, which compress to three quarters. */
function noise(fromMs: number, count: number): LogRecord[] {
  const text = (at: number): string =>
    createHash('shake256', { outputLength: 768 }).update(String(at)).digest('base64');
  return Array.from({ length: count }, (_, at) => lineAt(fromMs + at, text(fromMs + at)));
}

const filesOf = (node: LoggingNode): string[] =>
  readdirSync(join(node.dataDir, 'kept-logs')).filter((name) => name !== 'state.json');

test('a kept log returns every record as the runtime gave it, also after a restart', async () => {
  using node = await new LoggingNode(new ManualClock(NOW)).start();
  const records: LogRecord[] = [
    lineAt(1.000123, ''),
    lineAt(2, '\u001b[31mpay\u001b[0mment \u001f{"x":1}\t\r'),
    { stream: 'stderr', atMs: 3, line: 'Größe \uFFFD', bytes: 'R3LDtsOfZSD/', partial: true },
    { ...lineAt(4, 'two\nlines'), crlf: true, attributes: 'tag=web' },
  ];
  await node.runAndRemove(aLoggingTask('t1'), records);
  await node.start(null);
  assert.deepEqual((await search(node, { details: true })).records, records);
  assert.equal((await search(node)).records[3]?.attributes, undefined);
  for (const [contains, times] of [
    ['PAYMENT', [2]],
    ['grÖße', [3]],
    ['31m', []],
    ['tag=web', []],
    [' o ', []],
    ['(a+)+$', []],
  ] as const)
    assert.deepEqual((await search(node, { contains })).times, times, contains);
  assert.deepEqual((await search(node, { streams: ['stderr'] })).times, [3]);
});

test('tail, times and text select lines across the blocks of a file', async () => {
  using node = await new LoggingNode(new ManualClock(NOW)).start();
  const records = noise(1, 2_000);
  await node.runAndRemove(aLoggingTask('t1'), records);
  assert.deepEqual((await search(node, { tail: 700 })).records, records.slice(-700));
  assert.deepEqual((await search(node, { sinceMs: 400, untilMs: 1_100 })).records, records.slice(399, 1_100));
  assert.deepEqual(
    (await search(node, { contains: records[1_500]?.line.slice(9, 90) ?? '' })).times,
    [1_501],
  );
});

test('a text is found across the cuts of a long line, which comes whole, live or kept', async () => {
  using node = await new LoggingNode(new ManualClock(NOW)).start();
  const piecesOf = (atMs: number, text: string): LogRecord[] => {
    const bytes = Buffer.from(`${text}\n`);
    return splitLines(bytes, true).lines.map(({ start, end, partial }) =>
      logRecord('stdout', atMs, bytes.subarray(start, end), partial),
    );
  };
  const filler = (short: number, pieces = 1): string => 'x'.repeat(pieces * LOG_LINE_BYTES_MAX - short);
  const lines = {
    // It also spans two blocks of the file.
    'order 4711': piecesOf(1, `${filler(3, 32)}order 4711${filler(0)}`),
    größe: piecesOf(3, `${filler(3)}Größe`),
    payment: piecesOf(4, `${filler(5)}pay\u001b[31mment`),
  };
  const [first, ...rest] = Object.values(lines).flat();
  const between: LogRecord = { stream: 'stderr', atMs: 1, line: 'other' };
  node.run(aLoggingTask('t1'), [first, between, ...rest, lineAt(5, 'next')] as LogRecord[]);
  for (const isKept of [false, true]) {
    if (isKept) await node.remove('t1');
    for (const [contains, pieces] of Object.entries(lines)) {
      const { records } = await search(node, { contains });
      assert.deepEqual(records, pieces, contains);
      assert.deepEqual(lineFilter({ contains })(records), pieces, 'a second filter');
    }
    for (const contains of ['mentnext', 'xother'])
      assert.deepEqual((await search(node, { contains })).times, []);
  }
});

test("a container's lines come once, wherever its log is at the moment", async () => {
  using node = await new LoggingNode(new ManualClock(NOW)).start();
  node.run(aLoggingTask('first', { containerId: 'same' }), [lineAt(1), lineAt(2)]);
  node.run(aLoggingTask('second', { containerId: 'same', createdAt: 2 }), [lineAt(1), lineAt(2)]);
  assert.deepEqual((await search(node)).times, [1, 2]);
  await node.remove('first');
  assert.deepEqual(filesOf(node), []);
  await node.keeper.save('second', new AbortController().signal);
  assert.deepEqual((await search(node)).times, [1, 2]);
  node.outputs.clear();
  assert.deepEqual((await search(node)).times, [1, 2]);
  node.tasks.clear();
  assert.deepEqual((await search(node)).times, [1, 2]);
});

test('each container of a pod has its own log', async () => {
  using node = await new LoggingNode(new ManualClock(NOW)).start();
  const { container } = aTaskSpec();
  const sidecars = ['proxy', 'never-created'].map((name) => ({ name, container }));
  node.outputs.set('t1/proxy', [lineAt(2)]);
  await node.runAndRemove(aLoggingTask('t1', {}, { spec: { ...aTaskSpec(), sidecars } as never }), [
    lineAt(1),
  ]);
  assert.deepEqual((await search(node)).times, [1]);
  const { times, completeFromMs } = await search(node, { container: 'proxy' });
  assert.deepEqual([times, completeFromMs], [[2], 0]);
});

test("a noisy service loses its own oldest lines, and none of a quiet one's", async () => {
  using node = await new LoggingNode(new ManualClock(NOW)).start({ maxBytes: MIB });
  await node.runAndRemove(aLoggingTask('quiet', { name: 'shop_db' }), [lineAt(1)]);
  for (const at of [1_000, 2_000, 3_000, 4_000])
    await node.runAndRemove(aLoggingTask(`t${at}`), noise(at, 400));
  const of = (name: string) => search(node, { owners: [{ stack: 'shop', name }] });
  const noisy = await of('shop_web');
  assert.deepEqual([noisy.times[0], noisy.times.length, noisy.completeFromMs], [2_000, 1_200, 1_399]);
  await node.runAndRemove(aLoggingTask('huge'), noise(10_000, 2_900));
  assert.ok(node.store.bytes <= MIB);
  const { times, completeFromMs } = await of('shop_web');
  assert.equal(times.filter((atMs) => atMs > completeFromMs).length, 12_899 - completeFromMs);
  assert.equal(times.at(-1), 12_899);
  const quiet = await of('shop_db');
  assert.deepEqual([quiet.times, quiet.completeFromMs], [[1], 0]);
});

test('logs expire, and go when keeping is turned off or the disk is low', async () => {
  const ends: ((node: LoggingNode, clock: ManualClock) => Promise<void>)[] = [
    async (node, clock) => {
      clock.advance(defaultLogRetention.maxAgeMs - 1);
      await node.store.tidy();
      assert.equal(filesOf(node).length, 1);
      clock.advance(1);
      await node.store.tidy();
    },
    (node) => node.store.setPolicy({ maxAgeMs: 0, maxBytes: MIB, deletions: [] }),
    (node) => {
      node.roomBytes = 0;
      return node.keeper.freeSpace();
    },
  ];
  for (const end of ends) {
    const clock = new ManualClock(NOW);
    using node = await new LoggingNode(clock).start();
    await node.runAndRemove(aLoggingTask('t1'), [lineAt(7)]);
    await end(node, clock);
    await node.start(null);
    assert.deepEqual([filesOf(node), (await search(node)).completeFromMs], [[], 7]);
  }
});

test('nothing is kept without a policy or room, and the search says so', async () => {
  for (const [policy, roomBytes] of [
    [null, Infinity],
    [{ maxAgeMs: 0 }, Infinity],
    [{}, -1],
  ] as const) {
    using node = await new LoggingNode(new ManualClock(NOW)).start(policy);
    node.roomBytes = roomBytes;
    await node.runAndRemove(aLoggingTask('t1'), [lineAt(7)]);
    assert.deepEqual([filesOf(node), (await search(node)).completeFromMs], [[], NOW]);
  }
  using mute = await new LoggingNode(new ManualClock(NOW)).start();
  const spec = aTaskSpec({ logDriver: { name: 'none', options: {} } });
  await mute.runAndRemove(aLoggingTask('t1', {}, { spec }), () => assert.fail('it has no log'));
  assert.equal((await search(mute)).completeFromMs, 0);
  using upgraded = await new LoggingNode(new ManualClock(NOW)).start({}, 'cluster', true);
  assert.equal((await search(upgraded)).completeFromMs, NOW);
});

test('a rotated log is complete from its first line, before and after it is saved', async () => {
  using node = await new LoggingNode(new ManualClock(NOW)).start();
  node.trimmed.add('t1');
  node.run(aLoggingTask('t1'), [lineAt(50), lineAt(60)]);
  assert.equal((await search(node, { sinceMs: 55 })).completeFromMs, 50);
  await node.remove('t1');
  assert.equal((await search(node)).completeFromMs, 50);
});

test('a deletion covers what was kept and what is removed later, but no newer task', async () => {
  using node = await new LoggingNode(new ManualClock(NOW)).start();
  await node.runAndRemove(aLoggingTask('old'), [lineAt(1)]);
  await node.runAndRemove(aLoggingTask('other', { name: 'shop_db' }), [lineAt(2)]);
  node.run(aLoggingTask('away'), [lineAt(3)]);
  const deletions = [{ stack: 'shop', service: 'shop_web', at: 10 }];
  assert.deepEqual((await search(node, { deletions })).times, [2]);
  await node.start({ deletions });
  await node.remove('away');
  await node.runAndRemove(aLoggingTask('new', { createdAt: 11 }), [lineAt(12)]);
  assert.deepEqual([(await search(node)).times, filesOf(node).length], [[2, 12], 2]);
  await node.start({}, 'another cluster');
  assert.deepEqual(filesOf(node), []);
});

test('a driver that fails or hangs blocks no removal, and what it has sent is kept', async () => {
  for (const hangs of [false, true]) {
    const clock = new ManualClock(NOW);
    using node = await new LoggingNode(clock).start();
    await node.runAndRemove(aLoggingTask('t1'), async function* (): AsyncGenerator<LogBatch> {
      yield { records: [lineAt(1)], position: '1' };
      if (!hangs) throw new SwarmdError('RUNTIME', 'the driver does not support reading');
      clock.advance(SAVE_SILENCE_MS);
      await new Promise(() => {});
    });
    const { times, completeFromMs } = await search(node);
    assert.deepEqual([times, completeFromMs], [[1], clock.nowMs()]);
  }
});

test('a long log waits for a task that starts, though not for ever, and a short one does not', async () => {
  for (const starts of [true, false]) {
    const clock = new ManualClock(NOW);
    using node = await new LoggingNode(clock).start();
    const successor = (state: TaskState): void =>
      void node.tasks.set('next', aTask('next', 'other', state, { desiredState: 'running' }));
    successor('starting');
    await node.runAndRemove(aLoggingTask('short'), [lineAt(1)]);
    let batches = 0;
    node.run(aLoggingTask('long'), async function* (): AsyncGenerator<LogBatch> {
      while (batches < 3) yield await Promise.resolve({ records: noise(100 * ++batches, 100), position: '' });
    });
    const removed = node.remove('long');
    await waitFor('the first batch', () => batches > 0);
    // Nothing but promises lies between a batch and the next.
    await setImmediate();
    assert.equal(batches, 1);
    if (starts) successor('running');
    clock.advance(starts ? 1_000 : SAVE_DEFERRAL_MS);
    await removed;
    node.tasks.clear();
    assert.equal((await search(node)).times.length, 301);
  }
});

test('a task that needs its container removed waits only for the end of the log, and briefly', async () => {
  const clock = new ManualClock(NOW);
  using node = await new LoggingNode(clock).start();
  const { signal } = new AbortController();
  node.tasks.set('next', aTask('next', 'other', 'starting', { desiredState: 'running' }));
  node.run(aLoggingTask('t1'), noise(1, HASTY_SAVE.lines + 500));
  await node.remove('t1', signal, true);
  node.tasks.clear();
  const { times, completeFromMs } = await search(node);
  assert.deepEqual([times.length, times[0], completeFromMs], [HASTY_SAVE.lines, 501, 501]);
  node.run(aLoggingTask('t2'), async function* (): AsyncGenerator<LogBatch> {
    clock.advance(HASTY_SAVE.ms);
    yield await new Promise<never>(() => {});
  });
  await node.remove('t2', signal, true);
  assert.equal((await search(node)).completeFromMs, clock.nowMs());
});

test('a worker that stops does not remove the task, and the next one saves the whole log', async () => {
  using node = await new LoggingNode(new ManualClock(NOW)).start();
  const stop = new AbortController();
  node.run(aLoggingTask('t1'), async function* (): AsyncGenerator<LogBatch> {
    yield await Promise.resolve({ records: [lineAt(1)], position: '1' });
    stop.abort(new Error('stopping'));
  });
  await assert.rejects(node.remove('t1', stop.signal), /stopping/);
  const leftover = join(node.dataDir, 'kept-logs', 'a.zst.t0');
  writeFileSync(leftover, 'half');
  await node.start(null);
  assert.equal(existsSync(leftover), false);
  await node.runAndRemove(aLoggingTask('t1', { containerId: 'again' }), [lineAt(1), lineAt(2)]);
  assert.deepEqual((await search(node)).times, [1, 2]);
});

test("an operator's own directory of logs is left alone", async () => {
  using node = new LoggingNode(new ManualClock(NOW));
  const own = join(node.dataDir, 'logs', 'swarmd.log');
  mkdirSync(join(node.dataDir, 'logs'));
  writeFileSync(own, 'started');
  await node.start();
  await node.store.clear();
  assert.equal(readFileSync(own, 'utf8'), 'started');
});

test('damage costs only the lines that it touches, and is reported', async () => {
  using node = await new LoggingNode(new ManualClock(NOW)).start();
  await node.runAndRemove(aLoggingTask('t1'), noise(1, 1_500));
  await node.runAndRemove(aLoggingTask('t2'), [lineAt(9_000)]);
  const path = node.store.pathOf('c-t1', '');
  writeFileSync(path, readFileSync(path).fill(0, 5_000, 5_010));
  const flipped = await search(node);
  assert.deepEqual([flipped.times.slice(-2), flipped.errors.length], [[1_500, 9_000], 1]);
  assert.ok(flipped.times.length > 900 && !flipped.times.includes(1));
  truncateSync(path, 2_000);
  assert.deepEqual((await search(node)).errors, ['its kept log is damaged, so lines are missing']);
  truncateSync(path, 10);
  writeFileSync(join(node.dataDir, 'kept-logs', 'state.json'), '{');
  await node.start();
  assert.deepEqual([(await search(node)).times, filesOf(node).length], [[9_000], 1]);
});

test('the merge opens a log only when its time has come', async () => {
  let [open, most] = [0, 0];
  const source = (...times: number[]) => ({
    fromMs: times[0] ?? 0,
    async *open() {
      most = Math.max(most, ++open);
      yield await Promise.resolve([{ records: times.map((atMs) => lineAt(atMs)) }]);
      open--;
    },
  });
  const pairs = Array.from({ length: 50 }, (_, at) => [
    source(4 * at, 4 * at + 2),
    source(4 * at + 1, 4 * at + 3),
  ]);
  const lists = await Array.fromAsync(inTimeOrder(pairs.flat().reverse()));
  const times = lists.flat().flatMap(({ records }) => records.map(({ atMs }) => atMs));
  assert.deepEqual([times, most], [Array.from({ length: 200 }, (_, at) => at), 2]);
});
