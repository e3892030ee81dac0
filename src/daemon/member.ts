/**
 * A cluster member: assembles and owns the RPC server, the manager and the worker. It starts the server and the
 * manager, saves the identity, and starts the worker; it stops them in reverse.
 * Invariant: a member whose log can no longer be written never serves a state that may not be durable.
 */
import type { Socket } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { errorMessage, invalidArgument } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { systemRandom } from '../base/random.ts';
import { ok } from '../base/result.ts';
import type { EventFeed } from '../http/docker/event-feed.ts';
import { eventsOf } from '../manager/api/events.ts';
import { Manager } from '../manager/manager.ts';
import { isForOwnContainers, OWN_CONTAINERS_METHOD } from '../manager/api/container-attachments.ts';
import type { Caller } from '../model/access/caller.ts';
import type { InfoView, NodeView } from '../model/api.ts';
import type { NodeExamination } from '../model/doctor.ts';
import { READ_METHOD } from '../model/images/messages.ts';
import type { MetricValues } from '../model/metrics.ts';
import type { ManagerPeer } from '../model/session/messages.ts';
import { nodeWarnings } from '../model/status/node-codes.ts';
import { MIRROR_METHOD, STEP_METHOD } from '../model/volumes/steps.ts';
import { Sealer } from '../raft/storage/encryption.ts';
import { formatAddress, parseAddress } from '../rpc/address.ts';
import { connect } from '../rpc/client.ts';
import { openKeepalive } from '../rpc/keepalive-connection.ts';
import { ConnectionPool } from '../rpc/connection-pool.ts';
import { createRpcCounters } from '../rpc/counters.ts';
import { RpcServer } from '../rpc/server.ts';
import type { ClientCredentials, Queueing, RpcConnection, RpcHandlers } from '../rpc/types.ts';
import type { NodeImages } from '../worker/images/node-images.ts';
import type { TaskApi } from '../worker/runtime/api-socket.ts';
import { ownListener } from '../membership/addresses/addresses.ts';
import { LogHeadroom } from '../raft/thread/headroom.ts';
import { consensusSettings, logDirectoryOf } from './consensus-settings.ts';
import { fullDiskError, FullDiskPause, hasRoomForLog } from '../membership/full-disk.ts';
import { addressesOfName, hostAddresses } from '../membership/addresses/host-addresses.ts';
import { AddressWatcher } from '../membership/identity/address-watcher.ts';
import { RoleChanges } from '../membership/identity/role-changes.ts';
import { type ManagerFinder, memberFinder, OBSERVED_METHOD } from '../membership/manager-finder.ts';
import { callManagers, NO_HANDLERS, notAManager } from '../membership/manager-client.ts';
import { ConsensusThread } from '../raft/thread/thread.ts';
import { GitRepositories } from '../manager/controllers/follow/git/repositories.ts';
import { Autolock } from '../membership/identity/autolock.ts';
import { ChangeQueue } from '../membership/identity/change-queue.ts';
import { IdentityStore } from '../membership/identity/identity-store.ts';
import { RootTrust } from '../membership/identity/root-trust.ts';
import { toManager } from '../membership/identity/client-credentials.ts';
import { type Credentials, type Identity, removeIdentity } from '../membership/identity/identity.ts';
import { logKeysOf, UNLOCKED } from '../membership/identity/key-file.ts';
import { type DoctorParts, examineMember } from './member-doctor.ts';
import { MemberHandlers } from './member-handlers.ts';
import { buildStreams, memberImages } from './member-images.ts';
import { memberMetrics, memberInfo } from './member-view.ts';
import { MemberVolumes } from './member-volumes.ts';
import { leaveRaftCluster, type Membership, membershipAt } from '../membership/become-member.ts';
import { rootDigest } from '../pki/join-token.ts';
import { CertificateRenewal } from '../membership/identity/renewal.ts';
import type { NodeOptions, StopOptions } from '../membership/options.ts';
import { WorkerAssembly } from './worker-assembly.ts';
import type { AuditSink } from '../audit/auditor.ts';
import { memberSink } from '../audit/sinks.ts';
import type { AccessObserver } from '../http/access/gate.ts';
import { clusterArchive } from '../membership/recovery/archive.ts';
import { clockWarnings, keepSteadyTime, type SteadyClock } from '../system/steady-clock.ts';
import { withSessionCalls } from './member-calls.ts';
import { resticOf } from '../membership/recovery/restic.ts';
import { containersIn } from '../manager/state/project-containers.ts';
import { type ProjectContainer, projectContainers } from '../model/stack/compose-names.ts';
import type { NodeNetworks } from '../model/network/node-networks.ts';
import type { StateView } from '../manager/state/view.ts';

