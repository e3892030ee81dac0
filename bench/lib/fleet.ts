/**
 * A large cluster on one machine. The three managers are separate daemons. The workers are the product's own
 * `ManagerLink`s, all in this process: they hold sessions, send heartbeats and receive tasks, but run none.
 */
import { hostname } from 'node:os';
import { sleep, systemClock } from '../../src/base/clock.ts';
import { SwarmdError } from '../../src/base/errors.ts';
import { silentLogger } from '../../src/base/log.ts';
import { systemRandom } from '../../src/base/random.ts';
import type { TaskId } from '../../src/model/ids.ts';
import type { NodeDescription, Task, TaskStatus } from '../../src/model/objects.ts';
import type { JoinResponse, JoinRequest, SessionMessage } from '../../src/model/session/messages.ts';
import { parseJoinToken } from '../../src/pki/join-token.ts';
import { generatePrivateKey } from '../../src/pki/key-pair.ts';
import { createSigningRequest } from '../../src/pki/signing-request.ts';
import { connect } from '../../src/rpc/client.ts';
import type { ClientCredentials, RpcHandlers } from '../../src/rpc/types.ts';
import { openKeepalive } from '../../src/rpc/keepalive-connection.ts';
import { ManagerLink } from '../../src/worker/connection/manager-link.ts';
import type { Daemon } from '../../test/e2e/lib/daemon.ts';
import { addressOf, LocalCluster } from '../../test/integration/lib/cluster.ts';

/** A session message with assignments. */
type Assignments = Extract<SessionMessage, { kind: 'assignments' }>;

/** Workers that join at once. */
const JOINS_MAX = 20;
/** Longest wait for tasks, milliseconds. */
const DELIVERY_MS_MAX = 120_000;
const clock = systemClock();
const forever = new AbortController();

export interface Managers {
  readonly cluster: LocalCluster;
  readonly leader: Daemon;
  readonly followers: readonly [Daemon, Daemon];
}

/** Three managers that take no tasks. `flags` are the leader's. */
export function startManagers(...flags: string[]): Promise<Managers> {
  return startManagersIn(new LocalCluster(), flags);
}

export async function startManagersIn(
  cluster: LocalCluster,
  flags: readonly string[] = [],
): Promise<Managers> {
  const leader = await cluster.init('m1', ...flags);
  const followers = [
    await cluster.join('m2', leader, 'manager'),
    await cluster.join('m3', leader, 'manager'),
  ] as const;
  for (const { id } of await leader.call('node.list', {})) await drain(leader, id);
  return { cluster, leader, followers };
}

/** Observers of the workers, and how the workers treat their tasks. */
export interface WorkerOptions {
  readonly onSession?: (nodeId: string) => void;
  readonly onAssignments?: (message: Assignments, nodeId: string) => void;
  /** The workers report a new task as running at once. */
  readonly pretends?: boolean;
  /** The tasks that such workers report as failed instead. */
  readonly fails?: (task: Task) => boolean;
  /** The calls of the leader that the workers answer. */
  readonly calls?: RpcHandlers['calls'];
}

/** Resolves once all workers have joined and have their sessions. */
export async function startWorkers(
  leader: Daemon,
  count: number,
  options: WorkerOptions = {},
): Promise<ManagerLink[]> {
  const { worker } = await leader.call('cluster.tokens', { rotate: null });
  const [host = '', port = ''] = (await addressOf(leader)).split(':');
  const links: ManagerLink[] = [];
  const start = (): Promise<ManagerLink> => startWorker(worker, host, Number(port), options);
  while (links.length < count) {
    const length = Math.min(JOINS_MAX, count - links.length);
    links.push(...(await Promise.all(Array.from({ length }, start))));
  }
  return links;
}

/** Resolves once every worker has received the new period, with its next heartbeat response. */
export async function setHeartbeat(leader: Daemon, heartbeatMs: number): Promise<void> {
  const { meta, spec } = await leader.call('cluster.inspect', {});
  await leader.call('cluster.update', { version: meta.version, spec: { ...spec, heartbeatMs } });
  await sleep(clock, 12 * spec.heartbeatMs, forever.signal);
}

/** The tasks that have reached their nodes and should run there. */
export class Deliveries {
  readonly #ids = new Set<string>();
  #onChange = (): void => {};

  get count(): number {
    return this.#ids.size;
  }

  readonly take = ({ put, remove }: Assignments): void => {
    for (const item of put) if (item.kind === 'task' && !isUnwanted(item.value)) this.#ids.add(item.id);
    for (const { kind, id } of remove) if (kind === 'task') this.#ids.delete(id);
    this.#onChange();
  };

