/**
 * The entry point of a manager's consensus thread: the Raft driver, its log and its peer connections. It has its own
 * event loop and heap, so that nothing the daemon does can delay a heartbeat. It exits after a `stop` message.
 */
import { readlinkSync } from 'node:fs';
import { setPriority } from 'node:os';
import { parentPort, workerData } from 'node:worker_threads';
import { systemClock } from '../../base/clock.ts';
import { assert } from '../../base/assert.ts';
import { errorMessage, SwarmdError, toSwarmdError } from '../../base/errors.ts';
import type { LogFields, Logger, LogLevel } from '../../base/log.ts';
import { systemRandom } from '../../base/random.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import { RaftDriver } from '../driver.ts';
import { LevelStorage } from '../storage/level-storage.ts';
import { MessageBatch, packError, transferList, unpackMessages } from '../transport/thread-port.ts';
import type { FromDriver, ToDriver } from '../transport/thread-messages.ts';
import type { LogKeys } from '../storage/encryption.ts';
import { RpcServer } from '../../rpc/server.ts';
import type { PeerIdentity, RpcHandlers } from '../../rpc/types.ts';
import { tcpKeepaliveLimits } from '../../rpc/tcp-keepalive.ts';
import { shrinkAfter, THREAD_COLLECTION_MS } from '../../system/trim-memory.ts';
import { steadyClock } from '../../system/steady-clock.ts';
import type { ConsensusSettings, FromConsensus, ToConsensus } from './messages.ts';
import { PeerLinks, RAFT_METHOD } from './peer-links.ts';

/** The thread's nice value, so that heartbeats go first on a busy machine. */
const NICE = -10;

const clock = steadyClock(systemClock(), (workerData as ConsensusSettings).steady);

/** Tries to raise the thread's priority, which needs root and /proc/thread-self. */
function raisePriority(log: Logger): void {
  try {
    const thread = Number(readlinkSync('/proc/thread-self').split('/').at(-1));
    setPriority(thread, NICE);
  } catch (error) {
    log.debug('consensus thread runs at normal priority', { error: errorMessage(error) });
  }
}

function forwardingLogger(post: (message: FromConsensus) => void, base: LogFields = {}): Logger {
  const write = (level: LogLevel, message: string, fields: LogFields = {}): void => {
    const plain = Object.entries({ ...base, ...fields }).map(([key, value]) => [
      key,
      value instanceof Error ? value.message : value,
    ]);
    post({ kind: 'log', level, message, fields: Object.fromEntries(plain) as LogFields });
  };
  return {
    debug: (message, fields) => write('debug', message, fields),
    info: (message, fields) => write('info', message, fields),
    warn: (message, fields) => write('warn', message, fields),
    error: (message, fields) => write('error', message, fields),
    child: (fields) => forwardingLogger(post, { ...base, ...fields }),
  };
}

/** Listens on the first port that is free. */
async function listenForPeers(
  settings: ConsensusSettings,
  handlers: RpcHandlers,
  admit: (peer: PeerIdentity) => Result<PeerIdentity>,
  log: Logger,
): Promise<RpcServer> {
  const { host, credentials } = settings;
  for (const port of settings.ports) {
    try {
      return await RpcServer.listen({
        host,
        port,
        credentials,
        clock,
        log,
        handlers,
        admit,
        limits: tcpKeepaliveLimits(),
      });
    } catch (error) {
      if (!(error instanceof SwarmdError) || error.code !== 'PORT_IN_USE') throw error;
    }
  }
  throw new SwarmdError('PORT_IN_USE', `no free Raft port on ${host}`);
}

async function run(settings: ConsensusSettings, post: (message: FromConsensus) => void): Promise<void> {
  assert(parentPort !== null, 'consensus runs in a thread of its own');
  const port = parentPort;
  const log = forwardingLogger(post);
  raisePriority(log);
  const random = systemRandom();
  let { credentials } = settings;
  const blocked = new Set<string>();
  let driver: RaftDriver | null = null;
  let storage: LevelStorage | null = null;
  const early: ToDriver[] = [];
  const take = (message: ToDriver): void => {
    if (driver === null) early.push(message);
    else driver.take(message);
  };
  const links = new PeerLinks({
    credentials: () => ({ kind: 'node', ...credentials, expectRole: 'manager' }),
    clock,
    random,
    log,
    onEnded: (memberId) => take({ kind: 'ended', memberId }),
  });
  const server = await listenForPeers(
    settings,
    {
      calls: {},
      streams: {},
      notifications: {
        [RAFT_METHOD]: (frame, { connection: { peer } }) => {
          const isInvited = peer?.role === 'manager' && !blocked.has(peer.nodeId);
          take(isInvited ? { kind: 'frame', frame } : { kind: 'uninvited' });
        },
      },
    },
    (peer) => {
      if (blocked.has(peer.nodeId)) return refuse('this node was removed from the cluster');
      links.peerConnected(peer.nodeId);
      return ok(peer);
    },
    log,
  );
  const close = async (): Promise<void> => {
    await Promise.all([links.close(), server.close()]);
  };
  const batch = new MessageBatch((packed) =>
    port.postMessage({ kind: 'raft', packed } satisfies FromConsensus, transferList(packed)),
  );
  const emit = (message: FromDriver): void => {
    if (message.kind === 'status') {
      const others = message.status.reach.filter((member) => member.id !== settings.options.memberId);
      links.connect(others);
    }
    if (message.kind === 'stopped') void end(message);
    else batch.post(message);
  };
  const end = async (last: FromDriver): Promise<void> => {
    await close();
    batch.post(last);
    // The batch is sent at the end of this event loop iteration. Closing the port then lets the thread exit.
    setImmediate(() => port.close());
  };
  const seal = (keys: LogKeys): void => {
    storage?.setKeys(keys).then(
      () => log.info(keys.isSealing ? 'the log is encrypted' : 'the log is no longer encrypted'),
      // If the disk is failing, the next log write stops the member.
      (error: unknown) => log.error('failed to encrypt the log', { error: errorMessage(error) }),
    );
  };
  port.on('message', (message: ToConsensus) => {
    if (message.kind === 'raft') {
      for (const each of unpackMessages<ToDriver>(message.packed)) take(each);
    } else if (message.kind === 'credentials') {
      credentials = message.credentials;
      server.setCredentials(credentials);
      links.renew();
    } else if (message.kind === 'keys') {
      seal(message.keys);
    } else {
      blocked.clear();
      for (const nodeId of message.nodeIds) blocked.add(nodeId);
      for (const connection of server.connections()) {
        if (connection.peer !== null && blocked.has(connection.peer.nodeId))
          connection.close('this node was removed from the cluster');
      }
    }
  });
  try {
    storage = await LevelStorage.open(settings.directory, settings.keys);
    driver = await RaftDriver.open(
      { ...settings.options, storage },
      { transport: links, clock, random, log, emit },
    );
  } catch (error) {
    await close();
    throw error;
  }
  for (const message of early) driver.take(message);
  // The previous run may have stopped partway through encrypting the log.
  if (settings.keys?.isSealing === true) seal(settings.keys);
  post({ kind: 'opened', port: server.address.port });
  shrinkAfter(THREAD_COLLECTION_MS);
}

const post = (message: FromConsensus): void => parentPort?.postMessage(message);
run(workerData as ConsensusSettings, post).catch((error: unknown) => {
  post({ kind: 'not-opened', error: packError(error instanceof Error ? error : toSwarmdError(error)) });
  parentPort?.close();
});
