/**
 * An incrementally maintained index of routes by host and path.
 * Invariants: a service that is being removed has no routes. Every answer depends on the state alone, not on the order
 * in which it came about.
 */
import type { ServiceId } from '../../model/ids.ts';
import { type Service, STACK_LABEL } from '../../model/objects.ts';
import { followsHostTls, servedBeside, setsHostTls } from '../../model/routes/host-tls.ts';
import { type RouteConfig, routeKey, type RoutePlace } from '../../model/routes/route.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

/** A service's claim of a host and path. */
export interface RouteClaim {
  readonly route: RouteConfig;
  readonly serviceId: ServiceId;
  readonly service: string;
  /** '' for none. */
  readonly stack: string;
  readonly createdAt: number;
}

/** The routes that the service claims. */
export function routesOf(service: Service | null | undefined): readonly RouteConfig[] {
  return (service?.pendingDelete === false ? service.spec.routes : undefined) ?? [];
}

export function claimsOf(service: Service): RouteClaim[] {
  const { id: serviceId, spec, meta } = service;
  const stack = spec.labels[STACK_LABEL] ?? '';
  return routesOf(service).map((route) => ({
    route,
    serviceId,
    service: spec.name,
    stack,
    createdAt: meta.createdAt,
  }));
}

function oldestFirst(a: RouteClaim, b: RouteClaim): number {
  return a.createdAt - b.createdAt || (a.serviceId < b.serviceId ? -1 : 1);
}

/** Obtain with `view.derived(routeIndex)`. */
export class RouteIndex implements DerivedState<'service'> {
  readonly tables = ['service'] as const;
  /** By host and key, oldest service first. */
  readonly #claims = new Map<string, Map<string, RouteClaim[]>>();
  readonly #services = new Set<ServiceId>();
  readonly #redirects = new Set<RouteClaim>();
  #size = 0;

  constructor(view: StateView) {
    for (const service of view.all('service')) this.#add(service);
  }

  /** The number of routes. */
  get size(): number {
    return this.#size;
  }

  /** The services that have routes. */
  get services(): ReadonlySet<ServiceId> {
    return this.#services;
  }

  /** The claims of routes that redirect, in no particular order. */
  get redirects(): ReadonlySet<RouteClaim> {
    return this.#redirects;
  }

  has(host: string): boolean {
    return this.#claims.has(host);
  }

  hosts(): Iterable<string> {
    return this.#claims.keys();
  }

  /** In no particular order. */
  onHost(host: string): RouteClaim[] {
    return [...(this.#claims.get(host)?.values() ?? [])].flat();
  }

  /**
   * The claims of a host and path; the first is served. Admission allows one, but it cannot see an entry that is still
   * in flight after its call was cancelled, or an automatic rollback of the same moment. The oldest service then wins.
   */
  at(place: RoutePlace): readonly RouteClaim[] {
    return this.#claims.get(place.host)?.get(routeKey(place)) ?? [];
  }

  /** The route with the certificate or the passthrough of its host, if it follows those. The oldest service sets them. */
  served(route: RouteConfig): RouteConfig {
    if (!followsHostTls(route)) return route;
    const setters = this.onHost(route.host).filter((claim) => setsHostTls(claim.route));
    return servedBeside(route, setters.sort(oldestFirst)[0]?.route);
  }

  changed({ before, after }: Change<'service'>): void {
    if (before !== null && before.spec === after?.spec && before.pendingDelete === after.pendingDelete)
      return;
    if (before !== null) this.#remove(before);
    if (after !== null) this.#add(after);
  }

  #add(service: Service): void {
    if (routesOf(service).length === 0) return;
    this.#services.add(service.id);
    for (const claim of claimsOf(service)) {
      const paths = this.#claims.getOrInsertComputed(claim.route.host, () => new Map());
      paths.set(routeKey(claim.route), [...this.at(claim.route), claim].sort(oldestFirst));
      if (claim.route.redirect !== undefined) this.#redirects.add(claim);
      this.#size += 1;
    }
  }

  #remove(service: Service): void {
    this.#services.delete(service.id);
    for (const route of routesOf(service)) {
      const paths = this.#claims.get(route.host);
      const others = this.at(route).filter(({ serviceId }) => serviceId !== service.id);
      for (const claim of this.at(route)) if (claim.serviceId === service.id) this.#redirects.delete(claim);
      if (others.length > 0) paths?.set(routeKey(route), others);
      else paths?.delete(routeKey(route));
      if (paths?.size === 0) this.#claims.delete(route.host);
      this.#size -= 1;
    }
  }
}

/** Factory for `view.derived`. */
export function routeIndex(view: StateView): RouteIndex {
  return new RouteIndex(view);
}
