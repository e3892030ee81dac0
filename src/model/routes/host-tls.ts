/**
 * Routes that take the TLS of their host as other routes have set it (ADR 185). A host has one kind of TLS and one
 * certificate. A route that serves both schemes and names no certificate insists on neither.
 */
import { ANY_HOST, isAddressHost } from './normalize.ts';
import { CHALLENGE_PATH, differInTls, type RouteConfig } from './route.ts';

type Route = Pick<RouteConfig, 'scheme' | 'alsoHttp' | 'certificate'>;

export function followsHostTls({ scheme, alsoHttp, certificate }: Route): boolean {
  return scheme === 'https' && alsoHttp === true && certificate === undefined;
}

/** An HTTPS host is selected by its server name, which an address lacks. A CA asks for its challenges over plain HTTP. */
export function canHaveHttps(host: string, path: string): boolean {
  return !isAddressHost(host) && host !== ANY_HOST && !`${path}/`.startsWith(CHALLENGE_PATH);
}

/** Whether the routes that follow the TLS of this route's host depend on it. */
export function setsHostTls({ scheme, certificate }: Route): boolean {
  return scheme === 'tls' || certificate !== undefined;
}

/** Whether the other routes of its host must have its certificate, unless they follow. */
export function choosesCertificate(route: Route): boolean {
  return route.scheme === 'https' && !followsHostTls(route);
}

/** Whether two services cannot have these routes on one host, because only one of them terminates TLS. */
export function clashInTls(a: Route, b: Route): boolean {
  return differInTls(a, b) && !followsHostTls(a) && !followsHostTls(b);
}

/** The `http` route that remains of a route for both schemes. */
export function withoutHttps(route: RouteConfig): RouteConfig {
  const { alsoHttp: _, ...rest } = route;
  return { ...rest, scheme: 'http' };
}

/** `route` as it is served beside `setter`, the route that sets the TLS of its host. */
export function servedBeside(route: RouteConfig, setter: Route | undefined): RouteConfig {
  if (setter === undefined || !followsHostTls(route)) return route;
  return setter.certificate === undefined
    ? withoutHttps(route)
    : { ...route, certificate: setter.certificate };
}

/** Of all claims on one host, those whose routes decide its certificate. */
export function decidingClaims<Claim extends { readonly route: Route }>(claims: readonly Claim[]): Claim[] {
  const isSet = claims.some(({ route }) => setsHostTls(route));
  return claims.filter(({ route }) => (isSet ? choosesCertificate(route) : route.scheme === 'https'));
}
