/** The `https` routes of each host, kept up to date service by service. */
import type { ServiceId } from '../../../../model/ids.ts';
import type { Service } from '../../../../model/objects.ts';
import type { RouteConfig } from '../../../../model/routes/route.ts';

export interface HostClaim {
  readonly serviceId: ServiceId;
  readonly route: RouteConfig;
}

function httpsRoutesOf(service: Service | null): readonly RouteConfig[] {
  if (service === null || service.pendingDelete) return [];
  return service.spec.routes?.filter(({ scheme }) => scheme === 'https') ?? [];
}

export class HostClaims {
  /** By host, then by service. A service's routes for one host have one source of certificate, so one is kept. */
  readonly #hosts = new Map<string, Map<ServiceId, HostClaim>>();

  hosts(): Iterable<string> {
    return this.#hosts.keys();
  }

  of(host: string): HostClaim[] {
    return [...(this.#hosts.get(host)?.values() ?? [])];
  }

  /** Returns the hosts whose claims may have changed. */
  replace(before: Service | null, after: Service | null): string[] {
    const serviceId = (before ?? after)?.id;
    if (serviceId === undefined) return [];
    const [old, current] = [httpsRoutesOf(before), httpsRoutesOf(after)];
    for (const { host } of old) {
      const claims = this.#hosts.get(host);
      claims?.delete(serviceId);
      if (claims?.size === 0) this.#hosts.delete(host);
    }
    for (const route of current) {
      const claims = this.#hosts.getOrInsertComputed(route.host, () => new Map<ServiceId, HostClaim>());
      // A route that names a source decides over one that leaves it to the default.
      if (claims.get(serviceId)?.route.certificate === undefined) claims.set(serviceId, { serviceId, route });
    }
    return [...old, ...current].map(({ host }) => host);
  }
}
