/**
 * The composition root: one data directory, the API, and membership of at most one cluster at a time. It starts the
 * directory lock, the member and the HTTP server in that order, and stops them in reverse.
 * Invariants:
 * - The same API server stays up when the node joins or leaves a cluster.
 * - Joins and leaves are serialized.
 * - A failed start leaves nothing running and no partial membership.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock } from '../base/clock.ts';
import { errorMessage, failedPrecondition, invalidArgument, SwarmdError } from '../base/errors.ts';
import { createLogger, type Logger } from '../base/log.ts';
import { systemRandom } from '../base/random.ts';
import { EventFeed } from '../http/docker/event-feed.ts';
import { HttpServer, type HttpServerOptions } from '../http/server.ts';
import { isDuplicate } from '../manager/cluster/membership/node-claims.ts';
import { passwordsOfTask } from '../manager/records/audit/task-passwords.ts';
import type { Caller } from '../model/access/caller.ts';
import type { ApiParams, InfoView } from '../model/api.ts';
import { parseParams } from '../model/validation/api-params.ts';
import { countBuffersInHeapLimit, releaseRegularly } from '../system/trim-memory.ts';
import { askHelper } from '../registry/credential-helpers.ts';
import { abandonMembership } from './abandon.ts';
import { DashboardListener } from './listeners/dashboard-listener.ts';
import { DUPLICATE_EXIT_CODE } from '../membership/identity/duplicates.ts';
import { formatAddress } from '../rpc/address.ts';
import {
  initRequest,
  joinRequest,
  type MembershipRequest,
  recoverRequest,
} from '../membership/join-options.ts';
import { dataDirError } from '../membership/data-dir/errors.ts';
import { removeIdentity, readIdentity, isLocked } from '../membership/identity/identity.ts';
import { type DataDirLock, lockDataDir } from '../membership/data-dir/lock.ts';
import { examineDaemonHost } from './member-doctor.ts';
import { Member } from './member.ts';
import { MetricsListener } from './listeners/metrics-listener.ts';
import { becomeMember, type Membership } from '../membership/become-member.ts';
import { ScrapeCache } from '../http/metrics/scrape-cache.ts';
import { loadSteadyClock, steadyClock } from '../system/steady-clock.ts';
import { TaskApiSocket } from './listeners/task-api-socket.ts';
import { TcpListeners } from './listeners/tcp-listeners.ts';
import type { NodeOptions, RunningNode, StartMode, StopOptions } from '../membership/options.ts';
import { version } from '../system/program.ts';
import { Auditor } from '../audit/auditor.ts';
import { LOCKED_SINK } from '../audit/sinks.ts';
import { withReserve } from '../system/disk-reserve.ts';
import { readableBackup } from '../manager/api/volumes/files.ts';
import type { ChannelParams } from '../model/api.ts';
import type { TaskChannel } from '../model/task-io.ts';
import { readsBackup } from '../model/volumes/files.ts';
import { BackupFiles } from './backup-files.ts';
import { resticOf } from '../membership/recovery/restic.ts';
import { WebFiles } from '../http/web/files.ts';
import { PushHooks } from '../http/web/push-hooks.ts';
import type { StateView } from '../manager/state/view.ts';
import { loadDashboardBundle } from '../system/dashboard-bundle.ts';
import { RoutedDashboard } from './listeners/routed-dashboard.ts';
import type { SourceHook } from '../model/follow/hook.ts';

const clock = systemClock();
const random = systemRandom();

/** Starts a daemon. On failure it rejects with a SwarmdError that gives advice, and leaves nothing running. */
export async function startNode(options: NodeOptions, mode: StartMode): Promise<RunningNode> {
  const log = createLogger({
    level: options.logLevel,
    format: options.logFormat,
    write: (line) => process.stderr.write(`${line}\n`),
    nowMs: () => clock.nowMs(),
  });
  const lock = await withReserve(options.dataDir, () => lockDataDir(options.dataDir));
  try {
    const daemon = new Daemon(options, log, lock);
    await daemon.start(mode);
    countBuffersInHeapLimit();
    void daemon.ended.finally(releaseRegularly());
    return daemon;
  } catch (error) {
    await lock.release();
    throw error instanceof SwarmdError ? error : dataDirError(options.dataDir, error);
  }
}

