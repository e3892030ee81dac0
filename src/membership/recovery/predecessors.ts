/**
 * Removes the tasks and networks of the nodes that this one replaced on its machine, as after a restore or a new join
 * (ADR 35).
 * Invariants: no task is prepared before those of its runtime are gone, so two copies of a database never share a volume;
 * nothing of a running daemon is touched, and no volume.
 */
import { type Clock, sleep } from '../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { FATES_METHOD, type NodeFate } from '../../manager/cluster/membership/node-claims.ts';
import type { RuntimeKind } from '../../model/spec.ts';
import type { EngineNetworks } from '../../model/network/engine-networks.ts';
import { formatAddress } from '../../rpc/address.ts';
import type { RpcConnection, RpcHandlers } from '../../rpc/types.ts';
import { formerNodes, type Orphan } from '../../worker/core/former-nodes.ts';
import { orphanedContainers, type OrphanedTask } from '../../worker/runtime/docker/orphans.ts';
import { orphanedProcesses } from '../../worker/runtime/process/orphans.ts';
import type { TaskNetworkProvider } from '../../worker/types.ts';
import { readManagers } from '../../worker/store.ts';
import { NO_HANDLERS } from '../manager-client.ts';
import type { Identity } from '../identity/identity.ts';
import { announceNode, liveNodes } from './live-nodes.ts';
import type { NodeOptions } from '../options.ts';

/** Delay before retrying after the engine or the leader did not respond. */
export const PREDECESSOR_RETRY_MS = 5_000;
/** Timeout for the leader's response. */
export const FATES_TIMEOUT_MS = 5_000;

export interface PredecessorDependencies {
  readonly clock: Clock;
  readonly log: Logger;
  connect(address: string, handlers: RpcHandlers, signal: AbortSignal): Promise<RpcConnection>;
}

/** Runs one cleanup per runtime, once per daemon process. */
export class Predecessors {
  readonly #options: NodeOptions;
  readonly #identity: Identity;
  readonly #dependencies: PredecessorDependencies;
  readonly #abort = new AbortController();
  readonly #former = new Set<string>();
  /** The cleanups that succeeded or are in progress. */
  readonly #cleanups = new Map<RuntimeKind, Promise<void>>();
  #engineNetworks: EngineNetworks | null = null;
  #provider: TaskNetworkProvider | null = null;
  #loops: readonly Promise<void>[] = [];
  #withdraw = (): void => {};

  constructor(options: NodeOptions, identity: Identity, dependencies: PredecessorDependencies) {
    this.#options = options;
    this.#identity = identity;
    this.#dependencies = dependencies;
  }

  /** Wraps `networks` to list former nodes' networks as this node's stale ones, which the plan then removes. */
  claiming(networks: EngineNetworks | null): EngineNetworks | null {
    this.#engineNetworks = networks;
    if (networks === null) return null;
    const { nodeId } = this.#identity;
    return {
      ...networks,
      list: async (signal) =>
        (await networks.list(signal)).map((one) =>
          this.#former.has(one.nodeId) ? { ...one, nodeId, networkId: `former-${one.networkId}` } : one,
        ),
    };
  }

  /** Wraps `provider` so that it prepares a task only after the cleanup. */
  before(provider: TaskNetworkProvider): TaskNetworkProvider {
    this.#provider = provider;
    return {
      reconcile: async () => await provider.reconcile?.(),
      started: async (...args) => await provider.started?.(...args),
      prepare: async (task, networks, signal) => {
        await this.#cleanUp(task.spec.runtime);
        return await provider.prepare(task, networks, signal);
      },
    };
  }

  /** Call once the network driver has the stored routing state. */
  start(): void {
    this.#withdraw = announceNode(this.#identity.nodeId);
    this.#loops = this.#options.runtimes.map((kind) => this.#retry(kind));
  }

