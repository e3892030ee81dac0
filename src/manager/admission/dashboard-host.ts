/**
 * Keeps the dashboard's host to the managers, since any script on it could read people's tokens, and keeps its
 * certificate usable (ADR 162). A wildcard needs no check: routers never pass it a host that has a route.
 */
import { escapeValue } from '../../base/control-characters.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { failedPrecondition, SwarmdError } from '../../base/errors.ts';
import { dashboardRoute } from '../../model/routes/dashboard.ts';
import { filesOfRoute } from '../../model/routes/files.ts';
import type { RouteConfig } from '../../model/routes/route.ts';
import { ownCertificate } from '../state/certificates/own.ts';
import { stackOf } from './patterns.ts';
import type { Proposal } from './proposal.ts';
import { ProposedRoutes } from './proposed-routes.ts';
import { ProposedState } from './proposed-state.ts';

/** The dashboard's route before and after the changes. */
export function dashboardRoutes({
  view,
  changes,
}: Pick<Proposal, 'view' | 'changes'>): [before: RouteConfig | undefined, after: RouteConfig | undefined] {
  const [before] = view.all('cluster');
  const after = changes.findLast((change) => change.table === 'cluster')?.after ?? before;
  return [dashboardRoute(before?.spec.router), dashboardRoute(after?.spec.router)];
}

export function checkDashboardHost({ view, changes }: Proposal): SwarmdError | null {
  const [former, route] = dashboardRoutes({ view, changes });
  if (route === undefined) return null;
  const isNew = !deepEqual(route, former);
  const service = new ProposedRoutes(view, changes)
    .claimsOn(route.host)
    .find(({ serviceId }) => isNew || changes.some(({ id }) => id === serviceId))?.service;
  if (service !== undefined)
    return new SwarmdError(
      'FAILED_PRECONDITION',
      `service ${service} and the dashboard cannot both have the host ${route.host}; give one of them another host`,
      { details: { reason: 'route', service } },
    );
  if (route.certificate?.kind !== 'secret') return null;
  const state = new ProposedState(view, changes);
  const own = isNew ? ownCertificate(state, route.certificate, route.host) : undefined;
  if (own?.ok === false) return failedPrecondition(escapeValue(`the dashboard's certificate: ${own.reason}`));
  for (const { id } of filesOfRoute(route)) {
    const [name, spec] = [view.get('secret', id)?.spec.name, state.get('secret', id)?.spec];
    if (name === undefined || (spec !== undefined && stackOf(spec) === '')) continue;
    return failedPrecondition(
      spec === undefined
        ? `secret ${name} is in use by the dashboard; change that first: swarmd swarm update --dashboard-host`
        : `secret ${name} cannot both belong to a stack and hold the dashboard's certificate; create another secret`,
    );
  }
  return null;
}
