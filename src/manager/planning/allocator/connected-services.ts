/**
 * An incrementally maintained index of the services with networks or published ports. The allocator can skip all
 * others, of which there may be thousands.
 * Invariant: a service that is not in `dirty` has exactly the ports and VIPs that it needs.
 */
import { SetMap } from '../../../base/set-map.ts';
import type { Network, Service } from '../../../model/objects.ts';
import type { Change } from '../../state/actions.ts';
import type { DerivedState, StateView } from '../../state/view.ts';
import { isRouted, usesIngressNetwork } from '../../../model/network/ingress-use.ts';

function isConnected({ spec, endpoint }: Service): boolean {
  const requested = spec.task.networks.length + spec.endpoint.ports.length;
  return requested + endpoint.ports.length + endpoint.virtualIps.length > 0 || isRouted(spec);
}

/** Obtain with `view.derived(connectedServices)`. */
export class ConnectedServices implements DerivedState<'network' | 'service'> {
  readonly tables = ['network', 'service'] as const;
  /** Services with allocated or requested ports. */
  readonly withPorts = new Map<string, Service>();
  /** Services that changed, or whose networks may have. The allocator removes those that it finds fully allocated. */
  readonly dirty = new Map<string, Service>();
  readonly #services = new Map<string, Service>();
  readonly #onIngress = new Set<string>();
  /** The services that ask for a network, or have a VIP on it. */
  readonly #byNetwork = new SetMap<Service>();

  constructor(view: StateView) {
    for (const service of view.all('service')) this.#put(service);
  }

  /** Whether the tasks of any service join the ingress network. */
  get usesIngress(): boolean {
    return this.#onIngress.size > 0;
  }

  /** The same once the `planned` services, by id, have replaced the stored ones. */
  usesIngressAfter(planned: ReadonlyMap<string, Service>): boolean {
    return (
      this.#onIngress.values().some((id) => !planned.has(id)) || planned.values().some(usesIngressNetwork)
    );
  }

  /** Marks the services that a change of the network may affect. No service names the ingress network. */
  markUsersOf({ id, spec }: Network): void {
    for (const service of spec.ingress ? this.#services.values() : this.#byNetwork.get(id))
      this.dirty.set(service.id, service);
  }

  changed({ table, id, before, after }: Change<'network' | 'service'>): void {
    if (table === 'network') for (const one of [before, after]) if (one !== null) this.markUsersOf(one);
    if (table !== 'service') return;
    const known = this.#services.get(id);
    if (known !== undefined) {
      for (const some of [this.#services, this.withPorts, this.dirty, this.#onIngress]) some.delete(id);
      this.#index(known, false);
    }
    if (after !== null) this.#put(after);
  }

  #index(service: Service, isMember: boolean): void {
    for (const { target } of service.spec.task.networks) this.#byNetwork.set(target, service, isMember);
    for (const { networkId } of service.endpoint.virtualIps)
      this.#byNetwork.set(networkId, service, isMember);
  }

  #put(service: Service): void {
    if (!isConnected(service)) return;
    const { id, spec, endpoint } = service;
    this.#services.set(id, service);
    this.#index(service, true);
    this.dirty.set(id, service);
    if (spec.endpoint.ports.length + endpoint.ports.length > 0) this.withPorts.set(id, service);
    if (usesIngressNetwork(service)) this.#onIngress.add(id);
  }
}

/** Factory for `view.derived`. */
export function connectedServices(view: StateView): ConnectedServices {
  return new ConnectedServices(view);
}
