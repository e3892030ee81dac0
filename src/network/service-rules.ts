/**
 * Keeps the kernel rules for one node's virtual IPs and published ports in sync with the routing state.
 *
 * - A failure never stops task networks: names resolve to task addresses and ports use the proxy until a later pass
 *   succeeds.
 * - Conntrack entries of a removed backend are deleted at once for UDP. Other connections may still be finishing, so
 *   theirs are deleted only if the backend's node is down.
 */
import type { Clock } from '../base/clock.ts';
import { errorMessage, SwarmdError, toSwarmdError } from '../base/errors.ts';
import { NO_ENTRIES } from '../base/map-changes.ts';
import type { Logger } from '../base/log.ts';
import type { AssignedNetwork } from '../model/session/messages.ts';
import type { RoutingState } from '../worker/types.ts';
import { type BatchOperation, entryId, type KernelEntry } from './plan/operations.ts';
import { KernelRules, type KernelRulesDependencies } from './kernel/nft/rules.ts';
import { LoopbackRoute } from './loopback-route.ts';
import { NO_POLICIES, planPolicies, type PolicyPlan } from './plan/policy.ts';
import { type RulePlan, RulePlanner } from './plan/rule-planner.ts';
import type { RuleSettings } from './plan/types.ts';
import { endpointsByAddress } from './plan/endpoints.ts';
import { Memo } from './plan/memo.ts';
import { bridgeName } from './plan/family.ts';
import { TrackedConnections } from './kernel/conntrack.ts';

export interface ServiceRulesDependencies extends KernelRulesDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Calls must not overlap, except for the getters. */
export class ServiceRules {
  readonly #settings: RuleSettings;
  readonly #deps: ServiceRulesDependencies;
  readonly #rules: KernelRules;
  #planner = new RulePlanner();
  #endpoints: RoutingState['endpoints'] = NO_ENTRIES;
  /** Task devices with hairpin mode enabled, and their bridges. */
  readonly #hairpinPorts = new Map<string, string>();
  readonly #connections: TrackedConnections;
  readonly #loopback: LoopbackRoute;
  /** The policies that are in the kernel. */
  #policies: PolicyPlan = NO_POLICIES;
  #state: 'new' | 'working' | SwarmdError = 'new';

