/** Which certificate a route is served with, and its status: what the dispatcher and the API read from the state. */
import { createHash } from 'node:crypto';
import { isIP } from 'node:net';
import {
  type CertificateStatus,
  type HostCertificate,
  type IssuedCertificate,
  type KeptCertificate,
  type OrderFailure,
  ROUTE_ROOT_ID,
} from '../../../model/routes/certificate.ts';
import { DASHBOARD_ID } from '../../../model/routes/dashboard.ts';
import { decidingClaims } from '../../../model/routes/host-tls.ts';
import type { CertificateRecord } from '../../../model/routes/records.ts';
import { asksForDns, type RouteConfig } from '../../../model/routes/route.ts';
import type { AcmeConfig } from '../../../model/routes/settings.ts';
import { routerConfigOf } from '../ingress-nodes.ts';
import { routeIndex } from '../route-index.ts';
import type { StateView } from '../view.ts';
import { ownCertificate, type OwnSource, readSecrets } from './own.ts';

type Route = Pick<RouteConfig, 'scheme' | 'host' | 'certificate'>;

/** Top-level names that are reserved (RFC 6761, 6762, 7686, 8375, 9476) or common in private networks. */
const PRIVATE_TOP_LEVELS: ReadonlySet<string> = new Set(
  'alt arpa corp example home internal intranet invalid lan local localdomain localhost onion private test'.split(
    ' ',
  ),
);

/** The cluster's ACME settings; undefined while ACME is off. */
export function acmeConfigOf(view: StateView): AcmeConfig | undefined {
  for (const cluster of view.all('cluster')) return cluster.spec.acme;
  return undefined;
}

/** Whether any CA could validate the host by HTTP-01. */
function canValidate(host: string): boolean {
  return !host.startsWith('*') && !host.includes(':') && isIP(host) === 0;
}

/** Whether a public CA could. */
export function isPublicName(host: string): boolean {
  const dot = host.lastIndexOf('.');
  return canValidate(host) && dot > 0 && !host.includes('_') && !PRIVATE_TOP_LEVELS.has(host.slice(dot + 1));
}

export type Challenge = 'http' | 'dns';

/** How the route's host is proved to the CA; undefined without ACME. Of the state, it depends only on the cluster's spec. */
export function challengeOf(view: StateView, route: Route): Challenge | undefined {
  const { scheme, host, certificate } = route;
  const acme = scheme === 'https' ? acmeConfigOf(view) : undefined;
  if (acme === undefined) return undefined;
  if (asksForDns(route)) return acme.dns === undefined ? undefined : 'dns';
  const isOrdered =
    certificate === undefined ? isPublicName(host) : certificate.kind === 'acme' && canValidate(host);
  return isOrdered ? 'http' : undefined;
}

/** Whether the route's certificate is ordered through ACME. */
export function usesAcme(view: StateView, route: Route): boolean {
  return challengeOf(view, route) !== undefined;
}

const OWN_PREFIX = 'secret/';

/**
 * The id of the route's {@link CertificateRecord}; undefined for an `http` route. Unless the certificate comes from
 * secrets, whose data never changes, this is its id in the table `certificate`.
 */
export function certificateIdOf({ scheme, host, certificate }: Route): string | undefined {
  if (scheme !== 'https') return undefined;
  if (certificate?.kind !== 'secret') return host;
  return `${OWN_PREFIX}${certificate.chain.id}/${(certificate.key ?? certificate.chain).id}`;
}

/** Who decides the host's certificate. The dashboard counts as a stack of its own. */
function stacksOn(view: StateView, host: string): string[] {
  if (routerConfigOf(view).dashboard?.host === host) return [DASHBOARD_ID];
  return decidingClaims(view.derived(routeIndex).onHost(host)).map(({ stack }) => stack);
}

/** A host may pass to another stack before the leader has chosen again, and that stack must not get the kept key. */
function isChoiceCurrent(view: StateView, { id, choice }: HostCertificate): boolean {
  return choice !== undefined && stacksOn(view, id).every((stack) => choice.stacks.includes(stack));
}

/** What is served under the host's id. */
function servedFor(view: StateView, host: string): KeptCertificate | IssuedCertificate | undefined {
  const stored = host === ROUTE_ROOT_ID ? undefined : view.get('certificate', host);
  const kept = stored?.choice?.kept;
  return stored !== undefined && kept !== undefined && isChoiceCurrent(view, stored) ? kept : stored?.issued;
}

/**
 * The id under which routers serve the route. A new own certificate may have expired, and only the leader knows the
 * time. So until the leader has looked at it, a host keeps what it has, unless that is from the cluster's CA.
 */
export function servedIdOf(view: StateView, route: Route): string | undefined {
  const { host } = route;
  const id = certificateIdOf(route);
  const stored = id === undefined || id === host ? undefined : view.get('certificate', host);
  const isValid = stored?.choice?.own?.[id ?? ''];
  if (stored === undefined || isValid === true || !isChoiceCurrent(view, stored)) return id;
  const by = servedFor(view, host)?.by;
  return by === undefined || (by === 'cluster' && isValid === undefined) ? id : host;
}

