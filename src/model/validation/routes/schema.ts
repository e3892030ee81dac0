/** The schemas of a route, and of the cluster's settings for the router and ACME. */
import * as z from 'zod';
import type { ConfigId, SecretId } from '../../ids.ts';
import type { RouteHeader } from '../../routes/headers.ts';
import {
  type CertificateSource,
  type ForwardAuth,
  type RateLimit,
  type Redirect,
  REDIRECT_STATUSES,
  type RouteConfig,
  type RouteFile,
} from '../../routes/route.ts';
import {
  type AcmeConfig,
  type AcmeDnsConfig,
  type DashboardHost,
  ROUTER_THREADS_MAX,
  type RouterConfig,
} from '../../routes/settings.ts';
import { integer, list, number, object, portNumber as port, text, variants } from '../schema.ts';
import { ROUTE_DURATION_MS_MAX } from '../../routes/limits.ts';

function duration(minMs: number): z.ZodNumber {
  return number(minMs, ROUTE_DURATION_MS_MAX);
}

function routeFile<Id extends SecretId | ConfigId>(): z.ZodType<RouteFile<Id>> {
  return object<RouteFile<Id>>({ id: text.default('') as z.ZodType<string> as z.ZodType<Id>, name: text });
}

const secret = routeFile<SecretId>();

const certificate = variants<CertificateSource>({
  acme: { challenge: z.enum(['dns']).optional() },
  cluster: {},
  secret: { chain: secret, key: secret.optional() },
});

const headers = list(object<RouteHeader>({ name: text, value: text }));

export const routeSchema = object<RouteConfig>({
  scheme: z.enum(['http', 'https', 'tls']).default('https'),
  host: text,
  path: text.default('/'),
  targetPort: integer(0, 65_535),
  exact: z.boolean().optional(),
  guardPrefix: z.boolean().optional(),
  stripPrefix: z.boolean().optional(),
  rewrite: text.optional(),
  redirect: object<Redirect>({ to: text, status: z.literal(REDIRECT_STATUSES).optional() }).optional(),
  alsoHttp: z.boolean().optional(),
  requestHeaders: headers.optional(),
  responseHeaders: headers.optional(),
  compress: z.boolean().optional(),
  backendProtocol: z.enum(['h2c', 'https']).optional(),
  certificate: certificate.optional(),
  sticky: z.boolean().optional(),
  timeoutMs: duration(1).optional(),
  idleTimeoutMs: duration(0).optional(),
  holdMs: duration(0).optional(),
  drainMs: duration(0).optional(),
  bodyBytesMax: integer(0).optional(),
  allow: list(text).optional(),
  basicAuth: secret.optional(),
  forwardAuth: object<ForwardAuth>({
    url: text,
    service: text.optional(),
    headers: list(text).optional(),
  }).optional(),
  rateLimit: object<RateLimit>({
    requests: integer(1),
    perMs: duration(1),
    burst: integer(1).optional(),
  }).optional(),
  maintenance: object<NonNullable<RouteConfig['maintenance']>>({
    page: routeFile<ConfigId>().optional(),
  }).optional(),
  accessLog: z.boolean().optional(),
  proxyProtocol: z.enum(['v1', 'v2']).optional(),
});

export const routerSchema = object<RouterConfig>({
  httpPort: port.optional(),
  httpsPort: port.optional(),
  constraints: list(text).optional(),
  trustedProxies: list(text).optional(),
  proxyProtocolFrom: list(text).optional(),
  healthPath: text.optional(),
  threadsMax: integer(1, ROUTER_THREADS_MAX).optional(),
  dashboard: object<DashboardHost>({ host: text, certificate: certificate.optional() }).optional(),
});

export const acmeSchema = object<AcmeConfig>({
  email: text,
  directory: text,
  directoryRootsPem: text.optional(),
  bindingKeyId: text.optional(),
  dns: object<AcmeDnsConfig>({ provider: text, resolvers: list(text).optional() }).optional(),
  secretsVersion: integer(0).optional(),
});
