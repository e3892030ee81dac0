/**
 * The RPC handlers through which managers reach this node's tasks: logs, channels, stats and traffic.
 *
 * Invariants:
 * - Only managers are served.
 * - A slow reader blocks only itself.
 * - A task whose logs cannot be read reports its error without affecting the others.
 * - Log followers wait out an engine outage.
 */
import { once } from 'node:events';
import { Socket, type SocketConnectOpts } from 'node:net';
import { joinChannels } from '../../base/channel.ts';
import { type Clock, sleep } from '../../base/clock.ts';
import { errorMessage, failedPrecondition, hasCode, SwarmdError } from '../../base/errors.ts';
import type { Result } from '../../base/result.ts';
import type { ServiceId, TaskId } from '../../model/ids.ts';
import { SEARCH_LOGS_METHOD } from '../../model/logs/search.ts';
import type { ContainerStatus } from '../../model/objects.ts';
import { ERRORS_METHOD, recentErrors, type ServiceTraffic } from '../../model/routes/traffic.ts';
import { HOST_USAGE_METHOD, type HostUsage } from '../../model/samples/host.ts';
import { parseSampleRequest, SAMPLE_METHOD } from '../../model/samples/report.ts';
import { readLogSearch } from '../../model/validation/log-search.ts';
import { parseServiceIds } from '../../model/validation/routes/traffic.ts';
import type {
  ChannelFrame,
  LinkRequest,
  LogSelection,
  LogWish,
  TaskChannel,
  TaskStats,
  WorkerLogs,
} from '../../model/task-io.ts';
import {
  readChannelRequest,
  readControlRequest,
  readLinkRequest,
  readLogSelection,
  readLogWishes,
  readTaskId,
  readTaskIds,
} from '../../model/validation/task-io-schema.ts';
import type { RpcContext, RpcHandlers, RpcStream } from '../../rpc/types.ts';
import { NetworkNamespace } from '../../system/network-namespace.ts';
import { type SearchDependencies, searchLogs } from '../logs/search.ts';
import { hasProcess } from '../runtime/docker/liveness.ts';
import { FrameChannel, unexpectedFrame, writeBytes } from '../runtime/frame-channel.ts';
import type { ContainerDetails, Runtime, TaskAddress } from '../types.ts';
import { NodeSampler, type SamplerDependencies } from './sampler.ts';
import { TaskControls } from './controls.ts';

export interface TaskStreamDependencies {
  readonly clock: Clock;
  /** The runtime that has the task. Throws NOT_FOUND if none does. */
  runtimeOf(taskId: TaskId, signal: AbortSignal): Promise<Runtime>;
  /** Whether the task's container may start again after an exit. */
  canRestart?(taskId: TaskId): boolean;
  beforeCopy?(taskId: TaskId, signal: AbortSignal): Promise<void>;
  /** If omitted, the node serves no search of its logs. */
  readonly keptLogs?: Pick<SearchDependencies, 'store' | 'tasks'> | undefined;
  /** Opens a reverse connection to a manager that needs channels. */
  connectBack(request: LinkRequest): Promise<null>;
  /** The node's engine, if it runs containers. */
  readonly engine?: SocketConnectOpts | undefined;
  readonly traffic?:
    | ((
        query: { readonly services: readonly ServiceId[]; readonly withResponses: boolean },
        signal: AbortSignal,
      ) => Promise<readonly ServiceTraffic[]>)
    | undefined;
  readonly routeCounters?: SamplerDependencies['routeCounters'];
  readonly hostUsage?: (() => HostUsage | undefined) | undefined;
  /** Shared by all connections, so that its counters outlive a leader. */
  readonly sampler?: NodeSampler;
  /** Also shared by all connections. */
  readonly controls?: TaskControls;
}

/** Delay before a task's logs are requested again after an engine outage. */
export const LOGS_RETRY_MS = 1_000;
/** Timeout for connecting to a task's port. */
export const DIAL_TIMEOUT_MS = 10_000;

