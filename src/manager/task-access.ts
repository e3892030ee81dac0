/**
 * The way from any manager to the tasks of any node. Output comes through the leader, to which every worker is connected;
 * for channels the leader has the task's worker connect to the manager that was asked.
 *
 * Invariants: output that is followed outlives a change of leader, with nothing lost and nothing twice; a channel lives as
 * long as the manager it was asked of and the task's node, whoever leads.
 */
import { type Clock, sleep } from '../base/clock.ts';
import { type ErrorCode, SwarmdError } from '../base/errors.ts';
import type { ServiceLogBatch, ServiceLogsParams, TaskChannelParams } from '../model/api.ts';
import type { NodeId, TaskId } from '../model/ids.ts';
import type { LinkRequest, TaskChannel } from '../model/task-io.ts';
import type { RpcContext, RpcStream } from '../rpc/types.ts';
import { serviceLogs } from './api/logs.ts';
import { findReachableTask, originOf, requireContainer } from './api/task-lookup.ts';
import type { LeaderForwarder } from './leader-forwarder.ts';
import type { Leadership } from './leadership.ts';
import type { StoreStateMachine } from './state-machine.ts';
import { ReverseConnections } from './reverse-connections.ts';

export interface TaskAccessDependencies {
  readonly clock: Clock;
  readonly stateMachine: StoreStateMachine;
  readonly calls: LeaderForwarder;
  /** `host:port` of this manager, where workers reach it. */
  readonly address: string;
  /** What this manager runs while it leads. */
  leadership(): Leadership | null;
  noLeader(): SwarmdError;
}

/** Wait before output is asked for again at the next leader, milliseconds. */
const RESUME_WAIT_MS = 200;
/** Tries in a row without a line before a reader is told; each waits for a leader by itself, too. */
const RESUME_TRIES_MAX = 25;
/** Time a worker has to connect to the manager that wants to reach a task of its, milliseconds. */
const LINK_WAIT_MS = 10_000;
const passing: readonly ErrorCode[] = ['UNAVAILABLE', 'NO_LEADER'];

/** A manager wants to reach a task. */
interface LinkWish extends LinkRequest {
  readonly ref: string;
}

/** The task's worker is connected to the manager that wished for it. */
interface Linked {
  readonly taskId: TaskId;
  readonly nodeId: NodeId;
}

/** Output of tasks and channels to them, for one manager. */
export class TaskAccess {
  /** Connections that workers made to this manager. */
  readonly links: ReverseConnections;
  readonly #dependencies: TaskAccessDependencies;

  constructor(dependencies: TaskAccessDependencies) {
    this.#dependencies = dependencies;
    this.links = new ReverseConnections(dependencies.clock);
  }

  /** Output of a service or task, wherever its tasks are. */
  async *serviceLogs(params: ServiceLogsParams, signal: AbortSignal): AsyncGenerator<ServiceLogBatch> {
    const after: Record<string, string> = { ...params.after };
    for (let tries = 1; ; tries++) {
      try {
        for await (const batch of await this.#logs({ ...params, after }, signal)) {
          tries = 0;
          yield batch;
          if (batch.kind === 'lines') after[batch.taskId] = batch.position;
        }
        return;
      } catch (error) {
        const isPassing = error instanceof SwarmdError && passing.includes(error.code);
        if (!params.follow || !isPassing || signal.aborted || tries >= RESUME_TRIES_MAX) throw error;
      }
      await sleep(this.#dependencies.clock, RESUME_WAIT_MS, signal);
    }
  }

  #logs(params: ServiceLogsParams, signal: AbortSignal): Promise<AsyncIterable<ServiceLogBatch>> {
    return this.#dependencies.calls.atLeader(signal, {
      here: () => Promise.resolve(this.#logsHere(params, signal)),
      there: (connection) => {
        const stream = connection.openStream('api.logs', params, { signal });
        stream.end();
        return Promise.resolve(stream as AsyncIterable<ServiceLogBatch>);
      },
    });
  }

  /** A channel to a task. What its runtime refuses surfaces in the channel. */
  async openChannel({ ref, purpose }: TaskChannelParams, signal: AbortSignal): Promise<TaskChannel> {
    const { calls, address, stateMachine } = this.#dependencies;
    const summon = async (isNew: boolean) => {
      const wish: LinkWish = { ref, address, isNew };
      const { taskId, nodeId } = await calls.atLeader<Linked>(signal, {
        here: () => this.#linkHere(wish, signal),
        there: (connection) => connection.call('api.link', wish, { signal }) as Promise<Linked>,
      });
      const task = stateMachine.store.get('task', taskId);
      if (purpose.kind === 'exec' && purpose.container !== undefined && task !== undefined)
        requireContainer([task], ref, purpose.container);
      return { nodeId, request: { taskId, purpose } };
    };
    return (await this.links.open(summon, signal)) as unknown as TaskChannel;
  }

  /** Another manager asks this one, as the leader, for output. */
  async streamLogs(params: unknown, stream: RpcStream, { signal }: RpcContext): Promise<void> {
    for await (const batch of this.#logsHere(params as ServiceLogsParams, signal))
      await stream.write(batch, signal);
  }

  /** Another manager asks this one, as the leader, for a way to a task. */
  linkTask(params: unknown, { signal }: RpcContext): Promise<Linked> {
    return this.#linkHere(params as LinkWish, signal);
  }

  #leadership(): Leadership {
    const leadership = this.#dependencies.leadership();
    if (leadership === null) throw this.#dependencies.noLeader();
    return leadership;
  }

  /** The output until it ends or this term of leadership does. */
  async *#logsHere(params: ServiceLogsParams, signal: AbortSignal): AsyncGenerator<ServiceLogBatch> {
    const { stateMachine, clock } = this.#dependencies;
    const { dispatcher, ended } = this.#leadership();
    const sources = {
      clock,
      view: stateMachine.store,
      connectionOf: dispatcher.connectionOf.bind(dispatcher),
      subscribe: stateMachine.subscribe.bind(stateMachine),
    };
    yield* serviceLogs(sources, params, AbortSignal.any([signal, ended]));
    if (ended.aborted && !signal.aborted)
      throw new SwarmdError('UNAVAILABLE', 'the leader changed while logs were read; ask for them again');
  }

  /** Has the worker of a task connect to the manager that wants to reach it. */
  async #linkHere({ ref, address, isNew }: LinkWish, signal: AbortSignal): Promise<Linked> {
    const { store } = this.#dependencies.stateMachine;
    const { dispatcher } = this.#leadership();
    const { id: taskId, nodeId, ...task } = findReachableTask(store, ref);
    if (nodeId === '') throw new SwarmdError('FAILED_PRECONDITION', `task ${taskId} is on no node yet`);
    const connection = dispatcher.connectionOf(nodeId);
    if (connection === null) {
      const { hostname } = originOf(store, { id: taskId, nodeId, ...task });
      // A node that is up is on its way to this leader.
      const isUp = store.get('node', nodeId)?.status.state === 'ready';
      const code = isUp ? 'UNAVAILABLE' : 'FAILED_PRECONDITION';
      throw new SwarmdError(code, `task ${taskId} is on node ${hostname}, which is not connected`);
    }
    const request: LinkRequest = { address, isNew };
    await connection.call('worker.link', request, { signal, timeoutMs: LINK_WAIT_MS });
    return { taskId, nodeId };
  }
}
