/** Whether routes are served: by which nodes, and with which certificate. */
import { deepEqual } from '../../../base/deep-equal.ts';
import {
  LEVEL_0_3,
  LEVEL_0_4,
  nodeSupports,
  reportedLevel,
  ROUTES_LEVEL,
  supports,
  WORKLOADS_LEVEL,
} from '../../../base/feature-level.ts';
import type { ClusterNode, Service } from '../../../model/objects.ts';
import { constraintsHold, parseConstraints } from '../../../model/placement/constraint.ts';
import type { DashboardHostView, RouteCertificateView, RouteNodeProblem } from '../../../model/routes/api.ts';
import { choosesCertificate, clashInTls } from '../../../model/routes/host-tls.ts';
import type { CertificateStatus } from '../../../model/routes/certificate.ts';
import {
  guardsOtherRoutes,
  hasNewerMatching,
  hasNewerOptions,
  portSchemeOf,
  type RouteConfig,
  routeUrl,
} from '../../../model/routes/route.ts';
import type { RouteCondition } from '../../../model/status/conditions.ts';
import { stackOf } from '../../../model/network/selection.ts';
import { redirectLoopOf } from '../../../model/routes/redirects.ts';
import { nodeWarningsOf } from '../../../model/status/node-codes.ts';
import { authTargetOf, routeWorldOf } from '../../state/auth-targets.ts';
import { certificateStatusOf } from '../../state/certificates/sources.ts';
import { routerConfigOf } from '../../state/ingress-nodes.ts';
import { type RouteClaim, routeIndex, routesOf } from '../../state/route-index.ts';
import type { StateView } from '../../state/view.ts';
import type { ApiContext, NodeApiContext } from '../context.ts';
import { dashboardOrigins, dashboardRoute } from '../../../model/routes/dashboard.ts';

/** Of each route, so that the result does not grow with routes times nodes. */
export const NODE_PROBLEMS_MAX = 10;

export type ServingContext = Pick<ApiContext, 'view' | 'nowMs'> & Pick<NodeApiContext, 'isPast'>;

/** The nodes that should serve the routes of one scheme. */
interface Routers {
  readonly nodeProblems: readonly RouteNodeProblem[];
  /** Why none does. */
  readonly problem?: string;
}

/** It remembers what routes have in common, so use one for one state. */
export class Serving {
  readonly #view: StateView;
  readonly #nowMs: number;
  readonly #isPast: boolean;
  readonly #routers = new Map<string, Routers>();
  readonly #disagreements = new Map<string, boolean>();

  constructor({ view, nowMs, isPast }: ServingContext) {
    this.#view = view;
    this.#nowMs = nowMs();
    this.#isPast = isPast === true;
  }

  routersOf({ spec }: Service, route: RouteConfig): Routers {
    const isNewer = spec.selector !== undefined || (spec.routes ?? []).some(hasNewerMatching);
    const isNewest = hasNewerOptions(route) || (spec.routes ?? []).some(guardsOtherRoutes);
    const level = isNewest ? LEVEL_0_3 : isNewer ? WORKLOADS_LEVEL : ROUTES_LEVEL;
    return this.#routers.getOrInsertComputed(`${route.scheme}/${level}`, () =>
      routersOf(this.#view, portSchemeOf(route), level),
    );
  }

