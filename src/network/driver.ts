/**
 * Reconciles the node's task networks with the routing state: each pass observes, plans and applies.
 *
 * Owns the engine networks labelled with this node's id, the VXLAN devices with its alias, and swarmd's firewall rules.
 * - Passes never overlap.
 * - A failure in one network does not stop the others.
 * - The next full pass repairs what an engine restart or an administrator undid.
 * - Nothing that swarmd did not create is removed.
 */
import { SwarmdError, toSwarmdError } from '../base/errors.ts';
import type { Timer } from '../base/clock.ts';
import { DATA_PATH_PORT } from '../model/defaults.ts';
import { isLinkable } from '../model/network/pod-link.ts';
import type { Task } from '../model/objects.ts';
import type { AssignedNetwork } from '../model/session/messages.ts';
import { isRequired, type NetworkPolicy } from '../model/network/network-policy.ts';
import type { RoutingState, StartedTask, TaskNetworking, TaskNetworkProvider } from '../worker/types.ts';
import { AttachedContainers } from './attached-containers.ts';
import type { EngineNetwork } from '../model/network/engine-networks.ts';
import { HostFirewall } from './host-firewall.ts';
import type { KernelEvent, KernelMonitor } from './kernel/monitor.ts';
import { DriftRepair } from './drift.ts';
import { applySteps } from './steps.ts';
import { abortable, observeNetworks, whilePending } from './observe.ts';
import { OwnAddresses } from './own-addresses.ts';
import { PodLinks } from './pod-links.ts';
import {
  desiredNetworks,
  isDisplaced,
  isForwarded,
  type NetworkInputs,
  networkMtu,
  planForwarding,
  planNetworks,
} from './plan/networks.ts';
import { type FirewallNeeds, firewallNeeds } from './plan/iptables.ts';
import { LastResult, sameItems } from './plan/memo.ts';
import { nodeTaskPorts } from './plan/node-tasks.ts';
import { taskAddresses } from './plan/own-address.ts';
import type { KernelEntry } from './plan/operations.ts';
import type { NetworkStep, OverlaySettings } from './plan/types.ts';
import { keepRouterAdvertisements } from './router-advertisements.ts';
import { ServiceRules } from './service-rules.ts';
import { isLinked, taskNetworking } from './task-networking.ts';
import { syncTunnel } from './tunnel.ts';
import type { OverlayDependencies, OverlayOptions } from './overlay-options.ts';
import { Announcements } from './announcements.ts';
import type { NodeNetworks } from '../model/network/node-networks.ts';
import { withCarried } from './carried-networks.ts';

/** State of one network on the node. */
export interface NetworkStatus {
  readonly networkId: string;
  /** `leaving`: no longer desired, but a container still uses it. */
  readonly state: 'ready' | 'pending' | 'failed' | 'leaving';
  /** Why the network failed or cannot be removed, with advice; otherwise empty. */
  readonly error: string;
}

/** Default interval between periodic full checks. */
const CHECK_MS = 10_000;
/** After this many checks without a change the interval triples, since kernel events report most drift. */
const IDLE_AFTER_CHECKS = 6;
/** While a pass creates or removes more networks than these, routing goes on beside it. */
const NETWORKS_AT_ONCE = 4;

/**
 * The node's task networks. The first `update` starts the reconciler; `close` stops it, optionally after `removeAll`.
 */
