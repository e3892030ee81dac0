/** The secrets and configs that routes use. Routers read them; no task gets them. */
import type { ConfigId, SecretId } from '../ids.ts';
import type { ServiceSpec } from '../spec.ts';
import type { RouteConfig, RouteFile } from './route.ts';

type Kind = 'secret' | 'config';

interface Reference {
  /** Empty until it is resolved. */
  readonly id: string;
  readonly name: string;
}

export interface RouteFileUse extends Reference {
  readonly kind: Kind;
  /** Its path in the route. */
  readonly field: 'certificate.chain' | 'certificate.key' | 'basicAuth' | 'maintenance.page';
}

export function filesOfRoute({ certificate, basicAuth, maintenance }: RouteConfig): RouteFileUse[] {
  const own = certificate?.kind === 'secret' ? certificate : undefined;
  const uses: RouteFileUse[] = [];
  if (own !== undefined) uses.push({ ...own.chain, kind: 'secret', field: 'certificate.chain' });
  if (own?.key !== undefined) uses.push({ ...own.key, kind: 'secret', field: 'certificate.key' });
  if (basicAuth !== undefined) uses.push({ ...basicAuth, kind: 'secret', field: 'basicAuth' });
  if (maintenance?.page !== undefined)
    uses.push({ ...maintenance.page, kind: 'config', field: 'maintenance.page' });
  return uses;
}

/** The ids of the secrets and configs of the service's routes. */
export function routeFileIds({ routes = [] }: Pick<ServiceSpec, 'routes'>): string[] {
  return routes.flatMap(filesOfRoute).map(({ id }) => id);
}

/** Applies `change` to every secret and config reference of the service's routes. */
export function mapRouteFiles(
  spec: ServiceSpec,
  change: (kind: Kind, reference: Reference) => Reference,
): ServiceSpec {
  if (spec.routes === undefined) return spec;
  const secret = (file: Reference): RouteFile<SecretId> => change('secret', file) as RouteFile<SecretId>;
  const routes = spec.routes.map((route): RouteConfig => {
    const { certificate, basicAuth, maintenance } = route;
    return {
      ...route,
      ...(certificate?.kind === 'secret' && {
        certificate: {
          kind: 'secret',
          chain: secret(certificate.chain),
          ...(certificate.key && { key: secret(certificate.key) }),
        },
      }),
      ...(basicAuth && { basicAuth: secret(basicAuth) }),
      ...(maintenance?.page && {
        maintenance: { page: change('config', maintenance.page) as RouteFile<ConfigId> },
      }),
    };
  });
  return { ...spec, routes };
}
