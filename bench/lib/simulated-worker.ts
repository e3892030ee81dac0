/**
 * One simulated worker: the product's own `ManagerLink` on real connections. It joins, holds a session, sends heartbeats
 * and receives tasks, but runs none.
 */
import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { systemClock } from '../../src/base/clock.ts';
import { SwarmdError } from '../../src/base/errors.ts';
import { SUPPORTED_FEATURE_LEVEL } from '../../src/base/feature-level.ts';
import { silentLogger } from '../../src/base/log.ts';
import { systemRandom } from '../../src/base/random.ts';
import type { TaskId } from '../../src/model/ids.ts';
import type { NodeDescription, Task, TaskStatus } from '../../src/model/objects.ts';
import type { JoinResponse, JoinRequest, SessionMessage } from '../../src/model/session/messages.ts';
import { parseJoinToken } from '../../src/pki/join-token.ts';
import { generatePrivateKey } from '../../src/pki/key-pair.ts';
import { createSigningRequest } from '../../src/pki/signing-request.ts';
import { connect } from '../../src/rpc/client.ts';
import type { ClientCredentials, Queueing, RpcConnection, RpcHandlers } from '../../src/rpc/types.ts';
import { openKeepalive } from '../../src/rpc/keepalive-connection.ts';
import { ManagerLink } from '../../src/worker/connection/manager-link.ts';
import { HeldItems } from './held-items.ts';
import { parseSharingLists } from './shared-lists.ts';

/** A session message with assignments. */
export type Assignments = Extract<SessionMessage, { kind: 'assignments' }>;

const JOIN_ATTEMPTS_MAX = 5;
const clock = systemClock();

/** Observers of the workers, and how the workers treat their tasks. */
export interface WorkerOptions {
  readonly onSession?: (nodeId: string) => void;
  readonly onAssignments?: (message: Assignments, nodeId: string) => void;
  /** The workers report a new task as running at once. */
  readonly pretends?: boolean;
  /** The workers keep their assignments, so that a new leader need not send them again, and share equal lists. */
  readonly resumes?: boolean;
  /** Such workers wait for this before they report. */
  readonly starts?: () => Promise<void>;
  /** The tasks that such workers report as failed instead. */
  readonly fails?: (task: Task) => boolean;
  /** What the worker with this index describes differently from the others. */
  readonly describe?: (index: number) => Partial<NodeDescription>;
  /** The calls of the leader that the workers answer. */
  readonly calls?: RpcHandlers['calls'];
}

/** Where and how a worker joins. */
export interface JoinTarget {
  readonly token: string;
  readonly host: string;
  readonly port: number;
}

/** Whether the task should stop. Workers report at once that it has. */
export function isUnwanted({ desiredState }: Task): boolean {
  return desiredState === 'shutdown' || desiredState === 'remove';
}

const statusOf = (state: TaskStatus['state'], error = ''): TaskStatus => ({
  state,
  at: clock.nowMs(),
  message: '',
  error,
});

/** The workers of a process share one key, which saves each a signing request. */
let sharedKey: ReturnType<typeof createKey> | undefined;

async function createKey(): Promise<{ keyPem: string; csrPem: string }> {
  const keyPem = await generatePrivateKey();
  return { keyPem, csrPem: await createSigningRequest(keyPem) };
}

/** Retries a join whose connection was lost. */
async function join(open: () => Promise<RpcConnection>, request: JoinRequest): Promise<JoinResponse> {
  for (let attempt = 1; ; attempt++) {
    try {
      const connection = await open();
      const answer = await connection.call('node.join', request, { signal: new AbortController().signal });
      connection.close('joined');
      return answer as JoinResponse;
    } catch (error) {
      const isLost = error instanceof SwarmdError && error.code === 'UNAVAILABLE';
      if (!isLost || attempt === JOIN_ATTEMPTS_MAX) throw error;
    }
  }
}