const random = systemRandom();

/** What a member needs from its daemon. */
export interface MemberDependencies {
  readonly clock: SteadyClock;
  readonly log: Logger;
  /** Receives the cluster's events. */
  readonly events: EventFeed;
  readonly taskApi: TaskApi;
  readonly observer: AccessObserver;
  /** Called when the log has failed, except on a full disk, or another daemon runs as this node. The daemon must exit. */
  onFatal(error: Error): void;
  /** The node's address has changed. The daemon must stop this member, and start one with {@link Member.successor}. */
  onMoved(): void;
  /** A router has connected for the dashboard's host. Resolves with whether it was accepted. */
  readonly onRouter: (socket: Socket) => Promise<boolean>;
  /** The leader sent the roots that the cluster trusts, as PEM. */
  onTrust?(rootsPem: string): void;
}

export class Member {
  readonly nodeId: string;
  readonly clusterId: string;
  readonly advertised: string;
  readonly images: NodeImages;
  readonly #volumes: MemberVolumes;
  readonly #options: NodeOptions;
  readonly #membership: Membership;
  readonly #dependencies: MemberDependencies;
  readonly #log: Logger;
  readonly #pool: ConnectionPool;
  readonly #renewal: CertificateRenewal;
  readonly #counters = createRpcCounters();
  readonly #handlers = new MemberHandlers();
  readonly #stored: IdentityStore;
  readonly #autolock: Autolock;
  readonly #trust: RootTrust;
  readonly #roles: RoleChanges;
  readonly #watcher: AddressWatcher<Identity>;
  readonly #finder: ManagerFinder;
  #movedTo: Identity | null = null;
  readonly #changes = new ChangeQueue();
  readonly #historyCipher = new Sealer();
  #managers: readonly ManagerPeer[] = [];
  /** The manager that has last called this node. */
  #calledFrom: readonly string[] = [];
  #server: RpcServer | null = null;
  #manager: Manager | null = null;
  #consensus: ConsensusThread | null = null;
  #worker: WorkerAssembly | null = null;
  #stopping: Promise<void> | null = null;
  readonly #stopped = new AbortController();
  readonly #fullDisk: FullDiskPause;
  readonly #headroom: LogHeadroom;
  #keepingTime: Promise<void> = Promise.resolve();
  readonly #connectToManager = (address: string, signal: AbortSignal) =>
    this.#connect(address, NO_HANDLERS, signal);
  readonly #addresses = (): string[] => [
    ...new Set([
      ...this.#managers.map((one) => one.address),
      ...this.#calledFrom,
      ...this.#ownManagerFirst().managers,
    ]),
  ];

  constructor(options: NodeOptions, membership: Membership, dependencies: MemberDependencies) {
    const { identity } = membership;
    const { clock, log } = dependencies;
    this.#options = options;
    this.#membership = membership;
    this.#dependencies = dependencies;
    this.#log = log;
    this.nodeId = identity.nodeId;
    this.clusterId = identity.clusterId;
    this.advertised = formatAddress(identity.advertise.host, identity.advertise.port);
    this.#stored = new IdentityStore(options.dataDir, {
      identity,
      credentials: membership.credentials,
      lock: membership.lock ?? UNLOCKED,
    });
    this.#pool = new ConnectionPool({
      credentials: () => toManager(this.#stored.credentials),
      // The leader calls back on these connections, to reach nodes whose sessions this manager relays.
      handlers: this.#handlers,
      clock,
      random,
      log,
    });
    this.#renewal = new CertificateRenewal({
      clock,
      random,
      log,
      current: () => this.#stored.credentials,
      replace: (credentials) => this.#replace(credentials),
      managers: this.#addresses,
      connect: this.#connectToManager,
      connectWithoutCertificate: (address, signal) =>
        this.#connect(address, NO_HANDLERS, signal, undefined, {
          kind: 'trusted-roots',
          rootPem: this.#stored.credentials.rootPem,
        }),
    });
    const shared = {
      stored: this.#stored,
      changes: this.#changes,
      log,
      isStopping: () => this.#stopping !== null,
    };
    this.#autolock = new Autolock({
      ...shared,
      manager: () => this.#manager,
      setLogKeys: (keys) => {
        this.#consensus?.setKeys(keys);
        this.#historyCipher.setKeys(keys);
        void this.#manager?.history?.reseal();
        this.#manager?.samples?.reseal();
      },
    });
    this.#headroom = new LogHeadroom(logDirectoryOf(options.dataDir), clock);
    this.#fullDisk = new FullDiskPause(this.#stopped.signal, {
      ...dependencies,
      changes: this.#changes,
      hasRoom: () => hasRoomForLog(logDirectoryOf(options.dataDir)),
      stopManager: () => this.#stopManager(),
      startManager: async () => {
        if (this.role !== 'manager' || this.#manager !== null) return;
        await this.#startManager({ kind: this.#stored.identity.raftStart ?? 'resume' });
        if (this.#worker?.diagnostics().isConnected === false) this.#worker.agent.reconnect();
      },
    });
    this.#roles = new RoleChanges({
      ...shared,
      dataDir: options.dataDir,
      renewal: this.#renewal,
      autolock: this.#autolock,
      managers: () => this.#managers.map((peer) => peer.address),
      startManager: () => this.#startManager({ kind: 'join' }),
      stopManager: () => this.#stopManager(),
    });
    this.#trust = new RootTrust({
      ...shared,
      renewal: this.#renewal,
      replace: (credentials) => this.#replace(credentials),
    });
    const links = {
      nodeId: this.nodeId,
      clock,
      log,
      credentials: () => this.#stored.credentials,
      managers: this.#addresses,
      connectToManager: this.#connectToManager,
    };
    this.images = memberImages(options, links, () => this.#manager?.stateMachine.store);
    this.#volumes = new MemberVolumes(options, {
      ...links,
      runHooks: async (...hook) => (await this.#worker?.agent.runBackupHooks(...hook)) ?? null,
      tasks: () => this.#worker?.agent.tasks() ?? [],
      onChange: async () => await this.#worker?.agent.refreshDescription(),
    });
    this.#watcher = new AddressWatcher({
      clock,
      log,
      addresses: () => this.#stored.identity,
      host: hostAddresses,
      lookUp: addressesOfName,
      observe: (signal) => {
        const others = this.#addresses().filter((address) => address !== this.advertised);
        return callManagers(others, this.#connectToManager, OBSERVED_METHOD, null, signal);
      },
      onSuspected: () => this.#worker?.agent.reconnect(),
      onMoved: (moved) => {
        this.#movedTo = moved;
        dependencies.onMoved();
      },
    });
    this.#finder = memberFinder({
      ...links,
      address: this.advertised,
      given: identity.managers,
      knownManagers: () =>
        this.#worker?.diagnostics().isConnected ? this.#managers.map((one) => one.address) : [],
      // Peer records have no cluster port, and the nodes of a cluster rarely differ in it.
      peers: () =>
        (this.#worker?.peersToAsk() ?? []).map((host) => formatAddress(host, identity.listen.port)),
      manager: () => this.#manager,
      dial: (address) => {
        this.#calledFrom = [address];
        this.#worker?.agent.addManager(address);
      },
    });
    Object.assign(this.#handlers.calls, this.#finder.calls());
    this.#handlers.streams[MIRROR_METHOD] = this.#volumes.serveMirror;
    this.#handlers.streams[READ_METHOD] = this.images.serve.bind(this.images);
  }

  async #replace(credentials: Credentials): Promise<void> {
    await this.#stored.save({ credentials });
    this.#server?.setCredentials(credentials);
    this.#consensus?.setCredentials(credentials);
    // Connections opened with the old certificate may present an outdated role.
    this.#pool.releaseAll();
  }

  async start(): Promise<void> {
    const { clock } = this.#dependencies;
    const { identity, credentials, isNew, isChanged, isMoved = false, start } = this.#membership;
    this.#server = await RpcServer.listen({
      ...identity.listen,
      credentials,
      handlers: this.#handlers,
      admit: (peer) => this.#manager?.admit(peer) ?? ok(peer),
      onKeepalive: (token, keepalive) => this.#manager?.acceptKeepalive(token, keepalive) ?? false,
      onRouter: this.#dependencies.onRouter,
      // After a failover every node dials every manager.
      queueMax: () => this.#manager?.stateMachine.store.count('node') ?? 0,
      clock,
      log: this.#log,
      counters: this.#counters,
    });
    if (identity.role === 'manager')
      await this.#fullDisk.first(() => this.#startManager(start), !isNew && start.kind === 'resume');
    if (isNew || isChanged === true) await this.#stored.save({});
    const isTold = this.#options.move?.managers !== undefined;
    if (identity.hasMoved === true || isTold) this.#finder.start(isMoved);
    this.#keepingTime = keepSteadyTime(this.#options.dataDir, clock, this.#log, this.#stopped.signal);
    const environment = { path: process.env['PATH'] ?? '', hostname: hostname() };
    const callParts = {
      nodeId: this.nodeId,
      options: this.#options,
      images: this.images,
      volumes: this.#volumes,
      doctorParts: () => this.#parts(),
      onFatal: this.#dependencies.onFatal,
    };
    this.#worker = await WorkerAssembly.create(
      this.#options,
      this.#ownManagerFirst(),
      {
        clock,
        random,
        log: this.#log,
        connect: (address, extra, signal, queueing) =>
          this.#connect(address, withSessionCalls(extra, callParts), signal, queueing),
        taskApi: this.#dependencies.taskApi,
        readSyncs: async (signal) => await this.#manager?.metrics.logWrites(signal),
        clusterImages: this.images,
        directories: () => this.#volumes.report(this.#worker?.agent.tasks() ?? []),
        sightings: this.#volumes.sightings,
        isWaitingForRoom: () => this.#fullDisk.isPaused,
        sessionStreams: {
          [STEP_METHOD]: this.#volumes.serveStep,
          ...buildStreams(this.#options, this.images, this.#dependencies),
        },
        warnings: () => [
          ...nodeWarnings('AddressLost', this.#watcher.warnings),
          ...this.#volumes.hooks.warnings,
          ...nodeWarnings('ClockWentBack', clockWarnings(clock)),
        ],
        openKeepalive: (address, token, signal) => openKeepalive(address, token, clock, signal),
        onManagers: (peers) => {
          this.#managers = peers;
        },
        onRole: (role, raftId) => {
          this.#watcher.sessionOpened();
          this.#roles.follow(role, raftId);
        },
        onTrust: (rootsPem, signingRootPem) => {
          const authority = rootDigest(signingRootPem);
          this.#dependencies.onTrust?.(rootsPem);
          this.#trust.follow(rootsPem, authority);
        },
        certificateAuthority: () => this.#trust.certificateAuthority(),
      },
      environment,
    );
    await this.images.start();
    await this.#volumes.start();
    await this.#worker.start();
    this.#volumes.hooks.start();
    this.#renewal.start();
    this.#watcher.start();
    this.#finder.startAsking();
    this.#log.info('node is up', { node: this.nodeId, role: this.role, address: this.advertised });
  }

  /** Stops the member. Tasks keep running unless `options` say otherwise. */
  stop(options: StopOptions = {}): Promise<void> {
    this.#stopping ??= this.#stop(options);
    return this.#stopping;
  }

  /** The membership at the node's new addresses, once this member has stopped. */
  successor(): Membership {
    const { identity, credentials, lock } = this.#stored;
    const { listen, advertise, dataPathAddress } = this.#movedTo ?? identity;
    return membershipAt({ identity, credentials, lock }, { ...identity, listen, advertise, dataPathAddress });
  }

  /** {@link advertised} without the port. */
  get advertisedHost(): string {
    return this.#stored.identity.advertise.host;
  }

  /** Null if the keys are not locked. */
  get unlockKey(): string | null {
    return this.#stored.lock.unlockKey;
  }

  get role(): 'manager' | 'worker' {
    return this.#stored.identity.role;
  }

  /** From this manager's replica, or else from this worker's tasks. */
  projectContainers(): ProjectContainer[] {
    if (this.#manager !== null) return containersIn(this.#manager.stateMachine.store);
    const own = this.#worker?.agent
      .tasks()
      .flatMap(({ task, status }) => (task === null ? [] : { ...task, status }));
    return projectContainers(own ?? [], () => undefined);
  }

  pauseContainer(containerId: string, signal: AbortSignal): Promise<void> {
    return this.#worker?.pauseContainer(containerId, signal) ?? Promise.reject(new Error('no worker runs'));
  }

  /** Undefined on a worker. */
  get replica(): StateView | undefined {
    return this.#manager?.stateMachine.store;
  }

  get networks(): NodeNetworks | undefined {
    return this.#worker?.networks;
  }

  async #startManager(start: Membership['start']): Promise<void> {
    const { clock } = this.#dependencies;
    const { raftId, nodeId } = this.#stored.identity;
    const self = { id: raftId, nodeId, address: this.advertised, voter: true };
    this.#historyCipher.setKeys(logKeysOf(this.#stored.lock));
    this.#manager = await Manager.open(
      { dataDir: this.#options.dataDir, self, start },
      {
        pool: this.#pool,
        clock,
        random,
        log: this.#log,
        onFatal: (error) => this.#fullDisk.failed(error),
        openRaft: async (options, events) => {
          const settings = consensusSettings(this.#options.dataDir, this.#stored, clock, options);
          this.#consensus = await ConsensusThread.open(settings, events, this.#log);
          await this.#headroom.renew();
          return this.#consensus.node;
        },
        repositories: await GitRepositories.open({ directory: join(this.#options.dataDir, 'git') }),
        archive: clusterArchive(this.#options.dataDir, resticOf(this.#options), this.images),
        historyCipher: this.#historyCipher,
        sampleInterval: this.#options.sampleInterval,
        isUnaddressed: () => this.#watcher.isUnaddressed(),
        onBlocked: (nodeIds) => this.#consensus?.block(nodeIds),
      },
    );
    const manager = this.#manager;
    manager.stateMachine.subscribe((changes) => {
      this.#headroom.written();
      if (changes?.some(({ table }) => table === 'cluster') !== false) this.#autolock.follow(manager);
      if (changes !== null) this.#dependencies.events.publish(eventsOf(changes, clock.nowMs()));
    });
    this.#autolock.follow(manager);
    this.#handlers.addManager(manager.handlers(), this.#dependencies.observer, () => this.#consensus?.port);
    if (this.#stored.identity.raftStart === undefined) return;
    const { raftStart: _done, ...identity } = this.#stored.identity;
    await this.#stored.save({ identity });
  }

  /** The log stays on disk. */
  async #stopManager(): Promise<void> {
    const manager = this.#manager;
    this.#manager = null;
    this.#handlers.removeManager();
    await manager?.stop();
    this.#headroom.stop();
    this.#consensus = null;
  }

  /** A manager's worker tries its own manager first, which knows the leader. */
  #ownManagerFirst(): Membership['identity'] {
    const identity = this.#stored.identity;
    if (identity.role !== 'manager') return identity;
    return { ...identity, managers: [...new Set([this.advertised, ...identity.managers])] };
  }

  async #connect(
    address: string,
    handlers: RpcHandlers,
    signal: AbortSignal,
    queueing?: Queueing,
    credentials: ClientCredentials = toManager(this.#stored.credentials),
  ): Promise<RpcConnection> {
    const { role, listen } = this.#stored.identity;
    // A worker behind a manager's router has that manager's address.
    const isOwn = role === 'manager' && address === this.advertised;
    const target = isOwn ? ok(ownListener(listen)) : parseAddress(address);
    if (!target.ok) throw invalidArgument(target.reason);
    const { clock } = this.#dependencies;
    return await connect({ ...target.value, credentials, handlers, clock, log: this.#log, signal, queueing });
  }

  async call(method: string, params: unknown, signal: AbortSignal, caller: Caller): Promise<unknown> {
    if (this.#manager === null && isForOwnContainers(method))
      return callManagers(
        this.#addresses(),
        this.#connectToManager,
        OWN_CONTAINERS_METHOD,
        { method, params },
        signal,
      );
    if (this.#fullDisk.isPaused) await this.#worker?.host.refresh();
    this.requireRoom(caller);
    if (method === 'cluster.snapshot') return await this.requireManager().checkpoint(signal);
    const result = await this.requireManager().callAs(caller, method, params, signal);
    if (method === 'node.readmit') await this.#finder.tell((result as NodeView).rpcAddress, signal);
    return result;
  }

  get auditSink(): AuditSink {
    return memberSink(this.#manager, (...call) =>
      callManagers(this.#addresses(), this.#connectToManager, ...call),
    );
  }

  /** Throws while the manager waits for room on its disk. */
  requireRoom(caller?: Caller): void {
    if (this.#fullDisk.isPaused && this.role === 'manager')
      throw fullDiskError(this.#options.dataDir, this.#worker?.host.dataDirConditions ?? [], caller);
  }

  /** Throws NOT_A_MANAGER on a worker. */
  requireManager(): Manager {
    this.requireRoom();
    if (this.#manager !== null) return this.#manager;
    throw notAManager(this.#managers);
  }

  endFrameworkStreams(): void {
    this.#manager?.frameworks.stop();
  }

  info(): Omit<InfoView, 'version' | 'dataDir'> {
    return memberInfo(this.#parts());
  }

  /** The member's metrics. Components that do not respond before `signal` aborts are omitted. */
  metrics(signal: AbortSignal): Promise<MetricValues> {
    return memberMetrics(this.#parts(), signal);
  }

  /** The host checks and probes of `swarmd doctor`. */
  examine(signal: AbortSignal): Promise<NodeExamination> {
    return examineMember(this.#parts(), signal);
  }

  #parts(): DoctorParts {
    return {
      options: this.#options,
      log: this.#log,
      consensusPort: this.#consensus?.port ?? null,
      identity: this.#stored.identity,
      credentials: this.#stored.credentials,
      advertised: this.advertised,
      managers: this.#managers,
      counters: this.#counters,
      manager: this.#manager,
      worker: this.#worker,
      isWaitingForRoom: this.#fullDisk.isPaused,
    };
  }

  /** Removes a manager from the Raft cluster. Throws FAILED_PRECONDITION on a manager without `force`. */
  async prepareToLeave(force: boolean): Promise<void> {
    if (!force) this.requireRoom();
    if (this.#manager !== null) await leaveRaftCluster(this.#manager, this.nodeId, force, this.#log);
  }

  /** Stops the tasks and the member for good, and removes its data. */
  leave(): Promise<void> {
    this.#stopping ??= this.#leaveAndStop();
    return this.#stopping;
  }

  async #leaveAndStop(): Promise<void> {
    await this.#volumes.stop(true);
    await this.#worker?.leave();
    this.#worker = null;
    await this.images.removeAll();
    await this.#stop({});
    await removeIdentity(this.#options.dataDir);
  }

  async #stop(options: StopOptions): Promise<void> {
    this.#stopped.abort();
    const steps: [string, () => Promise<void> | undefined][] = [
      ['address watcher', () => this.#watcher.stop()],
      ['manager finder', () => this.#finder.stop()],
      ['renewal', () => this.#renewal.stop()],
      ['clock', () => this.#keepingTime],
      ['full disk', () => this.#fullDisk.ended],
      ['role change', () => this.#changes.settled],
      ['volumes', () => this.#volumes.stop()],
      ['worker', () => this.#worker?.stop(options)],
      ['images', () => this.images.stop()],
      ['manager', () => this.#manager?.stop().finally(() => this.#headroom.stop())],
      ['connections', () => this.#pool.closeAll()],
      ['server', () => this.#server?.close()],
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
