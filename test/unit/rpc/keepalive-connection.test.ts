import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectTcp } from 'node:net';
import { afterEach, before, describe, it } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { createRpcCounters } from '../../../src/rpc/counters.ts';
import { defaultServerLimits } from '../../../src/rpc/limits.ts';
import type { RpcServer } from '../../../src/rpc/server.ts';
import type { ServerCredentials, KeepaliveConnection } from '../../../src/rpc/types.ts';
import {
  openKeepalive,
  KEEPALIVE_SILENCE_MS,
  keepaliveTokenOf,
} from '../../../src/rpc/keepalive-connection.ts';
import { waitFor } from '../../support/wait.ts';
import { asNode, createCluster, soon, TestNet } from './cluster.ts';

describe('keepalive connections', () => {
  let credentials: ServerCredentials;
  let net = new TestNet();

  before(async () => {
    credentials = await (await createCluster('cluster1')).issue('m1', 'manager');
  });
  afterEach(async () => {
    await net.stop();
    net = new TestNet();
  });

  const open = ({ address }: RpcServer, token: string): Promise<KeepaliveConnection> =>
    openKeepalive(`${address.host}:${address.port}`, token, systemClock(), soon());

  /** A server that knows one token; `taken` resolves with the keepalive connection opened with it. */
  async function aServer() {
    const { promise: taken, resolve } = Promise.withResolvers<KeepaliveConnection>();
    const onKeepalive = (token: string, watch: KeepaliveConnection): boolean => {
      if (token === 'n1.secret') resolve(watch);
      return token === 'n1.secret';
    };
    const counters = createRpcCounters();
    const serverLimits = { ...defaultServerLimits, handshakeTimeoutMs: 200, unauthenticatedMax: 1 };
    const server = await net.listen(credentials, { onKeepalive, counters, serverLimits });
    return { server, taken, counters };
  }

  it('share the RPC port, outlive the handshake timeout, and close at both ends', async () => {
    const { server, taken, counters } = await aServer();
    const near = await open(server, 'n1.secret');
    const far = await taken;
    const connection = await net.connect(server, asNode(credentials));
    const state = await Promise.race([near.lost, new Promise((resolve) => setTimeout(resolve, 400, 'open'))]);
    assert.equal(state, 'open');
    near.close();
    assert.equal(await far.lost, 0, 'its machine was there to say so');
    assert.equal(connection.peer?.nodeId, 'm1');
    assert.equal(counters.clientsRefused, 0);
  });

  it('end with the server', async () => {
    const { server, taken } = await aServer();
    const near = await open(server, 'n1.secret');
    await taken;
    await server.close();
    assert.equal(await near.lost, 0);
  });

  it('are refused with an unknown token, and by a server that accepts none', async () => {
    const { server, counters } = await aServer();
    await (await open(server, 'n1.other')).lost;
    assert.equal(counters.clientsRefused, 1);
    await (await open(await net.listen(credentials), 'n1.secret')).lost;
  });

  it('echo pings when polled, without a ping waking the accepting process', async () => {
    const { server, taken } = await aServer();
    const near = await open(server, 'n1.secret');
    const { echoPings: answer } = await taken;
    assert.ok(near.ping !== undefined && answer !== undefined);
    assert.equal(answer(), false);
    for (let round = 0; round < 300; round++) {
      const answered = near.ping();
      await waitFor('the question', () => answer());
      await answered;
    }
    const late = near.ping();
    const latest = near.ping();
    await waitFor('both questions', () => answer());
    await latest;
    assert.equal(await Promise.race([late, new Promise((resolve) => setImmediate(resolve, 'none'))]), 'none');
    near.close();
    await (await taken).lost;
    assert.equal(answer(), false);
  });

  it('cannot be used to send anything else', async () => {
    const { server, taken } = await aServer();
    const socket = connectTcp(server.address);
    socket.on('error', () => {});
    socket.write('swarmd-watch/1 n1.secret\n');
    const far = await taken;
    socket.write('more than anybody asks'.repeat(10));
    await Promise.all([far.lost, once(socket, 'close')]);
  });

  it('report why they cannot be opened', async () => {
    const { server } = await aServer();
    await server.close();
    await assert.rejects(open(server, 'n1.secret'), { code: 'UNAVAILABLE' });
    const signal = AbortSignal.abort();
    await assert.rejects(openKeepalive('127.0.0.1:1', 'x', systemClock(), signal), { code: 'CANCELLED' });
    await assert.rejects(openKeepalive('nowhere:x', 'x', systemClock(), soon()), {
      code: 'INVALID_ARGUMENT',
    });
  });

  it('have a greeting that no TLS client sends', () => {
    assert.equal(keepaliveTokenOf(Buffer.from('swarmd-watch/1 n1.abc\n')), 'n1.abc');
    for (const other of ['', 'swarmd-watch/1 \n', 'swarmd-watch/1 a', 'swarmd-watch/2 a\n', '\x16\x03\x01'])
      assert.equal(keepaliveTokenOf(Buffer.from(other, 'latin1')), null);
    assert.equal(KEEPALIVE_SILENCE_MS, 2_000);
  });
});
