/**
 * Virtual addresses and published ports of one node: planned from the routing state and kept in the kernel.
 *
 * Invariants: a failure here never stops task networks: names then lead to tasks and ports through the proxy, and the
 * next pass tries again; tracked connections to a task that is no target any more are dropped where they would go on
 * to it: datagrams at once, streams only when the task's node is lost, since they may still be finishing.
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
import { planRules, type RulePlan } from './plan/services.ts';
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

/** Calls must not overlap, except of the getters. */
export class ServiceRules {
  readonly #settings: RuleSettings;
  readonly #deps: ServiceRulesDependencies;
  readonly #rules: KernelRules;
  #tasks: TaskGroups = new Map();
  /** Devices of tasks that send packets back where they came from, with their bridges. */
  readonly #welcomed = new Map<string, string>();
  readonly #connections: TrackedConnections;
  readonly #loopback: LoopbackRoute;
  #state: 'new' | 'working' | SwarmdError = 'new';

  constructor(settings: RuleSettings, deps: ServiceRulesDependencies) {
    this.#settings = settings;
    this.#deps = deps;
    this.#rules = new KernelRules(deps);
    this.#connections = new TrackedConnections(deps);
    this.#loopback = new LoopbackRoute(deps.executor, deps.view);
  }

  /** Whether virtual addresses lead to tasks on this node. */
  get working(): boolean {
    return this.#state === 'working';
  }

  /** Why not, '' when they do. */
  get error(): string {
    return this.#state instanceof SwarmdError ? this.#state.message : '';
  }

  /** Whether one of these lines of a batch would remove an entry of ours that should be there. */
  isAnyDesired(entryIds: ReadonlySet<string>): boolean {
    return this.#rules.routes.some((entry) => entryIds.has(entryId(entry)));
  }

  /** Brings the kernel up to `routing`. With `check`, what other programs undid is put back too. */
  async follow(
    routing: RoutingState,
    host: Pick<RuleSettings, 'foreignPorts' | 'translated'>,
    check: boolean,
    signal: AbortSignal,
  ): Promise<void> {
    const { logger } = this.#deps;
    try {
      this.#tasks = groupTasks(routing.endpoints.values(), this.#tasks);
      const ingress = [...routing.networks.values()].find((network) => network.ingress);
      await this.#loopback.turnTo(ingress === undefined ? '' : bridgeName(ingress), check, signal);
      const planned = (): RulePlan =>
        planRules(routing, { ...this.#settings, ...host, loopback: this.#loopback.isOpen }, this.#tasks);
      const plan = planned();
      if (check && this.working && !(await this.#rules.verify(plan, signal))) {
        logger.warn('rules of services were changed by another program; they are put back');
      }
      if (check) await this.#welcomeAll(signal);
      const gone = await this.#rules.apply(plan, signal);
      if (await this.#loopback.open(signal)) await this.#rules.apply(planned(), signal);
      this.#state = 'working';
      this.#dropConnections(gone, routing, signal);
    } catch (error) {
      if (signal.aborted) return;
      const failure = toSwarmdError(error, 'RUNTIME');
      if (failure.message !== this.error) {
        logger.warn('rules of services could not be loaded; names lead to tasks meanwhile', {
          code: failure.code,
          error: failure,
        });
      }
      this.#state = failure;
    }
  }

  /** A device joined one of our bridges: a task that calls its own service gets its packets back over it. */
  welcome(device: string, bridge: string, signal: AbortSignal): void {
    // Setting it makes another event.
    if (this.#welcomed.has(device)) return;
    this.#welcomed.set(device, bridge);
    this.#setLinks([{ kind: 'enable-hairpin', device }], signal);
  }

  #setLinks(operations: readonly BatchOperation[], signal: AbortSignal): void {
    this.#deps.executor.execute(operations, signal).catch((error: unknown) => {
      if (!signal.aborted)
        this.#deps.logger.debug('a network command failed', { error: errorMessage(error) });
    });
  }

  /** Devices that joined unseen, as while the daemon was down. */
  async #welcomeAll(signal: AbortSignal): Promise<void> {
    const ports = await this.#deps.view.ports(signal);
    const names = new Set(ports.map(({ name }) => name));
    const lost = [...this.#welcomed].filter(([name]) => !names.has(name));
    for (const [name] of lost) this.#welcomed.delete(name);
    // Most went with their tasks. Those that are there lost their bridge, which was made anew.
    this.#setLinks(
      lost.map(([device, bridge]) => ({ kind: 'set-master', device, bridge })),
      signal,
    );
    for (const { name, bridge, hairpin } of ports) {
      const isTask = /^sw\d+$/.test(bridge) && !/^vx\d+$/.test(name);
      if (isTask && !hairpin) this.welcome(name, bridge, signal);
    }
  }

  async removeAll(signal: AbortSignal): Promise<void> {
    await this.#loopback.close(signal);
    this.#state = 'new';
    await this.#rules.removeAll(signal);
  }

  /** Resolves once no tracked connection leads to a task that is no target any more. */
  async settled(): Promise<void> {
    await this.#connections.settled();
  }

  /** Ends what goes on by itself; the rules stay. */
  async close(): Promise<void> {
    this.#connections.close();
    await this.settled();
  }

  /** Has connections to `addresses` dropped: all of them where the task's node is lost. */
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