  /** Undefined while the dashboard has no host. */
  dashboard(): DashboardHostView | undefined {
    const router = routerConfigOf(this.#view);
    const route = dashboardRoute(router);
    if (route === undefined) return undefined;
    const { problem, nodeProblems } = routersOf(this.#view, 'https', LEVEL_0_4);
    const ofNodes = nodeProblems
      .slice(0, NODE_PROBLEMS_MAX)
      .map((one) => `node ${one.hostname}: ${one.message}`);
    const tls = this.certificateOf(route);
    return {
      url: dashboardOrigins(router)[0] ?? '',
      ...(tls && { tls }),
      problems: [problem ?? ofNodes, tls?.error ?? []].flat(),
    };
  }

  /** Why another service gets the route's requests; undefined if none does. */
  rivalOf({ id }: Service, route: RouteConfig): string | undefined {
    const index = this.#view.derived(routeIndex);
    const terminating =
      route.scheme === 'tls' && index.onHost(route.host).find((one) => clashInTls(one.route, route));
    if (terminating)
      return `service ${terminating.service} has an https route on this host and gets its connections; remove one of them`;
    const [owner] = index.at(route);
    return owner === undefined || owner.serviceId === id
      ? undefined
      : `service ${owner.service} has the same route and gets its requests; remove one of them`;
  }

  /** Why the route's redirect or forward authentication cannot work; undefined if it can. */
  deadEndOf({ spec }: Service, route: RouteConfig): string | undefined {
    if ((route.forwardAuth ?? route.redirect) === undefined) return undefined;
    const world = routeWorldOf(this.#view);
    const target = route.forwardAuth && authTargetOf(world, stackOf(spec), route.forwardAuth);
    return target?.kind === 'none'
      ? `closed by forward-auth: ${target.problem}`
      : redirectLoopOf(world, route);
  }

  certificateOf(stored: RouteConfig): RouteCertificateView | undefined {
    const route = this.#view.derived(routeIndex).served(stored);
    // The history keeps no content of secrets.
    if (this.#isPast && route.certificate?.kind === 'secret') return { source: 'secret', issuedBy: 'secret' };
    const status = certificateStatusOf(this.#view, route);
    if (status === undefined) return undefined;
    const { notAfter, ...rest } = status;
    const error =
      status.error ??
      this.#periodProblem(status) ??
      (this.#disagrees(route.host)
        ? "the host's routes have different certificates, and nodes serve either; give them the same"
        : undefined);
    return {
      ...rest,
      ...(notAfter === undefined ? {} : { expiresAt: notAfter }),
      ...(error === undefined ? {} : { error }),
    };
  }

  /** At most one condition for each reason, however many routes it concerns. */
  conditionsOf(service: Service): RouteCondition[] {
    const found = new Map<RouteCondition['reason'], string>();
    const add = (reason: RouteCondition['reason'], route: RouteConfig, text: string | undefined): void => {
      if (text !== undefined) found.getOrInsert(reason, `${routeUrl(route)}: ${text}`);
    };
    for (const route of routesOf(service)) {
      add('NoRouter', route, this.routersOf(service, route).problem);
      add('Conflict', route, this.rivalOf(service, route));
      add('NoCertificate', route, this.#certificateProblem(route));
    }
    return Array.from(found, ([reason, message]) => ({ type: 'RouteUnavailable', reason, message }));
  }

  #periodProblem({ source, notAfter = Infinity, standIn }: CertificateStatus): string | undefined {
    const ownEnd = source === 'secret' ? standIn?.sourceExpiresAt : undefined;
    if ((ownEnd ?? notAfter) <= this.#nowMs) return 'the certificate has expired';
    return ownEnd === undefined ? undefined : 'the certificate is not valid yet';
  }

  /** A failed order is not a problem while the certificate in use is valid, and no last resort. */
  #certificateProblem(route: RouteConfig): string | undefined {
    const tls = this.certificateOf(route);
    if (tls === undefined) return undefined;
    const isWanted = tls.issuedBy === tls.source || (tls.issuedBy ?? 'cluster') !== 'cluster';
    if (isWanted && (tls.expiresAt ?? Infinity) > this.#nowMs) return undefined;
    return tls.error ?? 'its certificate is not issued yet';
  }

  #disagrees(host: string): boolean {
    return this.#disagreements.getOrInsertComputed(host, () => {
      const isSecure = ({ route }: RouteClaim): boolean => choosesCertificate(route);
      const [first, ...others] = this.#view.derived(routeIndex).onHost(host).filter(isSecure);
      return others.some(({ route }) => !deepEqual(route.certificate, first?.route.certificate));
    });
  }
}

function routersOf(view: StateView, scheme: 'http' | 'https', level: number): Routers {
  const { constraints: texts = [] } = routerConfigOf(view);
  const constraints = parseConstraints(texts);
  const selected = [...view.all('node')].filter(
    (node) => constraints.ok && constraintsHold(constraints.value, node),
  );
  if (selected.length === 0)
    return { nodeProblems: [], problem: `no node satisfies the router's constraints: ${texts.join(', ')}` };
  const nodeProblems = selected
    .flatMap((node) => {
      // An `https` route is served without the plain port, but loses its redirect and the CA's challenges.
      const message = nodeProblem(node, scheme, level) ?? nodeProblem(node, 'http', level);
      return message === undefined ? [] : [{ nodeId: node.id, hostname: node.description.hostname, message }];
    })
    .sort((a, b) => (a.hostname < b.hostname ? -1 : 1));
  const [first] = nodeProblems;
  return first === undefined || selected.some((node) => nodeProblem(node, scheme, level) === undefined)
    ? { nodeProblems }
    : { nodeProblems, problem: `no node serves it (${first.hostname}: ${first.message})` };
}

function nodeProblem(node: ClusterNode, scheme: 'http' | 'https', level: number): string | undefined {
  if (node.status.state === 'down') return 'the node is down';
  if (!nodeSupports(node, 'routes')) return 'its swarmd is too old to serve routes; upgrade it';
  if (reportedLevel(node) < level && supports(level, 'siteRoutes'))
    return 'its swarmd is too old for the options of this route, and does not serve it; upgrade it';
  if (reportedLevel(node) < level)
    return 'its swarmd is too old for selector services, exact paths and the host *; upgrade it';
  return nodeWarningsOf(node.description).find(
    (one) => one.code === 'RouterPortFailed' && one.scheme === scheme,
  )?.text;
}
