/** Reverse connections: opened on demand, kept while in use, and reopened when half-open. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../../../src/base/errors.ts';
import {
  LINK_IDLE_MS,
  ReverseConnections,
} from '../../../../../src/manager/api/streams/reverse-connections.ts';
import type { TaskId } from '../../../../../src/model/ids.ts';
import type { ChannelRequest } from '../../../../../src/model/task-io.ts';
import type { RpcConnection, RpcContext, RpcStream } from '../../../../../src/rpc/types.ts';
import { ReverseDialer } from '../../../../../src/worker/connection/reverse-dialer.ts';
import { aContext } from '../../../../support/fixtures/manager.ts';

const request: ChannelRequest = { taskId: 'task' as TaskId, purpose: { kind: 'dial', port: 80 } };
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** A connection of worker `w1` on which streams end when the test says so. */
class FakeConnection {
  readonly ends: (() => void)[] = [];
  isClosed = false;
  pingTimeoutMs = 0;
  readonly closed: Promise<string>;
  #close: (reason: string) => void = () => {};

  constructor() {
    this.closed = new Promise((resolve) => (this.#close = resolve));
  }

  get asRpc(): RpcConnection {
    return {
      id: 1,
      peer: { nodeId: 'w1', role: 'worker', clusterId: 'c' },
      remoteAddress: 'w:1',
      call: () => Promise.resolve(null),
      openStream: () => {
        const { promise: closed, resolve } = Promise.withResolvers<void>();
        this.ends.push(resolve);
        return { closed } as unknown as RpcStream;
      },
      notify: () => true,
      notifyNow: () => {},
      allowSilence: () => {},
      setPingTimeout: (ms) => void (this.pingTimeoutMs = ms),
      close: (reason) => {
        this.isClosed = true;
        this.#close(reason);
      },
      closed: this.closed,
    };
  }

  get context(): RpcContext {
    return aContext(this.asRpc);
  }
}

describe("a manager's connections from workers", () => {
  const signal = new AbortController().signal;

  it('stay while a channel uses them, and a while longer for the next', async () => {
    const clock = new ManualClock();
    const links = new ReverseConnections(clock);
    const connection = new FakeConnection();
    await links.accept(connection.context);
    const summon = () => Promise.resolve({ nodeId: 'w1', request });
    await links.open(summon, signal);
    await links.open(summon, signal);
    clock.advance(LINK_IDLE_MS);
    connection.ends[0]?.();
    await turn();
    clock.advance(LINK_IDLE_MS);
    assert.equal(connection.isClosed, false);
    connection.ends[1]?.();
    await turn();
    clock.advance(LINK_IDLE_MS - 1);
    assert.equal(connection.isClosed, false);
    clock.advance(1);
    assert.equal(connection.isClosed, true);
  });

  it('are not closed under a channel that is being opened', async () => {
    const clock = new ManualClock();
    const links = new ReverseConnections(clock);
    const connection = new FakeConnection();
    await links.accept(connection.context);
    const told = Promise.withResolvers<{ nodeId: string; request: ChannelRequest }>();
    const opening = links.open(() => told.promise, signal);
    clock.advance(LINK_IDLE_MS);
    told.resolve({ nodeId: 'w1', request });
    await opening;
    assert.equal(connection.isClosed, false);
  });

  it('are requested again if the worker believes in one that is gone', async () => {
    const links = new ReverseConnections(new ManualClock());
    const asked: boolean[] = [];
    await links.open(async (isNew) => {
      asked.push(isNew);
      if (isNew) await links.accept(new FakeConnection().context);
      return { nodeId: 'w1', request };
    }, signal);
    assert.deepEqual(asked, [false, true]);
    const never = links.open(() => Promise.resolve({ nodeId: 'w2', request }), signal);
    await assert.rejects(never, { code: 'UNAVAILABLE' });
  });
});

describe("a worker's connections to managers", () => {
  const handlers = () => ({ calls: {}, streams: {}, notifications: {} });

  it('are opened once, until they close or the manager has lost them', async () => {
    const made: FakeConnection[] = [];
    const connect = (): Promise<RpcConnection> => {
      made.push(new FakeConnection());
      return Promise.resolve((made.at(-1) as FakeConnection).asRpc);
    };
    const visits = new ReverseDialer({ connect, handlers, hostname: 'h' });
    const visit = (isNew: boolean) => visits.connectBack({ address: 'm:1', isNew });
    await Promise.all([visit(false), visit(false)]);
    assert.equal(made.length, 1);
    await visit(true);
    assert.equal(made.length, 2);
    made[1]?.asRpc.close('');
    await turn();
    await visit(false);
    assert.equal(made.length, 3);
    await visits.stop();
    assert.equal(made[2]?.isClosed, true);
  });

  it('that fail name both ends, and are retried', async () => {
    let tries = 0;
    const connect = (): Promise<RpcConnection> => {
      tries += 1;
      return Promise.reject(new SwarmdError('UNAVAILABLE', 'no route'));
    };
    const visits = new ReverseDialer({ connect, handlers, hostname: 'h' });
    for (let i = 0; i < 2; i++) {
      await assert.rejects(visits.connectBack({ address: 'm:1', isNew: false }), {
        code: 'FAILED_PRECONDITION',
        message: /node h cannot connect to the manager at m:1, .* no route$/,
      });
    }
    assert.equal(tries, 2);
  });
});

it('both ends let a reverse connection be silent for a minute', async () => {
  const [accepted, dialed] = [new FakeConnection(), new FakeConnection()];
  await new ReverseConnections(new ManualClock()).accept({ connection: accepted.asRpc });
  await new ReverseDialer({
    connect: async () => dialed.asRpc,
    handlers: () => ({}),
    hostname: 'w1',
  }).connectBack({ address: 'm:1', isNew: false });
  assert.deepEqual([accepted.pingTimeoutMs, dialed.pingTimeoutMs], [60_000, 60_000]);
});
