/**
 * An in-process one-manager cluster behind the real HTTP server. The state is in memory, and planners run on demand.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SUPPORTED_FEATURE_LEVEL } from '../../src/base/feature-level.ts';
import { silentLogger } from '../../src/base/log.ts';
import { seededRandom } from './fakes/seeded-random.ts';
import type { Denial, EngineRequest } from '../../src/http/access/gate.ts';
import { EventFeed } from '../../src/http/docker/event-feed.ts';
import { HttpServer } from '../../src/http/server.ts';
import { eventsOf } from '../../src/manager/api/events.ts';
import { isLeaderMethod, runMethod } from '../../src/manager/api/methods.ts';
import type { Repositories } from '../../src/manager/calls/repositories.ts';
import { initialActions } from '../../src/manager/cluster/initial-state.ts';
import { planners } from '../../src/manager/planning/planners.ts';
import { isForOwnContainers } from '../../src/manager/api/container-attachments.ts';
import { type Caller, LOCAL_ADMIN } from '../../src/model/access/caller.ts';
import type { InfoView, ServiceLogBatch } from '../../src/model/api.ts';
import { type ClusterId, newId, type NodeId } from '../../src/model/ids.ts';
import { createCertificateAuthority } from '../../src/pki/certificate-authority.ts';
import { SwarmdError } from '../../src/base/errors.ts';
import type { RpcConnection } from '../../src/rpc/types.ts';
import { aNode } from './fixtures/builders.ts';
import { apiContext, MemoryLog } from './fixtures/manager.ts';
import type { ProjectSource } from '../../src/http/docker/projects/container-router.ts';
import type { NodeNetworks } from '../../src/model/network/node-networks.ts';

export interface HttpAnswer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  /** Parsed where it is JSON, else the text. */
  readonly body: unknown;
}

export interface ApiNode {
  /** Whom the next requests come from; at first the local admin. */
  caller: Caller;
  /** The workers' connections, by node id; at first none. */
  readonly connections: Map<string, RpcConnection>;
  readonly denials: Denial[];
  /** The requests that the gate let through to the engine. */
  readonly passed: EngineRequest[];
  readonly socketPath: string;
  readonly nodeId: NodeId;
  readonly log: MemoryLog;
  /** The feed of the cluster's events. */
  readonly events: EventFeed;
  /** The lines that `service.logs` returns. */
  readonly logBatches: ServiceLogBatch[];
  /** Runs every planner until nothing changes. */
  plan(): void;
  send(method: string, path: string, body?: string | Buffer, type?: string): Promise<HttpAnswer>;
  close(): Promise<void>;
}