  /** Resolves when there are `count` of them. */
  async until(count: number): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const timer = clock.setTimer(DELIVERY_MS_MAX, () =>
      reject(new Error(`${this.count} tasks instead of ${count} after ${DELIVERY_MS_MAX} ms`)),
    );
    this.#onChange = () => {
      if (this.count === count) resolve();
    };
    this.#onChange();
    await promise;
    timer.cancel();
  }
}

/** Whether the task should stop. Workers report at once that it has. */
function isUnwanted({ desiredState }: Task): boolean {
  return desiredState === 'shutdown' || desiredState === 'remove';
}

const statusOf = (state: TaskStatus['state'], error = ''): TaskStatus => ({
  state,
  at: clock.nowMs(),
  message: '',
  error,
});

/** Joins as a worker and keeps a session open. */
async function startWorker(
  token: string,
  host: string,
  port: number,
  { onSession, onAssignments, pretends = false, fails, calls = {} }: WorkerOptions,
): Promise<ManagerLink> {
  const parsed = parseJoinToken(token);
  if (!parsed.ok) throw new Error('the join token cannot be read');
  const keyPem = await generatePrivateKey();
  const request: JoinRequest = {
    token,
    csrPem: await createSigningRequest(keyPem),
    address: '127.0.0.1',
    port: 1,
    hostname: hostname(),
  };
  const handlers = { calls, streams: {}, notifications: {} };
  const open = (credentials: ClientCredentials, at = port): ReturnType<typeof connect> =>
    connect({
      host,
      port: at,
      credentials,
      handlers,
      clock,
      log: silentLogger,
      signal: forever.signal,
      connectTimeoutMs: 60_000,
    });
  const joining = await open({ kind: 'pinned-root', digest: parsed.value.digest });
  const answer = (await joining.call('node.join', request, { signal: forever.signal })) as JoinResponse;
  joining.close('joined');
  const { rootPem, certificatePem } = answer;
  const description: NodeDescription = {
    hostname: answer.nodeId,
    platform: { os: 'linux', architecture: 'x86_64' },
    resources: { nanoCpus: 64e9, memoryBytes: 256 * 1024 ** 3, generic: {} },
    runtimes: ['docker'],
    engineVersion: '28.0.0',
    engineLabels: {},
    plugins: [],
    swarmdVersion: '0',
    networkRung: 'host-ports',
  };
  const reports = new Map<TaskId, TaskStatus>();
  return await new Promise((resolve) => {
    const link = new ManagerLink(
      {
        connect: (address) =>
          open({ kind: 'node', rootPem, certificatePem, keyPem }, Number(address.split(':')[1])),
        openKeepalive: (address, secret, signal) => openKeepalive(address, secret, clock, signal),
        handlers,
        clock,
        random: systemRandom(),
        log: silentLogger,
        nodeAddress: '127.0.0.1',
        rpcAddress: '',
        description: () => description,
        onMessage: (message) => {
          if (message.kind === 'welcome') {
            resolve(link);
            onSession?.(answer.nodeId);
          }
          if ('managers' in message) link.setAddresses(message.managers.map(({ address }) => address));
          if (message.kind !== 'assignments') return Promise.resolve();
          for (const item of message.put) {
            if (item.kind !== 'task') continue;
            if (isUnwanted(item.value)) reports.set(item.id, statusOf('shutdown'));
            else if (
              pretends &&
              item.value.desiredState === 'running' &&
              item.value.status.state === 'assigned'
            )
              reports.set(
                item.id,
                fails?.(item.value) === true ? statusOf('failed', 'exit code 1') : statusOf('running'),
              );
          }
          onAssignments?.(message, answer.nodeId);
          if (reports.size > 0) link.reportSoon();
          return Promise.resolve();
        },
        nextReport: () => [...reports].map(([taskId, status]) => ({ taskId, status })),
        onAcknowledged: (updates) => {
          for (const { taskId, status } of updates)
            if (reports.get(taskId) === status) reports.delete(taskId);
        },
        onPartitioned: () => {},
      },
      [`${host}:${port}`],
    );
    link.start();
  });
}

/** Keeps tasks away from a manager. It has only just joined, so its node may change under the request. */
async function drain(leader: Daemon, id: string): Promise<void> {
  for (;;) {
    const { meta, spec } = await leader.call('node.inspect', { ref: id });
    try {
      await leader.call('node.update', {
        ref: id,
        version: meta.version,
        spec: { ...spec, availability: 'drain' },
      });
      return;
    } catch (error) {
      if (!(error instanceof SwarmdError) || error.code !== 'CONFLICT') throw error;
    }
  }
}
