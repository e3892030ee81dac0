/**
 * Gives any manager access to the tasks of any node. Logs flow through the leader, to which every worker is connected.
 * For a channel, the leader makes the task's worker connect to the manager that received the request.
 * Invariants: followed logs survive a leader change without losing or repeating lines; a channel lasts as long as its
 * manager and the task's node, whichever manager leads.
 */
import { type Clock, sleep } from '../../../base/clock.ts';
import { type ErrorCode, failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import { thenFollowed } from '../../../base/then-followed.ts';
import { type Caller, includesRole, OWN_CALLER } from '../../../model/access/caller.ts';
import { authorize } from '../../../model/access/permissions.ts';
import type { ServiceLogBatch, ServiceLogsParams, TaskChannelParams } from '../../../model/api.ts';
import type { NodeId, TaskId } from '../../../model/ids.ts';
import { lineFilter } from '../../../model/log-filter.ts';
import { needsSearch } from '../../../model/logs/follow.ts';
import type { LinkRequest, TaskChannel } from '../../../model/task-io.ts';
import type { RpcContext, RpcStream } from '../../../rpc/types.ts';
import { logSourceId, reachableTask } from '../../access/visibility.ts';
import { admitEntry } from '../../admission/confinement.ts';
import { type FoundBatch, searchLogs } from './log-search.ts';
import { serviceLogs } from './logs.ts';
import { connectionTo, requireContainer } from '../../calls/task-lookup.ts';
import type { LeaderForwarder } from '../../calls/forwarding/leader-forwarder.ts';
import { joined, queryLogs, withoutKept } from './log-query.ts';
import { withoutSecrets } from './log-secrets.ts';
import type { StoreStateMachine } from '../../state/state-machine.ts';
import { ReverseConnections } from './reverse-connections.ts';
import type { Task } from '../../../model/objects.ts';
import type { DispatcherServer } from '../../cluster/dispatcher/server.ts';
import { nodeSupports } from '../../../base/feature-level.ts';
import { clusterSupports } from '../../state/feature-levels.ts';

/** What streams need of a term of leadership. */
interface Leader {
  readonly dispatcher: DispatcherServer;
  readonly ended: AbortSignal;
}

export interface TaskAccessDependencies {
  readonly clock: Clock;
  readonly stateMachine: StoreStateMachine;
  readonly calls: LeaderForwarder;
  /** `host:port` of this manager, where workers reach it. */
  readonly address: string;
  /** The leader's components; null on a follower. */
  leadership(): Leader | null;
  noLeader(): SwarmdError;
}

/** Delay before resuming a log stream on the next leader. */
const RESUME_WAIT_MS = 200;
/** Consecutive attempts without output before the error reaches the reader. Each attempt also waits for a leader. */
const RESUME_TRIES_MAX = 25;
/** Time for a worker to open its reverse connection. */
const LINK_WAIT_MS = 10_000;
const transient: readonly ErrorCode[] = ['UNAVAILABLE', 'NO_LEADER'];

/** The leader checks the scope, on the state in which it resolves the ref. Managers without roles name no caller. */
interface ForCaller {
  readonly caller?: Caller;
}

/** A manager's request for a reverse connection from the worker of the task `ref`. */
interface TaskLinkRequest extends LinkRequest, ForCaller {
  readonly ref: string;
}

/** The response once that worker has connected. */
interface Linked {
  readonly taskId: TaskId;
  readonly nodeId: NodeId;
}

export class TaskAccess {
  readonly links: ReverseConnections;
  readonly #dependencies: TaskAccessDependencies;

  constructor(dependencies: TaskAccessDependencies) {
    this.#dependencies = dependencies;
    this.links = new ReverseConnections(dependencies.clock);
  }

  /** The logs of services or tasks, from all nodes involved. */
  serviceLogs(
    { hideSecrets, details, kept, ordered, ...params }: ServiceLogsParams,
    signal: AbortSignal,
    caller: Caller,
  ): AsyncGenerator<ServiceLogBatch> {
    // Masking comes first: a filter would drop some pieces of a split line.
    const read = (one: ServiceLogsParams, either: AbortSignal): AsyncGenerator<ServiceLogBatch> => {
      const batches = this.#resumedLogs(one, either, caller);
      return hideSecrets === true
        ? withoutSecrets(batches, this.#dependencies.stateMachine, caller)
        : batches;
    };
    const hasDetails =
      details === true &&
      hideSecrets !== true &&
      includesRole(caller.role, 'deployer') &&
      clusterSupports(this.#dependencies.stateMachine.store, 'engineAccess');
    const query = hasDetails ? { ...params, details } : params;
    const live = (one: ServiceLogsParams): AsyncGenerator<ServiceLogBatch> => queryLogs(one, read, signal);
    if (!needsSearch({ ...query, kept: kept === true })) return live(query);
    if (!clusterSupports(this.#dependencies.stateMachine.store, 'keptLogs')) return withoutKept(query, live);
    const found = this.#search(query, hideSecrets === true, signal, caller);
    return thenFollowed(ordered === true ? found : joined(found), query, live);
  }

  async *#search(
    params: ServiceLogsParams,
    hidesSecrets: boolean,
    signal: AbortSignal,
    caller: Caller,
  ): AsyncGenerator<ServiceLogBatch> {
    authorize(caller, 'service.logs');
    if (params.stack === undefined) this.#denyEarly(caller, params.ref);
    // A node that filtered lines before they are masked would confirm a guess of a secret.
    const { contains: _contains, ...unfiltered } = params;
    const request = { ...(hidesSecrets ? unfiltered : params), kept: true, caller };
    const found: AsyncIterable<FoundBatch> = await this.#logs(request, signal);
    const filter = lineFilter(params);
    const batches = hidesSecrets
      ? withoutSecrets(found, this.#dependencies.stateMachine, caller, true)
      : found;
    for await (const { secretIds: _secretIds, ...batch } of batches)
      yield hidesSecrets && batch.kind === 'lines'
        ? { ...batch, records: filter(batch.records, batch.taskId) }
        : batch;
  }

  async *#resumedLogs(
    params: ServiceLogsParams,
    signal: AbortSignal,
    caller: Caller,
  ): AsyncGenerator<ServiceLogBatch> {
    authorize(caller, 'service.logs');
    this.#denyEarly(caller, params.ref);
    const after: Record<string, string> = { ...params.after };
    // An older leader passes what it does not know to the workers, which reject it. Its cluster has only admins.
    const confined = caller.role === 'admin' ? {} : { caller };
    for (let tries = 1; ; tries++) {
      try {
        for await (const batch of await this.#logs({ ...params, after, ...confined }, signal)) {
          tries = 0;
          yield batch;
          if (batch.kind === 'lines') after[batch.taskId] = batch.position;
        }
        return;
      } catch (error) {
        const isTransient = error instanceof SwarmdError && transient.includes(error.code);
        if (!params.follow || !isTransient || signal.aborted || tries >= RESUME_TRIES_MAX) throw error;
      }
      await sleep(this.#dependencies.clock, RESUME_WAIT_MS, signal);
    }
  }

  /** The leader's denial arrives after the status of the response is sent, so this replica is asked first. */
  #denyEarly(caller: Caller, ref: string): void {
    try {
      logSourceId({ caller, view: this.#dependencies.stateMachine.store }, ref);
    } catch (error) {
      if (!(error instanceof SwarmdError) || error.code === 'PERMISSION_DENIED') throw error;
    }
  }

  #logs(params: ServiceLogsParams & ForCaller, signal: AbortSignal): Promise<AsyncIterable<ServiceLogBatch>> {
    return this.#dependencies.calls.atLeader(signal, {
      local: () => Promise.resolve(this.#localLogs(params, signal)),
      remote: (connection) => {
        const stream = connection.openStream('api.logs', params, { signal });
        stream.end();
        return Promise.resolve(stream as AsyncIterable<ServiceLogBatch>);
      },
    });
  }

  /** Opens a channel to a task, unless `record` rejects. Errors from its runtime surface in the channel. */
  async openChannel(
    { ref, purpose }: TaskChannelParams,
    signal: AbortSignal,
    caller: Caller,
    record: (taskId: TaskId, task: Task | undefined) => Promise<void>,
  ): Promise<TaskChannel> {
    authorize(caller, 'task.channel');
    const { stateMachine } = this.#dependencies;
    let recorded: TaskId | null = null;
    const requestLink = async (isNew: boolean) => {
      const { taskId, nodeId } = await this.#link({ ref, isNew, caller }, signal);
      const task = stateMachine.store.get('task', taskId);
      if ('container' in purpose && purpose.container !== undefined && task !== undefined)
        requireContainer([task], ref, purpose.container);
      if (recorded !== taskId) await record(taskId, task);
      recorded = taskId;
      return { nodeId, request: { taskId, purpose } };
    };
    return (await this.links.open(requestLink, signal)) as unknown as TaskChannel;
  }

  /** Connects to the engine of a task's node, for a request of the Docker API that was audited as such. */
  async openEngine({ id: ref, nodeId }: Task, signal: AbortSignal, caller: Caller): Promise<TaskChannel> {
    authorize(caller, 'engine.change');
    const node = this.#dependencies.stateMachine.store.get('node', nodeId);
    if (node !== undefined && !nodeSupports(node, 'engineAccess'))
      throw failedPrecondition(
        `swarmd on ${node.description.hostname} is too old to forward the request; upgrade it`,
      );
    const requestLink = async (isNew: boolean) => ({
      ...(await this.#link({ ref, isNew, caller }, signal)),
      request: null,
    });
    return (await this.links.open(requestLink, signal, 'worker.engine')) as unknown as TaskChannel;
  }

  #link(params: Omit<TaskLinkRequest, 'address'>, signal: AbortSignal): Promise<Linked> {
    const { calls, address } = this.#dependencies;
    const request: TaskLinkRequest = { ...params, address };
    return calls.atLeader<Linked>(signal, {
      local: () => this.#linkLocally(request, signal),
      remote: (connection) => connection.call('api.link', request, { signal }) as Promise<Linked>,
    });
  }

  /** On the leader: serves another manager's request for logs. */
  async streamLogs(params: unknown, stream: RpcStream, { signal }: RpcContext): Promise<void> {
    for await (const batch of this.#localLogs(params as ServiceLogsParams, signal))
      await stream.write(batch, signal);
  }

  /** On the leader: serves another manager's request for a reverse connection. */
  linkTask(params: unknown, { signal }: RpcContext): Promise<Linked> {
    return this.#linkLocally(params as TaskLinkRequest, signal);
  }

  #leadership(): Leader {
    const leadership = this.#dependencies.leadership();
    if (leadership === null) throw this.#dependencies.noLeader();
    return leadership;
  }

  /** Streams logs until they end or this term of leadership does. */
  async *#localLogs(
    { caller = OWN_CALLER, ...params }: ServiceLogsParams & ForCaller,
    signal: AbortSignal,
  ): AsyncGenerator<ServiceLogBatch> {
    const { stateMachine, clock } = this.#dependencies;
    const { dispatcher, ended } = this.#leadership();
    const sources = {
      clock,
      view: stateMachine.store,
      connectionOf: dispatcher.connectionOf.bind(dispatcher),
      subscribe: stateMachine.subscribe.bind(stateMachine),
    };
    const either = AbortSignal.any([signal, ended]);
    if (params.kept === true) yield* searchLogs(sources, params, caller, either);
    else yield* serviceLogs(sources, params, either, caller);
    if (ended.aborted && !signal.aborted)
      throw new SwarmdError('UNAVAILABLE', 'the leader changed while logs were being read; try again');
  }

  /** Makes the task's worker connect to the requesting manager. */
  async #linkLocally(
    { ref, address, isNew, caller = OWN_CALLER }: TaskLinkRequest,
    signal: AbortSignal,
  ): Promise<Linked> {
    const { store } = this.#dependencies.stateMachine;
    const { dispatcher } = this.#leadership();
    const found = reachableTask({ caller, view: store }, ref);
    admitEntry(store, caller, found);
    const { nodeId, connection } = connectionTo(store, dispatcher, found);
    const request: LinkRequest = { address, isNew };
    await connection.call('worker.link', request, { signal, timeoutMs: LINK_WAIT_MS });
    return { taskId: found.id, nodeId };
  }
}