export class OverlayNetworks implements TaskNetworkProvider {
  readonly #settings: OverlaySettings;
  readonly #options: OverlayOptions;
  readonly #deps: OverlayDependencies;
  readonly #closing = new AbortController();
  #routing: RoutingState = { networks: new Map(), services: new Map(), endpoints: new Map() };
  #hasRouting = false;
  readonly #services: ServiceRules | null;
  readonly containers: AttachedContainers | null;
  /** Null on a node that cannot load rules into a task. */
  readonly #ownAddresses: OwnAddresses | null;
  readonly #links: PodLinks;
  readonly #announcements = new Announcements();
  #monitor: KernelMonitor | null = null;
  readonly #drift: DriftRepair;
  /** Null on a node without overlay networks. */
  readonly #firewall: HostFirewall | null;
  readonly #firewallNeeds = new LastResult<FirewallNeeds>();
  /** Separate from the passes, which wait for an engine that is starting while it rearranges the firewall. */
  readonly #firewallChanges: DriftRepair;
  /** Periodic checks since the last update or drift. */
  #idleChecks = 0;
  /** Networks that tasks have requested, by network id. */
  readonly #prepared = new Map<string, { readonly network: AssignedNetwork; keepUntilMs: number }>();
  /** Outcome of the last full pass by network id; null means success. */
  #outcomes: ReadonlyMap<string, SwarmdError | null> = new Map();
  /** Networks whose removal failed, by id. */
  #leaving: ReadonlyMap<string, SwarmdError> = new Map();
  #failure: SwarmdError | null = null;
  /** The last state that was applied completely. Tasks keep using it while the engine is unavailable. */
  #built: NetworkInputs | null = null;
  /** The state that the last or current pass applies, assuming success. Null makes the next pass a full one. */
  #applied: NetworkInputs | null = null;
  /** The networks for which the tunnel was last configured. */
  #tunnelled: readonly AssignedNetwork[] = [];
  #carried: NodeNetworks['carried'] = new Map();
  #keepsAdvertisements = false;
  #tunnelError = '';
  #running: Promise<void> | null = null;
  #next: Promise<void> | null = null;
  #timer: Timer | null = null;
  #synced: Promise<void> = Promise.resolve();

