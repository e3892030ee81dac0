/** The API methods for the certificates of routes. */
import { failedPrecondition, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { isInScope } from '../../../model/access/caller.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import { ROUTE_ROOT_ID } from '../../../model/routes/certificate.ts';
import { normalizeHost } from '../../../model/routes/normalize.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import type { Action } from '../../state/actions.ts';
import { acmeConfigOf, currentFailure, usesAcme } from '../../state/certificates/sources.ts';
import { dashboardRoute } from '../../../model/routes/dashboard.ts';
import { routerConfigOf } from '../../state/ingress-nodes.ts';

function routeRoot({ view }: ApiContext): ApiResult<'certificate.root'> {
  const root = view.get('certificate', ROUTE_ROOT_ID)?.issued;
  if (root !== undefined) return { certificatePem: root.chainPem };
  throw new SwarmdError(
    'NOT_FOUND',
    "the cluster's CA for routes does not exist yet; it is created for the first https route without its own certificate",
  );
}

function isOrderedForCaller({ view, caller }: ApiContext, host: string): boolean {
  const dashboard = dashboardRoute(routerConfigOf(view));
  if (dashboard?.host === host) return caller.role === 'admin' && usesAcme(view, dashboard);
  return Iterator.from(view.all('service')).some(
    ({ spec, pendingDelete }) =>
      !pendingDelete &&
      isInScope(caller, spec.labels[STACK_LABEL]) &&
      spec.routes?.some((route) => route.host === host && usesAcme(view, route)) === true,
  );
}

/** Ends swarmd's own back-off, but not a wait that the CA asked for. */
async function retryOrder(
  context: ApiContext,
  params: ApiParams<'certificate.retry'>,
  signal: AbortSignal,
): Promise<null> {
  const { view } = context;
  const normalized = normalizeHost(params.host);
  if (!normalized.ok) throw invalidArgument(`invalid host: ${normalized.reason}`);
  const host = normalized.value;
  const build = (): readonly Action[] => {
    if (!isOrderedForCaller(context, host))
      throw new SwarmdError('NOT_FOUND', `no route for ${host} uses ACME; see \`swarmd route ls\``);
    const stored = view.get('certificate', host);
    const failure = currentFailure(stored, acmeConfigOf(view));
    if (stored === undefined || failure === undefined)
      throw failedPrecondition(`there is no failed order for ${host} to repeat`);
    const nowMs = context.nowMs();
    if (failure.blockedUntil !== undefined && failure.blockedUntil > nowMs) {
      const until = new Date(failure.blockedUntil).toISOString();
      throw failedPrecondition(`the CA accepts no order for ${host} before ${until}`);
    }
    const object = { ...stored, failure: { ...failure, retryAt: nowMs } };
    return [{ kind: 'update', table: 'certificate', object, expect: stored.meta.version }];
  };
  await commitLatest(context, build, signal);
  return null;
}

export const certificateHandlers = {
  'certificate.root': { run: routeRoot, visibility: 'public' },
  'certificate.retry': { run: retryOrder, visibility: 'self-filtered', repeated: null },
} as const;
