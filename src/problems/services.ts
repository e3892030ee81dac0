/** The problems of services, stacks and routes. */
import { isOpen } from '../model/follow/attempt.ts';
import { problemLines, shortCommit } from '../model/follow/source.ts';
import type { ProblemCode } from '../model/problems/codes.ts';
import type { ClusterProblem } from '../model/problems/problem.ts';
import type { Problem, ServiceSummary } from '../model/summary/api.ts';
import { PAUSED } from '../model/summary/idle-service.ts';
import { errorsByRoute } from '../presentation/route-errors.ts';
import { isRollingOut } from '../presentation/service-state.ts';
import { commandFor, type Facts, LEVEL_OF, problem, subjectOf } from './facts.ts';
import { routeProblems } from './route-health.ts';

const EVIDENCE = { placement: 'service explain', logs: 'logs --tail 20', tasks: 'service ps' };

/** Where to look next for a problem of a service. */
export function evidenceOf({ code, taskId }: Pick<Problem, 'code' | 'taskId'>): keyof typeof EVIDENCE {
  if (code === 'Unschedulable') return 'placement';
  return taskId !== undefined || code === 'Unhealthy' || code === 'LastRunFailed' ? 'logs' : 'tasks';
}

export function problemsOfService(
  service: Pick<ServiceSummary, 'id' | 'name' | 'stack' | 'problems'>,
): ClusterProblem[] {
  const subject = subjectOf('service', service.id, service.name, service.stack);
  return service.problems.map((one) => {
    const { code, severity, what, why, help, taskId } = one;
    const next =
      code === 'DataAtRisk' || code === 'DataNotFound'
        ? 'swarmd volume ls'
        : commandFor(EVIDENCE[evidenceOf(one)], service);
    return problem(code, LEVEL_OF[severity], subject, what, {
      why,
      fix: help,
      next,
      ...(taskId && { taskId }),
    });
  });
}

export function serviceProgress(service: ServiceSummary): ClusterProblem[] {
  const { id, name, stack, reason, state } = service;
  if (!isRollingOut(service) && reason !== 'Starting') return [];
  const next = commandFor('service ps', service);
  return [
    problem(reason as ProblemCode, 'progress', subjectOf('service', id, name, stack), `is ${state}`, {
      next,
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
    found.push(problem('FollowFailed', 'degraded', subject, 'cannot follow its repository', { why, next }));
  }
  if (source?.latest !== undefined && isOpen(source.latest)) {
    const what = `is deploying commit ${shortCommit(source.latest.commit.id)}`;
    found.push(problem('DeployingCommit', 'progress', subject, what, { next }));
  }
  return found;
}

/** Missing tasks are a problem of the service, which also knows whether they are just starting. */
export function problemsOfRoutes({ services, routes, routeErrors, nowMs }: Facts): ClusterProblem[] {
  const paused = new Set<string>(services.filter(({ state }) => state === PAUSED).map(({ id }) => id));
  const errorsOf = errorsByRoute(routeErrors.filter(({ serviceId }) => !paused.has(serviceId)));
  return routes.flatMap((route) => {
    const subject = subjectOf('route', route.key, route.key, route.stack);
    return routeProblems(route, nowMs, errorsOf(route)).flatMap(({ code, severity, state, why }) =>
      code
        ? problem(code, LEVEL_OF[severity], subject, `reports "${state}"`, { why, next: 'swarmd route ls' })
        : [],
    );
  });
}
