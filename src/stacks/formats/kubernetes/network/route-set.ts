/** Collects the routes of Ingresses and HTTPRoutes, which may share hosts, and gives them to their Services. */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { ANY_HOST, normalizeHost } from '../../../../model/routes/normalize.ts';
import { type CertificateSource, type RouteConfig, routeKey } from '../../../../model/routes/route.ts';
import type { Field } from '../../field.ts';
import { qualified, type Service } from './service.ts';

export type RouteOptions = Omit<RouteConfig, 'scheme' | 'host' | 'path' | 'targetPort' | 'certificate'>;

export interface Backend {
  readonly service: Service;
  readonly port: number;
}

export interface WantedRoute {
  readonly host: string;
  readonly path: string;
  readonly options: RouteOptions;
  readonly backend: Backend;
  readonly origin: Field;
}

export const FORWARD_AUTH_ADVICE =
  "is not converted: the option forward-auth speaks Traefik's protocol, for which the service may have another URL";

/** Omitting the route would not do: a shorter one could lead its requests to the same tasks. */
export function closeRoute(field: Field, reason: string): RouteOptions {
  field.accept();
  field.warn(
    `the routes are closed, and respond with status 503, because this restricts access and ${reason}`,
  );
  return { maintenance: {} };
}

export function readHost(field: Field | undefined): string {
  return field === undefined || field.text() === '' ? ANY_HOST : field.parsed(normalizeHost(field.text()));
}

export class RouteSet {
  readonly #services: ReadonlyMap<string, Service>;
  readonly #routes = new Map<string, WantedRoute>();
  readonly #fallbacks: WantedRoute[] = [];
  readonly #redirects: Omit<WantedRoute, 'backend'>[] = [];
  /** The hosts with TLS. Undefined leaves the choice of the issuer to the cluster. */
  readonly #certificates = new Map<string, CertificateSource | undefined>();

  readonly #isStored: boolean;

  constructor(services: ReadonlyMap<string, Service>, isStored: boolean) {
    this.#isStored = isStored;
    this.#services = services;
  }

  /** A Service's port by number or name. Undefined, with a warning, if no route can lead there. */
  backend(namespace: string, name: Field, port: Field | undefined): Backend | undefined {
    const service = this.#services.get(qualified(namespace, name.text()));
    // A route stays while its Service selects no pod, so that no other stack takes the host meanwhile.
    if (service === undefined || Object.keys(service.selector.labels).length === 0) {
      if (this.#isStored && service === undefined) name.waitFor(`Service ${name.text()}`);
      else name.warn(`no route is made: the files have no Service ${name.text()} that selects pods`);
      return undefined;
    }
    const ports = service.selector.ports.filter(({ protocol }) => protocol === 'tcp');
    const written = port?.text();
    const found =
      ports.find((one) => written === undefined || one.name === written || String(one.port) === written) ??
      // ingress-nginx accepts the target port as well, and files rely on it.
      ports.find(({ target }) => String(target) === written);
    if (found !== undefined) return { service, port: found.port };
    const known = ports.map((one) => one.port).join(', ') || 'none';
    (port ?? name).warn(`no route is made: Service ${name.text()} has no such TCP port; it has ${known}`);
    return undefined;
  }

  /** Serves all routes of the host over TLS. The first certificate counts, as in ingress-nginx. */
  secure(host: string, certificate: CertificateSource | undefined, origin: Field): void {
    const known = this.#certificates.get(host);
    if (known === undefined) this.#certificates.set(host, certificate);
    else if (certificate !== undefined && !deepEqual(known, certificate))
      origin.warn(`${host} keeps the certificate that it was given first`);
  }

  add(route: WantedRoute): void {
    const key = routeKey(route);
    const first = this.#routes.getOrInsert(key, route);
    if (first === route) return;
    const [kept, lost] =
      first.options.exact === true && route.options.exact !== true ? [route, first] : [first, route];
    this.#routes.set(key, kept);
    const guardsOf = ({ options }: WantedRoute): unknown[] => [
      options.allow,
      options.basicAuth,
      options.maintenance,
    ];
    if (!deepEqual(guardsOf(kept), guardsOf(lost)))
      throw route.origin.error(
        `${key} is also routed by ${first.origin.place}, with other restrictions; a host and path have one route`,
      );
    if (kept.backend.service !== lost.backend.service || kept.backend.port !== lost.backend.port)
      lost.origin.warn(
        `no route is made: a host and path have one, and ${key} is that of ${kept.origin.place}`,
      );
  }

  /** Adds the route unless another has its host and path. */
  addFallback(route: WantedRoute): void {
    this.#fallbacks.push(route);
  }

  /** A redirect has no backend, so any Service carries it. It never displaces a route that has one. */
  addRedirect(route: Omit<WantedRoute, 'backend'>): void {
    this.#redirects.push(route);
  }

  isSecure(host: string): boolean {
    return this.#certificates.has(host);
  }

  /** Gives each Service its routes. Returns whether there is any. */
  assign(): boolean {
    const service = this.#services.values().find(({ workloads }) => workloads.length > 0);
    for (const route of this.#redirects) {
      const key = routeKey(route);
      if (service === undefined) route.origin.warn('no route is made: it needs a Service that selects pods');
      else if (this.#routes.has(key))
        route.origin.warn(`no redirect is made: a host and path have one route, and ${key} has another`);
      else this.#routes.set(key, { ...route, backend: { service, port: 0 } });
    }
    for (const route of this.#fallbacks) this.#routes.getOrInsert(routeKey(route), route);
    for (const { host, path, options, backend } of this.#routes.values()) {
      const certificate = this.#certificates.get(host);
      const { alsoHttp: _, ...plain } = options;
      backend.service.routes.push({
        scheme: this.#certificates.has(host) ? 'https' : 'http',
        host,
        path,
        targetPort: backend.port,
        ...(certificate && { certificate }),
        ...(this.isSecure(host) ? options : plain),
      });
    }
    return this.#routes.size > 0;
  }
}