/** Starts the node. `engineHost`: a container engine, real or not. */
export async function startApiNode(
  options: {
    readonly engineHost?: string | null;
    readonly isWorker?: boolean;
    readonly projects?: ProjectSource;
    readonly networks?: () => NodeNetworks;
    readonly repositories?: Repositories;
  } = {},
): Promise<ApiNode> {
  const random = seededRandom(7);
  const log = new MemoryLog();
  log.nowMs = 1_800_000_000_000;
  const clusterId = newId<ClusterId>(random);
  const nodeId = newId<NodeId>(random);
  const authority = await createCertificateAuthority({ clusterId, nowMs: log.nowMs });
  const first = {
    clusterId,
    nodeId,
    raftId: 1,
    hostname: 'vm',
    address: '127.0.0.1',
    managerAddress: '127.0.0.1:2377',
    rootCertificatePem: authority.certificatePem,
    rootKeyPem: authority.privateKeyPem,
    labels: {},
    availability: 'active' as const,
    spec: {},
  };
  log.apply(initialActions(first, random));
  const [node] = log.store.all('node');
  if (node === undefined) throw new Error('the node is missing');
  const ready = {
    ...node,
    status: { ...node.status, state: 'ready' as const, message: '' },
    description: { ...aNode('vm').description, wireguardKey: 'key' },
  };
  log.apply([{ kind: 'update', table: 'node', object: ready, expect: node.meta.version }]);
  const member = { id: 1, nodeId, address: '127.0.0.1:2377', voter: true };
  const context = {
    ...apiContext(log, [member]),
    // A second generator could have the same seed, and repeat the ids above.
    random,
    ...(options.repositories && { repositories: options.repositories }),
    connectionOf: (id: NodeId) => api.connections.get(id) ?? null,
  };
  const logBatches: ServiceLogBatch[] = [];
  const info: InfoView = {
    nodeId,
    role: options.isWorker === true ? 'worker' : 'manager',
    clusterId,
    version: '0.1.0',
    dataDir: '/data',
    advertiseAddress: '127.0.0.1:2377',
    ...(options.isWorker === true
      ? {}
      : {
          raft: {
            role: 'leader',
            term: 1,
            leaderNodeId: nodeId,
            commitIndex: 9,
            appliedIndex: 9,
            members: 1,
          },
        }),
    featureLevel: { supported: SUPPORTED_FEATURE_LEVEL, cluster: SUPPORTED_FEATURE_LEVEL },
    refused: { connections: 0, violations: 0, frames: 0 },
    managers: [{ nodeId, address: '127.0.0.1:2377' }],
    dnsAddress: '',
  };
  const events = new EventFeed();
  log.onApplied = (changes) => events.publish(eventsOf(changes, log.nowMs));
  const directory = await mkdtemp(join(tmpdir(), 'swarmd-api-'));
  const socketPath = join(directory, 'swarmd.sock');
  const server = await HttpServer.listen({
    socketPath,
    engineHost: options.engineHost ?? null,
    ...(options.projects && { projects: options.projects }),
    ...(options.networks && { networks: options.networks }),
    events,
    log: silentLogger,
    callerOf: () => api.caller,
    observer: {
      denied: (denial) => api.denials.push(denial),
      passing: async (request) => void api.passed.push(request),
    },
    endpoint: {
      call: async (method, params, signal, caller) => {
        if (method === 'info') return info;
        if (method === 'whoami') return caller;
        if (options.isWorker === true && !isForOwnContainers(method))
          throw new SwarmdError('NOT_A_MANAGER', 'this node is a worker');
        if (!isLeaderMethod(method)) throw new SwarmdError('NOT_FOUND', `there is no API method ${method}`);
        return await runMethod({ ...context, caller }, method, params, signal);
      },
      serviceLogs: async function* () {
        yield* logBatches;
      },
      watch: async function* () {},
      subscribe: async function* () {},
      metrics: () => Promise.resolve(Buffer.from('')),
      openChannel: () => Promise.reject(new SwarmdError('NOT_FOUND', 'no task runs here')),
    },
  });
  const api: ApiNode = {
    caller: LOCAL_ADMIN,
    connections: new Map(),
    denials: [],
    passed: [],
    socketPath,
    nodeId,
    log,
    events,
    logBatches,
    plan: () => plan(log),
    send: (method, path, body, type) => send(socketPath, method, path, body, type),
    close: async () => {
      await server.close();
      await rm(directory, { recursive: true, force: true });
    },
  };
  return api;
}

function plan(log: MemoryLog): void {
  const random = seededRandom(3);
  for (let turn = 0; turn < 50; turn++) {
    let changed = false;
    for (const planner of planners) {
      const { actions } = planner.plan(log.store, { nowMs: log.nowMs, random });
      if (actions.length === 0) continue;
      log.apply(actions);
      changed = true;
    }
    if (!changed) return;
  }
}

/** One request as any HTTP client would send it. */
export function send(
  socketPath: string,
  method: string,
  path: string,
  body?: string | Buffer,
  type = 'application/json',
): Promise<HttpAnswer> {
  return new Promise((resolve, reject) => {
    const headers = body === undefined || type === '' ? {} : { 'content-type': type };
    const call = request({ socketPath, path, method, headers, agent: false }, (answer) => {
      const chunks: Buffer[] = [];
      answer.on('data', (chunk: Buffer) => chunks.push(chunk));
      answer.once('error', reject);
      answer.once('end', () => {
        const text = Buffer.concat(chunks).toString('utf8');
        const isJson = answer.headers['content-type']?.startsWith('application/json') === true;
        resolve({
          status: answer.statusCode ?? 0,
          headers: answer.headers,
          body: isJson && text !== '' ? JSON.parse(text) : text,
        });
      });
    });
    call.once('error', reject);
    call.end(body);
  });
}