export function taskStreamHandlers(dependencies: TaskStreamDependencies): RpcHandlers {
  const traffic = async (params: unknown, context: RpcContext, withResponses: boolean): Promise<unknown> => {
    requireManager(context);
    const services = parseServiceIds(params);
    return (await dependencies.traffic?.({ services, withResponses }, context.signal)) ?? [];
  };
  const detail = async (
    name: keyof ContainerDetails,
    params: unknown,
    context: RpcContext,
  ): Promise<unknown> => {
    requireManager(context);
    const taskId = parsed(readTaskId(params));
    const { details } = await dependencies.runtimeOf(taskId, context.signal);
    if (details === undefined) throw failedPrecondition(`task ${taskId} is a process, not a container`);
    return await details[name](taskId, context.signal);
  };
  const { sampler = new NodeSampler(dependencies), controls = new TaskControls() } = dependencies;
  return {
    notifications: {},
    calls: {
      [SAMPLE_METHOD]: async (params, context) => {
        requireManager(context);
        return await sampler.sample(parseSampleRequest(params), context.signal);
      },
      [HOST_USAGE_METHOD]: (_, context) => {
        requireManager(context);
        return Promise.resolve(dependencies.hostUsage?.() ?? null);
      },
      'worker.stats': async (params, context) => {
        requireManager(context);
        return await statsOf(dependencies, parsed(readTaskIds(params)), context.signal);
      },
      'worker.control': async (params, context) => {
        requireManager(context);
        const request = parsed(readControlRequest(params));
        await controls.run(await dependencies.runtimeOf(request.taskId, context.signal), request);
        return null;
      },
      'worker.processes': (params, context) => detail('processes', params, context),
      'worker.image': (params, context) => detail('image', params, context),
      'worker.traffic': (params, context) => traffic(params, context, true),
      'worker.demand': (params, context) => traffic(params, context, false),
      [ERRORS_METHOD]: async (_, context) => {
        requireManager(context);
        return recentErrors((await dependencies.routeCounters?.(context.signal)) ?? []);
      },
      'worker.link': async (params, context) => {
        requireManager(context);
        return await dependencies.connectBack(parsed(readLinkRequest(params)));
      },
    },
    streams: {
      'worker.logs': async (params, stream, context) => {
        requireManager(context);
        await serveLogs(dependencies, parsed(readLogSelection(params)), stream, context.signal);
      },
      [SEARCH_LOGS_METHOD]: async (params, stream, context) => {
        requireManager(context);
        const { keptLogs, runtimeOf } = dependencies;
        if (keptLogs === undefined) throw failedPrecondition('the node keeps no logs');
        for await (const message of searchLogs(
          { ...keptLogs, runtimeOf },
          readLogSearch(params),
          context.signal,
        ))
          await stream.write(message, context.signal);
      },
      'worker.engine': async (_, stream, context) => {
        requireManager(context);
        const { engine } = dependencies;
        if (engine === undefined) throw new SwarmdError('FAILED_PRECONDITION', 'the node runs no containers');
        const socket = new Socket({ allowHalfOpen: true, signal: context.signal }).on('error', () => {});
        await once(socket.connect(engine), 'connect');
        await joinChannels(stream as unknown as TaskChannel, channelOf(socket));
      },
      'worker.channel': async (params, stream, context) => {
        requireManager(context);
        const { taskId, purpose } = parsed(readChannelRequest(params));
        const runtime = await dependencies.runtimeOf(taskId, context.signal);
        if (purpose.kind === 'copy-in' || purpose.kind === 'copy-out')
          await dependencies.beforeCopy?.(taskId, context.signal);
        const channel =
          purpose.kind === 'dial'
            ? await dialTask(runtime, taskId, purpose.port, context.signal)
            : await runtime.open(taskId, purpose, context.signal);
        // The cast is safe: the manager validated the frames when it received them.
        await joinChannels(stream as unknown as TaskChannel, channel);
      },
    },
  };
}

function requireManager(context: RpcContext): void {
  if (context.connection.peer?.role === 'manager') return;
  throw new SwarmdError('PERMISSION_DENIED', 'only managers reach the tasks of a node');
}

function parsed<T>(result: Result<T>): T {
  if (result.ok) return result.value;
  throw new SwarmdError('INVALID_ARGUMENT', result.reason);
}

async function statsOf(
  { runtimeOf }: TaskStreamDependencies,
  taskIds: readonly TaskId[],
  signal: AbortSignal,
): Promise<readonly TaskStats[]> {
  const found = await Promise.all(
    taskIds.map(async (taskId) => {
      try {
        return await (await runtimeOf(taskId, signal)).stats(taskId, signal);
      } catch (error) {
        // The task has just been removed.
        if (error instanceof SwarmdError && error.code === 'NOT_FOUND') return null;
        throw error;
      }
    }),
  );
  return found.filter((stats) => stats !== null);
}

/** Streams the logs of all requested tasks concurrently, until the manager ends its side and all readers finish. */
async function serveLogs(
  dependencies: TaskStreamDependencies,
  selection: LogSelection,
  stream: RpcStream,
  signal: AbortSignal,
): Promise<void> {
  const reading = new Set<Promise<void>>();
  let last: Promise<void> = Promise.resolve();
  // Serialize writes, so that the limit on waiting writes does not limit the number of tasks.
  const send = (message: WorkerLogs): Promise<void> => {
    last = last.then(() => stream.write(message, signal));
    return last;
  };
  for await (const message of stream) {
    for (const requested of parsed(readLogWishes(message))) {
      const read = readTask(dependencies, selection, requested, send, signal).finally(() =>
        reading.delete(read),
      );
      // It fails only if the stream does, which the loop or the wait below reports.
      read.catch(() => {});
      reading.add(read);
    }
  }
  await Promise.all(reading);
}