  constructor(options: OverlayOptions, deps: OverlayDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#settings = {
      nodeId: options.nodeId,
      address: options.address,
      isMapped: options.capabilities.isMapped === true,
      pathMtu: options.capabilities.pathMtu,
      encrypts: deps.wireguard !== null,
      vxlanPort: options.vxlanPort ?? DATA_PATH_PORT,
      overlay: options.capabilities.mode === 'overlay',
      filtersIngress: options.capabilities.features !== null && deps.nft !== null,
    };
    const engine = options.ownBridges === true ? null : deps.engine;
    this.#firewall = this.#settings.overlay ? new HostFirewall({ ...deps, engine }) : null;
    this.#firewallChanges = new DriftRepair({
      clock: deps.clock,
      isAnyDesired: async () => false,
      repair: () => void this.#repairFirewall(),
    });
    this.#drift = new DriftRepair({
      clock: deps.clock,
      isAnyDesired: (entries) => this.#isAnyDesired(entries),
      repair: () => {
        this.#idleChecks = 0;
        void this.reconcile();
      },
    });
    const { nodeId, address, redirectsDns = false } = options;
    this.#ownAddresses = redirectsDns ? new OwnAddresses(deps) : null;
    this.#links = new PodLinks(deps);
    this.containers =
      deps.engine === null ? null : new AttachedContainers(deps.engine, deps.logger, redirectsDns);
    const features = options.capabilities.features;
    this.#services =
      features === null || deps.nft === null
        ? null
        : new ServiceRules({ nodeId, address, features, redirectsDns }, { ...deps, nft: deps.nft });
  }

  /** Whether virtual IPs work on this node. */
  get virtualIps(): boolean {
    return this.#services?.working ?? false;
  }

  get known(): NodeNetworks {
    const { nodeId, address } = this.#options;
    const failure: NodeNetworks['failure'] = (networkId, container) =>
      this.#outcomes.get(networkId)?.message ?? this.containers?.failureOf(container);
    return { ...this.#routing, nodeId, address, carried: this.#carried, failure };
  }

  get hasTunnelFailed(): boolean {
    return this.#tunnelError !== '';
  }

  /** Current errors of the service rules, the firewall, the tunnel and standalone containers. */
  get problems(): readonly string[] {
    const rules = this.#services === null ? [] : [this.#services.error, this.#firewall?.error ?? ''];
    return [...rules, this.#tunnelError, ...(this.containers?.errors ?? [])].filter((text) => text !== '');
  }

  /** Sets the routing state and applies it in the background. */
  update(routing: RoutingState): void {
    // Routes and certificates do not concern the kernel.
    const tables = ['networks', 'services', 'endpoints', 'members'] as const;
    if (tables.every((table) => routing[table] === this.#routing[table])) return;
    // A network that left the routing state is no longer needed here, and its subnet may be reallocated.
    for (const id of this.#prepared.keys()) {
      if (this.#routing.networks.has(id) && !routing.networks.has(id)) this.#prepared.delete(id);
    }
    this.#routing = routing;
    this.#hasRouting = true;
    this.#idleChecks = 0;
    if (this.#settings.overlay && (routing.networks.size > 0 || this.#services !== null)) {
      this.#monitor ??= this.#deps.monitor?.((event) => this.#onKernelEvent(event)) ?? null;
    }
    this.#synced = this.#request();
  }

  /** Resolves when the pass for the last `update` has finished, successfully or not. */
  get synced(): Promise<void> {
    return this.#synced;
  }

  /** Creates the networks of `task` and returns how to attach it. Rejects with the error of a network that failed. */
  async prepare(
    task: Task,
    networks: ReadonlyMap<string, AssignedNetwork>,
    signal: AbortSignal,
  ): Promise<TaskNetworking> {
    const assigned = task.networks.flatMap((attachment) => {
      const network = networks.get(attachment.networkId);
      return network === undefined ? [] : [network];
    });
    if (assigned.length < task.networks.length) {
      const missing = task.networks.find((attachment) => !networks.has(attachment.networkId));
      throw new SwarmdError(
        'UNAVAILABLE',
        `the network ${missing?.networkId} of task ${task.id} is not known to this node yet`,
        { details: { taskId: task.id, networkId: missing?.networkId } },
      );
    }
    const networking = taskNetworking(task, assigned, {
      overlay: this.#settings.overlay,
      gatewayDns: this.#options.gatewayDns ?? this.#settings.overlay,
      mtuOf: (network) => networkMtu(network, this.#settings),
      services: this.#routing.services,
      linksPods: this.#options.linksPods,
    });
    const policy = this.#routing.services.get(task.serviceId)?.networkPolicy;
    if (policy !== undefined) await this.#awaitPolicy(task, policy, signal);
    const { attachments, dnsServers, namespace } = networking;
    if (attachments.length + dnsServers.length === 0 && namespace === undefined) return networking;
    this.#remember(assigned);
    const isReady =
      this.#failure === null && assigned.every((network) => this.#outcomes.get(network.id) === null);
    if (!isReady) await abortable(this.#request(), signal);
    for (const network of assigned) {
      const failed = this.#outcomes.get(network.id) ?? this.#failure;
      if (failed !== null) throw failed;
    }
    const isPaired =
      taskAddresses(task, networks, 'ingressLink' in networking) !== null &&
      (await this.#ownAddresses?.isSupported(signal));
    return { ...networking, ...(isPaired && { isPaired }), ...(isLinkable(task.spec) && { isPod: true }) };
  }

  async started(task: Task, state: StartedTask, signal: AbortSignal): Promise<void> {
    const { networks } = this.#routing;
    const hasLink = isLinked(task, this.#options.linksPods);
    if (this.#settings.overlay) this.#announcements.send(task, state, networks, hasLink);
    if (hasLink) await this.#links.connect(task, state, () => this.prepare(task, networks, signal), signal);
    const addresses = taskAddresses(task, networks, hasLink);
    if (addresses !== null) await this.#ownAddresses?.load(task, addresses, state, signal);
  }

  /** A task must not get its interfaces before the rules of its network policy are loaded. */
  async #awaitPolicy({ id }: Task, policy: NetworkPolicy, signal: AbortSignal): Promise<void> {
    if (this.#services?.protects(id) === true) return;
    await abortable(this.#request(), signal);
    if (this.#services?.protects(id) === true || !isRequired(policy)) return;
    const cause = this.#services?.error || 'it needs nftables and br_netfilter';
    throw new SwarmdError('UNAVAILABLE', `this node cannot enforce the service's network policy: ${cause}`);
  }

  /** Requests a pass, to pick up a change in the dependencies. Before the first `update` it would remove what is in use. */
  refresh(): void {
    if (this.#hasRouting) void this.#request();
  }

  /** Runs a full pass that observes everything and repairs drift, as needed after an engine restart. Never rejects. */
  reconcile(): Promise<void> {
    this.#applied = null;
    return this.#request();
  }

  /** Starts a pass, or queues one behind the running pass. Callers share the queued pass. */
  #request(): Promise<void> {
    if (this.#closing.signal.aborted) return Promise.resolve();
    if (this.#running === null) {
      this.#running = this.#pass().finally(() => {
        this.#running = null;
      });
      return this.#running;
    }
    this.#next ??= this.#running.then(() => {
      this.#next = null;
      return this.#request();
    });
    return this.#next;
  }

  /** The state of every desired network, and of those whose removal failed. */
  status(): NetworkStatus[] {
    if (this.#deps.engine === null) return [];
    const assigned = [...this.#assignedNetworks()].map(({ id }): NetworkStatus => {
      const error = this.#outcomes.get(id) ?? this.#failure;
      const state = error !== null ? 'failed' : this.#outcomes.has(id) ? 'ready' : 'pending';
      return { networkId: id, state, error: error?.message ?? '' };
    });
    const leaving = [...this.#leaving].map(
      ([networkId, error]): NetworkStatus => ({ networkId, state: 'leaving', error: error.message }),
    );
    return [...assigned, ...leaving];
  }

  /** Removes all of this node's networks and rules. Returns the names of engine networks that containers still use. */
  async removeAll(signal: AbortSignal): Promise<string[]> {
    this.#routing = { networks: new Map(), services: new Map(), endpoints: new Map() };
    this.#prepared.clear();
    await abortable(this.reconcile(), signal);
    await this.#services?.removeAll(signal);
    const { engine } = this.#deps;
    if (engine === null) return [];
    const left = await engine.list(signal);
    return left.filter((network) => network.nodeId === this.#options.nodeId).map((network) => network.name);
  }

  /** Stops reconciling and awaits the current pass. The networks stay, because running tasks use them. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#running;
    this.containers?.close();
    await this.#services?.close();
    this.#timer?.cancel();
    await this.#monitor?.close();
    this.#drift.close();
    this.#firewallChanges.close();
    await this.#firewall?.settled();
    await this.#deps.nft?.close();
  }

  #remember(networks: readonly AssignedNetwork[]): void {
    const keepMs = this.#options.preparedKeepMs ?? 60_000;
    const keepUntilMs = this.#deps.clock.monotonicMs() + keepMs;
    for (const network of networks) this.#prepared.set(network.id, { network, keepUntilMs });
  }

  /** The networks of the routing state, which take precedence, and those prepared for starting tasks. */
  #assignedNetworks(): Iterable<AssignedNetwork> {
    const now = this.#deps.clock.monotonicMs();
    const assigned = new Map<string, AssignedNetwork>();
    for (const [id, { network, keepUntilMs }] of this.#prepared) {
      if (keepUntilMs <= now) this.#prepared.delete(id);
      else if (!isDisplaced(network, this.#routing.networks)) assigned.set(id, network);
    }
    for (const [id, network] of this.#routing.networks) assigned.set(id, network);
    return assigned.values();
  }

  async #pass(): Promise<void> {
    let desired = this.#desired();
    const applied = this.#applied;
    // Set before the work, so that a `reconcile` during this pass can reset it and force another full pass.
    this.#applied = desired;
    if (applied === null || !sameItems(this.#tunnelled, desired.networks)) {
      this.#tunnelled = desired.networks;
      await this.#syncTunnel();
    }
    const forwardingSteps = applied === null ? null : planForwarding(applied, desired, this.#settings);
    const listing = forwardingSteps === null ? this.#deps.engine?.list(this.#closing.signal) : undefined;
    if (listing !== undefined && (await this.#routeUntil(listing))) {
      desired = this.#desired();
      this.#applied &&= desired;
    }
    const complete =
      forwardingSteps === null
        ? await this.#fullPass(desired, listing)
        : (await this.#apply(forwardingSteps)).size === 0;
    await this.#syncFirewall(forwardingSteps === null);
    const ready = await this.#syncServices(applied === null);
    // Last, so that a container that has joined can use names and virtual IPs at once.
    if (ready !== null) await this.containers?.apply(ready, applied === null, this.#closing.signal);
    if (this.#closing.signal.aborted) return;
    if (complete) this.#built = desired;
    if (!complete) this.#applied = null;
    if (!complete && forwardingSteps !== null) void this.#request();
    this.#scheduleCheck();
  }

  async #syncTunnel(): Promise<void> {
    const error = await syncTunnel(
      this.#assignedNetworks(),
      this.#settings,
      this.#deps,
      this.#closing.signal,
    );
    if (error === null) return;
    if (error !== '' && error !== this.#tunnelError)
      this.#deps.logger.warn(
        'failed to configure WireGuard; the networks that use it cannot reach other nodes',
        { error },
      );
    this.#tunnelError = error;
  }

  /** An engine that is starting accepts a request and responds seconds later; routing must not wait for that. */
  #routeUntil(listing: Promise<unknown>): Promise<boolean> {
    let synced: RoutingState | null = null;
    return whilePending(listing, this.#deps.clock, async () => {
      if (synced === this.#routing || this.#outcomes.size === 0) return;
      synced = this.#routing;
      await this.#syncForwarding(this.#desired());
      await this.#syncServices(false);
    });
  }

  /** Observes, plans and applies. Returns whether every step succeeded. */
  async #fullPass(
    { networks, endpoints }: NetworkInputs,
    listing?: Promise<EngineNetwork[]>,
  ): Promise<boolean> {
    const { view, logger } = this.#deps;
    const signal = this.#closing.signal;
    this.#carried = withCarried(this.#carried, networks);
    const desired = desiredNetworks(networks, endpoints.values(), this.#settings);
    try {
      const observed = await observeNetworks(desired, listing, view, signal);
      const steps = planNetworks(desired, observed);
      if (
        desired.overlay &&
        !this.#keepsAdvertisements &&
        desired.networks.some(({ subnet6 }) => subnet6 !== undefined)
      ) {
        await keepRouterAdvertisements(this.#deps.commands, signal);
        this.#keepsAdvertisements = true;
      }
      const applying = this.#apply(steps);
      // A node's first pod can bring a hundred networks, which the engine creates one by one.
      if (steps.filter(({ kind }) => kind.endsWith('-network')).length > NETWORKS_AT_ONCE)
        await this.#routeUntil(applying);
      const failures = await applying;
      const outcomes = new Map(
        [...desired.networks.map(({ networkId }) => networkId), ...desired.unencryptable.keys()].map((id) => [
          id,
          failures.get(id) ?? null,
        ]),
      );
      this.#report(outcomes);
      this.#outcomes = outcomes;
      this.#leaving = new Map([...failures].filter(([id]) => id !== '' && !outcomes.has(id)));
      this.#failure = null;
      if (steps.length > 0) this.#deps.onChange?.();
      if (steps.length > 0) await this.#links.rejoin(signal).catch(() => {});
      return failures.size === 0;
    } catch (error) {
      if (signal.aborted) return false;
      const failure = toSwarmdError(error, 'UNAVAILABLE');
      if (this.#failure?.message !== failure.message) {
        logger.warn('failed to check task networks', { code: failure.code, error: failure });
      }
      this.#failure = failure;
      await this.#syncForwarding({ networks, endpoints });
      return false;
    }
  }

  /** Updates the forwarding entries of the networks that are already built, without observing. */
  async #syncForwarding(desired: NetworkInputs): Promise<void> {
    const forwardingSteps =
      this.#built === null ? null : planForwarding(this.#built, desired, this.#settings);
    if (forwardingSteps !== null && (await this.#apply(forwardingSteps)).size === 0) this.#built = desired;
  }

  async #syncFirewall(check: boolean): Promise<void> {
    // Nodes without service rules may share a kernel, and its INPUT chain.
    const services = this.#services === null ? null : this.#routing.services;
    const networks = [...this.#assignedNetworks()];
    const foreignPorts = this.#deps.foreignPorts?.() ?? new Set();
    const needs = this.#firewallNeeds.of([services, ...networks, ...foreignPorts], () =>
      firewallNeeds(networks, services?.values() ?? [], foreignPorts),
    );
    const routerPorts = this.#services === null ? [] : (this.#deps.routerPorts?.() ?? []);
    const hasNodeTasks =
      this.#services !== null && nodeTaskPorts(this.#routing, this.#options.nodeId).size > 0;
    const takesCallers = this.#services !== null && needs.takesCallers === true;
    await this.#firewall?.apply(
      { ...needs, routerPorts, hasNodeTasks, takesCallers },
      check,
      this.#closing.signal,
    );
  }

  async #repairFirewall(): Promise<void> {
    const before = JSON.stringify(this.#firewall?.translated);
    await this.#firewall?.repair(this.#closing.signal);
    if (JSON.stringify(this.#firewall?.translated) !== before) this.refresh();
  }

  /** Loads service rules for the networks that are built, since only they have a bridge. Returns them; null when closing. */
  async #syncServices(check: boolean): Promise<AssignedNetwork[] | null> {
    const { signal } = this.#closing;
    if (signal.aborted) return null;
    const ready = [...this.#assignedNetworks()].filter(({ id }) => this.#outcomes.get(id) === null);
    const networks = new Map(ready.map((network) => [network.id as string, network]));
    const before = this.virtualIps;
    const host = {
      foreignPorts: this.#deps.foreignPorts?.() ?? new Set<string>(),
      translated: this.#firewall?.translated ?? { ip: [], ip6: [] },
    };
    await this.#services?.apply({ ...this.#routing, networks }, host, check, signal, this.#routing);
    if (this.virtualIps !== before) this.#deps.onChange?.();
    return ready;
  }

  #onKernelEvent(event: KernelEvent): void {
    if (event.kind === 'port') {
      this.#services?.enableHairpin(event.device, event.bridge, this.#closing.signal);
      return;
    }
    (event.kind === 'firewall' ? this.#firewallChanges : this.#drift).add(event);
  }

  /** Whether any of these entries should exist, once the running passes have finished. */
  async #isAnyDesired(entries: readonly KernelEntry[]): Promise<boolean> {
    while (this.#running !== null) await this.#running;
    const desired = this.#desired();
    return entries.some((entry) =>
      entry.kind === 'fdb' ? isForwarded(desired, entry, this.#settings) : this.#services?.isDesired(entry),
    );
  }

  #scheduleCheck(): void {
    const { checkMs = CHECK_MS } = this.#options;
    const isHealthy = this.problems.length === 0 && this.status().every(({ state }) => state === 'ready');
    const isIdle = isHealthy && this.#idleChecks >= IDLE_AFTER_CHECKS;
    this.#timer ??= this.#deps.clock.setTimer(isIdle ? 3 * checkMs : checkMs, () => {
      this.#timer = null;
      this.#idleChecks += 1;
      void this.reconcile();
    });
  }

  #desired(): NetworkInputs {
    const networks = this.#deps.engine === null ? [] : [...this.#assignedNetworks()];
    return { networks, endpoints: this.#routing.endpoints };
  }

  #apply(steps: readonly NetworkStep[]): Promise<ReadonlyMap<string, SwarmdError>> {
    return applySteps(steps, this.#deps, this.#closing.signal);
  }

  #report(outcomes: ReadonlyMap<string, SwarmdError | null>): void {
    for (const [networkId, error] of outcomes) {
      const before = this.#outcomes.get(networkId);
      if (error === null || before?.message === error.message) continue;
      this.#deps.logger.warn('failed to create a task network', { networkId, code: error.code, error });
    }
  }
}
