/** The problems of services, stacks, routes and the dashboard's host. */
import { shellWord } from '../base/shell-word.ts';
import { isOpen } from '../model/follow/attempt.ts';
import { problemLines, shortCommit } from '../model/follow/source.ts';
import type { ProblemCode, RouteCode } from '../model/problems/codes.ts';
import type { ClusterProblem } from '../model/problems/problem.ts';
import type { RouteCertificateView, RouteView } from '../model/routes/api.ts';
import { ROUTER_HOST } from '../model/routes/settings.ts';
import type { Problem, ServiceSummary } from '../model/summary/api.ts';
import { PAUSED } from '../model/summary/idle-service.ts';
import { errorsByRoute } from '../presentation/route-errors.ts';
import { isRollingOut } from '../presentation/service-state.ts';
import { CLUSTER, commandFor, type Facts, fromRow, LEVEL_OF, problem, subjectOf } from './facts.ts';
import { certificateHealth, routeProblems } from './route-health.ts';

const EVIDENCE = { placement: 'service explain', logs: 'logs --tail 20', tasks: 'service ps' };

/** Where to look next for a problem of a service. */
export function evidenceOf({ code, taskId }: Pick<Problem, 'code' | 'taskId'>): keyof typeof EVIDENCE {
  if (code === 'Unschedulable') return 'placement';
  return taskId !== undefined || code === 'Unhealthy' || code === 'LastRunFailed' ? 'logs' : 'tasks';
}

export function isAboutData({ code }: Pick<Problem, 'code'>): boolean {
  return code === 'DataAtRisk' || code === 'DataNotFound';
}

export function problemsOfService(
  service: Pick<ServiceSummary, 'id' | 'name' | 'stack' | 'problems'>,
): ClusterProblem[] {
  const subject = subjectOf('service', service.id, service.name, service.stack);
  return service.problems.map((row) =>
    fromRow(
      subject,
      row,
      isAboutData(row) ? 'swarmd volume ls' : commandFor(EVIDENCE[evidenceOf(row)], service),
    ),
  );
}

/** A service from before these ports were reserved keeps its port, and the nodes cannot listen there. */
export function problemsOfInsidePorts({ services, routes, dashboard }: Facts): ClusterProblem[] {
  if (routes.length === 0 && dashboard === undefined) return [];
  return services.flatMap(({ id, name, stack, insidePort }) =>
    insidePort === undefined
      ? []
      : problem(
          'ReservedPort',
          'degraded',
          subjectOf('service', id, name, stack),
          `publishes port ${insidePort}`,
          {
            why: `nodes need that port to pass their tasks' calls to ${ROUTER_HOST} and its aliases`,
            fix: 'publish another port instead',
            next: commandFor('service inspect', { name }),
          },
        ),
  );
}

/** As after a checkout was deleted and cloned again. The service may go on running, without its files. */
export function problemsOfDeletedMounts({ nodes, services }: Facts): ClusterProblem[] {
  const found = new Map(
    nodes.flatMap(({ name: node, state, deletedMounts = [] }) =>
      state === 'ready' ? deletedMounts.map((mount) => [mount.serviceId, { ...mount, node }] as const) : [],
    ),
  );
  return services.flatMap(({ id, name, stack }) => {
    const mount = found.get(id);
    if (mount === undefined) return [];
    const restart = commandFor('service update --force', { name });
    const read = `${commandFor('exec', { name })} cat ${shellWord(mount.target)}`;
    const rescue = mount.isFile ? `to keep what it has written, first save the output of "${read}"; ` : '';
    return problem(
      'BindDeleted',
      'degraded',
      subjectOf('service', id, name, stack),
      `does not see your files at ${mount.target}`,
      {
        why: `what it binds there was deleted or replaced on ${mount.node}, and a container keeps the earlier mount until it restarts`,
        fix: `${rescue}once the right files are in place, run "${restart}"`,
        next: commandFor('service inspect', { name }),
      },
    );
  });
}

export function serviceProgress(service: ServiceSummary): ClusterProblem[] {
  const { id, name, stack, reason, state, running, desired } = service;
  if (!isRollingOut(service) && reason !== 'Starting') return [];
  const next = commandFor('service ps', service);
  return [
    problem(reason as ProblemCode, 'progress', subjectOf('service', id, name, stack), `is ${state}`, {
      next,
      ...(isRollingOut(service) && running === 0 && desired > 0 && { runsNoTask: true }),
    }),
  ];
}

