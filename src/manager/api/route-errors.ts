/** The API method `route.errors`: asks the routers for their recent errors, and sums them. */
import { errorMessage } from '../../base/errors.ts';
import { compareTexts } from '../../base/order.ts';
import type { ApiParams } from '../../model/api.ts';
import type { NodeId } from '../../model/ids.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import type { RouteError, RouteErrorsView, RouteNodeProblem } from '../../model/routes/api.ts';
import { causeTextFor } from '../../model/routes/causes.ts';
import { routeKey } from '../../model/routes/route.ts';
import { addErrors, ERRORS_METHOD, type RecentError, worstErrors } from '../../model/routes/traffic.ts';
import { parseRecentErrors } from '../../model/validation/routes/traffic.ts';
import { inScope, ownService } from '../access/visibility.ts';
import type { NodeApiContext } from '../calls/context.ts';
import { hostnameOf } from '../state/hostname.ts';
import { liveRouters } from '../state/ingress-nodes.ts';
import { routesOf } from '../state/route-index.ts';
import type { Handlers } from './handler.ts';
import { NODE_PROBLEMS_MAX } from '../calls/views/routes.ts';
import { routedServices } from './routes.ts';

const TIMEOUT_MS = 1_500;
const NODES_MAX = 3;

type Context = Pick<NodeApiContext, 'view' | 'connectionOf' | 'nowMs'>;

export async function routeErrors(
  context: Context,
  params: ApiParams<'route.errors'>,
  signal: AbortSignal,
): Promise<RouteErrorsView> {
  const { view } = context;
  const services = routedServices(view, params);
  const missing: RouteNodeProblem[] = [];
  const answers = await Promise.all(
    (services.length === 0 ? [] : liveRouters(view)).map(async (nodeId) => {
      const hostname = hostnameOf(view, nodeId);
      try {
        return (await ask(context, nodeId, signal)).map((error) => ({ ...error, hostname }));
      } catch (error) {
        missing.push({ nodeId, hostname, message: errorMessage(error) });
        return [];
      }
    }),
  );
  const byRoute = Map.groupBy(answers.flat(), ({ service, route }) => `${service} ${route}`);
  const found = services.flatMap((service) =>
    routesOf(service).flatMap((route) => {
      const counts = byRoute.get(`${service.spec.name} ${routeKey(route)}`) ?? [];
      return addErrors(counts).map((sum) => ({ ...sum, service, key: routeKey(route), counts }));
    }),
  );
  const errors = worstErrors(found).map(
    ({ service, key, counts, cause, recent, agoMs, detail }): RouteError => ({
      key,
      serviceId: service.id,
      stack: service.spec.labels[STACK_LABEL] ?? '',
      cause,
      ...causeTextFor(cause, service.spec.name),
      detail,
      count: recent,
      lastAt: Math.round(context.nowMs() - agoMs),
      nodes: counts
        .filter((one) => one.cause === cause)
        .sort((a, b) => b.recent - a.recent)
        .slice(0, NODES_MAX)
        .map(({ hostname }) => hostname),
    }),
  );
  missing.sort((a, b) => compareTexts(a.hostname, b.hostname));
  return { errors, missing: missing.slice(0, NODE_PROBLEMS_MAX) };
}

async function ask(context: Context, nodeId: NodeId, signal: AbortSignal): Promise<readonly RecentError[]> {
  const connection = context.connectionOf(nodeId);
  if (connection === null) throw new Error('the node is not connected');
  const errors = parseRecentErrors(
    await connection.call(ERRORS_METHOD, null, { signal, timeoutMs: TIMEOUT_MS }),
  );
  if (errors === null) throw new Error('the answer is malformed');
  return errors;
}

export const routeErrorHandlers = {
  'route.errors': {
    run: routeErrors,
    visibility: {
      params: (scope, params) => ownService(scope, inScope(scope, params)),
      result: (scope, { errors, missing }) => ({
        errors: errors.filter(({ stack }) => scope.seesStack(stack || undefined)),
        missing,
      }),
    },
  },
} satisfies Handlers;