async function readTask(
  { runtimeOf, clock, canRestart }: TaskStreamDependencies,
  selection: LogSelection,
  { taskId, after, isNew }: LogWish,
  send: (message: WorkerLogs) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const tail = isNew === true ? null : selection.tail;
  let position = after;
  let resumed = {};
  const beganMs = clock.nowMs();
  /** Its container has exited, and all its lines are sent. */
  let isComplete = false;
  for (;;) {
    try {
      const runtime = await runtimeOf(taskId, signal);
      const request = {
        taskId,
        ...selection,
        tail,
        ...(position === undefined ? resumed : { after: position }),
      };
      for await (const batch of runtime.logs(request, signal)) {
        isComplete = false;
        await send({ kind: 'lines', taskId, ...batch });
        position = batch.position;
      }
      // The tail would skip the first lines of the next run.
      if (tail !== null) resumed = { tail: null, sinceMs: Math.max(beganMs, selection.sinceMs ?? 0) };
      // An engine that shuts down cleanly ends its log streams as if they were complete.
      const follows = selection.follow && selection.previous !== true;
      isComplete = !follows || (await runtime.inspect(taskId, signal))?.phase !== 'running';
      if (isComplete && !(follows && canRestart?.(taskId)))
        return await send({ kind: 'end', taskId, error: '' });
    } catch (error) {
      if (signal.aborted) throw error;
      if (isComplete && hasCode(error, 'NOT_FOUND')) return await send({ kind: 'end', taskId, error: '' });
      const isOutage = error instanceof SwarmdError && error.details['waits'] === true;
      if (!isOutage || !selection.follow)
        return await send({ kind: 'end', taskId, error: errorMessage(error) });
    }
    await sleep(clock, LOGS_RETRY_MS, signal);
  }
}

const LOOPBACKS = [
  ['127.0.0.1', 4],
  ['::1', 6],
] as const;

/** As in Kubernetes, a pod is dialled at its own loopback. Its address serves where that fails, or is out of reach. */
export async function dialTask(
  runtime: Pick<Runtime, 'addressOf' | 'inspect'>,
  taskId: TaskId,
  port: number,
  signal: AbortSignal,
): Promise<TaskChannel> {
  const address = await runtime.addressOf(taskId, port, signal);
  const { pause } = (await runtime.inspect(taskId, signal)) ?? {};
  for (const [host, family] of LOOPBACKS) {
    const socket = pause && socketIn(pause, family);
    const channel = socket && (await dial({ ...address, host }, signal, socket).catch(() => null));
    if (channel) return channel;
  }
  return await dial(address, signal);
}

/** A socket in the container's network namespace; null without the right to enter it, or if the engine is remote. */
function socketIn(container: ContainerStatus, family: 4 | 6): Socket | null {
  let namespace: NetworkNamespace | undefined;
  try {
    namespace = new NetworkNamespace(`/proc/${container.pid}/ns/net`);
    // The process id may be another's by now.
    if (hasProcess(container) !== true) return null;
    // Without the pause, Node would read from it before it is connected.
    const options = { fd: namespace.tcpSocket(family), allowHalfOpen: true, pauseOnCreate: true };
    return new Socket(options);
  } catch {
    return null;
  } finally {
    namespace?.close();
  }
}

/** Connects to a task's port, and returns the connection as a channel. */
export async function dial(
  address: TaskAddress,
  signal: AbortSignal,
  socket = new Socket({ allowHalfOpen: true }),
): Promise<TaskChannel> {
  await connect(socket, address, signal);
  return channelOf(socket);
}

function channelOf(socket: Socket): TaskChannel {
  return new FrameChannel({
    frames: async function* (): AsyncGenerator<ChannelFrame> {
      // Keep the socket open, so that pending writes are still sent.
      for await (const bytes of socket.iterator({ destroyOnReturn: false }))
        yield { kind: 'data', bytes: bytes as Buffer };
    },
    write: async (frame) => {
      if (frame.kind !== 'data') throw unexpectedFrame(frame, 'a connection');
      await writeBytes(socket, frame.bytes);
    },
    end: () => socket.end(),
    release: (finished) => {
      if (finished) socket.end();
      else socket.destroy();
    },
  });
}

function connect(socket: Socket, { host, port }: TaskAddress, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.connect({ host, port });
    const fail = (reason: string): void => {
      socket.destroy();
      signal.removeEventListener('abort', onAbort);
      reject(new SwarmdError('UNAVAILABLE', `port ${port} of the task cannot be reached: ${reason}`));
    };
    const onAbort = (): void => fail('the request was cancelled');
    signal.addEventListener('abort', onAbort, { once: true });
    socket.setTimeout(DIAL_TIMEOUT_MS, () => fail('no answer'));
    socket.once('error', (error) => fail(error.message));
    socket.once('connect', () => {
      signal.removeEventListener('abort', onAbort);
      socket.setTimeout(0);
      socket.removeAllListeners('timeout');
      socket.on('error', () => {});
      resolve();
    });
  });
}