/** What routers get for an id; undefined if there is nothing to serve yet. */
export function certificateRecordOf(view: StateView, id: string): CertificateRecord | undefined {
  if (id.startsWith(OWN_PREFIX)) {
    const ids = id.slice(OWN_PREFIX.length).split('/');
    const [chain, key] = ids.map((secretId) => view.get('secret', secretId));
    const result = chain === undefined || key === undefined ? undefined : readSecrets(chain, key);
    return result?.ok === true ? result.value.record : undefined;
  }
  const served = servedFor(view, id);
  return served === undefined ? undefined : { chainPem: served.chainPem, keyPem: served.keyPem };
}

/** It depends on the cluster's spec and the table `acmeAccount`. */
export function acmeThumbprintOf(view: StateView): string | undefined {
  const acme = acmeConfigOf(view);
  return acme === undefined ? undefined : view.get('acmeAccount', acme.directory)?.thumbprint;
}

/** @see OrderFailure.settings */
export function settingsDigest(acme: AcmeConfig): string {
  const { directory, email, directoryRootsPem, bindingKeyId, dns, secretsVersion } = acme;
  // Without these, the digests that earlier releases stored stay valid.
  const newer = [bindingKeyId, dns?.provider, dns?.resolvers, secretsVersion].filter(
    (one) => one !== undefined,
  );
  const text = JSON.stringify([directory, email, directoryRootsPem, ...newer]);
  return createHash('sha256').update(text).digest('base64url').slice(0, 16);
}

/** The failure of the host's last order, unless the settings have changed since. */
export function currentFailure(
  stored: HostCertificate | undefined,
  acme: AcmeConfig | undefined,
): OrderFailure | undefined {
  const failure = stored?.failure;
  if (failure === undefined || acme === undefined) return undefined;
  return failure.settings === settingsDigest(acme) ? failure : undefined;
}

type InUse = Pick<CertificateStatus, 'issuedBy' | 'notAfter' | 'standIn'>;

function inUseFor(view: StateView, host: string): InUse {
  const [served, issued] = [servedFor(view, host), view.get('certificate', host)?.issued];
  if (served === undefined) return {};
  const inUse = { issuedBy: served.by, notAfter: served.notAfter };
  if (served === issued) return inUse;
  return { ...inUse, standIn: issued?.by === 'acme' ? { sourceExpiresAt: issued.notAfter } : {} };
}

function ownStatus(view: StateView, route: Route, source: OwnSource): CertificateStatus {
  const { host } = route;
  const own = ownCertificate(view, source, host);
  if (!own.ok) return { source: 'secret', error: own.reason };
  const { notAfter } = own.value;
  const isInvalid = view.get('certificate', host)?.choice?.own?.[certificateIdOf(route) ?? ''] === false;
  return isInvalid && servedIdOf(view, route) === host
    ? { source: 'secret', ...inUseFor(view, host), standIn: { sourceExpiresAt: notAfter } }
    : { source: 'secret', issuedBy: 'secret', notAfter };
}

/** Undefined for an `http` route. */
export function certificateStatusOf(view: StateView, route: Route): CertificateStatus | undefined {
  const { scheme, host, certificate } = route;
  if (scheme !== 'https') return undefined;
  if (certificate?.kind === 'secret') return ownStatus(view, route, certificate);
  const [stored, acme, inUse] = [view.get('certificate', host), acmeConfigOf(view), inUseFor(view, host)];
  if (usesAcme(view, route)) {
    const failure = currentFailure(stored, acme);
    const failed = failure === undefined ? {} : { error: failure.error, retryAt: failure.retryAt };
    return { source: 'acme', ...inUse, ...failed };
  }
  if (certificate?.kind === 'acme') return { source: 'acme', ...inUse, error: whyNotOrdered(view, route) };
  if (certificate !== undefined) return { source: 'cluster', ...inUse };
  const { hadBetter, stacks = [] } = stored?.choice ?? {};
  const isLost = hadBetter === true && inUse.issuedBy === 'cluster' && stacks.length > 1;
  const status: CertificateStatus = {
    source: 'cluster',
    ...inUse,
    ...(isLost && { lostOnSharedHost: true }),
  };
  if (!isPublicName(host.replace(/^\*\./, ''))) return status;
  const notOrdered = acme === undefined ? 'acme-off' : 'wildcard';
  return { ...status, notOrdered, ...(hadBetter && { hadBetter }) };
}

function whyNotOrdered(view: StateView, route: Route): string {
  if (!asksForDns(route))
    return canValidate(route.host) ? 'ACME is off' : 'HTTP-01 cannot validate an address';
  const advice = 'DNS-01 needs a DNS provider; set one with `swarmd swarm update --acme-dns`';
  return acmeConfigOf(view) === undefined ? `ACME is off, and ${advice}` : advice;
}
