/**
 * Runs the reconciler's operations against runtimes and networks.
 *
 * Every operation results in exactly one `done` or `failed` event within its timeout, even if the runtime hangs. A hung
 * runtime blocks only its own tasks.
 */
import { onAbort } from '../base/abort.ts';
import type { Clock } from '../base/clock.ts';
import { hasCode, SwarmdError, toSwarmdError } from '../base/errors.ts';
import type { TaskId } from '../model/ids.ts';
import { registryOf } from '../model/image-reference.ts';
import type { Platform, Task } from '../model/objects.ts';
import type { PullRequest } from '../model/images/pull.ts';
import { allMounts, type MemberStatus, stopTimeMs } from '../model/pod.ts';
import { NOTHING_LISTENS } from '../model/routes/port-faults.ts';
import type { RuntimeKind } from '../model/spec.ts';
import { isTerminalState } from '../model/task-state.ts';
import { taskTemplateData } from '../model/task-template.ts';
import type { AssignmentTables } from './core/assignments.ts';
import {
  isDown,
  type LocalTask,
  type Observation,
  type Operation,
  type WorkerEffect,
  type WorkerEvent,
  stopsOnceIdle,
  heldNetworks,
} from './core/local-task.ts';
import { splitPod } from './core/pod.ts';
import { mayBeginAnew } from './core/resume.ts';
import { historyAfter } from './core/pod-restarts.ts';
import { failureCode } from './core/rebuild.ts';
import { taskErrorIn, waitError } from './core/status-errors.ts';
import { expandHostname, expandTask, taskFiles } from './core/task-expansion.ts';
import { discoveredServices } from './core/variables/discovery.ts';
import { resolveVariables } from './core/variables/environment.ts';
import { isOnHostNetwork, startFacts, withKnownHostname } from './core/variables/start-facts.ts';
import { StopHooks } from './tasks/hooks.ts';
import { NodePorts } from './tasks/node-ports.ts';
import type { Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import { awaitsUnrouting } from '../model/session/messages.ts';
import { listenPortOf, type TaskSockets } from './tasks/listening-sockets.ts';
import type { Runtime, RuntimeTaskState, TaskNetworking, TaskNetworkProvider } from './types.ts';
import { type Borrowed, borrowed, withMounts } from './core/sharing.ts';
import { Semaphore } from '../base/semaphore.ts';
import type { RequestDrain } from './tasks/draining.ts';
import { taskDraining } from '../model/routes/task-ports.ts';
import { stopTimeoutMs } from '../model/stack/stop-timeout.ts';
import { LiveFiles } from './tasks/live-files.ts';
import { groupVolumes } from './tasks/volume-groups.ts';
import { containerIdOf, type TaskWithContainer } from '../model/slots/kept-container.ts';
import { ImageChanges } from './tasks/image-changes.ts';

export interface OperationDependencies {
  readonly runtimes: readonly Runtime[];
  readonly networks: TaskNetworkProvider;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly nodeAddress: string;
  readonly hostname: string;
  platform(): Platform;
  /** If omitted, a task counts as listening as soon as it has started. */
  readonly sockets?: TaskSockets | undefined;
  readonly drain?: RequestDrain | undefined;
  /** The current assignments. */
  assignments(): AssignmentTables;
  /** The tasks on this node, also those that are no longer assigned. */
  localTasks(): Iterable<LocalTask>;
  /** Adds the results of the worker's probes to the runtime's observation. */
  applyProbes(runtime: Runtime, taskId: TaskId, seen: Observation | null): Observation | null;
  /** Called right before an operation; throws to refuse it. */
  admit?(task: Task, operation: Operation): void;
  /** Saves what a removal would destroy. It has its own time limit. */
  beforeRemove?(taskId: TaskId): Promise<void> | undefined;
  /** Receives progress and results. */
  dispatch(event: WorkerEvent): void;
}

type RunEffect = Extract<WorkerEffect, { kind: 'run' }>;

/** Timeout of each operation, after which it is retried. `stop` also gets the task's grace period. */
export const operationTimeoutMs: Readonly<Record<Operation, number>> = {
  // Downloads can be large and slow; the downloader detects a stall much sooner.
  prepare: 12 * 3_600_000,
  create: 120_000,
  start: 120_000,
  listen: 60_000,
  stop: 60_000,
  remove: 60_000,
  inspect: 30_000,
};

/** Maximum concurrent operations of each kind per runtime. Engines get no faster with more. */
export const operationConcurrencyMax: Readonly<Record<Operation, number>> = {
  // Effectively unlimited: one large pull must not block tasks whose image is already present.
  prepare: 10_000,
  create: 4,
  start: 4,
  listen: 10_000,
  stop: 64,
  remove: 8,
  inspect: 8,
};

/** Runs operations with concurrency limits and timeouts. */
export class OperationRunner {
  readonly files: LiveFiles;
  readonly images: ImageChanges;
  readonly #dependencies: OperationDependencies;
  readonly #running = new Map<TaskId, { abort: AbortController; operation: Operation }>();
  readonly #networking = new Map<TaskId, TaskNetworking>();
  readonly #semaphores = new Map<string, Semaphore>();
  readonly #settled = new Set<Promise<void>>();
  readonly #ports: NodePorts;
  readonly #stopHooks: StopHooks;

  constructor(dependencies: OperationDependencies) {
    this.#ports = new NodePorts(dependencies.random, () => dependencies.assignments().task.values());
    this.#stopHooks = new StopHooks(dependencies);
    this.files = new LiveFiles(dependencies);
    this.images = new ImageChanges({
      clock: dependencies.clock,
      taskOf: (taskId) => dependencies.assignments().task.get(taskId),
      storedTaskOf: (taskId) => this.#local(taskId)?.task ?? undefined,
      pull: (task, signal) => this.pull(task, signal, () => {}),
      changed: (taskId) => dependencies.dispatch({ kind: 'changed', taskId }),
    });
    this.#dependencies = dependencies;
  }

  /** Starts an operation. Its result is always dispatched asynchronously. */
  run(effect: RunEffect): void {
    const abort = new AbortController();
    this.#running.set(effect.taskId, { abort, operation: effect.operation });
    const work = this.#perform(effect, abort).then((event) => {
      this.#running.delete(effect.taskId);
      this.#settled.delete(work);
      // Files that changed meanwhile may have found no container yet.
      const latest = this.#dependencies.assignments().task.get(effect.taskId);
      const mayCreate = effect.operation === 'create' || effect.operation === 'start';
      if (mayCreate && latest !== undefined && latest.spec !== effect.task?.spec) this.files.refresh(latest);
      this.#dependencies.dispatch(event);
    });
    this.#settled.add(work);
  }

  /** Call it when the assignment of a task has changed, or has arrived. `before` is the one that the node had. */
  refresh(task: Task, before: Task | null | undefined, signal: AbortSignal): void {
    this.files.refresh(task);
    if (before) this.images.refresh(task, before);
    if (task.networks.length <= (before?.networks.length ?? Infinity)) return;
    // The pod has joined the ingress network. After a failure, the next listing of tasks links it.
    const work = Promise.try(async () => {
      const state = await this.#runtime(task.spec.runtime).inspect(task.id, signal);
      await this.#prepareNetworks(task, signal);
      if (state !== null) await this.#dependencies.networks.started?.(task, state, signal);
    })
      .catch(() => {})
      .finally(() => this.#settled.delete(work));
    this.#settled.add(work);
  }

  /** Fetches the images and artifacts of all the task's containers. */
  async pull(
    task: Task,
    signal: AbortSignal,
    onProgress: (note: string) => void,
    auths?: PullRequest['auths'],
  ): Promise<void> {
    const runtime = this.#runtime(task.spec.runtime);
    for (const { task: one } of splitPod(task))
      await runtime.prepare(one, signal, this.#registryAuth(one, auths), onProgress);
  }

  /**
   * An engine copies only from a container whose mounts exist, and a reboot erases the secrets. The node does
   * not get those of an ended task, so it writes empty files. A task that takes the container over writes
   * them all again.
   */
  async beforeCopy(taskId: TaskId, signal: AbortSignal): Promise<void> {
    const local = this.#local(taskId);
    if (!local?.task || !isTerminalState(local.status.state)) return;
    const { nodeAddress, hostname } = this.#dependencies;
    const networking = { attachments: [], dnsServers: [], publishOnNode: false, resolvConf: '' };
    const setup = { networking, secrets: new Map(), configs: new Map(), nodeAddress, hostname };
    await this.#runtime(local.runtime).restoreFiles?.(local.task, setup, signal);
  }

  /** Aborts the task's operation, if any. */
  abort(taskId: TaskId): void {
    this.#running.get(taskId)?.abort.abort(new SwarmdError('CANCELLED', 'the task is no longer wanted'));
  }

  /** Aborts operations that are safe to repeat, and waits for the others until `signal` aborts them too. */
  async stop(signal: AbortSignal): Promise<void> {
    const reason = new SwarmdError('CANCELLED', 'the worker is stopping');
    const abortAll = (operations: readonly Operation[]): void => {
      for (const { abort, operation } of this.#running.values()) {
        if (operations.includes(operation)) abort.abort(reason);
      }
    };
    this.images.stop();
    // The next worker process repeats an aborted stop.
    abortAll(['prepare', 'listen', 'stop', 'inspect']);
    using _listener = onAbort(signal, () => abortAll(['create', 'start', 'remove']));
    await Promise.all([...this.#settled, this.files.stop()]);
  }

  async #perform(effect: RunEffect, abort: AbortController): Promise<WorkerEvent> {
    const { taskId, task, operation, runtime: kind } = effect;
    const graceMs =
      operation === 'stop' && task !== null ? stopTimeMs(task.spec) + (this.#stopTimeoutMs(task) ?? 0) : 0;
    try {
      // Outside the concurrency limit, so that a slow request delays the stop of its own task only.
      const drained = operation === 'stop' ? this.#drain(effect, abort) : null;
      if (drained !== null) await drained;
      const saved = operation === 'remove' ? this.#dependencies.beforeRemove?.(taskId) : undefined;
      if (saved !== undefined) await saved;
      const observed = await this.#semaphore(kind, operation).run(abort.signal, () =>
        this.#withTimeout(effect, abort, graceMs, () => this.#operate(effect, abort.signal)),
      );
      return { kind: 'done', taskId, operation, observed };
    } catch (error) {
      const known = toSwarmdError(error, 'RUNTIME');
      const { code: reported, message, details } = known;
      const code = failureCode(operation, reported, message);
      // A network may have been pruned; recreate it before the retry.
      if (code === 'NOT_FOUND' && (operation === 'create' || operation === 'start'))
        void this.#dependencies.networks.reconcile?.();
      const taskError = taskErrorIn(known);
      const failure = { code, message, waits: details['waits'] === true, ...(taskError && { taskError }) };
      return { kind: 'failed', taskId, operation, failure };
    }
  }

  /** Waits for the requests to a stopping task; null if there is nothing to wait for. */
  #drain(effect: RunEffect, abort: AbortController): Promise<void> | null {
    const { task } = effect;
    const { drain, assignments } = this.#dependencies;
    if (drain === undefined || task === null) return null;
    const local = task.desiredState === 'running' ? this.#local(task.id) : undefined;
    // Only a restart that a user has asked for gives the routers time to withdraw the task.
    const restarts = isDown(local) && local?.stopAt !== null;
    if (!awaitsUnrouting(task) && !restarts) return null;
    const waitsUntilIdle = awaitsUnrouting(task) && stopsOnceIdle(task);
    const { service, network } = assignments();
    const draining = taskDraining(task.endpointSpec, service.get(task.serviceId)?.draining ?? null);
    if (draining === null && !waitsUntilIdle) return null;
    return this.#withTimeout(effect, abort, draining?.drainMs ?? 0, async () => {
      const state = await this.#runtime(effect.runtime).inspect(task.id, abort.signal);
      if (state === null) return;
      if (waitsUntilIdle) await drain.idle(state, abort.signal);
      const isAwaited = (): boolean =>
        assignments().routedService.get(task.serviceId)?.stopping?.includes(task.id) === true;
      if (draining !== null) await drain.finished(task, state, draining, network, isAwaited, abort.signal);
    });
  }

  #stopTimeoutMs(task: Task): number | undefined {
    // The timeout of an earlier command stays on the service, and is not meant for a restart.
    const local = task.desiredState === 'running' ? this.#local(task.id) : undefined;
    if (isDown(local)) return local?.restartGraceMs;
    return stopTimeoutMs(task, this.#dependencies.assignments().service.get(task.serviceId)?.stopTimeout);
  }

  #withTimeout<T>(
    effect: RunEffect,
    abort: AbortController,
    extraMs: number,
    work: () => Promise<T>,
  ): Promise<T> {
    const { clock } = this.#dependencies;
    const { operation, taskId } = effect;
    return new Promise((resolve, reject) => {
      const timer = clock.setTimer(operationTimeoutMs[operation] + extraMs, () => {
        const message = `${operation} of task ${taskId} did not end in time; the ${effect.runtime} runtime may hang`;
        abort.abort(new SwarmdError('TIMEOUT', message, { details: { waits: true } }));
      });
      const giveUp = (): void => reject(abort.signal.reason as Error);
      abort.signal.addEventListener('abort', giveUp, { once: true });
      void work()
        .then(resolve, reject)
        .finally(() => {
          timer.cancel();
          abort.signal.removeEventListener('abort', giveUp);
        });
    });
  }

  async #operate(effect: RunEffect, signal: AbortSignal): Promise<Observation | null> {
    const { operation, taskId, task } = effect;
    const runtime = this.#runtime(effect.runtime);
    const applyProbes: OperationDependencies['applyProbes'] = (...args) =>
      this.#stopHooks.withFailure(this.#dependencies.applyProbes(...args));
    if (task !== null) this.#dependencies.admit?.(task, operation);
    switch (operation) {
      case 'prepare':
        await this.pull(required(task), signal, (note) => {
          if (!signal.aborted) this.#dependencies.dispatch({ kind: 'progress', taskId, note });
        });
        this.#networking.set(taskId, await this.#prepareNetworks(required(task), signal));
        return null;
      case 'create':
        await this.#forContainers(runtime, required(task), signal, 'create').catch(async (error: unknown) => {
          // A pod that has begun is not prepared again, and the image may have gone with the container.
          if (!hasCode(error, 'NOT_FOUND') || this.#membersOf(taskId) === undefined) throw error;
          await this.pull(required(task), signal, () => {});
          await this.#forContainers(runtime, required(task), signal, 'create');
        });
        break;
      case 'start':
        this.#stopHooks.forget(taskId);
        if (task !== null && allMounts(task.spec).length > 0)
          await runtime.admitToData?.(
            splitPod(task).map((member) => member.task),
            signal,
          );
        if (task?.spec.pod !== undefined && mayBeginAnew(this.#local(taskId)))
          await this.#forContainers(runtime, task, signal, 'restoreFiles');
        if (task !== null && isDown(this.#local(taskId))) {
          // Ends the hooks and probes of the last run.
          applyProbes(runtime, taskId, null);
          await this.#forContainers(runtime, task, signal, 'revive');
        }
        if (task?.spec.pod !== undefined)
          await this.images.beforeStart(taskId, (latest) =>
            this.#forContainers(runtime, latest, signal, 'changeImage'),
          );
        await groupVolumes(this.#dependencies, runtime, required(task), signal);
        await this.#ports.start(runtime, required(task), signal);
        break;
      case 'listen':
        return applyProbes(runtime, taskId, await this.#listen(runtime, required(task), signal));
      case 'stop':
        if (task !== null) await this.#accept(runtime, task, signal);
        await (task === null
          ? runtime.stop(taskId, signal)
          : this.#stopHooks.stop(runtime, task, signal, this.#stopTimeoutMs(task)));
        break;
      case 'remove':
        await runtime.remove(taskId, signal);
        this.#networking.delete(taskId);
        this.#ports.release(taskId);
        this.images.forget(taskId);
        this.#stopHooks.forget(taskId);
        return null;
      case 'inspect':
        return applyProbes(runtime, taskId, await runtime.inspect(taskId, signal));
    }
    try {
      const state = await runtime.inspect(taskId, signal);
      if (operation === 'start' && state?.phase === 'running')
        await this.#dependencies.networks.started?.(
          this.#dependencies.assignments().task.get(taskId) ?? required(task),
          state,
          signal,
        );
      return applyProbes(runtime, taskId, state);
    } catch (error) {
      // The operation itself succeeded; only the inspection needs a retry.
      const { message } = toSwarmdError(error, 'RUNTIME');
      throw new SwarmdError('UNAVAILABLE', message, { cause: error, details: { waits: true } });
    }
  }

  /** Waits until the task listens on its ports. After a timeout, the result names those that are closed. */
  async #listen(runtime: Runtime, task: Task, signal: AbortSignal): Promise<Observation | null> {
    const { sockets } = this.#dependencies;
    const state = await runtime.inspect(task.id, signal);
    if (state === null || sockets === undefined) return state;
    const { missing, isStarved } = await sockets.listening(task, state, signal);
    const after = await runtime.inspect(task.id, signal);
    if (missing.length === 0 || after === null) return after;
    const note = `${NOTHING_LISTENS} ${missing.join(', ')}`;
    const routed = (task.endpointSpec?.routedPorts ?? []).map((port) => listenPortOf(task, state, port));
    const closedPorts = isStarved ? missing : routed.filter((port) => missing.includes(port));
    return { ...after, closedPorts, note: after.note === undefined ? note : `${note}; ${after.note}` };
  }

  /** Gives a task a moment to drain its accept queue: connections still in it are lost when it exits. */
  async #accept(runtime: Runtime, task: Task, signal: AbortSignal): Promise<void> {
    const { sockets } = this.#dependencies;
    if (sockets === undefined || !awaitsUnrouting(task)) return;
    const state = await runtime.inspect(task.id, signal);
    if (state !== null) await sockets.accepted(task, state, signal);
  }

  /** Calls the runtime with each of the task's containers and its setup. */
  async #forContainers(
    runtime: Runtime,
    task: Task,
    signal: AbortSignal,
    step: 'create' | 'changeImage' | 'restoreFiles' | 'revive',
  ): Promise<void> {
    const { nodeAddress, hostname, assignments, platform } = this.#dependencies;
    const data = taskTemplateData(task, { hostname, platform: platform() });
    // A container that exists has its variables.
    const services =
      step === 'create' || step === 'changeImage' ? discoveredServices(task, assignments()) : [];
    const {
      networking: joined,
      mounts = [],
      ...namespaces
    } = task.providers === undefined ? {} : await this.#borrow(runtime, task, signal);
    const networking = joined ?? this.#networking.get(task.id) ?? (await this.#prepareNetworks(task, signal));
    const ports = await this.#ports.choose(
      runtime,
      task,
      isOnHostNetwork(networking),
      signal,
      this.#keptPorts(task),
    );
    const named = withKnownHostname(task, networking);
    const node = { hostname: expandHostname(named, data) ?? hostname, nodeAddress, networking, ports };
    const facts = startFacts(task, node, assignments());
    const members = task.spec.pod && this.#membersOf(task.id);
    const containers = splitPod(named).map(({ task: one, pod }) => {
      const history = historyAfter(members?.find(({ name }) => name === pod?.name));
      const place = pod && { pod: { ...pod, ...(history && { history }) } };
      const filled = expandTask(one, data, facts);
      const files = taskFiles(filled, data, assignments());
      const { container, ...concealed } = resolveVariables(filled.spec.container, files, services);
      const expanded = { ...filled, spec: { ...filled.spec, container } };
      return {
        expanded,
        own: { ...place, ...files, ...concealed, ...(ports.length > 0 && { earlyPorts: ports }) },
      };
    });
    for (const { expanded, own } of containers) {
      const setup = { networking, ...own, nodeAddress, hostname };
      if (expanded.id !== task.id) await runtime[step]?.(expanded, setup, signal);
      else await runtime[step]?.(withMounts(expanded, mounts), { ...setup, ...namespaces }, signal);
    }
    this.#networking.delete(task.id);
  }

  #keptPorts({ inherits }: TaskWithContainer): Task['status']['ports'] {
    if (inherits === undefined) return undefined;
    const tasks = Array.from(this.#dependencies.localTasks());
    return tasks.findLast((one) => containerIdOf(one) === inherits.containerId)?.status.ports;
  }

  #local(taskId: TaskId): LocalTask | undefined {
    return Array.from(this.#dependencies.localTasks()).find(({ id }) => id === taskId);
  }

  /** The last report of the containers of a pod that lacks some of them while it runs. */
  #membersOf(taskId: TaskId): readonly MemberStatus[] | undefined {
    const local = this.#local(taskId);
    const seen = local?.observed === 'unknown' ? null : local?.observed;
    return seen?.members && (local?.status.members ?? []);
  }

  async #borrow(runtime: Runtime, task: Task, signal: AbortSignal): Promise<Borrowed> {
    const states = new Map<string, RuntimeTaskState | null>();
    for (const { service, taskId } of task.providers ?? [])
      states.set(service, await runtime.inspect(taskId, signal));
    return borrowed(task, states);
  }

  /** The service's stored credentials for the registry of its image. */
  #registryAuth(
    { serviceId, spec }: Task,
    auths = this.#dependencies.assignments().credential.get(serviceId)?.auths ?? {},
  ): string | undefined {
    const registry = registryOf(spec.container.image);
    return Object.hasOwn(auths, registry) ? auths[registry] : undefined;
  }

  /** A new network may get the subnet of a removed one, which stays in the engine until its tasks have stopped. */
  async #prepareNetworks(task: Task, signal: AbortSignal): Promise<TaskNetworking> {
    const { networks, assignments, localTasks } = this.#dependencies;
    try {
      return await networks.prepare(task, assignments().network, signal);
    } catch (error) {
      if (!(error instanceof SwarmdError) || error.details['inUse'] !== true) throw error;
      if (Array.from(localTasks()).some((local) => isOnRemovedNetwork(local, assignments()))) {
        throw waitError({ code: 'AwaitsSubnet' }, '', error);
      }
      // The last of them may have stopped since the engine refused.
      return await networks.prepare(task, assignments().network, signal);
    }
  }

  #runtime(kind: RuntimeKind): Runtime {
    const runtime = this.#dependencies.runtimes.find((candidate) => candidate.kind === kind);
    if (runtime !== undefined) return runtime;
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      `this node has no ${kind} runtime; start swarmd with it, or constrain the service to nodes that have it`,
    );
  }

  #semaphore(kind: RuntimeKind, operation: Operation): Semaphore {
    const key = `${kind}/${operation}`;
    return this.#semaphores.getOrInsertComputed(key, () => new Semaphore(operationConcurrencyMax[operation]));
  }
}

function isOnRemovedNetwork(local: LocalTask, { network }: AssignmentTables): boolean {
  return heldNetworks(local).some((id) => !network.has(id));
}

function required(task: Task | null): Task {
  if (task === null) throw new SwarmdError('INTERNAL', 'an operation needs the task it is for');
  return task;
}
