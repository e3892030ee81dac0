/**
 * Assembles the worker half of a node: runtimes, task networks, the data plane, and the agent that drives them.
 * Invariants:
 * - Components start and stop in dependency order.
 * - Routing updates reach the networks before the data plane, which needs their addresses.
 * - Stopping leaves tasks, their networks and the data-plane process running.
 */
import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import { errorMessage, SwarmdError } from '../base/errors.ts';
import { DATA_PATH_PORT } from '../model/defaults.ts';
import type { MetricValues } from '../model/metrics.ts';
import type { AssignedNetwork } from '../model/session/messages.ts';
import { planeCommand } from '../data-plane/command.ts';
import { dataPlaneMetrics, trafficMetrics } from '../data-plane/metrics.ts';
import { DataPlane } from '../data-plane/supervisor.ts';
import { VxlanProbe } from '../host/doctor/vxlan-probe.ts';
import type { NodeWarning } from '../model/status/codes.ts';
import {
  dataPlaneWarning,
  nodeWarnings,
  nodeWarningsOf,
  withNodeWarnings,
} from '../model/status/node-codes.ts';
import { isTerminalState } from '../model/task-state.ts';
import { systemCommands } from '../network/kernel/commands.ts';
import { OverlayNetworks } from '../network/driver.ts';
import { kernelNetworks } from '../network/kernel/iproute/bridges.ts';
import { kernelExecutor } from '../network/kernel/netlink/executor.ts';
import { kernelMonitor } from '../network/kernel/netlink/monitor.ts';
import { nftSession } from '../network/kernel/nft/session.ts';
import { kernelView } from '../network/kernel/netlink/view.ts';
import { OverlayMonitor, unansweredPaths } from '../network/overlay-monitor.ts';
import { redirectsDns, TaskResolvers } from '../network/task-resolvers.ts';
import { Wireguard } from '../network/wireguard.ts';
import { detectCapabilities, type NetworkCapabilities } from '../network/capabilities.ts';
import { formatAddress } from '../rpc/address.ts';
import { installedBuild } from '../system/program.ts';
import { Agent } from '../worker/agent.ts';
import { WakeRequests } from '../worker/connection/wake-requests.ts';
import { stuckWarning, heldNetworks } from '../worker/core/local-task.ts';
import { writtenPaths } from '../worker/core/written-disks.ts';
import { forgetHostUses } from '../worker/runtime/docker/host-uses.ts';
import { LogKeeper } from '../worker/logs/keeper.ts';
import { LogStore } from '../worker/logs/store.ts';
import { engineAddress } from '../worker/runtime/docker/engine.ts';
import { defaultKeepTimes } from '../worker/runtime/docker/garbage-collector.ts';
import { dockerEngineNetworks } from '../worker/runtime/docker/networks.ts';
import { eventLogPath, needsRecorder, startRecorder } from '../worker/runtime/docker/exit-recorder.ts';
import { DockerRuntime } from '../worker/runtime/docker/runtime.ts';
import { PodRuntime } from '../worker/runtime/pod-runtime.ts';
import { ProcessRuntime } from '../worker/runtime/process/runtime.ts';
import { spaceMeasurer } from '../worker/space/watch.ts';
import { taskMetrics } from '../worker/tasks/stats.ts';
import { readCpuWaitMs } from '../worker/tasks/cpu-wait.ts';
import { readListeners, TaskSockets } from '../worker/tasks/listening-sockets.ts';
import { readBindings } from '../worker/tasks/port-faults.ts';
import type { RoutingState, Runtime } from '../worker/types.ts';
import { askHelper } from '../registry/credential-helpers.ts';
import { hostNetworks } from '../membership/addresses/addresses.ts';
import { canLinkPods, listenersOf, nodeDescriber, withDirectories } from '../membership/describe.ts';
import { emulatedArchitectures } from '../system/emulators.ts';
import type { Identity } from '../membership/identity/identity.ts';
import { Predecessors } from '../membership/recovery/predecessors.ts';
import type { NodeOptions, StopOptions } from '../membership/options.ts';
import { readConnections, RequestDrain } from '../worker/tasks/draining.ts';
import { unreachableTasksWarning } from '../ingress/unreachable.ts';
import { unfencedWarning } from '../worker/fence/task-fence.ts';
import { ShellWatchdog } from '../worker/fence/watchdog.ts';
import { FailureOutputs } from '../worker/tasks/failure-outputs.ts';
import { HostMonitor } from '../worker/host-monitor.ts';
import type { OverlayReport } from '../model/network/overlay-report.ts';
import { canonical, deviceWith, hostAddresses } from '../membership/addresses/host-addresses.ts';
import { hostMetrics } from '../worker/core/host-metrics.ts';
import { isLoopback } from '../model/network/ip-address.ts';
import { SlownessMonitor } from '../worker/slowness-monitor.ts';
import { parseTarget, socketAddressOf } from '../http/target.ts';
import type { NetworkId } from '../model/ids.ts';
import type { NodeNetworks } from '../model/network/node-networks.ts';
import { NetworkWarnings } from '../network/status.ts';
import { Outsiders } from '../worker/runtime/docker/outsiders.ts';
import type { WorkerAssemblyDependencies } from './worker-dependencies.ts';