const IS_LOCKED =
  'Swarm is encrypted and needs to be unlocked before it can be used. Give its key to "swarmd swarm unlock" or "docker swarm unlock"';
const NOT_A_MEMBER =
  'This node is not part of a swarm: create one with "swarmd init", or join one with "swarmd join"; "docker swarm" works too';

/** The cluster metrics of a daemon that is not in a cluster. */
const NO_MEMBER = { swarm_node_manager: 0 };

class Daemon implements RunningNode {
  readonly socketPath: string;
  readonly ended: Promise<number>;
  readonly #options: NodeOptions;
  #backupFiles: BackupFiles | undefined;
  readonly #log: Logger;
  readonly #lock: DataDirLock;
  readonly #end: (exitCode: number) => void;
  readonly #events = new EventFeed();
  #member: Member | null = null;
  /** The data directory belongs to a manager that is waiting for its unlock key. */
  #isLocked = false;
  /** The member has stopped, and its successor is starting. */
  #isMoving = false;
  #http: HttpServer | null = null;
  readonly #tcp: TcpListeners;
  readonly #taskApi: TaskApiSocket;
  readonly #audit: Auditor;
  readonly #scrapes = new ScrapeCache(clock, async (signal) => ({
    ...(this.#isMoving ? {} : ((await this.#member?.metrics(signal)) ?? NO_MEMBER)),
    ...this.#audit.metrics(),
  }));
  readonly #metrics: MetricsListener | null;
  readonly #dashboard: DashboardListener | null;
  readonly #routedDashboard: RoutedDashboard;
  /** The queue that serializes joins and leaves. */
  #change: Promise<unknown> = Promise.resolve();
  #starting: Promise<void> | null = null;
  #stopping: Promise<void> | null = null;
  #exitCode = 0;

  constructor(options: NodeOptions, log: Logger, lock: DataDirLock) {
    this.#options = options;
    this.#log = log;
    this.#lock = lock;
    this.socketPath = options.socketPath;
    const sink = () => this.#member?.auditSink ?? (this.#isLocked ? LOCKED_SINK : null);
    this.#audit = new Auditor({ clock, random, log, sink });
    this.#taskApi = new TaskApiSocket(options.dataDir, this.#httpOptions(), async () => await this.#starting);
    const node = { member: () => this.#member, manager: () => this.#requireMember().requireManager() };
    this.#tcp = new TcpListeners(options, { ...node, http: this.#httpOptions(), audit: this.#audit, clock });
    const { metrics: address } = options;
    const read = (): Promise<Buffer> => this.#scrapes.read();
    this.#metrics = address === undefined ? null : new MetricsListener({ address, read, clock, log });
    const managerHost = (): string | null =>
      this.#member?.role === 'manager' ? this.#member.advertisedHost : null;
    const view = (): StateView | undefined => (this.#isMoving ? undefined : this.#member?.replica);
    const content = {
      files: new WebFiles(loadDashboardBundle, 'manager'),
      hooks: new PushHooks({
        clock,
        secretOf: (stack) => view()?.get('source', stack)?.hookSecret,
        poll: (stack, signal) => node.manager().pollSource(stack, signal),
      }),
    };
    this.#routedDashboard = new RoutedDashboard({ view, content, http: this.#httpOptions(), clock });
    this.#dashboard =
      options.dashboard === undefined
        ? null
        : new DashboardListener({
            address: options.dashboard,
            managerHost,
            content,
            http: this.#httpOptions(),
            clock,
            log,
          });
    const { promise, resolve } = Promise.withResolvers<number>();
    this.ended = promise;
    this.#end = resolve;
  }

  get nodeId(): string {
    return this.#member?.nodeId ?? '';
  }

  get clusterId(): string {
    return this.#member?.clusterId ?? '';
  }

  get role(): RunningNode['role'] {
    return this.#member?.role ?? 'none';
  }

  get advertised(): string {
    return this.#member?.advertised ?? '';
  }

  async start(mode: StartMode): Promise<void> {
    await this.#dashboard?.check();
    await this.#metrics?.start();
    try {
      this.#starting = this.#startWith(mode);
      await this.#starting;
    } catch (error) {
      await this.#taskApi.close();
      await this.#metrics?.stop();
      throw error;
    }
  }

  async #startWith(mode: StartMode): Promise<void> {
    const isAlone = mode.kind === 'resume' && !(await this.#isMember());
    if (!isAlone) await this.#startMember({ options: this.#options, mode });
    if (mode.kind === 'force-new-cluster') await this.#audit.forcedNewCluster();
    try {
      this.#http = await withReserve(this.#options.dataDir, () => HttpServer.listen(this.#httpOptions()));
      await this.#tcp.start();
    } catch (error) {
      await this.#tcp.stop();
      await this.#http?.close();
      await this.#member?.stop();
      if (['init', 'join', 'from-backup'].includes(mode.kind)) await removeIdentity(this.#options.dataDir);
      throw error;
    }
    this.#dashboard?.start();
    if (this.#isLocked) this.#log.warn('this manager is locked; waiting for the unlock key');
    else if (isAlone) this.#log.info('the daemon is up, in no cluster', { socket: this.socketPath });
  }

  /** Whether the data directory belongs to a member whose keys are readable. */
  async #isMember(): Promise<boolean> {
    try {
      return (await readIdentity(this.#options.dataDir)) !== null;
    } catch (error) {
      if (!isLocked(error)) throw error;
      this.#isLocked = true;
      return false;
    }
  }

  stop(options: StopOptions = {}): Promise<void> {
    this.#stopping ??= this.#stop(options).finally(() => this.#end(this.#exitCode));
    return this.#stopping;
  }

  async #startMember({ options, mode }: MembershipRequest, unlockKey: string | null = null): Promise<void> {
    const steady = await loadSteadyClock(options.dataDir, clock);
    const membership = await becomeMember(options, mode, {
      random,
      log: this.#log,
      unlockKey,
      clock: steady,
      abandon: () => abandonMembership(options, this.#log),
    });
    await this.#runMember(options, membership);
  }

  async #runMember(options: NodeOptions, membership: Membership): Promise<void> {
    const steady = membership.isNew ? steadyClock(clock) : await loadSteadyClock(options.dataDir, clock);
    const failed = Promise.withResolvers<never>();
    const member: Member = new Member(options, membership, {
      clock: steady,
      log: this.#log,
      events: this.#events,
      taskApi: this.#taskApi,
      observer: this.#audit,
      onFatal: (error) => failed.reject(error),
      onMoved: () => this.#move(member, options),
      onRouter: (socket) => this.#routedDashboard.accept(socket),
      onTrust: (rootsPem) => {
        this.#tcp.trust(rootsPem);
        this.#dashboard?.trust(rootsPem);
      },
    });
    const started = member.start();
    try {
      await Promise.race([started, failed.promise]);
    } catch (error) {
      // Let the start finish, so that `stop` sees everything that it started.
      await started.catch(() => {});
      await member.stop();
      if (membership.isNew) await removeIdentity(options.dataDir);
      throw error;
    }
    this.#member = member;
    failed.promise.catch((error: unknown) => this.#fail(error as Error));
  }

  /** Replaces the member with one at the node's new addresses. As in a restart of the daemon, tasks keep running. */
  #move(before: Member, options: NodeOptions): void {
    this.#enqueue(async () => {
      if (this.#member !== before) return;
      this.#isMoving = true;
      await before.stop({ restarts: true });
      const membership = before.successor();
      const { advertise, dataPathAddress } = membership.identity;
      const to = formatAddress(advertise.host, advertise.port);
      this.#log.warn('the address of this node has changed', {
        from: before.advertised,
        to,
        dataPathAddress,
      });
      await this.#runMember(options, membership);
      this.#isMoving = false;
      this.#restartTcp();
    }).catch((error: unknown) => {
      if (this.#stopping === null) this.#fail(error as Error);
    });
  }

  async #openChannel(
    { ref, purpose }: ChannelParams,
    signal: AbortSignal,
    caller: Caller,
  ): Promise<TaskChannel> {
    const { tasks, stateMachine } = this.#requireMember().requireManager();
    if (!readsBackup(purpose))
      return await tasks.openChannel({ ref, purpose }, signal, caller, async (taskId, task) => {
        const passwords = purpose.kind === 'exec' ? await passwordsOfTask(stateMachine.store, task) : [];
        await this.#audit.opening(caller, taskId, task, purpose, passwords);
      });
    const found = readableBackup(
      { view: stateMachine.store, caller, random, nowMs: () => clock.nowMs() },
      ref,
      purpose,
    );
    await this.#audit.readingBackup(caller, found.volume, found.backup.id, purpose);
    this.#backupFiles ??= new BackupFiles(resticOf(this.#options));
    return this.#backupFiles.open(found, purpose, signal);
  }

  #httpOptions(): HttpServerOptions {
    return {
      socketPath: this.#options.socketPath,
      engineHost: this.#options.engineHost,
      nodeLogin: askHelper,
      networks: () => this.#member?.networks,
      projects: {
        containers: () => this.#member?.projectContainers() ?? [],
        isLocal: ({ nodeId }) => nodeId === this.nodeId,
        openEngine: async (task, signal, caller) =>
          await this.#requireMember().requireManager().tasks.openEngine(task, signal, caller),
        pause: async (containerId, task, signal, caller) =>
          await (task === undefined
            ? this.#requireMember().pauseContainer(containerId, signal)
            : this.#call('task.control', { ref: task.id, action: { kind: 'pause' } }, signal, caller)),
      },
      events: this.#events,
      observer: this.#audit,
      verifier: () => this.#requireMember().requireManager().identities,
      endpoint: {
        call: (method, params, signal, caller) =>
          this.#audit.call(caller, method, params, () => this.#call(method, params, signal, caller)),
        metrics: () => this.#scrapes.read(),
        serviceLogs: (params, signal, caller) =>
          this.#requireMember().requireManager().tasks.serviceLogs(params, signal, caller),
        watch: (params, signal, caller) =>
          this.#requireMember().requireManager().watches.watch(params, signal, caller),
        subscribe: (params, signal, caller) =>
          this.#requireMember().requireManager().frameworks.subscribe(params, signal, caller),
        openChannel: (params, signal, caller) => this.#openChannel(params, signal, caller),
      },
      log: this.#log,
    };
  }

  async #call(method: string, params: unknown, signal: AbortSignal, caller: Caller): Promise<unknown> {
    switch (method) {
      case 'info':
        return this.#info();
      case 'whoami':
        return caller;
      case 'node.doctor':
        parseParams(method, params);
        return await (this.#member === null
          ? examineDaemonHost(this.#options, signal)
          : this.#requireMember().examine(signal));
      case 'node.init': {
        const request = parseParams(method, params);
        return await this.#changeTo(request.force, initRequest(this.#options, request));
      }
      case 'node.join':
        return await this.#changeTo(false, joinRequest(this.#options, parseParams(method, params)));
      case 'node.recover':
        return await this.#changeTo(
          false,
          recoverRequest(this.#options, parseParams(method, params), signal),
        );
      case 'node.unlock':
        return await this.#unlock(parseParams(method, params).key);
      case 'image.push': {
        const member = this.#requireMember();
        // Fails on a worker, and in a cluster that has no quorum, before the image is copied.
        await member.call('cluster.inspect', {}, signal, caller);
        const { image, build } = parseParams(method, params);
        return await member.images.push(image, signal, build);
      }
      case 'source.hook': {
        const hook = (await this.#requireMember().call(method, params, signal, caller)) as SourceHook;
        // The leader knows only the router's host, and not this manager's own port.
        const own = this.#dashboard?.view().url;
        return hook.url === '' && own !== undefined ? { ...hook, url: own + hook.path } : hook;
      }
      case 'node.leave':
        return await this.#leave(parseParams(method, params));
      default:
        return await this.#requireMember().call(method, params, signal, caller);
    }
  }

  #requireMember(): Member {
    if (this.#isMoving)
      throw new SwarmdError('UNAVAILABLE', 'this node is moving to a new address; try again');
    if (this.#member !== null) return this.#member;
    const details = { managers: [], isMember: false, isLocked: this.#isLocked };
    throw new SwarmdError('NOT_A_MANAGER', this.#isLocked ? IS_LOCKED : NOT_A_MEMBER, { details });
  }

  #info(): InfoView {
    const { dataDir, metrics } = this.#options;
    const common = {
      version,
      dataDir,
      ...this.#tcp.view(),
      ...(metrics === undefined ? {} : { metricsAddress: formatAddress(metrics.host, metrics.port) }),
      ...(this.#dashboard === null ? {} : { dashboard: this.#dashboard.view() }),
    };
    if (this.#member !== null) return { ...common, ...this.#member.info() };
    return {
      ...common,
      nodeId: '',
      role: 'none',
      ...(this.#isLocked ? { isLocked: true } : {}),
      clusterId: '',
      advertiseAddress: '',
      managers: [],
      dnsAddress: '',
      refused: { connections: 0, violations: 0, frames: 0 },
    };
  }

  /** Runs a membership change after those already queued. */
  #enqueue<T>(change: () => Promise<T>): Promise<T> {
    const done = this.#change.then(async () => {
      if (this.#stopping === null) return await change();
      throw new SwarmdError('UNAVAILABLE', 'the daemon is stopping; try again when it is back');
    });
    this.#change = done.catch(() => {});
    return done;
  }

  /**
   * Creates or joins a cluster with the first of `requests` that succeeds. `isForced` continues the current cluster
   * with this node as its only manager.
   */
  #changeTo(isForced: boolean, requests: readonly MembershipRequest[]): Promise<InfoView> {
    return this.#enqueue(async () => {
      const before = this.#member;
      if (this.#isLocked) this.#requireMember();
      if (before !== null && !isForced) {
        throw failedPrecondition(
          `This node is already part of a swarm (node ${before.nodeId} of cluster ${before.clusterId}); leave that first`,
        );
      }
      if (isForced && before?.role === 'worker') {
        throw failedPrecondition(
          'this node is a worker and has no copy of the state of its swarm; force a new one on a manager',
        );
      }
      before?.requireRoom();
      if (before !== null) await this.#withdraw(before, () => before.stop());
      await this.#tryRequests(requests, before?.unlockKey ?? null);
      // Deferred, because the listener may be carrying this response.
      setImmediate(() => this.#restartTcp());
      return this.#info();
    });
  }

  #unlock(key: string): Promise<InfoView> {
    return this.#enqueue(async () => {
      if (!this.#isLocked) throw failedPrecondition('swarm is not locked');
      await this.#startMember({ options: this.#options, mode: { kind: 'resume' } }, key);
      this.#isLocked = false;
      setImmediate(() => this.#restartTcp());
      return this.#info();
    });
  }

  async #tryRequests(requests: readonly MembershipRequest[], unlockKey: string | null): Promise<void> {
    let failure: unknown = invalidArgument('no manager specified; give the address of one');
    for (const request of requests) {
      try {
        await this.#startMember(request, unlockKey);
        return;
      } catch (error) {
        failure = error;
        const isUnreachable = error instanceof SwarmdError && ['UNAVAILABLE', 'TIMEOUT'].includes(error.code);
        if (!isUnreachable) break;
      }
    }
    throw failure;
  }

  /** A locked manager cannot remove itself from the cluster; the other managers must do that. */
  async #leaveLocked({ force, stay }: ApiParams<'node.leave'>): Promise<null> {
    if (!force) {
      throw failedPrecondition(
        'Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message.',
      );
    }
    await this.#enqueue(() => abandonMembership(this.#options, this.#log));
    this.#isLocked = false;
    if (stay !== true) setImmediate(() => void this.stop());
    return null;
  }

  async #leave(params: ApiParams<'node.leave'>): Promise<null> {
    if (this.#isLocked) return await this.#leaveLocked(params);
    const { force, stay } = params;
    const member = this.#requireMember();
    await member.prepareToLeave(force);
    if (stay === true) {
      await this.#enqueue(() => this.#withdraw(member, () => member.leave()));
      setImmediate(() => this.#restartTcp());
      return null;
    }
    // Respond to the caller before the daemon exits.
    setImmediate(() => {
      this.#stopping ??= this.#leaveAndStop(member).finally(() => this.#end(0));
    });
    return null;
  }

  /** Ends the membership. Requests that arrive meanwhile already see a node without a cluster. */
  async #withdraw(member: Member, end: () => Promise<void>): Promise<void> {
    if (this.#member === member) this.#member = null;
    await end();
  }

  #restartTcp(): void {
    void this.#enqueue(async () => {
      await this.#tcp.stop();
      await this.#tcp.start();
    }).catch((error: unknown) => {
      if (this.#stopping === null)
        this.#log.error('failed to restart the TCP API listener', { error: errorMessage(error) });
    });
  }

  async #leaveAndStop(member: Member): Promise<void> {
    await member.leave();
    await this.#stop({});
    // A node that leaves for good leaves its data directory empty.
    await rm(join(this.#options.dataDir, 'daemon.json'), { force: true });
  }

  /** Exits at once after a fatal error, rather than serve a state that may not be durable. */
  #fail(error: Error): void {
    const cause = isDuplicate(error)
      ? 'another one runs as its node'
      : this.#isMoving
        ? 'it cannot start at its new address'
        : 'its manager cannot continue';
    this.#log.error(`the daemon exits: ${cause}`, { error: errorMessage(error) });
    this.#exitCode = isDuplicate(error) ? DUPLICATE_EXIT_CODE : 1;
    void this.stop();
  }

  async #stop(options: StopOptions): Promise<void> {
    const steps: [string, () => Promise<unknown> | undefined][] = [
      // The log may fail while listeners are still being created, and they would keep the process alive.
      ['start', () => this.#starting?.catch(() => {})],
      // Before the listeners, whose closing would look as if the frameworks had left.
      ['frameworks', async () => this.#member?.endFrameworkStreams()],
      ['api', () => this.#tcp.stop()],
      ['dashboard', () => this.#dashboard?.stop()],
      ['routed dashboard', () => this.#routedDashboard.stop()],
      ['http', () => this.#http?.close()],
      ['membership change', () => this.#change],
      ['audit', () => this.#audit.stop()],
      ['member', () => this.#member?.stop(options)],
      ['task API socket', () => this.#taskApi.close()],
      ['metrics', () => this.#metrics?.stop()],
      ['lock', () => this.#lock.release()],
    ];
    for (const [part, close] of steps) {
      try {
        await close();
      } catch (error) {
        this.#log.warn('component did not stop cleanly', { part, error: errorMessage(error) });
      }
    }
  }
}
