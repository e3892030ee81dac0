/** What is wrong with routes and their certificates. */
import type { Awaited } from '../model/problems/awaited.ts';
import type { RouteCertificateView, RouteError, RouteView } from '../model/routes/api.ts';
import type { Severity } from '../model/summary/api.ts';
import { compareSeverities } from '../model/summary/severity.ts';
import { errorExplanation } from '../presentation/route-errors.ts';
import type { RouteCode } from '../model/problems/codes.ts';

/** Webhooks alert this long before an expiry too. */
const EXPIRING_MS = 14 * 86_400_000;

/** A route has recovered once no request has failed for this long. */
const RECOVERED_MS = 60_000;
/** These do not pass by themselves, so a quiet minute shows only that no request came. */
const LASTING_CAUSES: ReadonlySet<string> = new Set([
  'loopback-only',
  'wrong-port',
  'speaks-tls',
  'no-tls',
  'tls-failed',
]);

export const ISSUERS = { acme: 'ACME', cluster: "Cluster's CA", secret: 'Own certificate' } as const;

export interface Health {
  /** Absent if all is well, or if it only repeats how many tasks the route's service has. */
  readonly code?: RouteCode;
  readonly severity: Severity;
  readonly state: string;
  /** May be empty. */
  readonly why: string;
  readonly awaits?: Awaited;
}

export function worstHealthFirst(a: Health, b: Health): number {
  return compareSeverities(a.severity, b.severity);
}

/** The expiry of the wanted certificate. That of a stand-in would make a failed order look successful. */
export function expiryOf({
  source,
  issuedBy = source,
  expiresAt,
  standIn,
}: RouteCertificateView): number | undefined {
  // A route that leaves the choice to swarmd wants whatever is best.
  if (source === 'cluster') return expiresAt;
  if (standIn !== undefined) return standIn.sourceExpiresAt;
  return issuedBy === source ? expiresAt : undefined;
}

/** Whether a valid certificate serves, which is not from the cluster's CA. */
function hasBetter({ issuedBy = 'cluster', expiresAt = 0 }: RouteCertificateView, nowMs: number): boolean {
  return issuedBy !== 'cluster' && expiresAt > nowMs;
}

/** The problem of a host for which ACME orders nothing; undefined if it has none. */
export function unorderedHealth(tls: RouteCertificateView, nowMs: number): Health | undefined {
  const { notOrdered, issuedBy, expiresAt = Infinity, hadBetter = false } = tls;
  if (tls.lostOnSharedHost === true) {
    const why =
      "visitors get the cluster's CA: several stacks share the host, so no stack's certificate can stand in";
    return { code: 'CertificateUntrusted', severity: 'troubled', state: 'not trusted', why };
  }
  if (notOrdered === undefined || issuedBy === undefined) return undefined;
  const cause =
    notOrdered === 'acme-off' ? 'ACME is off' : 'ACME orders a wildcard only with issuer=acme-dns';
  if (issuedBy !== 'cluster') {
    const why = `swarmd does not renew the certificate in use: ${cause}`;
    return expiresAt - nowMs < EXPIRING_MS
      ? { code: 'CertificateExpiring', severity: 'troubled', state: 'expires soon', why }
      : undefined;
  }
  // A cluster that has never used anything else may have only clients that trust its root.
  const severity = notOrdered === 'acme-off' && !hadBetter ? 'notice' : 'troubled';
  const why = `browsers warn about the cluster's CA, and ${cause}`;
  return { code: 'CertificateUntrusted', severity, state: 'not trusted', why };
}

export function certificateHealth(tls: RouteCertificateView, nowMs: number): Health {
  const [expiresAt, why = ''] = [expiryOf(tls), tls.error];
  const severity = hasBetter(tls, nowMs) ? 'troubled' : 'broken';
  if (expiresAt === undefined)
    return why === ''
      ? { code: 'CertificatePending', severity: 'notice', state: 'pending', why }
      : { code: 'CertificateFailed', severity, state: 'not issued', why };
  if (expiresAt <= nowMs) return { code: 'CertificateExpired', severity, state: 'expired', why };
  if (tls.source === 'secret' && tls.standIn !== undefined)
    return severity === 'broken'
      ? { code: 'CertificateUntrusted', severity, state: 'not trusted', why }
      : { code: 'CertificatePending', severity: 'notice', state: 'pending', why };
  if (why !== '') return { code: 'CertificateFailed', severity: 'troubled', state: 'not renewed', why };
  if (tls.source === 'secret' && expiresAt - nowMs < EXPIRING_MS)
    return {
      code: 'CertificateExpiring',
      severity: 'troubled',
      state: 'expires soon',
      why: 'swarmd does not renew your own certificates',
    };
  return unorderedHealth(tls, nowMs) ?? { severity: 'fine', state: 'valid', why };
}