/** Joins as a worker and keeps a session open. */
export async function startWorker(
  { token, host, port }: JoinTarget,
  { onSession, onAssignments, pretends = false, resumes, fails, starts, describe, calls = {} }: WorkerOptions,
  index = 0,
): Promise<ManagerLink> {
  const parsed = parseJoinToken(token);
  if (!parsed.ok) throw new Error('the join token cannot be read');
  const { keyPem, csrPem } = await (sharedKey ??= createKey());
  const request: JoinRequest = {
    token,
    // The leader takes the same text for a retry of the same join.
    csrPem: `${csrPem}\n${randomUUID()}\n`,
    address: '127.0.0.1',
    port: 1,
    hostname: hostname(),
  };
  const handlers = { calls, streams: {}, notifications: {} };
  // One for each worker, because adding a listener takes as long as the signal has listeners.
  const forever = new AbortController().signal;
  const open = (credentials: ClientCredentials, at = port, queueing?: Queueing): ReturnType<typeof connect> =>
    connect({
      host,
      port: at,
      credentials,
      handlers,
      clock,
      log: silentLogger,
      // Many workers share this process, so a dial is late through no fault of the manager's.
      signal: forever,
      connectTimeoutMs: 60_000,
      queueing,
    });
  const answer = await join(() => open({ kind: 'pinned-root', digest: parsed.value.digest }), request);
  const { rootPem, certificatePem } = answer;
  const credentials = { kind: 'node', rootPem, certificatePem, keyPem } as const;
  const description: NodeDescription = {
    hostname: answer.nodeId,
    platform: { os: 'linux', architecture: 'x86_64' },
    resources: { nanoCpus: 64e9, memoryBytes: 256 * 1024 ** 3, generic: {} },
    runtimes: ['docker'],
    engineVersion: '28.0.0',
    engineLabels: {},
    plugins: [],
    swarmdVersion: '0',
    featureLevel: SUPPORTED_FEATURE_LEVEL,
    networkRung: 'host-ports',
    ...describe?.(index),
  };
  const reports = new Map<TaskId, TaskStatus>();
  const held = resumes === true ? new HeldItems() : null;
  return await new Promise((resolve) => {
    const link = new ManagerLink(
      {
        connect: (address, _handlers, _signal, queueing) =>
          open(credentials, Number(address.split(':')[1]), queueing),
        openKeepalive: (address, secret, signal) => openKeepalive(address, secret, clock, signal),
        handlers,
        clock,
        random: systemRandom(),
        log: silentLogger,
        nodeAddress: '127.0.0.1',
        rpcAddress: '',
        description: () => description,
        inventory: () => held?.inventory() ?? null,
        ...(held && { parseMessage: parseSharingLists }),
        onMessage: (message, claimed) => {
          if (message.kind === 'welcome') {
            resolve(link);
            onSession?.(answer.nodeId);
          }
          if ('managers' in message) link.setAddresses(message.managers.map(({ address }) => address));
          if (message.kind !== 'assignments') return Promise.resolve();
          held?.take(message, claimed);
          for (const item of message.put) {
            if (item.kind === 'prepull') reports.set(item.id, { ...statusOf('ready'), isPrepull: true });
            if (item.kind !== 'task') continue;
            if (isUnwanted(item.value)) reports.set(item.id, statusOf('shutdown'));
            else if (!pretends || !['assigned', 'ready'].includes(item.value.status.state)) continue;
            // An update stops a task only once its replacement is prepared.
            else if (item.value.desiredState === 'ready') reports.set(item.id, statusOf('ready'));
            else if (item.value.desiredState === 'running') {
              const start = (): void => {
                reports.set(
                  item.id,
                  fails?.(item.value) === true ? statusOf('failed', 'exit code 1') : statusOf('running'),
                );
                link.reportSoon();
              };
              if (starts === undefined) start();
              else void starts().then(start);
            }
          }
          onAssignments?.(message, answer.nodeId);
          if (reports.size > 0) link.reportSoon();
          return Promise.resolve();
        },
        nextReport: () => [...reports].map(([taskId, status]) => ({ taskId, status })),
        onAcknowledged: (updates) => {
          for (const { taskId, status } of updates) {
            held?.reported(taskId, status);
            if (reports.get(taskId) === status) reports.delete(taskId);
          }
        },
        onPartitioned: () => {},
      },
      [`${host}:${port}`],
    );
    link.start();
  });
}
