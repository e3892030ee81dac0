/**
 * Service logs: merges the output of a service's tasks, with one stream per node over the workers' connections.
 *
 * - Backpressure: at most one batch per node is buffered here.
 * - An unreachable node produces one notice; the others continue.
 * - With `follow`, later tasks are followed too, and a node that reconnects is resumed without losing or repeating
 *   lines.
 * - A service's name also stands for a later service of that name, but its id does not.
 * - Tasks that have had the same container have one log, which is read through the latest of them.
 */
import { type Clock, sleep } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import { FanIn } from '../../../base/fan-in.ts';
import { type Caller, OWN_CALLER } from '../../../model/access/caller.ts';
import type { ServiceLogBatch, ServiceLogsParams } from '../../../model/api.ts';
import type { NodeId, TaskId } from '../../../model/ids.ts';
import { mayHaveLogs, revisionOf } from '../../../model/logs/search.ts';
import type { Task } from '../../../model/objects.ts';
import type { LogWish, WorkerLogs } from '../../../model/task-io.ts';
import { byCreation } from '../../../model/slots/slot.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { containerIdOf } from '../../../model/slots/kept-container.ts';
import type { RpcConnection, RpcStream } from '../../../rpc/types.ts';
import { CallerScope } from '../../access/caller-scope.ts';
import type { ChangeListener } from '../../state/state-machine.ts';
import type { StateView } from '../../state/view.ts';
import { hostnameOf } from '../../state/hostname.ts';
import { findLogSource, hasContainer, originOf, requireContainer } from '../../calls/task-lookup.ts';
import { selectsTask } from '../../../model/network/selection.ts';
import { nodeSupports } from '../../../base/feature-level.ts';

export interface LogSources {
  readonly view: StateView;
  readonly clock: Clock;
  connectionOf(nodeId: NodeId): RpcConnection | null;
  subscribe(listener: ChangeListener): () => void;
}

/** Interval between attempts to resume a disconnected node. */
export const NODE_RETRY_MS = 1_000;

/** Streams batches until all tasks are read (with `follow`, indefinitely) or `signal` aborts. Throws unless `ref` is in scope. */
export async function* serviceLogs(
  sources: LogSources,
  params: ServiceLogsParams,
  signal: AbortSignal,
  caller: Caller = OWN_CALLER,
): AsyncGenerator<ServiceLogBatch> {
  const { view } = sources;
  const selects = withContainer(view, selectTasks(new CallerScope(caller, view), params.ref), params);
  const stop = new AbortController();
  const batches = new FanIn<ServiceLogBatch>();
  const onAbort = (): void => {
    stop.abort();
    batches.abandon();
  };
  signal.addEventListener('abort', onAbort, { once: true });
  const nodes = new Map<NodeId, NodeLogs>();
  const seen = new Set<TaskId>();
  let isFollowing = false;
  const open = (task: Task): void => {
    if (seen.has(task.id) || !selects(task) || task.nodeId === '') return;
    // A task has no output before it starts, and a rejected one never starts.
    if (!mayHaveLogs(task)) return;
    const users = usersOfContainer(view, task);
    for (const { id } of users) seen.add(id);
    let node = nodes.get(task.nodeId);
    if (node === undefined) {
      node = new NodeLogs(task.nodeId, params, sources, batches, stop.signal);
      nodes.set(task.nodeId, node);
    }
    node.add(users, isFollowing);
  };
  const listener: ChangeListener = (changes) => {
    if (changes === null) for (const task of view.all('task')) open(task);
    else
      for (const change of changes) if (change.table === 'task' && change.after !== null) open(change.after);
  };
  const unsubscribe = params.follow ? sources.subscribe(listener) : () => {};
  try {
    if (signal.aborted) return;
    listener(null);
    isFollowing = true;
    if (!params.follow)
      void Promise.all([...nodes.values()].map((node) => node.done)).then(() => batches.close());
    for (let batch = await batches.take(); batch !== undefined; batch = await batches.take()) yield batch;
  } finally {
    unsubscribe();
    signal.removeEventListener('abort', onAbort);
    onAbort();
  }
}

function mayShareContainer(view: StateView, task: Task): boolean {
  const owners = [task.serviceAnnotations, view.get('service', task.serviceId)?.spec];
  return containerIdOf(task) !== '' && owners.some((one) => one && traitsOf(one).keepsContainer);
}

/** The tasks that have had the task's container, oldest first. */
function usersOfContainer(view: StateView, task: Task): Task[] {
  const id = containerIdOf(task);
  if (!mayShareContainer(view, task)) return [task];
  return [...view.tasksOfService(task.serviceId)]
    .filter((one) => one.nodeId === task.nodeId && containerIdOf(one) === id && mayHaveLogs(one))
    .sort(byCreation);
}

/** Narrows the selection to tasks that have the requested container; during an update some may not. */
function withContainer(
  view: StateView,
  selects: (task: Task) => boolean,
  { ref, container }: ServiceLogsParams,
): (task: Task) => boolean {
  if (container === undefined) return selects;
  requireContainer([...view.all('task')].filter(selects), ref, container);
  return (task) => selects(task) && hasContainer(task, container);
}

/** Selects the tasks of a service, those that it selects, or one task. */
function selectTasks(scope: CallerScope, ref: string): (task: Task) => boolean {
  const source = scope.find('service or task', ref, findLogSource);
  if ('serviceId' in source) return (task) => task.id === source.id;
  const isOfName = (task: Task): boolean =>
    source.spec.name === ref && task.serviceAnnotations.name === ref && scope.ownsTask(task);
  const former = new Set([...scope.view.all('task')].filter(isOfName).map(({ id }) => id));
  return (task) =>
    task.serviceId === source.id ||
    selectsTask(source.spec, task) ||
    (isOfName(task) && !former.has(task.id));
}