  async close(): Promise<void> {
    this.#abort.abort(new SwarmdError('CANCELLED', 'the worker is stopping'));
    this.#withdraw();
    await Promise.allSettled([...this.#loops, ...this.#cleanups.values()]);
  }

  async #retry(kind: RuntimeKind): Promise<void> {
    const { clock, log } = this.#dependencies;
    const { signal } = this.#abort;
    while (!signal.aborted) {
      try {
        return await this.#cleanUp(kind);
      } catch (error) {
        log.debug('tasks of former nodes could not be checked', { error: errorMessage(error) });
        await sleep(clock, PREDECESSOR_RETRY_MS, signal).catch(() => {});
      }
    }
  }

  #cleanUp(kind: RuntimeKind): Promise<void> {
    const cleanup =
      this.#cleanups.get(kind) ??
      this.#removeFormer(kind, this.#abort.signal).catch((cause: unknown) => {
        this.#cleanups.delete(kind);
        throw new SwarmdError('UNAVAILABLE', errorMessage(cause), { cause, details: { waits: true } });
      });
    this.#cleanups.set(kind, cleanup);
    return cleanup;
  }

  async #removeFormer(kind: RuntimeKind, signal: AbortSignal): Promise<void> {
    const { log } = this.#dependencies;
    const { tasks, networks } = await this.#find(kind, signal);
    const former = await this.#findFormerNodes([...tasks, ...networks], signal);
    if (former.size === 0) return;
    const doomed = tasks.filter(({ nodeId }) => former.has(nodeId));
    log.info('removing what former nodes left on this machine; volumes stay', {
      nodes: [...former],
      runtime: kind,
      tasks: doomed.length,
    });
    for (const result of await Promise.allSettled(doomed.map((task) => task.remove(signal)))) {
      if (result.status === 'fulfilled') continue;
      const error: unknown = result.reason;
      if (signal.aborted || (error instanceof SwarmdError && error.details['waits'] === true)) throw error;
      // A task that the engine cannot remove must not block all new tasks on this node.
      log.warn('a task of a former node could not be removed', { error: errorMessage(error) });
    }
    for (const nodeId of former) this.#former.add(nodeId);
    await this.#provider?.reconcile?.();
  }

  /** Networks are listed along with the runtime that creates them: the engine, if there is one. */
  async #find(
    kind: RuntimeKind,
    signal: AbortSignal,
  ): Promise<{ tasks: OrphanedTask[]; networks: Orphan[] }> {
    const { dataDir, runtimes, hasDelegatedCgroup } = this.#options;
    const { nodeId } = this.#identity;
    const engineHost = runtimes.includes('docker') ? this.#options.engineHost : null;
    let tasks: OrphanedTask[] = [];
    if (kind === 'process')
      tasks = await orphanedProcesses({ nodeId, dataDir, hasDelegatedCgroup }, this.#dependencies.clock);
    else if (engineHost !== null)
      tasks = await orphanedContainers({ engineHost, nodeId, dataDir }, this.#dependencies, signal);
    const hasNetworks = (kind === 'docker') === (engineHost !== null);
    const found = hasNetworks ? ((await this.#engineNetworks?.list(signal)) ?? []) : [];
    const networks = found.flatMap((one) =>
      one.nodeId === nodeId ? [] : [{ nodeId: one.nodeId, isFromOwnDirectory: false }],
    );
    return { tasks, networks };
  }

  async #findFormerNodes(remnants: readonly Orphan[], signal: AbortSignal): Promise<Set<string>> {
    if (remnants.length === 0) return new Set();
    const { clusterId } = this.#identity;
    const owners = [...new Set(remnants.map(({ nodeId }) => nodeId))];
    const live = await liveNodes(owners);
    const certain = formerNodes(remnants, { clusterId, live, fates: new Map() });
    const open = owners.filter((nodeId) => !live.has(nodeId) && !certain.has(nodeId));
    if (open.length === 0) return certain;
    const response = await this.#queryLeader(open, signal);
    const fates = new Map(open.map((nodeId, index) => [nodeId, response[index] ?? 'member'] as const));
    return formerNodes(remnants, { clusterId, live, fates });
  }

  async #queryLeader(nodeIds: readonly string[], outer: AbortSignal): Promise<readonly NodeFate[]> {
    const { advertise, managers } = this.#identity;
    const request = { nodeIds, rpcAddress: formatAddress(advertise.host, advertise.port) };
    const remembered = (await readManagers(this.#options.dataDir)).map(({ address }) => address);
    const done = new AbortController();
    const signal = AbortSignal.any([outer, done.signal, AbortSignal.timeout(FATES_TIMEOUT_MS)]);
    const query = async (address: string): Promise<readonly NodeFate[]> => {
      const connection = await this.#dependencies.connect(address, NO_HANDLERS, signal);
      try {
        return (await connection.call(FATES_METHOD, request, { signal })) as NodeFate[];
      } finally {
        connection.close('answered');
      }
    };
    try {
      return await Promise.any([...new Set([...remembered, ...managers])].map(query));
    } catch (cause) {
      // Managers of version 0.1.0 do not serve the call.
      const errors: unknown[] = (cause as AggregateError).errors;
      if (errors.some((error) => error instanceof SwarmdError && error.code === 'INVALID_ARGUMENT'))
        return [];
      throw new SwarmdError(
        'NO_LEADER',
        'no leader is available to confirm whether the other nodes of this machine will return',
        { cause },
      );
    } finally {
      done.abort();
    }
  }
}
