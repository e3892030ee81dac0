/**
 * The annotations of an Ingress, as options of its routes.
 *
 * Invariant: an annotation that restricts access is honoured, or the routes are closed.
 */
import { parseIpAddress, parseIpPrefix } from '../../../../model/network/ip-address.ts';
import { parseBytes } from '../../../../model/quantities.ts';
import { ROUTE_DURATION_MS_MAX } from '../../../../model/routes/limits.ts';
import type { Field } from '../../field.ts';
import type { Manifest } from '../objects.ts';
import { annotationsOf, ISSUER_ANNOTATION, passOverAnnotation } from '../annotations.ts';
import { closeRoute, FORWARD_AUTH_ADVICE, type RouteOptions } from './route-set.ts';
import type { RouteSecrets } from './route-secrets.ts';

export interface IngressOptions {
  options: RouteOptions;
  rewriteTarget?: Field;
  /** Asks for plain HTTP beside HTTPS. */
  noRedirect?: boolean;
  forcesHttps?: boolean;
  /** cert-manager or its like creates the certificate's Secret. */
  hasIssuer?: boolean;
  canary?: Field;
}

type Reader = (field: Field, result: IngressOptions) => RouteOptions | undefined;

const NGINX = /^(?:(?:nginx\.)?ingress\.kubernetes\.io|nginx\.org)\//;
/** The cloud's load balancer would serve the hosts over TLS. */
const CLOUD_CERTIFICATE = /\/(?:managed-certificates|pre-shared-cert|certificate-arn|appgw-ssl-certificate)$/;
const RESTRICTING_NAME =
  /auth|(?:white|allow|deny|black|block)-?list|source-range|cidrs|security-groups|middlewares|plugins|policies|modsecurity|waf|app-protect|jwt|oidc/i;
const RESTRICTING_SNIPPET =
  /\b(?:deny|internal|auth_\w+|access_by_lua\w*|ssl_verify_client|return\s+4\d\d)\b/;

const isTrue = (field: Field): boolean => field.text().toLowerCase() === 'true';

function timeoutMs(field: Field): number {
  const [, count, unit] = /^(\d+)([smh]?)$/.exec(field.text()) ?? [];
  if (count === undefined) throw field.error('must be a number of seconds');
  const unitMs = unit === 'h' ? 3_600_000 : unit === 'm' ? 60_000 : 1_000;
  return Math.min(Number(count) * unitMs || ROUTE_DURATION_MS_MAX, ROUTE_DURATION_MS_MAX);
}

const bodySize: Reader = (field) => {
  const bodyBytesMax = field.parsed(parseBytes(field.text()));
  return bodyBytesMax === 0 ? {} : { bodyBytesMax };
};

const allowList: Reader = (field) => {
  const allow = field
    .text()
    .split(/[\s,]+/)
    .filter((range) => range !== '');
  const invalid = allow.find((range) => (parseIpAddress(range) ?? parseIpPrefix(range)) === null);
  if (invalid !== undefined) throw field.error(`invalid address range ${JSON.stringify(invalid)}`);
  return allow.length === 0 ? {} : { allow };
};

/** nginx allows bursts of five times the rate. */
const rateLimit =
  (perMs: number): Reader =>
  (field) => {
    const requests = field.integer();
    return requests === 0 ? {} : { rateLimit: { requests, perMs, burst: requests * 5 } };
  };

const redirect: Reader = (field, result) => {
  result.noRedirect = !isTrue(field);
  return {};
};

const forcedRedirect: Reader = (field, result) => {
  result.forcesHttps = isTrue(field);
  return {};
};