function isAlarm({ cause, lastAt }: RouteError, { tasks }: RouteView, nowMs: number): boolean {
  if (tasks.desired === 0) return false;
  if (cause === 'no-task' && tasks.ready >= tasks.desired) return false;
  return nowMs - lastAt < RECOVERED_MS || LASTING_CAUSES.has(cause);
}

function nodesOf(problems: RouteView['nodeProblems']): Awaited {
  return { nodeIds: problems.map(({ nodeId }) => nodeId) };
}

/** Everything that keeps a route from serving well, worst first. */
export function routeProblems(route: RouteView, nowMs: number, errors: readonly RouteError[] = []): Health[] {
  const { tasks, tls, problem, nodeProblems, maintenance } = route;
  const found: Health[] = [];
  const add = (severity: Severity, state: string, why: string, code?: RouteCode, awaits?: Awaited): void =>
    void found.push({ severity, state, why, ...(code && { code }), ...(awaits && { awaits }) });
  const service = { service: route.service };
  const ready = `${tasks.ready} of ${tasks.desired} tasks are ready`;
  if (problem !== undefined) add('broken', 'not served', problem, 'RouteNotServed', nodesOf(nodeProblems));
  if (route.taskProblem !== undefined)
    add(
      tasks.ready > 0 ? 'troubled' : 'broken',
      'task not reachable',
      route.taskProblem,
      'RouteTaskUnreachable',
      service,
    );
  if (maintenance !== undefined) add('notice', 'maintenance', 'requests get status 503', 'RouteMaintenance');
  else if (route.redirect === undefined) {
    if (tasks.ready === 0 && tasks.desired > 0) add('broken', 'no ready task', ready);
    else if (tasks.ready < tasks.desired) add('troubled', 'degraded', ready);
    else if (tasks.ready === 0) add('notice', 'scaled to 0', '');
  }
  for (const [message, nodes] of Map.groupBy(nodeProblems, ({ message }) => message)) {
    const why = `${nodes.map(({ hostname }) => hostname).join(', ')}: ${message}`;
    add('troubled', 'not on every node', why, 'RouteNotEverywhere', nodesOf(nodes));
  }
  for (const error of errors)
    if (error.isFault)
      add(
        isAlarm(error, route, nowMs) ? 'troubled' : 'notice',
        'requests failed',
        errorExplanation(error, nowMs),
        'RequestsFailed',
        service,
      );
  const certificate = tls && certificateHealth(tls, nowMs);
  if (certificate !== undefined && certificate.severity !== 'fine')
    add(certificate.severity, `certificate ${certificate.state}`, certificate.why, certificate.code);
  return found.sort(worstHealthFirst);
}

export function routeHealth(route: RouteView, nowMs: number, errors: readonly RouteError[] = []): Health {
  return routeProblems(route, nowMs, errors)[0] ?? { severity: 'fine', state: 'serving', why: '' };
}

export interface HostCertificate extends Health {
  readonly host: string;
  readonly tls: RouteCertificateView;
  readonly routes: readonly RouteView[];
}

/** One for each host: the worst first, then the next to expire. */
export function certificatesOf(routes: readonly RouteView[], nowMs: number): HostCertificate[] {
  const hosts = Map.groupBy(
    routes.filter(({ tls }) => tls !== undefined),
    ({ host }) => host,
  );
  return [...hosts]
    .flatMap(([host, own]) => {
      const tls = own[0]?.tls;
      return tls === undefined ? [] : [{ host, tls, routes: own, ...certificateHealth(tls, nowMs) }];
    })
    .sort((a, b) => worstHealthFirst(a, b) || (expiryOf(a.tls) ?? 0) - (expiryOf(b.tls) ?? 0));
}

/** The address at which a browser can open the route; null for a wildcard. */
export function siteOf({ host, url }: Pick<RouteView, 'host' | 'url'>): string | null {
  const site = host.includes('*') ? null : URL.parse(url);
  return site?.protocol === 'https:' || site?.protocol === 'http:' ? site.href : null;
}
