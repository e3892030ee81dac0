/** Tasks reached through the whole chain: API client, HTTP, manager, node connection, worker, runtime. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import * as fc from 'fast-check';
import { systemClock } from '../../../../src/base/clock.ts';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { connectApi } from '../../../../src/http/client.ts';
import { EventFeed } from '../../../../src/http/docker/event-feed.ts';
import { HttpServer } from '../../../../src/http/server.ts';
import type { TaskChannelParams } from '../../../../src/model/api.ts';
import type { ChannelFrame, ChannelPurpose, TaskChannel } from '../../../../src/model/task-io.ts';
import type { RpcConnection, RpcStream } from '../../../../src/rpc/types.ts';
import { taskStreamHandlers } from '../../../../src/worker/tasks/streams.ts';
import { FakeRuntime } from '../../../support/fakes/runtime.ts';
import { makeTask, plainSetup } from '../../../support/fixtures/worker.ts';
import { asNode, createCluster, soon, TestNet } from '../../rpc/cluster.ts';

const echo: ChannelPurpose = {
  kind: 'exec',
  command: ['echo'],
  env: [],
  tty: false,
  stdin: true,
  detach: false,
};

describe('tasks through the whole chain', () => {
  const net = new TestNet();
  const task = makeTask();
  const runtime = new FakeRuntime({ clock: systemClock() });
  let directory: string;
  let worker: RpcConnection;
  let api: ReturnType<typeof connectApi>;
  let server: HttpServer;

  before(async () => {
    const cluster = await createCluster('c1');
    const runtimeOf = (taskId: string): Promise<FakeRuntime> =>
      taskId === task.id
        ? Promise.resolve(runtime)
        : Promise.reject(new SwarmdError('NOT_FOUND', 'nothing is held of it'));
    // Small windows, so that every limit is reached.
    const limits = { streamWindowBytes: 20_000, streamSendBytes: 10_000 };
    const manager = await net.listen(await cluster.issue('m1', 'manager'), {
      limits,
      handlers: { calls: {}, notifications: {}, streams: {} },
      onConnection: (connection) => (worker = connection),
    });
    await net.connect(manager, asNode(await cluster.issue('w1', 'worker')), {
      limits,
      handlers: taskStreamHandlers({
        clock: systemClock(),
        runtimeOf,
        connectBack: () => Promise.resolve(null),
      }),
    });
    const signal = soon();
    await runtime.create(task, plainSetup, signal);
    await runtime.start(task.id, signal);
    directory = await mkdtemp(join(tmpdir(), 'swarmd-chain-'));
    const socketPath = join(directory, 's.sock');
    server = await HttpServer.listen({
      socketPath,
      log: silentLogger,
      engineHost: null,
      events: new EventFeed(),
      endpoint: {
        call: () => Promise.resolve(null),
        serviceLogs: async function* () {},
        watch: async function* () {},
        metrics: () => Promise.resolve(Buffer.from('')),
        openChannel: (params, closed) => Promise.resolve(open(params, closed)),
      },
    });
    api = connectApi(socketPath);
  });
  after(async () => {
    api?.close();
    await server?.close();
    await net.stop();
    await rm(directory, { recursive: true, force: true });
  });

  const open = ({ ref, purpose }: TaskChannelParams, signal: AbortSignal): TaskChannel =>
    worker.openStream('worker.channel', { taskId: ref, purpose }, { signal }) as unknown as TaskChannel;

  const read = async (channel: TaskChannel, delay: () => Promise<void> = async () => {}) => {
    const pieces: Uint8Array[] = [];
    let code: number | null = null;
    for await (const frame of channel) {
      if (frame.kind === 'data') pieces.push(frame.bytes);
      if (frame.kind === 'exit') code = frame.code;
      await delay();
    }
    return { bytes: Buffer.concat(pieces), code };
  };

  it('every byte arrives once and in order, for any chunking, also from a reused buffer', async () => {
    const sizes = fc.array(fc.nat({ max: 30_000 }), { maxLength: 30 });
    await fc.assert(
      fc.property(sizes, fc.boolean(), async (lengths, isSlow) => {
        const channel = api.openChannel({ ref: task.id, purpose: echo }, { signal: soon() });
        const pause = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
        const answer = read(channel, isSlow ? pause : undefined);
        const buffer = Buffer.alloc(30_000);
        const sent: Buffer[] = [Buffer.from('echo')];
        let next = 0;
        for (const length of lengths) {
          for (let at = 0; at < length; at++) buffer[at] = next++ * 31;
          const bytes = buffer.subarray(0, length);
          sent.push(Buffer.from(bytes));
          await channel.write({ kind: 'data', bytes });
          buffer.fill(0xaa);
        }
        channel.end();
        const { bytes, code } = await answer;
        assert.equal(code, 0);
        assert.ok(bytes.equals(Buffer.concat(sent)), `${bytes.length} bytes came back changed`);
      }),
      { numRuns: 15 },
    );
  });

  it('other frames pass as they are, and a wrong task or purpose is refused with its reason', async () => {
    const channel = api.openChannel({ ref: task.id, purpose: echo }, { signal: soon() });
    const frames: ChannelFrame[] = [
      { kind: 'resize', size: { columns: 100, rows: 30 } },
      { kind: 'signal', name: 'TERM' },
      { kind: 'data', stream: 'stderr', bytes: Buffer.from([0, 255]) },
    ];
    const seen: ChannelFrame[] = [];
    for (const frame of frames) void channel.write(frame);
    for await (const frame of channel) {
      if (frame.kind === 'exit') break;
      seen.push(frame);
      if (seen.length === frames.length + 1) channel.end();
    }
    assert.deepEqual(JSON.stringify(seen.slice(1)), JSON.stringify(frames));
    const other = makeTask().id;
    const refused = (ref: string, purpose: unknown) =>
      read(api.openChannel({ ref, purpose: purpose as ChannelPurpose }, { signal: soon() }));
    await assert.rejects(refused(other, echo), { code: 'NOT_FOUND', message: 'nothing is held of it' });
    await assert.rejects(refused(task.id, { kind: 'exec', command: [] }), { code: 'INVALID_ARGUMENT' });
    await assert.rejects(refused(task.id, { kind: 'dance' }), {
      code: 'INVALID_ARGUMENT',
      message: /exec, attach/,
    });
  });

  it('connects to a port of the task, with half-close in each direction', async () => {
    const listener = createServer({ allowHalfOpen: true }, (socket) => {
      let bytes = 0;
      socket.on('data', (data) => (bytes += data.length));
      socket.on('end', () => socket.end(`got ${bytes}`));
    });
    await new Promise<void>((resolve) => void listener.listen(0, '127.0.0.1', resolve));
    const { port } = listener.address() as { readonly port: number };
    const channel = api.openChannel({ ref: task.id, purpose: { kind: 'dial', port } }, { signal: soon() });
    await channel.write({ kind: 'data', bytes: Buffer.alloc(100_000) });
    channel.end();
    assert.equal((await read(channel)).bytes.toString(), 'got 100000');
    await new Promise((resolve) => listener.close(resolve));
    const again = api.openChannel({ ref: task.id, purpose: { kind: 'dial', port } }, { signal: soon() });
    await assert.rejects(read(again), {
      code: 'UNAVAILABLE',
      message: /port \d+ of the task cannot be reached/,
    });
  });

  it('a client that disconnects closes what it opened', async () => {
    const leaving = new AbortController();
    const channel = api.openChannel({ ref: task.id, purpose: echo }, { signal: leaving.signal });
    for await (const frame of channel) {
      assert.equal(frame.kind, 'data');
      leaving.abort();
      break;
    }
    await channel.closed;
  });

  it('a stalled reader blocks no other, and logs resume from any position', async () => {
    for (let i = 0; i < 2_000; i++) runtime.print(task.id, `${i} ${'x'.repeat(100)}`);
    const openLogs = (follow: boolean, after?: string): RpcStream => {
      const selection = { follow, tail: null, sinceMs: null };
      const stream = worker.openStream('worker.logs', selection, { signal: soon() });
      void stream.write([{ taskId: task.id, ...(after === undefined ? {} : { after }) }]);
      return stream;
    };
    const stuck = Array.from({ length: 5 }, () => openLogs(true));
    const stream = openLogs(false, '1990');
    stream.end();
    const messages: { kind: string; records?: { line: string }[]; error?: string }[] = [];
    for await (const message of stream) messages.push(message as (typeof messages)[number]);
    assert.deepEqual(
      messages.flatMap(({ records = [] }) => records.map(({ line }) => Number(line.split(' ')[0]))),
      Array.from({ length: 10 }, (_, index) => 1_990 + index),
    );
    assert.deepEqual(messages.at(-1), { kind: 'end', taskId: task.id, error: '' });
    for (const one of stuck) one.destroy();
  });

  it('sends all lines of a task that started while it was followed, whatever the tail', async () => {
    runtime.print(task.id, 'its first words');
    for (const isNew of [false, true]) {
      const selection = { follow: false, tail: 0, sinceMs: null };
      const stream = worker.openStream('worker.logs', selection, { signal: soon() });
      void stream.write([{ taskId: task.id, isNew }]);
      stream.end();
      let lines = 0;
      for await (const message of stream) lines += (message as { records?: unknown[] }).records?.length ?? 0;
      assert.equal(lines > 0, isNew);
    }
  });

  it('reports the usage of tasks, and omits those that are gone', async () => {
    const options = { signal: soon(), timeoutMs: 20_000 };
    const stats = (await worker.call('worker.stats', [task.id, makeTask().id], options)) as {
      taskId: string;
    }[];
    assert.deepEqual(
      stats.map(({ taskId }) => taskId),
      [task.id],
    );
  });
});

for (const [state, expected] of [
  ['exited', ''],
  ['running', 'it is gone'],
])
  it(`a follower of a container that was ${state} before its removal ends with "${expected}"`, async () => {
    const runtimes = [{ logs: async function* () {}, inspect: async () => ({ phase: state }) }];
    const { streams } = taskStreamHandlers({
      clock: { ...systemClock(), nowMs: () => 0, setTimer: (_ms, fire) => systemClock().setTimer(0, fire) },
      runtimeOf: async () => runtimes.pop() ?? Promise.reject(new SwarmdError('NOT_FOUND', 'it is gone')),
      canRestart: () => true,
    });
    const [taskId, sent] = [makeTask().id, []];
    const stream = Object.assign([[{ taskId }]], { write: async (message) => void sent.push(message) });
    const context = { connection: { peer: { role: 'manager' } }, signal: soon() };
    const selection = { follow: true, tail: null, sinceMs: null, streams: ['stdout'] };
    await streams['worker.logs'](selection, stream, context);
    assert.deepEqual(sent, [{ kind: 'end', taskId, error: expected }]);
  });