/** By name without the controller's prefix. A reader returns undefined for a value that it cannot honour. */
const readers = new Map<string, Reader>(
  Object.entries({
    'rewrite-target': (field, result) => {
      result.rewriteTarget = field;
      return {};
    },
    canary: (field, result) => {
      if (isTrue(field)) result.canary = field;
      return {};
    },
    'use-regex': () => ({}),
    'websocket-services': () => ({}),
    'ssl-redirect': redirect,
    'force-ssl-redirect': forcedRedirect,
    'redirect-to-https': forcedRedirect,
    'proxy-body-size': bodySize,
    'client-max-body-size': bodySize,
    'proxy-read-timeout': (field, { options }) => ({
      timeoutMs: timeoutMs(field),
      idleTimeoutMs: Math.max(timeoutMs(field), options.idleTimeoutMs ?? 0),
    }),
    'proxy-send-timeout': (field, { options }) => ({
      idleTimeoutMs: Math.max(timeoutMs(field), options.idleTimeoutMs ?? 0),
    }),
    'whitelist-source-range': allowList,
    'allowlist-source-range': allowList,
    'limit-rps': rateLimit(1_000),
    'limit-rpm': rateLimit(60_000),
    affinity: (field) => (field.text() === 'cookie' ? { sticky: true } : undefined),
    'enable-access-log': (field) => (isTrue(field) ? { accessLog: true } : {}),
    'upstream-vhost': (field) =>
      /^[\w.-]+(?::\d+)?$/.test(field.text())
        ? { requestHeaders: [{ name: 'Host', value: field.text() }] }
        : undefined,
    'backend-protocol': (field) => {
      const protocol = field.text().toUpperCase();
      if (protocol === 'GRPC') return { backendProtocol: 'h2c' };
      if (protocol === 'HTTPS' || protocol === 'GRPCS') return { backendProtocol: 'https' };
      if (protocol !== 'HTTP') field.ignore('the router speaks HTTP and gRPC to tasks, with or without TLS');
      return {};
    },
  } satisfies Record<string, Reader>),
);

/** They tune nginx, and a request has the same outcome without them. */
const TUNING =
  /^(?:proxy-(?:buffer|request-buffering|connect-timeout|http-version|next-upstream)|session-cookie-|affinity-mode|auth-realm|client-body-buffer-size|service-upstream|load-balance|limit-whitelist)/;

/** An option of a route does something like it, but not the same. */
const BY_HAND =
  /redirect|rewrite|app-root|hsts|cors|header|snippet|vhost|x-forwarded|gzip|compress|passthrough|ssl-services/;

export function readIngressAnnotations(manifest: Manifest, secrets: RouteSecrets): IngressOptions {
  const result: IngressOptions = { options: {} };
  const annotations = new Map(
    annotationsOf(manifest).map(([key, field]) => [key.replace(NGINX, '/'), field]),
  );
  result.options = takeBasicAuth(annotations, manifest, secrets);
  for (const [key, field] of annotations) {
    const name = key.startsWith('/') ? key.slice(1) : '';
    const options = readers.get(name)?.(field, result);
    if (options !== undefined) result.options = { ...result.options, ...options };
    else if (ISSUER_ANNOTATION.test(key)) result.hasIssuer ||= field.text() !== 'false';
    else if (CLOUD_CERTIFICATE.test(key)) result.forcesHttps = true;
    else if (key === 'kubernetes.io/ingress.class') readIngressClass(field);
    else if (TUNING.test(name)) field.withoutEffect('the router has no such setting');
    else if (restricts(key, field.text()))
      result.options = {
        ...result.options,
        ...closeRoute(
          field,
          /^auth-(?:url|signin|response-headers)$/.test(name)
            ? FORWARD_AUTH_ADVICE
            : 'the router cannot check this',
        ),
      };
    else if (name !== '' || /ingress|traefik|haproxy|konghq|projectcontour/.test(key))
      field.ignore(
        BY_HAND.test(key)
          ? 'it is not converted; routes have options for headers, redirects, compression and TLS passed through'
          : 'the router has no such setting',
      );
    else passOverAnnotation(key, field);
  }
  return result;
}

/** swarmd's router serves every class. */
export function readIngressClass(field: Field): void {
  if (/internal|private/i.test(field.text()))
    field.warn('the routes are served to all clients that reach a node; swarmd has one router');
}

function restricts(key: string, value: string): boolean {
  if (/^(?:false|none|off|)$/i.test(value)) return false;
  return /snippets?$/.test(key) ? RESTRICTING_SNIPPET.test(value) : RESTRICTING_NAME.test(key);
}

/** Removes the annotations of basic authentication, if they are complete. */
function takeBasicAuth(
  annotations: Map<string, Field>,
  { namespace }: Manifest,
  secrets: RouteSecrets,
): RouteOptions {
  const secret = annotations.get('/auth-secret');
  const form = annotations.get('/auth-secret-type')?.text() ?? 'auth-file';
  if (annotations.get('/auth-type')?.text() !== 'basic' || secret === undefined || form !== 'auth-file')
    return {};
  for (const key of ['/auth-type', '/auth-secret', '/auth-secret-type']) annotations.delete(key);
  const [name = '', within = namespace] = secret.text().split('/').reverse();
  const file = secrets.passwords(within, name, secret);
  return file.ok ? { basicAuth: file.value } : closeRoute(secret, file.reason);
}
