/**
 * PURE: the services with networks or published ports; kept up with every change. The others need nothing allocated, and
 * there may be thousands of them.
 *
 * Invariant: a service that is not among the unchecked has the ports and virtual addresses it needs, and no others.
 */
import type { Service } from '../../model/objects.ts';
import type { PortConfig, TaskSpec } from '../../model/spec.ts';
import type { Change } from '../state/actions.ts';
import type { Follower, StateView } from '../state/view.ts';

/** Whether the service publishes a port on every node. */
export function publishesIngress(ports: readonly PortConfig[]): boolean {
  return ports.some((port) => port.publishMode === 'ingress');
}

/** Whether the service's tasks join the ingress network: containers behind an ingress port. */
export function usesIngressNetwork(service: Service): boolean {
  return joinsNetworks(service.spec.task) && publishesIngress(service.endpoint.ports);
}

/** Whether tasks have addresses of their own: containers, and processes of a service that names networks. */
export function joinsNetworks({ runtime, networks }: Pick<TaskSpec, 'runtime' | 'networks'>): boolean {
  return runtime === 'docker' || networks.length > 0;
}

function isConnected({ spec, endpoint }: Service): boolean {
  const wanted = spec.task.networks.length + spec.endpoint.ports.length;
  return wanted + endpoint.ports.length + endpoint.virtualIps.length > 0;
}

/** Get them by `view.derived(connectedServices)`. */
export class ConnectedServices implements Follower {
  /** Those that have or want ports. */
  readonly withPorts = new Map<string, Service>();
  /** Those that changed, or whose networks may have. The allocator takes out what it finds in the view as it should be. */
  readonly unchecked = new Map<string, Service>();
  readonly #services = new Map<string, Service>();
  readonly #onIngress = new Set<string>();

  constructor(view: StateView) {
    for (const service of view.all('service')) this.#put(service);
  }

  /** Whether the tasks of any join the ingress network. */
  get usesIngress(): boolean {
    return this.#onIngress.size > 0;
  }

  /** Networks are not what they were. */
  checkAll(): void {
    if (this.unchecked.size === this.#services.size) return;
    for (const [id, service] of this.#services) this.unchecked.set(id, service);
  }

  changed({ table, id, after }: Change): void {
    if (table === 'network') this.checkAll();
    if (table !== 'service') return;
    if (this.#services.delete(id))
      for (const some of [this.withPorts, this.unchecked, this.#onIngress]) some.delete(id);
    if (after !== null) this.#put(after);
  }

  #put(service: Service): void {
    if (!isConnected(service)) return;
    const { id, spec, endpoint } = service;
    this.#services.set(id, service);
    this.unchecked.set(id, service);
    if (spec.endpoint.ports.length + endpoint.ports.length > 0) this.withPorts.set(id, service);
    if (usesIngressNetwork(service)) this.#onIngress.add(id);
  }
}

/** Finds them in a view: for `view.derived`. */
export function connectedServices(view: StateView): ConnectedServices {
  return new ConnectedServices(view);
}
