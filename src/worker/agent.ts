/**
 * The worker agent: runs the tasks assigned to this node and reports their status. It drives the reconciler
 * (core/reconcile.ts), and owns its state, the assignments and the queue of unreported statuses.
 *
 * Invariants:
 * - Events are processed one at a time.
 * - Tasks keep running while no manager is reachable and while the worker itself is down, unless they are fenced.
 * - A task is never reported as failed because its runtime is unreachable.
 */
import { sleep, type Timer } from '../base/clock.ts';
import { errorMessage, failedPrecondition, SwarmdError } from '../base/errors.ts';
import type { NodeDescription, TaskStatus } from '../model/objects.ts';
import type { ServiceId, TaskId } from '../model/ids.ts';
import type { Inventory } from '../model/session/inventory.ts';
import type { ManagerPeer, SessionMessage } from '../model/session/messages.ts';
import { PULL_METHOD, type PullRequest } from '../model/images/pull.ts';
import type { RpcHandlers } from '../rpc/types.ts';
import type { AgentDependencies, AgentOptions } from './agent-options.ts';
import {
  type Assignments,
  beginSession,
  inventoryOf,
  needsOf,
  noAssignments,
  receive,
  restoredAssignments,
  ROUTING_KINDS,
  routingOf,
} from './core/assignments.ts';
import {
  type LocalTask,
  runState,
  type WorkerEffect,
  type WorkerEvent,
  type Observation,
} from './core/local-task.ts';
import { acknowledge, forget, isUrgent, nextReport, type StatusQueue, post } from './core/status-queue.ts';
import { forgottenTasks, initialWorkerState, reconcile, runningContainers } from './core/reconcile.ts';
import { concealedEvent, concealedHookFailure } from './core/variables/messages.ts';
import { announcesVolumes, compareTaskStates } from '../model/task-state.ts';
import { LIST_TIMEOUT_MS, watchRuntime, withTimeout } from './runtime-watch.ts';
import { Leaderless } from './leaderless.ts';
import { unstartedTasks, withOwnEndpoints } from './core/resume.ts';
import { canRestart } from './core/task-restarts.ts';
import type { UnstartedTask } from '../model/api.ts';
import { ManagerLink } from './connection/manager-link.ts';
import { ReverseDialer } from './connection/reverse-dialer.ts';
import { relieveDisks } from './disk-relief.ts';
import { OperationRunner } from './operations.ts';
import { type BackupHooks, runBackupHooks } from './tasks/hooks.ts';
import { PortWatcher } from './tasks/port-faults.ts';
import { TaskProbes } from './tasks/probes.ts';
import { NodeSampler } from './tasks/sampler.ts';
import { TaskControls } from './tasks/controls.ts';
import { taskStreamHandlers } from './tasks/streams.ts';
import type { Needs, Runtime } from './types.ts';
import { WorkerStore } from './store.ts';
import { TaskFence } from './fence/task-fence.ts';
import { Prepulls } from './tasks/prepulls.ts';
import { withForgottenTasks } from '../model/workload/forgotten-tasks.ts';

/** How often the node's description is checked for changes. */
export const DESCRIBE_INTERVAL_MS = 3_000;
/** How often garbage is collected. */
export const GARBAGE_INTERVAL_MS = 3_600_000;
/** Maximum number of statuses in one report. */
export const REPORT_UPDATES_MAX = 500;
/** Minimum interval between writes of the routing state to disk. */
export const ROUTING_WRITE_INTERVAL_MS = 1_000;
/** How long `stop` waits for operations that should not be interrupted. */
export const STOP_OPERATIONS_MS = 10_000;
/** How long a leaving worker waits for its final reports to be acknowledged. */
export const LAST_REPORT_MS = 3_000;