interface OpenTask {
  readonly task: Task;
  /** The task started after following began. */
  readonly isNew: boolean;
  position: string | undefined;
  /** The task that has taken its container over, and is read once this one has ended. */
  next?: Task;
}

/** Reads the logs of one node's tasks. It never throws: errors become notices. */
class NodeLogs {
  /** Resolves when there is nothing more to read of this node. */
  readonly done: Promise<void>;
  readonly #nodeId: NodeId;
  readonly #params: ServiceLogsParams;
  readonly #sources: LogSources;
  readonly #batches: FanIn<ServiceLogBatch>;
  readonly #signal: AbortSignal;
  /** Tasks not yet read to their end, with the position reached. */
  readonly #open = new Map<TaskId, OpenTask>();
  /** The task through which each kept container was read last. */
  readonly #readers = new Map<string, OpenTask>();
  #stream: RpcStream | null = null;
  #hasReportedFailure = false;

  constructor(
    nodeId: NodeId,
    params: ServiceLogsParams,
    sources: LogSources,
    batches: FanIn<ServiceLogBatch>,
    signal: AbortSignal,
  ) {
    this.#nodeId = nodeId;
    this.#params = params;
    this.#sources = sources;
    this.#batches = batches;
    this.#signal = signal;
    // Deferred, so that the caller can add the known tasks first.
    this.done = Promise.resolve().then(() => this.#run());
  }

  /** @param users the tasks of one container, oldest first. */
  add(users: readonly Task[], isNew: boolean): void {
    const task = users.at(-1) as Task;
    const earlier = this.#readers.get(containerIdOf(task));
    if (earlier !== undefined && this.#open.has(earlier.task.id)) {
      earlier.next = task;
      return;
    }
    const position = earlier?.position ?? users.flatMap(({ id }) => this.#params.after?.[id] ?? []).at(-1);
    // A tail of 0 has skipped the lines of earlier runs without giving a position.
    const open = { task, position, isNew: isNew && (earlier === undefined || this.#params.tail !== 0) };
    this.#open.set(task.id, open);
    if (mayShareContainer(this.#sources.view, task)) this.#readers.set(containerIdOf(task), open);
    if (this.#stream !== null) this.#subscribe(this.#stream, [task.id]);
  }

  async #run(): Promise<void> {
    const { clock, view, connectionOf } = this.#sources;
    while (!this.#signal.aborted) {
      const connection = connectionOf(this.#nodeId);
      const failure = connection === null ? 'it is not connected' : await this.#read(connection);
      if (failure === null || this.#signal.aborted) return;
      if (!this.#hasReportedFailure && this.#open.size > 0)
        await this.#notice('', `node ${this.#hostname()} cannot be read: ${failure}`);
      this.#hasReportedFailure = true;
      // A node that was removed does not come back.
      if (!this.#params.follow || view.get('node', this.#nodeId) === undefined) return;
      await sleep(clock, NODE_RETRY_MS, this.#signal).catch(() => {});
    }
  }

  #hostname(): string {
    return hostnameOf(this.#sources.view, this.#nodeId);
  }

  #notice(taskId: string, message: string): Promise<void> {
    const hostname = this.#hostname();
    return this.#batches.offer({ kind: 'notice', taskId, nodeId: this.#nodeId, hostname, message });
  }

  #subscribe(stream: RpcStream, taskIds: readonly TaskId[]): void {
    const requests = taskIds.map((taskId): LogWish => {
      const { position: after, isNew } = this.#open.get(taskId) ?? {};
      if (after !== undefined) return { taskId, after };
      return isNew === true && this.#params.tail !== null ? { taskId, isNew } : { taskId };
    });
    // If the stream breaks, its reader gets the error.
    stream.write(requests, this.#signal).catch(() => {});
  }

  /** Reads over one connection. Returns null when everything is read, or the reason why reading broke off. */
  async #read(connection: RpcConnection): Promise<string | null> {
    const { ref: _ref, after: _after, details, ...plain } = this.#params;
    const node = this.#sources.view.get('node', this.#nodeId);
    // An older worker rejects what it does not know.
    const selection = details && node && nodeSupports(node, 'engineAccess') ? { ...plain, details } : plain;
    const { follow } = selection;
    const stream = connection.openStream('worker.logs', selection, { signal: this.#signal });
    this.#subscribe(stream, [...this.#open.keys()]);
    if (follow) this.#stream = stream;
    else stream.end();
    try {
      for await (const message of stream) await this.#take(message as WorkerLogs);
      return follow ? 'its worker ended the stream' : null;
    } catch (error) {
      return errorMessage(error);
    } finally {
      this.#stream = null;
    }
  }

  async #take(message: WorkerLogs): Promise<void> {
    const open = this.#open.get(message.taskId);
    if (open === undefined) return;
    this.#hasReportedFailure = false;
    if (message.kind === 'end') {
      this.#open.delete(message.taskId);
      if (open.next !== undefined) this.add([open.next], true);
      if (message.error !== '') await this.#notice(message.taskId, message.error);
      return;
    }
    const { records, position } = message;
    const origin = originOf(this.#sources.view, open.task);
    await this.#batches.offer({ kind: 'lines', ...origin, ...revisionOf(open.task), records, position });
    open.position = position;
  }
}