/** Of a stack that follows a repository. */
export function problemsOfStack({ id, source }: Facts['stacks'][number]): ClusterProblem[] {
  const subject = subjectOf('stack', id, id, id);
  const next = commandFor('stack commits', subject);
  const found: ClusterProblem[] = [];
  if (source?.problem !== undefined) {
    const why = problemLines(source.problem).join('\n');
    const what =
      source.problem.commit === '' ? 'cannot follow its repository' : 'does not run its latest commit';
    found.push(problem('FollowFailed', 'degraded', subject, what, { why, next }));
  }
  if (source?.latest !== undefined && isOpen(source.latest)) {
    const what = `is deploying commit ${shortCommit(source.latest.commit.id)}`;
    found.push(problem('DeployingCommit', 'progress', subject, what, { next }));
  }
  return found;
}

const ACME_ON = 'turn ACME on: give `swarm update` your address in --acme-email, and --acme-accept-terms';

function retryFix(host: string, tls: RouteCertificateView | undefined): string {
  const retry = commandFor('route retry', { name: host });
  return tls?.retryAt === undefined ? '' : `swarmd tries again by itself; to try now, run "${retry}"`;
}

function routeFix(code: RouteCode, { host, service, tls }: RouteView): string {
  if (code === 'RouteMaintenance')
    return `to end it, remove the option "maintenance" from the route of ${service}`;
  if (!code.startsWith('Certificate') || code === 'CertificatePending') return '';
  if (tls?.source === 'secret')
    return `deploy ${service} with a secret that has a valid certificate for ${host}`;
  if (tls?.lostOnSharedHost === true)
    return `give all routes of ${host} the same cert or issuer, or move the other stack's routes to another host`;
  if (tls?.notOrdered === undefined) return retryFix(host, tls);
  const remedy = host.startsWith('*.')
    ? 'give the route issuer=acme-dns, which needs a DNS provider in --acme-dns of `swarm update`'
    : ACME_ON;
  return `${remedy}; if your clients trust the cluster's CA, give the route issuer=cluster`;
}

function dashboardFix(host: string, tls: RouteCertificateView): string {
  if (tls.source === 'secret')
    return `name a secret with a valid certificate for ${host} in --dashboard-host of \`swarm update\``;
  return tls.notOrdered === undefined
    ? retryFix(host, tls)
    : `${ACME_ON}; if your clients trust the cluster's CA, add issuer=cluster to --dashboard-host`;
}

/** The dashboard's host has a certificate like a route, but is not among the routes. */
export function problemsOfDashboard({ dashboard, nowMs }: Facts): ClusterProblem[] {
  if (dashboard?.tls === undefined) return [];
  const { code, severity, state, why } = certificateHealth(dashboard.tls, nowMs);
  if (code === undefined) return [];
  const host = URL.parse(dashboard.url)?.hostname ?? dashboard.url;
  const what = `The dashboard's host ${host} reports "certificate ${state}"`;
  const fix = code === 'CertificatePending' ? '' : dashboardFix(host, dashboard.tls);
  return [problem(code, LEVEL_OF[severity], CLUSTER, what, { why, fix, next: 'swarmd route settings' })];
}

/** Missing tasks are a problem of the service, which also knows whether they are just starting. */
export function problemsOfRoutes({ services, routes, routeErrors, nowMs }: Facts): ClusterProblem[] {
  const paused = new Set<string>(services.filter(({ state }) => state === PAUSED).map(({ id }) => id));
  const errorsOf = errorsByRoute(routeErrors.filter(({ serviceId }) => !paused.has(serviceId)));
  return routes.flatMap((route) => {
    const subject = subjectOf('route', route.key, route.key, route.stack);
    return routeProblems(route, nowMs, errorsOf(route)).flatMap(({ code, severity, state, ...details }) =>
      code
        ? problem(code, LEVEL_OF[severity], subject, `reports "${state}"`, {
            ...details,
            fix: routeFix(code, route),
            next: 'swarmd route ls',
          })
        : [],
    );
  });
}