/** Time for tasks to stop when the node leaves. */
const LEAVE_TIMEOUT_MS = 60_000;

export class WorkerAssembly {
  readonly vxlanProbe: VxlanProbe;
  readonly #dependencies: WorkerAssemblyDependencies;
  readonly #identity: Identity;
  readonly #runtimes: readonly Runtime[];
  readonly #networkWarnings = new NetworkWarnings();
  readonly #networks: OverlayNetworks;
  readonly #capabilities: NetworkCapabilities;
  readonly #monitor: OverlayMonitor;
  readonly #host: HostMonitor;
  readonly #keptLogs: LogStore;
  readonly #slowness: SlownessMonitor;
  readonly #dataPlane: DataPlane;
  readonly #resolvers: TaskResolvers;
  readonly #agent: Agent;
  readonly #predecessors: Predecessors;
  readonly #outsiders: Outsiders | null;
  readonly #startRecorder: () => Promise<void>;
  #routing: RoutingState = { networks: new Map(), services: new Map(), endpoints: new Map() };
  /** Whether the networks have applied a routing state, so that it is known whether virtual IPs work. */
  #hasNetworks = false;
  /** Whether the engine has responded since the start. */
  #hadEngine = false;
  /** Whether the leader sees this node at an address that is not its own. */
  #isSeenElsewhere = false;
  #managerIds: readonly string[] = [];

  /** Detects the network capabilities and creates the components, without starting them. */
  static async create(
    options: NodeOptions,
    identity: Identity,
    dependencies: WorkerAssemblyDependencies,
    environment: { readonly path: string; readonly hostname: string },
  ): Promise<WorkerAssembly> {
    const commands = systemCommands();
    const hasEngine = options.engineHost !== null && options.runtimes.includes('docker');
    const isRoot = process.getuid?.() === 0;
    const facts = { isRoot, hasEngine, address: identity.dataPathAddress, vxlanPort: DATA_PATH_PORT };
    // Each command has its own timeout. A deadline for all of them would end the daemon on a host that is merely slow.
    const { signal } = new AbortController();
    const capabilities = await detectCapabilities(facts, commands, signal);
    if (capabilities.mode !== 'overlay' && hasEngine) {
      dependencies.log.warn(
        'overlay networking is unavailable: task networks are local to this node, and published ports use its address',
        {
          reason: capabilities.reason,
        },
      );
    }
    if (capabilities.missing.length > 0) {
      dependencies.log.info('the kernel lacks features used for service networking', {
        missing: capabilities.missing,
      });
    }
    const wireguard = capabilities.mode === 'overlay' ? await Wireguard.detect(commands, signal) : null;
    return new WorkerAssembly(options, identity, dependencies, environment, { ...capabilities, wireguard });
  }

