/** The schemas of a route, and of the cluster's settings for the router and ACME. */
import * as z from 'zod';
import type { ConfigId, SecretId } from '../../ids.ts';
import type { CertificateSource, RateLimit, RouteConfig, RouteFile } from '../../routes/route.ts';
import type { AcmeConfig, RouterConfig } from '../../routes/settings.ts';
import { integer, list, number, object, text, variants } from '../schema.ts';

const port = integer(1, 65_535);

function routeFile<Id extends SecretId | ConfigId>(): z.ZodType<RouteFile<Id>> {
  return object<RouteFile<Id>>({ id: text as z.ZodType<string> as z.ZodType<Id>, name: text });
}

const secret = routeFile<SecretId>();

const certificate = variants<CertificateSource>({
  acme: {},
  cluster: {},
  secret: { chain: secret, key: secret.optional() },
});

export const routeSchema = object<RouteConfig>({
  scheme: z.enum(['http', 'https']).default('https'),
  host: text,
  path: text.default('/'),
  targetPort: port,
  stripPrefix: z.boolean().optional(),
  backendProtocol: z.enum(['h2c']).optional(),
  certificate: certificate.optional(),
  sticky: z.boolean().optional(),
  timeoutMs: number(1).optional(),
  idleTimeoutMs: number(0).optional(),
  holdMs: number(0).optional(),
  drainMs: number(0).optional(),
  bodyBytesMax: integer(0).optional(),
  allow: list(text).optional(),
  basicAuth: secret.optional(),
  rateLimit: object<RateLimit>({
    requests: integer(1),
    perMs: number(1),
    burst: integer(1).optional(),
  }).optional(),
  maintenance: object<NonNullable<RouteConfig['maintenance']>>({
    page: routeFile<ConfigId>().optional(),
  }).optional(),
  accessLog: z.boolean().optional(),
});

export const routerSchema = object<RouterConfig>({
  httpPort: port.optional(),
  httpsPort: port.optional(),
  constraints: list(text).optional(),
  trustedProxies: list(text).optional(),
});

export const acmeSchema = object<AcmeConfig>({
  email: text,
  directory: text,
  directoryRootsPem: text.optional(),
});
