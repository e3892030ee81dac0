/**
 * The daemon's side of name resolution: builds the DNS server's settings, and gives each task its resolver
 * configuration.
 *
 * A task is created only after the DNS server knows it and listens on its gateway, so its first lookup works.
 */
import type { DnsSettings } from '../dns/settings.ts';
import { isNamesOnly } from '../model/network/names-only.ts';
import type { Task } from '../model/objects.ts';
import { parseEngineDns, parseResolvConf } from '../model/network/resolv-conf.ts';
import { taskStateRank } from '../model/task-state.ts';
import type { AssignedNetwork } from '../model/session/messages.ts';
import { canCreateNetworkNamespace } from '../system/network-namespace.ts';
import { readOrEmpty } from '../system/read-or-empty.ts';
import type { LocalTask } from '../worker/core/local-task.ts';
import type { RoutingState, TaskNetworking, TaskNetworkProvider } from '../worker/types.ts';
import type { OverlayNetworks } from './driver.ts';
import { dnsClients, dnsGateways, withResolverConfig } from './plan/resolvers.ts';
import type { NetworkCapabilities } from './capabilities.ts';

const ENGINE_CONFIG = '/etc/docker/daemon.json';

export interface TaskResolversDependencies {
  readonly networks: Pick<OverlayNetworks, 'prepare' | 'synced' | 'virtualIps' | 'problems'>;
  readonly tasks: () => readonly Pick<LocalTask, 'task' | 'status'>[];
  /** Sends the current state and settings to the data plane; resolves once it has applied them. */
  readonly publish: () => Promise<void>;
}

/** Whether the DNS server of this node gets bridge ports of its own, and the rules that redirect queries there. */
export function redirectsDns({ mode, features }: NetworkCapabilities): boolean {
  return mode === 'overlay' && features !== null && canCreateNetworkNamespace();
}

export class TaskResolvers implements TaskNetworkProvider {
  readonly #capabilities: NetworkCapabilities;
  readonly #isRedirected: boolean;
  readonly #deps: TaskResolversDependencies;
  #engine = parseEngineDns(readOrEmpty(ENGINE_CONFIG));

  constructor(capabilities: NetworkCapabilities, deps: TaskResolversDependencies) {
    this.#capabilities = capabilities;
    this.#isRedirected = redirectsDns(capabilities);
    this.#deps = deps;
  }

  facts({ networks }: RoutingState): DnsSettings {
    const { virtualIps: hasVirtualIps, problems } = this.#deps.networks;
    if (this.#capabilities.mode !== 'overlay') return { hasVirtualIps, gateways: [], clients: [] };
    const onBridge = this.#isRedirected;
    const hasRulesFailed = !hasVirtualIps && problems.length > 0;
    const settings = { onBridge, onHost: !onBridge || hasRulesFailed, pathMtu: this.#capabilities.pathMtu };
    // The addresses of stopped tasks may have been reallocated.
    const live = this.#deps
      .tasks()
      .flatMap(({ task, status }) =>
        task === null || taskStateRank[status.state] > taskStateRank.running ? [] : [task],
      );
    const clients = dnsClients(live, networks, this.#engine.nameservers);
    return { hasVirtualIps, gateways: dnsGateways(networks, settings, clients), clients };
  }

  async prepare(
    task: Task,
    networks: ReadonlyMap<string, AssignedNetwork>,
    signal: AbortSignal,
  ): Promise<TaskNetworking> {
    const prepared = await this.#deps.networks.prepare(task, networks, signal);
    // Without swarmd's rules, the engine masquerades the node's own queries and the server would drop them.
    const isUnserved = !this.#isRedirected && task.spec.networks.some(isNamesOnly);
    const networking = isUnserved ? { ...prepared, dnsServers: [] } : prepared;
    const usesGateway = networking.dnsServers.length > 0 || networking.namespace !== undefined;
    if (usesGateway) {
      this.#engine = parseEngineDns(readOrEmpty(ENGINE_CONFIG));
      // A network counts as ready a moment before its rules are loaded.
      await this.#deps.networks.synced;
    }
    await this.#deps.publish();
    if (!usesGateway) return networking;
    const host = parseResolvConf(readOrEmpty('/etc/resolv.conf'));
    return withResolverConfig(networking, task, { engine: this.#engine, host });
  }
}
