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
import type { Logger } from '../base/log.ts';
import type { RoutingState } from '../worker/types.ts';
import type { CommandRunner } from './kernel/commands.ts';
import type { KernelExecutor } from './kernel/executor.ts';
import { type BatchOperation, entryId } from './plan/operations.ts';
import { KernelRules } from './kernel/nft/rules.ts';
import type { NftSession } from './kernel/nft/session.ts';
import type { KernelView } from './kernel/view.ts';
import { LoopbackRoute } from './loopback-route.ts';
import { NO_POLICIES, planPolicies, type PolicyPlan, withPolicies } from './plan/policy.ts';
import { planRules, type RulePlan, TABLE } from './plan/services.ts';
import type { RuleSettings } from './plan/types.ts';
import { groupTasks, type TaskGroups } from './plan/endpoints.ts';
import { bareAddress, bridgeName } from './plan/family.ts';
import { TrackedConnections } from './kernel/conntrack.ts';

export interface ServiceRulesDependencies {
  readonly nft: NftSession;
  readonly commands: CommandRunner;
  readonly executor: KernelExecutor;
  readonly view: KernelView;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Calls must not overlap, except for the getters. */
export class ServiceRules {
  readonly #settings: RuleSettings;
  readonly #deps: ServiceRulesDependencies;
  readonly #rules: KernelRules;
  #tasks: TaskGroups = new Map();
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
    this.#connections = new TrackedConnections(deps);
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

  /** Whether any of these entries (see `entryId`) belongs to the applied plan. */
  isAnyDesired(entryIds: ReadonlySet<string>): boolean {
    return this.#rules.routes.some((entry) => entryIds.has(entryId(entry)));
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
      this.#tasks = groupTasks(routing.endpoints.values(), this.#tasks);
      const ingress = [...routing.networks.values()].find((network) => network.ingress);
      await this.#loopback.setBridge(ingress === undefined ? '' : bridgeName(ingress), check, signal);
      const policies = await this.#planPolicies(whole, check, signal);
      const planned = (): RulePlan => {
        const rules = planRules(
          routing,
          { ...this.#settings, ...host, loopback: this.#loopback.isOpen },
          this.#tasks,
        );
        return { ...rules, tables: withPolicies(rules.tables, policies, TABLE) };
      };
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
    const targets = (): string[] =>
      [...routing.endpoints.values()].flatMap(({ networks }) =>
        networks.flatMap(({ address, address6 = '' }) => [bareAddress(address), bareAddress(address6)]),
      );
    this.#connections.keep(targets);
    if (addresses.size === 0) return;
    const lost = new Set<string>(
      [...routing.networks.values()].flatMap(({ peers }) =>
        peers.filter(({ down }) => down === true).map(({ nodeId }) => nodeId),
      ),
    );
    const former = [...addresses].map(
      ([address, nodeId]) => [address, lost.has(nodeId) ? 'all' : 'datagrams'] as const,
    );
    this.#connections.drop(new Map(former), signal);
  }
}