export class Agent {
  readonly #options: AgentOptions;
  readonly #dependencies: AgentDependencies;
  readonly #store: WorkerStore;
  readonly #operations: OperationRunner;
  readonly #prepulls: Prepulls;
  readonly #fence: TaskFence;
  readonly #probes: TaskProbes;
  readonly #ports: PortWatcher;
  readonly #controls = new TaskControls((taskId, graceMs) => this.restart(taskId, graceMs));
  readonly #sampler: NodeSampler;
  readonly #reverseDialer: ReverseDialer;
  readonly #leaderless: Leaderless;
  readonly #abort = new AbortController();
  readonly #loops: Promise<void>[] = [];
  #link: ManagerLink | null = null;
  #state = initialWorkerState();
  #assignments: Assignments = noAssignments();
  #statusQueue: StatusQueue = new Map();
  #description: NodeDescription | null = null;
  #wakeTimer: Timer | null = null;
  #routingTimer: Timer | null = null;
  #hasRouting = false;
  /** Resolves once the latest routing state has been applied. */
  #routed: Promise<void> = Promise.resolve();
  #emptied: (() => void) | null = null;
  #reported: (() => void) | null = null;

  constructor(options: AgentOptions, dependencies: AgentDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#store = dependencies.store ?? new WorkerStore(options.dataDir, dependencies.log);
    this.#fence = new TaskFence(dependencies.clock, dependencies.watchdog);
    this.#leaderless = new Leaderless(dependencies, (isLeaderless) => {
      this.#dispatch({ kind: 'leaderless', isLeaderless });
      if (isLeaderless && this.#hasRouting) this.#publishRouting();
    });
    this.#operations = new OperationRunner({
      admit: (task, operation) => this.#fence.admit(task, operation),
      runtimes: dependencies.runtimes,
      networks: dependencies.networks,
      clock: dependencies.clock,
      random: dependencies.random,
      log: dependencies.log,
      sockets: dependencies.sockets,
      drain: dependencies.drain,
      beforeRemove: (id) =>
        dependencies.logKeeper?.save(id, this.#abort.signal, this.#state.tasks.get(id)?.assigned),
      nodeAddress: options.nodeAddress,
      hostname: options.hostname,
      platform: () => this.#description?.platform ?? { os: '', architecture: '' },
      assignments: () => this.#assignments.tables,
      localTasks: () => this.#state.tasks.values(),
      applyProbes: (...args) => this.#checked(...args),
      dispatch: (event) => this.#dispatch(event),
    });
    this.#prepulls = new Prepulls({
      clock: dependencies.clock,
      pull: (...args) => this.#operations.pull(...args),
      report: (taskId, status) => this.#report(taskId, status),
    });
    this.#sampler = new NodeSampler({
      clock: dependencies.clock,
      routeCounters: dependencies.routeCounters,
      runtimeOf: (taskId, signal) => this.#runtimeOf(taskId, signal),
    });
    this.#reverseDialer = new ReverseDialer({
      connect: dependencies.connect,
      handlers: () => this.#handlers(),
      hostname: options.hostname,
    });
    const watching = {
      clock: dependencies.clock,
      taskOf: (taskId: TaskId) => this.#state.tasks.get(taskId)?.task ?? undefined,
      hasStarted: (taskId: TaskId) => {
        const local = this.#state.tasks.get(taskId);
        return local !== undefined && compareTaskStates(runState(local), 'running') >= 0;
      },
      membersOf: (taskId: TaskId) => this.#state.tasks.get(taskId)?.status.members,
      changed: (taskId: TaskId) => this.#dispatch({ kind: 'changed', taskId }),
    };
    this.#probes = new TaskProbes({
      ...watching,
      specOf: (taskId) => watching.taskOf(taskId)?.spec,
      serviceOf: (id) => this.#assignments.tables.service.get(id),
    });
    this.#ports = new PortWatcher({ ...watching, read: dependencies.readBindings });
  }

  /** The RPC handlers for every connection that this worker opens to a manager. */
  #handlers(streams: RpcHandlers['streams'] = {}): RpcHandlers {
    const { clock, traffic, routeCounters, hostUsage } = this.#dependencies;
    const handlers = taskStreamHandlers({
      clock,
      traffic,
      routeCounters,
      hostUsage,
      engine: this.#dependencies.engine,
      keptLogs: this.#dependencies.logKeeper?.dependencies,
      sampler: this.#sampler,
      controls: this.#controls,
      runtimeOf: (taskId, signal) => this.#runtimeOf(taskId, signal),
      canRestart: (taskId) => canRestart(this.#state.tasks.get(taskId), this.#state.tasks),
      beforeCopy: (taskId, signal) => this.#operations.beforeCopy(taskId, signal),
      connectBack: (request) => this.#reverseDialer.connectBack(request),
    });
    const pull: RpcHandlers['calls'][string] = (params, { signal }) =>
      this.#prepulls.serve(params as PullRequest, signal);
    return {
      ...handlers,
      calls: { ...handlers.calls, [PULL_METHOD]: pull },
      streams: { ...handlers.streams, ...streams },
    };
  }

  readonly runBackupHooks: BackupHooks = async (id, hook, signal, env) => {
    const { clock, runtimes } = this.#dependencies;
    const task = this.#state.tasks.get(id as TaskId)?.task ?? null;
    const runtime = runtimes.find(({ kind }) => kind === task?.spec.runtime);
    if (task === null || runtime === undefined) return null;
    const failures = await runBackupHooks(task, hook, { runtime, taskId: task.id, clock, signal }, env);
    return failures?.map((text) => concealedHookFailure(text, task.spec, this.#assignments.tables)) ?? null;
  };

  /** Begins to restart a task in place. */
  restart(taskId: TaskId, graceMs?: number): void {
    if (!canRestart(this.#state.tasks.get(taskId), this.#state.tasks))
      throw failedPrecondition(`task ${taskId} cannot restart in place; "swarmd task rm" replaces it`);
    this.#dispatch({ kind: 'restart', taskId, graceMs });
  }

  /** Asks the leader to start services that are scaled to zero. Does nothing without a session. */
  async wake(services: readonly ServiceId[]): Promise<void> {
    await this.#link?.wake(services);
  }

  /** The records of all tasks on this node, for diagnostics. */
  tasks(): readonly LocalTask[] {
    return [...this.#state.tasks.values()];
  }

  /** The tasks that a reboot has ended and that stay down until there is a leader. */
  unstartedTasks(): readonly UnstartedTask[] {
    return unstartedTasks(this.#state);
  }

  /** Whether the leader has responded recently. If not, the assignments may be stale. */
  get isLeaderResponsive(): boolean {
    return this.#link?.isResponsive ?? false;
  }

  /** Whether a session with the leader is open. */
  get connected(): boolean {
    return this.#link?.connected ?? false;
  }

  /** The warnings in this node's description. */
  get warnings(): readonly string[] {
    return this.#description?.warnings ?? [];
  }

  /** The conditions in this node's description. */
  get conditions(): NonNullable<NodeDescription['conditions']> {
    return this.#description?.conditions ?? [];
  }

  /** Adopts the tasks of the previous worker process and starts to search for the leader, without waiting for it. */
  async start(): Promise<void> {
    const { runtimes, onManagers, describe, log, logKeeper } = this.#dependencies;
    const stored = await this.#store.load();
    if (logKeeper) this.#loops.push(logKeeper.run(stored.managers.length > 0, this.#abort.signal));
    this.#assignments = restoredAssignments(stored.routing);
    const leaseEndMs = this.#fence.adopt(stored.tasks);
    this.#dependencies.onRestored?.(routingOf(this.#assignments.tables));
    this.#description = await describe();
    for (const runtime of runtimes) runtime.onEvent((taskId) => this.#dispatch({ kind: 'changed', taskId }));
    this.#link = this.#createLink(this.#addressesWith(stored.managers));
    if (stored.managers.length > 0) onManagers(stored.managers);
    if (stored.routing.networks.length + stored.routing.services.length > 0) this.#publishRouting();
    this.#dispatch({ kind: 'restored', tasks: stored.tasks });
    this.#description = withForgottenTasks(this.#description, forgottenTasks(this.#state));
    log.info('worker started', { node: this.#options.nodeId, tasks: stored.tasks.length });
    for (const runtime of runtimes) {
      const running = runningContainers(this.#state, runtime.kind);
      runtime.watchExits?.(running, (taskId) => this.#dispatch({ kind: 'exited', taskId }));
      this.#loops.push(this.#watchRuntime(runtime));
    }
    this.#loops.push(this.#watchDescription(), this.#watchGarbage());
    const { diskPressure: pressure } = this.#dependencies;
    if (pressure !== undefined) {
      const relief = { ...this.#dependencies, pressure, needs: () => this.#needs() };
      this.#loops.push(relieveDisks(relief, this.#abort.signal));
    }
    this.#leaderless.start();
    this.#link.start(leaseEndMs);
  }

  /** Stops the worker and leaves its tasks running. With `restarts`, asks the leader not to reschedule them. */
  async stop(restarts = false): Promise<void> {
    if (this.#abort.signal.aborted) return;
    const { clock } = this.#dependencies;
    this.#leaderless.end();
    await (restarts ? this.#link?.stopForRestart() : this.#link?.stop());
    const deadline = new AbortController();
    const timer = clock.setTimer(STOP_OPERATIONS_MS, () => deadline.abort());
    this.#abort.abort(new SwarmdError('CANCELLED', 'the worker is stopping'));
    this.#wakeTimer?.cancel();
    this.#probes.stop();
    this.#ports.stop();
    this.#prepulls.update(new Map());
    await this.#reverseDialer.stop();
    await this.#operations.stop(deadline.signal);
    timer.cancel();
    if (this.#hasRouting) this.#storeRouting(true);
    await Promise.all(this.#loops);
    await this.#store.flush();
  }

  /**
   * Stops and removes every task, stops the worker and clears its store. Returns the ids of the tasks that were not yet
   * removed when `signal` aborted. `forGood` announces to the leader that the node leaves the cluster.
   */
  async leave(signal: AbortSignal, forGood = false): Promise<readonly string[]> {
    this.#dispatch({ kind: 'leave' });
    if (this.#state.tasks.size > 0 && !signal.aborted) {
      await new Promise<void>((resolve) => {
        this.#emptied = resolve;
        signal.addEventListener('abort', () => resolve(), { once: true });
      });
    }
    const left = [...this.#state.tasks.keys()];
    await this.#reportLast();
    if (forGood) await this.#link?.stopForLeave();
    await this.stop();
    await this.#store.clear();
    return left;
  }

  /** Waits, if connected, until the manager has acknowledged the final reports. */
  async #reportLast(): Promise<void> {
    if (this.#statusQueue.size === 0 || !this.connected) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#reported = resolve;
    const timer = this.#dependencies.clock.setTimer(LAST_REPORT_MS, resolve);
    await promise;
    timer.cancel();
  }

  /** The runtime that has the task. Throws NOT_FOUND if none does. */
  async #runtimeOf(taskId: TaskId, signal: AbortSignal): Promise<Runtime> {
    const { runtimes } = this.#dependencies;
    const kind = this.#state.tasks.get(taskId)?.runtime;
    for (const runtime of runtimes) {
      if (kind === undefined ? (await runtime.inspect(taskId, signal)) !== null : runtime.kind === kind) {
        return runtime;
      }
    }
    throw new SwarmdError('NOT_FOUND', `node ${this.#options.hostname} has no record of task ${taskId}`);
  }

  #createLink(addresses: readonly string[]): ManagerLink {
    const { connect, openKeepalive, clock, random, log, Link = ManagerLink } = this.#dependencies;
    return new Link(
      {
        connect: this.#leaderless.watching(connect),
        ...(openKeepalive === undefined ? {} : { openKeepalive }),
        clock,
        random,
        log,
        handlers: this.#handlers(this.#dependencies.sessionStreams),
        rpcAddress: this.#options.rpcAddress ?? '',
        nodeAddress: this.#options.nodeAddress,
        description: () => this.#description as NodeDescription,
        inventory: () => inventoryOf(this.#assignments.tables, this.#state.tasks),
        onMessage: (message, claimed) => this.#receive(message, claimed),
        nextReport: () =>
          this.#dependencies.outputs?.nextReport(this.#statusQueue, REPORT_UPDATES_MAX) ??
          nextReport(this.#statusQueue, REPORT_UPDATES_MAX),
        onAcknowledged: (updates, response) => {
          this.#statusQueue = acknowledge(this.#statusQueue, updates);
          for (const { taskId, status } of updates)
            if (announcesVolumes(status) && !response?.late.includes(taskId))
              this.#dispatch({ kind: 'volumes-known', taskId });
          if (this.#statusQueue.size === 0) this.#reported?.();
        },
        onLease: (endMs) => this.#fence.renew(endMs),
        onPartitioned: (lateMs = 0) => this.#dispatch({ kind: 'cut-off', lateMs }),
      },
      addresses,
    );
  }

  #receive(message: SessionMessage, claimed: Inventory | null): Promise<void> {
    switch (message.kind) {
      case 'welcome':
        this.#leaderless.end();
        this.#fence.isInformed = false;
        this.#assignments = beginSession(this.#assignments);
        if (message.observedAddress !== undefined) this.#dependencies.onObserved?.(message.observedAddress);
        this.#updateManagers(message.managers);
        break;
      case 'managers':
        this.#updateManagers(message.managers);
        break;
      case 'role':
        this.#dependencies.onRole?.(message.role, message.raftId);
        break;
      case 'trust':
        this.#dependencies.onTrust?.(message.rootsPem, message.signingRootPem);
        break;
      case 'log-policy':
        void this.#dependencies.logKeeper?.dependencies.store.setPolicy(message.policy);
        this.#dependencies.onDeletions?.(message.policy.deletions);
        break;
      case 'assignments': {
        const received = receive(
          this.#assignments,
          claimed?.completed(message) ?? message,
          this.#options.nodeId,
        );
        if (!received.ok) throw new SwarmdError('CONFLICT', `assignments refused: ${received.reason}`);
        this.#assignments = received.value.assignments;
        const { change } = received.value;
        if (change === null) break;
        const { complete, putTasks, removedTasks, kinds, unrouted } = change;
        this.#fence.isInformed ||= complete;
        if (kinds.has('prepull')) this.#prepulls.update(this.#assignments.tables.prepull);
        if (ROUTING_KINDS.some((kind) => kinds.has(kind))) this.#publishRouting();
        // A daemon that restarted with an older state would remove the rules of these tasks' network policies.
        if (putTasks.some(({ id }) => this.#assignments.tables.member.has(id))) this.#storeRouting();
        for (const task of putTasks)
          this.#operations.refresh(task, this.#state.tasks.get(task.id)?.task, this.#abort.signal);
        if (complete || putTasks.length + removedTasks.length + unrouted.length > 0) {
          this.#dispatch({ kind: 'assignments', complete, put: putTasks, remove: removedTasks, unrouted });
        }
      }
    }
    return this.#routed;
  }

  /** Gives up the connection to the leader, which would take too long to fail after the node's address has changed. */
  reconnect(): void {
    this.#link?.reconnect();
  }

  /** Tries one more address for the leader, until a session has named the managers. */
  addManager(address: string): void {
    this.#link?.addAddress(address);
  }

  /**
   * The managers' advertised addresses, then the configured ones. A manager that moved must find itself before the
   * others know its new address, and a join address may outlive all managers of that time.
   */
  #addressesWith(managers: readonly ManagerPeer[]): string[] {
    return [...new Set([...managers.map((peer) => peer.address), ...this.#options.initialManagers])];
  }

  #updateManagers(managers: readonly ManagerPeer[]): void {
    if (managers.length === 0) return;
    this.#link?.setAddresses(this.#addressesWith(managers));
    this.#store.putManagers(managers);
    this.#dependencies.onManagers(managers);
  }

  #publishRouting(): void {
    this.#hasRouting = true;
    const routing = routingOf(this.#assignments.tables);
    this.#routed = this.#dependencies.onRouting(
      this.#state.isLeaderless
        ? { ...routing, endpoints: withOwnEndpoints(routing.endpoints, this.#state) }
        : routing,
      this.#assignments.sequence !== null,
    );
    const { clock } = this.#dependencies;
    this.#routingTimer ??= clock.setTimer(ROUTING_WRITE_INTERVAL_MS, () => this.#storeRouting());
  }

  #storeRouting(isLast = false): void {
    this.#routingTimer?.cancel();
    this.#routingTimer = null;
    this.#store.putRouting(routingOf(this.#assignments.tables), isLast);
  }

  #dispatch(event: WorkerEvent): void {
    if (this.#abort.signal.aborted) return;
    const { clock } = this.#dependencies;
    const step = reconcile(
      this.#state,
      concealedEvent(event, this.#state, this.#assignments.tables),
      clock.nowMs(),
    );
    this.#state = step.state;
    for (const effect of step.effects) this.#runEffect(effect);
    if (step.effects.length > 0) this.#dependencies.onTasks?.();
    if (this.#state.isLeaderless) {
      this.#leaderless.log(this.#state);
      if (this.#hasRouting && step.effects.some(({ kind }) => kind === 'persist')) this.#publishRouting();
    }
    this.#wakeTimer?.cancel();
    this.#wakeTimer = null;
    if (step.wakeAt !== null) {
      const delay = Math.max(1, step.wakeAt - clock.nowMs());
      this.#wakeTimer = clock.setTimer(delay, () => this.#dispatch({ kind: 'wake' }));
    }
    if (this.#state.leaving && this.#state.tasks.size === 0) this.#emptied?.();
  }

  #runEffect(effect: WorkerEffect): void {
    this.#fence.observe(effect);
    switch (effect.kind) {
      case 'run':
        this.#operations.run(effect);
        return;
      case 'abort':
        this.#operations.abort(effect.taskId);
        return;
      case 'persist': {
        const { kind: _kind, ...record } = effect;
        this.#store.putTask(record);
        return;
      }
      case 'forget':
        this.#store.removeTask(effect.taskId);
        // A leaving node still reports the final status of its tasks.
        if (!this.#state.leaving) this.#statusQueue = forget(this.#statusQueue, effect.taskId);
        return;
      case 'report':
        this.#report(effect.taskId, effect.status);
    }
  }

  #report(taskId: TaskId, status: TaskStatus): void {
    this.#statusQueue = post(this.#statusQueue, taskId, status);
    const task = this.#state.tasks.get(taskId)?.task ?? null;
    if (task !== null)
      this.#dependencies.outputs?.observe(task, status, this.#abort.signal, () => this.#link?.reportSoon());
    this.#link?.reportSoon({
      isUrgent: isUrgent(this.#state, this.#assignments.tables.endpoint, taskId, status),
    });
  }

  #checked(runtime: Runtime, taskId: TaskId, seen: Observation | null): Observation | null {
    const probed = this.#ports.apply(taskId, this.#probes.apply(runtime, taskId, seen));
    return this.#operations.images.apply(runtime, taskId, probed);
  }

  #watchRuntime(runtime: Runtime): Promise<void> {
    return watchRuntime(runtime, {
      dependencies: this.#dependencies,
      signal: this.#abort.signal,
      state: () => this.#state,
      networks: () => this.#assignments.tables.network,
      applyProbes: (taskId, seen) => this.#checked(runtime, taskId, seen),
      dispatch: (event) => this.#dispatch(event),
    });
  }

  /** Null until a complete set of assignments has shown what is in use. */
  #needs(): Needs | null {
    const link = this.#link;
    if (!this.#state.complete || link === null) return null;
    return { ...needsOf(this.#assignments.tables), neededAmong: link.neededAmong.bind(link) };
  }

  async #watchGarbage(): Promise<void> {
    const { clock, runtimes, log } = this.#dependencies;
    const { signal } = this.#abort;
    for (;;) {
      await sleep(clock, GARBAGE_INTERVAL_MS, signal).catch(() => {});
      if (signal.aborted) return;
      for (const runtime of runtimes) {
        // Tasks may have arrived during the previous runtime's turn.
        const needs = this.#needs();
        if (needs === null) break;
        await runtime.collectGarbage?.(needs, signal).catch((error: unknown) => {
          log.debug('garbage collection failed', { runtime: runtime.kind, error: errorMessage(error) });
        });
      }
    }
  }

  async #watchDescription(): Promise<void> {
    const { clock } = this.#dependencies;
    const { signal } = this.#abort;
    while (!signal.aborted) {
      await this.#store.maintain();
      await sleep(clock, DESCRIBE_INTERVAL_MS, signal).catch(() => {});
      if (!signal.aborted) await this.refreshDescription();
    }
  }

  /** Tells the leader if the node's description has changed. Never rejects. */
  async refreshDescription(): Promise<void> {
    const { clock, describe, log } = this.#dependencies;
    const { signal } = this.#abort;
    try {
      const found = await withTimeout(clock, LIST_TIMEOUT_MS, signal, describe);
      const next = withForgottenTasks(found, forgottenTasks(this.#state));
      if (JSON.stringify(next) === JSON.stringify(this.#description)) return;
      this.#description = next;
      log.info('node description changed', { runtimes: next.runtimes, warnings: this.warnings });
      this.#link?.descriptionChanged();
    } catch (error) {
      log.debug('cannot determine the node description', { error: errorMessage(error) });
    }
  }
}
