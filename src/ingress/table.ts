/**
 * Derives a node's published ports and their backends from the routing state.
 *
 * A task is a backend exactly while it has an endpoint record. Host-mode ports belong to the runtime and are omitted.
 * If two services publish the same port, the one with the smaller id gets it.
 */
import type { Groups } from '../base/incremental/grouping.ts';
import { Union } from '../base/incremental/union.ts';
import { changedKeys, NO_ENTRIES } from '../base/map-changes.ts';
import { groupingByService } from '../model/network/endpoint-groups.ts';
import { allPorts, isBound, mappingOf } from '../model/network/port-addresses.ts';
import type { EndpointRecord, ServiceRecord } from '../model/session/messages.ts';
import type { PortConfig, PortProtocol } from '../model/spec.ts';
import type { RoutingState } from '../worker/types.ts';
import { ingressPortOf } from '../model/network/selected-endpoints.ts';
import { publishedFor } from '../model/network/entrances.ts';

/** The address at which this node reaches a task's port. */
export interface Backend {
  readonly taskId: string;
  readonly nodeId: string;
  readonly host: string;
  readonly port: number;
  /** Whether the task runs on this node. */
  readonly local: boolean;
}

/** A published port with its backends, sorted by task id. */
export interface PublishedPort {
  readonly protocol: PortProtocol;
  readonly port: number;
  /** The only address to listen on. Absent: all of them. */
  readonly address?: string;
  readonly serviceId: string;
  readonly serviceName: string;
  readonly backends: readonly Backend[];
  /** Connections of one client address go to the same task while it runs. */
  readonly sticky: boolean;
  /** The PROXY protocol version with which tasks get the client's address; null for none. */
  readonly proxyProtocol: 'v1' | 'v2' | null;
}

/** The node for which the table is built. */
export interface IngressView {
  readonly nodeId: string;
  /** Whether this node can reach task network addresses. If not, it forwards connections to the task's node. */
  readonly overlay: boolean;
}

/** `tcp/8080`, or `tcp/8080@127.0.0.1` for one address: the key of a published port. */
export function portKey(protocol: PortProtocol, port: number, address?: string): string {
  return address === undefined ? `${protocol}/${port}` : `${protocol}/${port}@${address}`;
}

/** The published ports of one node. An update rebuilds only those of changed services. */
export class IngressTable {
  readonly #view: IngressView;
  readonly #grouping = groupingByService();
  readonly #ports = new Union<PublishedPort>();
  #services: RoutingState['services'] = NO_ENTRIES;
  #endpoints: Groups<EndpointRecord> = NO_ENTRIES;
  #ingressIds: ReadonlySet<string> = new Set();

  constructor(view: IngressView) {
    this.#view = view;
  }

  /** Every port published in ingress mode, by its key. Unchanged ports are the same objects as before. */
  update({ networks, services, endpoints }: RoutingState): ReadonlyMap<string, PublishedPort> {
    const groups = this.#grouping.of(endpoints);
    const ingressIds = new Set<string>(networks.values().flatMap(({ id, ingress }) => (ingress ? [id] : [])));
    const changed = new Set([
      ...changedKeys(this.#services, services),
      ...changedKeys(this.#endpoints, groups),
      ...(ingressIds.symmetricDifference(this.#ingressIds).size > 0 ? services.keys() : []),
    ]);
    this.#services = services;
    this.#endpoints = groups;
    this.#ingressIds = ingressIds;
    for (const id of changed) {
      const service = services.get(id);
      this.#ports.set(id, service === undefined ? NO_ENTRIES : this.#portsOf(service, groups.get(id) ?? []));
    }
    return this.#ports.merged;
  }

  #portsOf(service: ServiceRecord, endpoints: readonly EndpointRecord[]): ReadonlyMap<string, PublishedPort> {
    const ports = new Map<string, PublishedPort>();
    for (const config of allPorts(service)) {
      if (config.publishMode !== 'ingress' || config.publishedPort === 0) continue;
      const backends = endpoints.flatMap((endpoint) =>
        backendOf(service, endpoint, publishedFor(endpoint, config), this.#ingressIds, this.#view),
      );
      for (const address of config.hostIps ?? [undefined]) {
        ports.getOrInsert(portKey(config.protocol, config.publishedPort, address), {
          protocol: config.protocol,
          port: config.publishedPort,
          ...(address === undefined ? {} : { address }),
          serviceId: service.id,
          serviceName: service.name,
          backends,
          sticky: service.sessionAffinity === 'client-ip',
          proxyProtocol: config.proxyProtocol ?? null,
        });
      }
    }
    return ports;
  }
}

/** A task's backend: the mapped port on its node if there is one, otherwise its address on the ingress network. */
function backendOf(
  service: ServiceRecord,
  endpoint: EndpointRecord,
  config: PortConfig,
  ingressIds: ReadonlySet<string>,
  view: IngressView,
): Backend[] {
  const port = ingressPortOf(endpoint, config.protocol, config.targetPort);
  if (port === undefined) return [];
  const local = endpoint.nodeId === view.nodeId;
  const base = { taskId: endpoint.taskId, nodeId: endpoint.nodeId, local };
  const mapped = mappingOf(service, config, endpoint.ports);
  if (mapped !== undefined) {
    return [{ ...base, host: local ? '127.0.0.1' : endpoint.nodeAddress, port: mapped.hostPort }];
  }
  // Without the overlay, as while the engine is unavailable, forward to the task's node. That adds one hop, never two.
  const isOnOverlay = view.overlay && ingressIds.size > 0;
  if (!isOnOverlay && !local) {
    // A port that is bound to specific addresses is not reachable at the other node's address.
    return isBound(config) ? [] : [{ ...base, host: endpoint.nodeAddress, port: config.publishedPort }];
  }
  const attachment = endpoint.networks.find(({ networkId }) => ingressIds.has(networkId));
  const address = attachment?.address.split('/', 1)[0] ?? '';
  return address === '' ? [] : [{ ...base, host: address, port }];
}