  constructor(settings: RuleSettings, deps: ServiceRulesDependencies) {
    this.#settings = settings;
    this.#deps = deps;
    this.#rules = new KernelRules(deps);
    this.#connections = new TrackedConnections({
      ...deps,
      isInUse: (address) => endpointsByAddress.of(this.#endpoints).has(address),
    });
    this.#loopback = new LoopbackRoute(deps.executor, deps.view);
  }

  /** Whether virtual IPs work on this node. */
  get working(): boolean {
    return this.#state === 'working';
  }

  /** Why the rules failed to load; '' otherwise. */
  get error(): string {
    return this.#state instanceof SwarmdError ? this.#state.message : '';
  }

  /** Whether the rules of the task's network policy are loaded. */
  protects(taskId: string): boolean {
    return this.#policies.tasks.has(taskId);
  }

  /** Whether the entry belongs to the applied plan. */
  isDesired(entry: KernelEntry): boolean {
    return this.#rules.hasRoute(entryId(entry));
  }

  /** Applies the rules for `routing`, and the policies of `whole`, which also has unbuilt networks. `check` repairs drift. */
  async apply(
    routing: RoutingState,
    host: Pick<RuleSettings, 'foreignPorts' | 'translated'>,
    check: boolean,
    signal: AbortSignal,
    whole: RoutingState = routing,
  ): Promise<void> {
    const { logger } = this.#deps;
    try {
      this.#endpoints = routing.endpoints;
      const ingress = [...routing.networks.values()].find((network) => network.ingress);
      await this.#loopback.setBridge(ingress === undefined ? '' : bridgeName(ingress), check, signal);
      const policies = await this.#planPolicies(whole, check, signal);
      const planned = (): RulePlan =>
        this.#planner.plan(
          routing,
          { ...this.#settings, ...host, loopback: this.#loopback.isOpen },
          policies,
        );
      const plan = planned();
      if (check && this.working && !(await this.#rules.verify(plan, signal))) {
        logger.warn('service rules were changed by another program; restoring them');
      }
      if (check) await this.#repairPorts(signal);
      const removed = await this.#rules.apply(plan, signal);
      if (await this.#loopback.open(signal)) await this.#rules.apply(planned(), signal);
      this.#state = 'working';
      this.#policies = policies;
      this.#dropConnections(removed, routing, signal);
    } catch (error) {
      // A planner that was interrupted may have skipped changes.
      this.#planner = new RulePlanner();
      if (signal.aborted) return;
      const failure = toSwarmdError(error, 'RUNTIME');
      if (failure.message !== this.error) {
        logger.warn('failed to load service rules; names resolve to task addresses meanwhile', {
          code: failure.code,
          error: failure,
        });
      }
      this.#state = failure;
    }
  }

  /** Bridged packets bypass the rules unless these keys are set, and other programs reset them. */
  async #planPolicies(routing: RoutingState, check: boolean, signal: AbortSignal): Promise<PolicyPlan> {
    const { features, nodeId } = this.#settings;
    const policies = features.bridgeNetfilter ? planPolicies(routing, nodeId) : NO_POLICIES;
    if (policies === NO_POLICIES || (!check && this.#policies.parts.size === policies.parts.size))
      return policies;
    const keys = policies.parts.has('ip6') ? ['iptables', 'ip6tables'] : ['iptables'];
    const argv = ['sysctl', '-qw', ...keys.map((key) => `net.bridge.bridge-nf-call-${key}=1`)];
    const { exitCode, stderr } = await this.#deps.commands(argv, { signal });
    if (exitCode !== 0) throw new SwarmdError('RUNTIME', `network policies need br_netfilter: ${stderr}`);
    return policies;
  }

  /** Enables hairpin mode on a new bridge port, so that a task's connection to its own service can come back to it. */
  enableHairpin(device: string, bridge: string, signal: AbortSignal): void {
    // Enabling it causes another event for the same port.
    if (this.#hairpinPorts.has(device)) return;
    this.#hairpinPorts.set(device, bridge);
    this.#setLinks([{ kind: 'enable-hairpin', device }], signal);
  }

  #setLinks(operations: readonly BatchOperation[], signal: AbortSignal): void {
    this.#deps.executor.execute(operations, signal).catch((error: unknown) => {
      if (!signal.aborted)
        this.#deps.logger.debug('failed to configure a bridge port', { error: errorMessage(error) });
    });
  }

  /** Handles ports whose events were missed, for example while the daemon was down. */
  async #repairPorts(signal: AbortSignal): Promise<void> {
    const ports = await this.#deps.view.ports(signal);
    const names = new Set(ports.map(({ name }) => name));
    const lost = [...this.#hairpinPorts].filter(([name]) => !names.has(name));
    for (const [name] of lost) this.#hairpinPorts.delete(name);
    // Most of these were deleted with their tasks. Any that still exist lost their bridge when it was recreated.
    this.#setLinks(
      lost.map(([device, bridge]) => ({ kind: 'set-master', device, bridge })),
      signal,
    );
    for (const { name, bridge, hairpin } of ports) {
      const isTask = /^sw\d+$/.test(bridge) && !/^vx\d+$/.test(name);
      if (isTask && !hairpin) this.enableHairpin(name, bridge, signal);
    }
  }

  async removeAll(signal: AbortSignal): Promise<void> {
    await this.#loopback.close(signal);
    this.#state = 'new';
    this.#policies = NO_POLICIES;
    await this.#rules.removeAll(signal);
  }

  /** Resolves when the queued conntrack deletions are done. */
  async settled(): Promise<void> {
    await this.#connections.settled();
  }

  /** Stops the background work; the rules stay. */
  async close(): Promise<void> {
    this.#connections.close();
    await this.settled();
  }

  /**
   * Deletes the conntrack entries of removed backends: all of them if the backend's node is down, otherwise those of
   * UDP.
   */
  #dropConnections(addresses: ReadonlyMap<string, string>, routing: RoutingState, signal: AbortSignal): void {
    if (addresses.size === 0) return;
    const isLost = (nodeId: string): boolean =>
      routing.networks.values().some((network) => downPeers(network).has(nodeId));
    const former = [...addresses].map(
      ([address, nodeId]) => [address, isLost(nodeId) ? 'all' : 'datagrams'] as const,
    );
    this.#connections.drop(new Map(former), signal);
  }
}

const downMemo = new Memo<AssignedNetwork, ReadonlySet<string>>();

function downPeers(network: AssignedNetwork): ReadonlySet<string> {
  return downMemo.of(
    network,
    '',
    () => new Set(network.peers.flatMap(({ down, nodeId }) => (down === true ? nodeId : []))),
  );
}
