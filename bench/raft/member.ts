/**
 * One member of the benchmark cluster: a key-value store on swarmd's consensus thread, as the daemon runs it, with its
 * log in LevelDB and its peers and clients on swarmd's RPC (mutual TLS). run.ts starts it with its settings as JSON in
 * the first argument.
 */
import { join } from 'node:path';
import { systemClock } from '../../src/base/clock.ts';
import { createLogger } from '../../src/base/log.ts';
import { ConsensusThread } from '../../src/raft/thread/thread.ts';
import { ENDPOINT_METHOD, RAFT_METHOD } from '../../src/raft/thread/peer-links.ts';
import type { RaftMember } from '../../src/raft/types.ts';
import { RpcServer } from '../../src/rpc/server.ts';
import type { RpcHandlers } from '../../src/rpc/types.ts';
import type { MemberSettings } from './settings.ts';

const settings = JSON.parse(process.argv[2] ?? '{}') as MemberSettings;
const clock = systemClock();
const log = createLogger({
  level: 'warn',
  format: 'text',
  write: (line) => console.error(line),
  nowMs: () => clock.nowMs(),
});
const forever = new AbortController().signal;

/** Entry: key length (1 byte), key, value. The state keeps values as they came. */
const values = new Map<string, Uint8Array>();
const decoder = new TextDecoder();

function apply(_index: number, data: Uint8Array): null {
  const keyLength = data[0] as number;
  values.set(decoder.decode(data.subarray(1, 1 + keyLength)), data.subarray(1 + keyLength));
  return null;
}

function snapshot(): Uint8Array[] {
  let bytes = 0;
  for (const [key, value] of values) bytes += 5 + key.length + value.length;
  const all = Buffer.allocUnsafeSlow(bytes);
  let at = 0;
  for (const [key, value] of values) {
    all[at] = key.length;
    all.writeUInt32BE(value.length, at + 1);
    all.write(key, at + 5, 'latin1');
    at += 5 + key.length;
    all.set(value, at);
    at += value.length;
  }
  return [all];
}

function restore(data: Uint8Array): void {
  values.clear();
  const all = Buffer.from(data.buffer, data.byteOffset, data.byteLength);
  for (let at = 0; at < all.length;) {
    const keyEnd = at + 5 + (all[at] as number);
    const end = keyEnd + all.readUInt32BE(at + 1);
    values.set(all.toString('latin1', at + 5, keyEnd), all.subarray(keyEnd, end));
    at = end;
  }
}

// Like the daemon, listen first and serve consensus once it is running.
const handlers: RpcHandlers = { calls: {}, streams: {}, notifications: {} };
const server = await RpcServer.listen({
  host: '127.0.0.1',
  port: settings.port,
  credentials: settings.credentials,
  clock,
  log,
  handlers,
});
const thread = await ConsensusThread.open(
  {
    directory: join(settings.directory, 'raft'),
    options: {
      memberId: settings.self.id,
      ...(settings.bootstrap ? { bootstrap: settings.self } : { join: true }),
      tickMs: settings.tickMs,
      electionTicks: settings.electionTicks,
    },
    host: '127.0.0.1',
    ports: [0],
    credentials: settings.credentials,
  },
  {
    stateMachine: { apply, snapshot, restore },
    onStatus: () => {},
    onFatal: (error) => {
      console.error(error);
      process.exit(1);
    },
  },
  log,
);
const { node } = thread;
const served: RpcHandlers = {
  calls: {
    put: async (params) => {
      const outcome = await node.propose(params as Uint8Array, forever);
      return outcome.kind === 'committed' ? 1 : `${outcome.kind}: ${outcome.reason}`;
    },
    get: async (params) => {
      await node.readIndex(forever);
      return values.get(params as string) ?? null;
    },
    [ENDPOINT_METHOD]: async () => ({ port: thread.port }),
    status: async () => ({ ...node.status(), keys: values.size, rss: process.memoryUsage().rss }),
    add: async (params) => {
      await node.addMember(params as RaftMember, AbortSignal.timeout(60_000));
      return null;
    },
    remove: async (params) => {
      await node.removeMember(params as number, AbortSignal.timeout(10_000));
      return null;
    },
  },
  streams: {},
  notifications: { [RAFT_METHOD]: (data) => node.receive(data) },
};
Object.assign(handlers.calls, served.calls);
Object.assign(handlers.notifications, served.notifications);
process.on('SIGTERM', () => {
  void node
    .transferLeadership(null, AbortSignal.timeout(2_000))
    .catch(() => {})
    .then(() => Promise.all([node.stop(), server.close()]))
    .then(() => process.exit(0));
});
console.log('ready');