  private constructor(
    options: NodeOptions,
    identity: Identity,
    dependencies: WorkerAssemblyDependencies,
    environment: { readonly path: string; readonly hostname: string },
    capabilities: NetworkCapabilities & { readonly wireguard: Wireguard | null },
  ) {
    const { clock, random, log } = dependencies;
    const { nodeId } = identity;
    this.#identity = identity;
    this.#dependencies = dependencies;
    const engineHost = options.runtimes.includes('docker') ? options.engineHost : null;
    this.#predecessors = new Predecessors(options, identity, dependencies);
    this.#startRecorder = () => startRecorder(engineHost ?? '', nodeId, eventLogPath(options.dataDir));
    this.#outsiders =
      engineHost === null
        ? null
        : new Outsiders(engineHost, options.dataDir, {
            clock,
            log,
            tasks: () => this.#agent.tasks(),
            networkName: (id) => this.#routing.networks.get(id as NetworkId)?.name,
          });
    const watchdog = new ShellWatchdog(options.dataDir, { clock, log });
    this.#runtimes = [
      ...(engineHost === null
        ? []
        : [
            new PodRuntime(
              new DockerRuntime(
                {
                  nodeId,
                  clusterId: identity.clusterId,
                  engineHost,
                  dataDir: options.dataDir,
                  garbage: {
                    path: join(options.dataDir, 'leftovers.json'),
                    keep: { ...defaultKeepTimes, ...options.keep },
                  },
                },
                { ...dependencies, watchdog, askHelper, emulated: emulatedArchitectures },
              ),
              clock,
            ),
          ]),
      ...(options.runtimes.includes('process')
        ? [
            new PodRuntime(
              new ProcessRuntime(
                {
                  dataDir: options.dataDir,
                  socketPath: options.socketPath,
                  nodeId,
                  path: environment.path,
                  hasDelegatedCgroup: options.hasDelegatedCgroup,
                },
                { clock, random, log, watchdog },
              ),
              clock,
            ),
          ]
        : []),
    ];
    const directories = (): string[] => this.#runtimes.flatMap((runtime) => runtime.directories?.() ?? []);
    const measureSpace = spaceMeasurer(options.dataDir, engineHost, directories, clock);
    const paths = (): string[] => writtenPaths(this.#agent.tasks(), options.dataDir, directories()[0]);
    this.#host = new HostMonitor(options.dataDir, directories, clock, { measureSpace, tasks: { paths } });
    this.#keptLogs = new LogStore(options.dataDir, identity.clusterId, dependencies);
    this.#slowness = new SlownessMonitor(clock, dependencies.readSyncs);
    const overlay = capabilities.mode === 'overlay';
    const commands = systemCommands();
    const executor = kernelExecutor(commands);
    const engine = engineHost === null ? null : dockerEngineNetworks(engineAddress(engineHost));
    const linksPods = canLinkPods(capabilities, engineHost);
    this.#networks = new OverlayNetworks(
      {
        nodeId,
        address: identity.dataPathAddress,
        capabilities,
        vxlanPort: DATA_PATH_PORT,
        ownBridges: engine === null,
        redirectsDns: redirectsDns(capabilities),
        linksPods,
      },
      {
        engine: this.#predecessors.claiming(engine ?? (overlay ? kernelNetworks(commands, executor) : null)),
        commands,
        view: kernelView(commands),
        executor,
        nft: nftSession(commands),
        wireguard: capabilities.wireguard,
        monitor: (listener) => kernelMonitor(clock, listener),
        clock,
        logger: log.child({ part: 'network' }),
        foreignPorts: () => new Set(this.#dataPlane.status.foreignPorts),
        routerPorts: () => this.#dataPlane.status.routerPorts,
        // DNS may have a new gateway address to listen on, and virtual IPs may have started working.
        onChange: () => void this.#configureDns(),
      },
    );
    this.#capabilities = capabilities;
    this.#monitor = new OverlayMonitor(nodeId, {
      clock,
      log: log.child({ part: 'network' }),
      networks: () => this.#builtOverlays(),
      isInformed: () => this.#agent.isLeaderResponsive,
      probe: unansweredPaths,
      own: () => ({
        nodeId,
        address: identity.dataPathAddress,
        canTunnel: capabilities.wireguard !== null && capabilities.features !== null,
        hasTunnelFailed: this.#networks.hasTunnelFailed,
        isBehindNat: overlay && (capabilities.isMapped === true || this.#isSeenElsewhere),
        isMapped: capabilities.isMapped === true,
        managers: this.#managerIds,
      }),
      onChange: () => void this.#agent.refreshDescription(),
    });
    const dataPath = { nodeId, address: identity.dataPathAddress, mtu: capabilities.pathMtu };
    this.vxlanProbe = new VxlanProbe(
      { ...dataPath, isMapped: capabilities.isMapped === true },
      systemCommands(),
      clock,
    );
    const wakes = new WakeRequests((services) => this.#agent.wake(services), log);
    const ownListeners = listenersOf(options, identity.listen);
    this.#dataPlane = new DataPlane(
      {
        dataDir: realpathSync(options.dataDir),
        settings: { nodeId, overlay, dnsHost: options.dns, ownListeners },
        command: planeCommand(process.env),
        build: installedBuild,
      },
      {
        clock,
        log: log.child({ part: 'data-plane' }),
        isPartitioned: () => !this.#agent.isLeaderResponsive,
        onWanted: (services) => wakes.add(services),
        onPorts: () => this.#networks.refresh(),
      },
    );
    this.#resolvers = new TaskResolvers(capabilities, {
      networks: this.#networks,
      tasks: () => this.#agent.tasks(),
      publish: () => this.#configureDns(),
    });
    const describe = nodeDescriber(
      this.#runtimes,
      capabilities,
      clock,
      () => [...this.#warnings(), ...(dependencies.warnings?.() ?? [])],
      options.genericResources,
    );
    this.#agent = new Agent(
      {
        nodeId,
        dataDir: options.dataDir,
        nodeAddress: identity.dataPathAddress,
        rpcAddress: formatAddress(identity.advertise.host, identity.advertise.port),
        hostname: environment.hostname,
        initialManagers: identity.managers,
      },
      {
        runtimes: this.#runtimes,
        engine: engineHost === null ? undefined : socketAddressOf(parseTarget(engineHost)),
        watchdog,
        networks: this.#predecessors.before({
          reconcile: () => this.#networks.reconcile(),
          prepare: (task, networks, signal) => this.#resolvers.prepare(task, networks, signal),
          started: (...args) => this.#networks.started(...args),
        }),
        sessionStreams: dependencies.sessionStreams,
        sockets: new TaskSockets(readListeners, clock, readCpuWaitMs),
        readBindings,
        outputs: new FailureOutputs(clock, this.#runtimes),
        diskPressure: this.#host,
        logKeeper: new LogKeeper({
          store: this.#keptLogs,
          runtimes: this.#runtimes,
          disk: this.#host,
          clock,
          log,
          tasks: () => this.#agent.tasks().flatMap(({ task, status }) => (task ? { ...task, status } : [])),
        }),
        drain: new RequestDrain(readConnections, readListeners, clock),
        connect: (...dial) => dependencies.connect(...dial),
        openKeepalive: (address, token, signal) => dependencies.openKeepalive(address, token, signal),
        clock,
        random,
        log,
        describe: async () => {
          const certificateAuthority = dependencies.certificateAuthority();
          const goneContainers = this.#networks.containers?.gone ?? [];
          const emulates = await emulatedArchitectures();
          const description = withDirectories(
            await describe(),
            (await dependencies.directories?.()) ?? { local: [] },
          );
          this.#hadEngine ||= description.runtimes.includes('docker');
          await this.#host.refresh();
          const slowness = await this.#slowness.read();
          const conditions = [...this.#host.conditions, ...this.#monitor.conditions];
          const { report } = this.#monitor;
          const repeated = conditions.map(({ type, message: text }) => ({
            code: 'Condition' as const,
            type,
            text,
          }));
          return {
            ...withNodeWarnings(description, [...repeated, ...nodeWarningsOf(description)]),
            ...(conditions.length === 0 ? {} : { conditions }),
            ...(slowness.length === 0 ? {} : { slowness }),
            ...(Object.keys(report).length === 0 ? {} : { overlay: report }),
            fencedRuntimes: this.#runtimes
              .filter((runtime) => runtime.canFence?.() !== false && watchdog.covers(runtime.kind))
              .map(({ kind }) => kind),
            hostNetworks: hostNetworks(),
            listenerPorts: ownListeners.map(({ port }) => port),
            ...(linksPods && { linksPods }),
            ...(dependencies.isWaitingForRoom?.() && { isWaitingForRoom: true }),
            ...(emulates.length === 0 ? {} : { emulates }),
            ...(options.dns === null ? {} : { servesHostDns: true }),
            ...(goneContainers.length === 0 ? {} : { goneContainers }),
            ...(certificateAuthority === null ? {} : { certificateAuthority }),
          };
        },
        hostUsage: () => this.#host.usage,
        traffic: async (query, signal) => (await this.#dataPlane.count(query, signal))?.services ?? [],
        routeCounters: async (signal) =>
          (await this.#dataPlane.count({ withRoutes: true }, signal))?.routes ?? null,
        onTasks: () => this.#outsiders?.refresh(),
        onRouting: (routing, isCurrent) => this.#route(routing, isCurrent),
        onRestored: ({ networks }) => this.#monitor.resume([...networks.values()]),
        onObserved: (address) => {
          this.#isSeenElsewhere =
            !isLoopback(address) && deviceWith(canonical(address), hostAddresses()) === undefined;
        },
        onManagers: (peers) => {
          this.#managerIds = peers.map((peer) => peer.nodeId);
          dependencies.onManagers(peers);
        },
        onRole: (role, raftId) => dependencies.onRole(role, raftId),
        onDeletions: (deletions) => void forgetHostUses(options.dataDir, deletions),
        onTrust: (rootsPem, signingRootPem) => dependencies.onTrust(rootsPem, signingRootPem),
      },
    );
  }

  get agent(): Pick<
    Agent,
    'addManager' | 'reconnect' | 'runBackupHooks' | 'tasks' | 'unstartedTasks' | 'refreshDescription'
  > {
    return this.#agent;
  }

  /** Pauses a container for a user. It needs no leader. Throws NOT_FOUND if no task of this node has the container. */
  async pauseContainer(containerId: string, signal: AbortSignal): Promise<void> {
    const local = this.#agent
      .tasks()
      .findLast(
        ({ status }) => status.container?.containerId === containerId && !isTerminalState(status.state),
      );
    const runtime = this.#runtimes.find(({ kind }) => kind === 'docker');
    if (local === undefined || runtime?.control === undefined)
      throw new SwarmdError('NOT_FOUND', `no task has container ${containerId}`);
    await runtime.control(local.id, { kind: 'pause' }, signal);
  }

  get host(): Pick<HostMonitor, 'dataDirConditions' | 'refresh'> {
    return this.#host;
  }

  get dnsAddress(): string {
    return this.#dataPlane.status.dnsAddress;
  }

  /** The hosts that a node behind NAT can ask for the managers while it has no session. */
  peersToAsk(): string[] {
    if (this.#agent.connected || this.#monitor.report.isBehindNat !== true) return [];
    const peers = [...this.#routing.networks.values()].flatMap((network) => network.peers);
    return [
      ...new Set(peers.flatMap(({ address, overlay }) => (overlay?.tunnel === 'dials' ? [] : address))),
    ];
  }

  async start(): Promise<void> {
    await this.#dataPlane.start();
    if (this.#capabilities.mode === 'overlay') {
      await this.vxlanProbe.clear();
      this.#monitor.start();
    }
    await this.#agent.start();
    this.#predecessors.start();
    this.#outsiders?.start();
    this.#slowness.start();
  }

  /** What `swarmd doctor` needs to know. `networks` are the overlay networks that are built here. */
  diagnostics(): {
    readonly capabilities: NetworkCapabilities;
    readonly networks: readonly AssignedNetwork[];
    readonly overlay: OverlayReport;
    readonly hadEngine: boolean;
    readonly isConnected: boolean;
    readonly routerPorts: readonly number[];
    /** Whether any service has HTTP routes, by the last routing state. */
    readonly hasRoutes: boolean;
  } {
    const isConnected = this.#agent.connected || this.#agent.isLeaderResponsive;
    return {
      capabilities: this.#capabilities,
      networks: this.#builtOverlays(),
      overlay: this.#monitor.report,
      hadEngine: this.#hadEngine,
      isConnected,
      routerPorts: this.#dataPlane.status.routerPorts,
      hasRoutes: this.#routing.services.values().some(({ draining }) => draining !== undefined),
    };
  }

  get networks(): NodeNetworks {
    return this.#networks.known;
  }

  #builtOverlays(): AssignedNetwork[] {
    if (this.#capabilities.mode !== 'overlay') return [];
    return this.#networks
      .status()
      .flatMap(({ networkId, state }) =>
        state === 'ready' ? (this.#routing.networks.get(networkId) ?? []) : [],
      );
  }

  /** Stops the worker. Tasks keep running unless `stopTasks` is set. */
  async stop({ stopTasks = false, restarts = false }: StopOptions): Promise<void> {
    if (!stopTasks && needsRecorder(this.#agent.tasks())) {
      await this.#startRecorder().catch((error: unknown) => {
        this.#dependencies.log.debug('exits of containers are not recorded', { error: errorMessage(error) });
      });
    }
    if (stopTasks) await this.#stopTasks();
    else await this.#agent.stop(restarts);
    await (stopTasks ? this.#dataPlane.stop() : this.#dataPlane.detach());
    await this.#close();
  }

  /** Stops and removes every task and network of this node. */
  async leave(): Promise<void> {
    await this.#keptLogs.clear();
    await this.#stopTasks(true);
    await this.#dataPlane.stop();
    try {
      const left = await this.#networks.removeAll(AbortSignal.timeout(LEAVE_TIMEOUT_MS));
      if (left.length > 0)
        this.#dependencies.log.warn('networks are still in use and stay', { networks: left });
    } catch (error) {
      this.#dependencies.log.warn('networks could not be removed', { error: errorMessage(error) });
    }
    await this.#close();
  }

  async #stopTasks(leaves = false): Promise<void> {
    await this.#dataPlane.leaveBalancers();
    const left = await this.#agent.leave(AbortSignal.timeout(LEAVE_TIMEOUT_MS), leaves);
    if (left.length === 0) return await this.#outsiders?.release();
    this.#dependencies.log.warn('tasks could not be stopped', { node: this.#identity.nodeId, tasks: left });
  }

  /** The worker's metrics. Tasks whose runtime does not respond before `signal` aborts are omitted. */
  async metrics(signal: AbortSignal): Promise<MetricValues> {
    const traffic = this.#dataPlane.count({ withRoutes: true }, signal);
    return {
      ...(await taskMetrics(this.#agent.tasks(), this.#runtimes, signal)),
      ...trafficMetrics(await traffic),
      ...hostMetrics(this.#host.usage, this.#agent.conditions, this.#agent.tasks()),
      swarmd_node_connected: this.#agent.connected ? 1 : 0,
      swarmd_node_warnings: this.#agent.warnings.length,
      ...dataPlaneMetrics(this.#dataPlane.status, this.#dataPlane.restarts),
    };
  }

  /** The components' current failures, which managers and users see in the node's description. */
  #warnings(): NodeWarning[] {
    const inKernel = this.#networks.virtualIps;
    const tasks = this.#agent.tasks();
    const nowMs = this.#dependencies.clock.monotonicMs();
    const networks = this.#networkWarnings.update(
      this.#networks.status(),
      tasks.flatMap(heldNetworks),
      nowMs,
    );
    const failed = [
      // The proxy's lack of SCTP does not matter if the kernel balances the port.
      ...this.#dataPlane.status.failures
        .filter(({ error, protocol }) => error !== '' && !(inKernel && protocol === 'sctp'))
        .map(({ error, warning }) => dataPlaneWarning(error, warning)),
      ...nodeWarnings('DataPlaneFailed', [this.#dataPlane.problem]),
      ...nodeWarnings(
        'TasksUnreachable',
        this.#capabilities.mode === 'overlay' ? [] : [unreachableTasksWarning(this.#routing)],
      ),
      ...nodeWarnings('NetworkFailed', [...networks, ...this.#networks.problems]),
      ...nodeWarnings('PeersUnreachable', this.#monitor.warnings),
      ...nodeWarnings('ForeignWriter', this.#outsiders?.warnings ?? []),
      ...nodeWarnings('TaskStuck', [stuckWarning(tasks)]),
      ...nodeWarnings('TaskUnfenced', [unfencedWarning(tasks, this.#runtimes)]),
    ];
    // All networks have the same error while the engine is down.
    const distinct = new Map(failed.map((one) => [one.text, one]));
    return [...distinct.values()].sort((a, b) => (a.text < b.text ? -1 : 1));
  }

  /** Resolves when both the data plane and the kernel have applied the routing state. */
  async #route(routing: RoutingState, isCurrent: boolean): Promise<void> {
    this.#routing = routing;
    this.#networks.update(routing);
    const served = this.#dataPlane.update(routing, isCurrent);
    // Gateways and attached containers are part of the DNS server's facts.
    void this.#configureDns();
    await this.#networks.synced;
    if (!this.#hasNetworks) {
      this.#hasNetworks = true;
      await this.#configureDns();
    }
    await served;
  }

  /** Names resolve to virtual IPs if those work. An adopted data plane keeps its settings until that is known. */
  #configureDns(): Promise<void> {
    if (!this.#hasNetworks) return this.#dataPlane.sync();
    return this.#dataPlane.configureDns(this.#resolvers.facts(this.#routing));
  }

  async #close(): Promise<void> {
    this.#slowness.stop();
    await this.#host.close();
    await this.#outsiders?.close();
    await this.#predecessors.close();
    await this.#monitor.close();
    if (this.#capabilities.mode === 'overlay') await this.vxlanProbe.clear();
    await this.#networks.close();
    for (const runtime of this.#runtimes) await runtime.close();
  }
}
