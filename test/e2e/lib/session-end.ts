/**
 * One end of a worker's session as a program: `session-end.ts leader|worker|idler HOST CREDENTIALS-FILE`.
 *
 * The leader is a dispatcher over an in-memory log that asks for a heartbeat every eighth period, as with a thousand
 * nodes; HOST is where it listens. Both ends print their events as JSON lines. An idler only holds a connection, which
 * TCP keepalive monitors.
 */
import { readFileSync } from 'node:fs';
import { systemClock } from '../../../src/base/clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { systemRandom } from '../../../src/base/random.ts';
import { DispatcherServer } from '../../../src/manager/cluster/dispatcher/server.ts';
import { connect } from '../../../src/rpc/client.ts';
import { RpcServer } from '../../../src/rpc/server.ts';
import type { RpcHandlers, ServerCredentials } from '../../../src/rpc/types.ts';
import { tcpKeepaliveLimits } from '../../../src/rpc/tcp-keepalive.ts';
import { openKeepalive } from '../../../src/rpc/keepalive-connection.ts';
import { ManagerLink } from '../../../src/worker/connection/manager-link.ts';
import { aCluster, aNode } from '../../support/fixtures/builders.ts';
import { MemoryLog } from '../../support/fixtures/manager.ts';
import { plainDescription } from '../../support/fixtures/worker.ts';

const PORT = 2377;
const [, , end, host = '', file = ''] = process.argv;
const credentials = JSON.parse(readFileSync(file, 'utf8')) as ServerCredentials;
const [clock, random, log] = [systemClock(), systemRandom(), silentLogger];

/** `atMs` is the machine's time, the same for both ends. */
function tell(what: string, fields: object = {}): void {
  process.stdout.write(`${JSON.stringify({ what, atMs: Date.now(), ...fields })}\n`);
}

async function lead(): Promise<void> {
  const state = new MemoryLog();
  state.apply([
    { kind: 'create', table: 'cluster', object: aCluster() },
    { kind: 'create', table: 'node', object: aNode('w1') },
  ]);
  const dependencies = { store: state.store, proposer: state, clock, random, log };
  const dispatcher = new DispatcherServer({ ...dependencies, heartbeatsPerSecond: 1 / 8 });
  state.onApplied = (changes) => {
    dispatcher.changed(changes);
    tell(state.store.get('node', 'w1')?.status.state ?? 'gone');
  };
  const handlers: RpcHandlers = {
    calls: {
      'dispatcher.heartbeat': async (params, context) => {
        const answer = dispatcher.heartbeat(params, context);
        tell('heartbeat', { nextMs: answer.nextMs });
        return await Promise.resolve(answer);
      },
    },
    streams: {
      'dispatcher.session': (params, stream, context) => dispatcher.session(params, stream, context),
    },
    notifications: {},
  };
  const onKeepalive: typeof dispatcher.acceptKeepalive = (token, watch) => {
    const answer = (): boolean => {
      const isAsked = watch.echoPings?.() ?? false;
      if (isAsked) tell('heartbeat', { isShort: true, nextMs: 8_000 });
      return isAsked;
    };
    const isTaken = dispatcher.acceptKeepalive(
      token,
      watch.echoPings === undefined ? watch : { ...watch, echoPings: answer },
    );
    tell('watched');
    void watch.lost.then((silentMs) => tell('unwatched', { silentMs }));
    return isTaken;
  };
  await RpcServer.listen({ host, port: PORT, credentials, handlers, clock, log, onKeepalive });
  tell('listens');
}

function work(): void {
  const link = new ManagerLink(
    {
      connect: (_address, handlers, signal) =>
        connect({
          host,
          port: PORT,
          credentials: { kind: 'node', ...credentials },
          handlers,
          clock,
          log,
          signal,
        }),
      openKeepalive: (address, token, signal) => openKeepalive(address, token, clock, signal),
      handlers: { calls: {}, streams: {}, notifications: {} },
      clock,
      random,
      log,
      nodeAddress: '',
      rpcAddress: '',
      description: () => plainDescription,
      onMessage: () => Promise.resolve(),
      nextReport: () => [],
      onAcknowledged: () => {},
      onPartitioned: () => tell('cut off'),
    },
    [`${host}:${PORT}`],
  );
  link.start();
}

async function idle(): Promise<void> {
  const limits = { ...tcpKeepaliveLimits(), pingIntervalMs: 3_600_000 };
  const handlers = { calls: {}, streams: {}, notifications: {} };
  const { signal } = new AbortController();
  const node = { kind: 'node', ...credentials } as const;
  const connection = await connect({
    host,
    port: PORT,
    credentials: node,
    handlers,
    clock,
    log,
    signal,
    limits,
  });
  tell('connected');
  await connection.closed;
  tell('closed');
}

if (end === 'leader') await lead();
else if (end === 'idler') await idle();
else work();
