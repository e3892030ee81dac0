/** Keeps an {@link Upstream} for each routed port of each service. An update rebuilds only those of changed services. */
import type { Clock } from '../../../base/clock.ts';
import { mappingOf } from '../../../model/network/port-addresses.ts';
import type { RoutedService } from '../../../model/routes/records.ts';
import type { EndpointRecord, ServiceRecord } from '../../../model/session/messages.ts';
import type { RoutingState } from '../../../worker/types.ts';
import type { IngressView } from '../../table.ts';
import type { RouterLimits } from '../limits.ts';
import { Upstream, type UpstreamTask } from './upstream.ts';
import { ownerOf } from '../../../model/canary/endpoints.ts';

interface ServiceUpstreams {
  readonly routed: RoutedService;
  readonly record: ServiceRecord | undefined;
  readonly byPort: ReadonlyMap<number, Upstream>;
}

export class Upstreams {
  readonly #view: IngressView;
  readonly #limits: RouterLimits;
  readonly #clock: Clock;
  readonly #services = new Map<string, ServiceUpstreams>();
  /** The endpoints of each service, by their ids. */
  readonly #endpoints = new Map<string, Map<string, EndpointRecord>>();
  #indexed: RoutingState['endpoints'] = new Map();
  #ingressIds: readonly string[] = [];

  constructor(view: IngressView, limits: RouterLimits, clock: Clock) {
    this.#view = view;
    this.#limits = limits;
    this.#clock = clock;
  }

  get(serviceId: string, port: number): Upstream | undefined {
    return this.#services.get(serviceId)?.byPort.get(port);
  }

  update({ networks, services, endpoints, routedServices }: RoutingState): void {
    const changed = this.#index(endpoints);
    const ingressIds = [...networks.values()].filter(({ ingress }) => ingress).map(({ id }) => id);
    const hasMoved = ingressIds.join() !== this.#ingressIds.join();
    this.#ingressIds = ingressIds;
    for (const [id, { byPort }] of this.#services) {
      if (routedServices?.has(id) === true) continue;
      this.#services.delete(id);
      for (const upstream of byPort.values()) upstream.remove();
    }
    for (const [id, routed] of routedServices ?? []) {
      const known = this.#services.get(id);
      const record = services.get(id);
      if (hasMoved || changed.has(id) || known?.routed !== routed || known.record !== record)
        this.#rebuild(routed, record, known);
    }
  }

  /** Drains every connection to a task. */
  close(): void {
    for (const { byPort } of this.#services.values())
      for (const upstream of byPort.values()) upstream.remove();
    this.#services.clear();
  }

  /** Returns the ids of the services whose endpoints have changed. */
  #index(endpoints: RoutingState['endpoints']): Set<string> {
    const before = this.#indexed;
    const changed = new Set<string>();
    if (endpoints === before) return changed;
    this.#indexed = endpoints;
    for (const [id, endpoint] of before) {
      if (endpoints.has(id)) continue;
      const own = this.#endpoints.get(ownerOf(endpoint));
      own?.delete(id);
      if (own?.size === 0) this.#endpoints.delete(ownerOf(endpoint));
      changed.add(ownerOf(endpoint));
    }
    for (const [id, endpoint] of endpoints) {
      if (before.get(id) === endpoint) continue;
      const own = this.#endpoints.get(ownerOf(endpoint)) ?? new Map<string, EndpointRecord>();
      this.#endpoints.set(ownerOf(endpoint), own.set(id, endpoint));
      changed.add(ownerOf(endpoint));
    }
    return changed;
  }

  #rebuild(
    routed: RoutedService,
    record: ServiceRecord | undefined,
    known: ServiceUpstreams | undefined,
  ): void {
    const byPort = new Map<number, Upstream>();
    this.#services.set(routed.id, { routed, record, byPort });
    const endpoints = [...(this.#endpoints.get(routed.id)?.values() ?? [])];
    // In a large cluster the weight can be gone before the endpoints of rolled-back canaries are.
    const isSetApart = endpoints.some(({ serviceId }) => serviceId !== routed.id);
    const weight = routed.canaryWeight ?? (isSetApart ? 0 : undefined);
    for (const port of new Set(routed.routes.map(({ targetPort }) => targetPort))) {
      const upstream = known?.byPort.get(port) ?? new Upstream(routed.id, this.#limits, this.#clock);
      byPort.set(port, upstream);
      upstream.set(
        endpoints.flatMap((endpoint) => this.#taskOf(record, endpoint, port) ?? []),
        weight,
      );
    }
    for (const [port, upstream] of known?.byPort ?? []) if (!byPort.has(port)) upstream.remove();
  }

  /** The mapped port on the task's node if there is one, otherwise its address on the ingress network. */
  #taskOf(service: ServiceRecord | undefined, endpoint: EndpointRecord, port: number): UpstreamTask | null {
    const base = { taskId: endpoint.taskId, isCanary: endpoint.canary === true };
    const isLocal = endpoint.nodeId === this.#view.nodeId;
    const config = { protocol: 'tcp', targetPort: port, publishedPort: 0, publishMode: 'ingress' } as const;
    const mapped = mappingOf(service ?? {}, config, endpoint.ports);
    if (mapped !== undefined)
      return { ...base, host: isLocal ? '127.0.0.1' : endpoint.nodeAddress, port: mapped.hostPort };
    // A route has no published port through which the task's node could forward.
    if (!isLocal && !this.#view.overlay) return null;
    const attachment = endpoint.networks.find(({ networkId }) => this.#ingressIds.includes(networkId));
    const host = attachment?.address.split('/', 1)[0] ?? '';
    return host === '' ? null : { ...base, host, port };
  }
}
