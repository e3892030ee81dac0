/** API methods for explanations and dry runs. They run on the leader and propose nothing. */
import { invalidArgument } from '../../base/errors.ts';
import type { ApiParams } from '../../model/api.ts';
import type { Forecast, ServiceExplanation, TaskPlacementExplanation } from '../../model/forecast.ts';
import type { ClusterNode } from '../../model/objects.ts';
import { shownForecast } from '../access/shown.ts';
import { own, ownService, ownTask } from '../access/visibility.ts';
import { admit } from '../admission/admission.ts';
import { requestedSpec } from '../calls/service-specs.ts';
import { explainService, explainTask } from '../planning/forecast/explain.ts';
import { forecastChange, forecastNodes, type ForecastOutcome } from '../planning/forecast/forecast.ts';
import type { Action } from '../state/actions.ts';
import { rejectionError } from '../calls/commit.ts';
import { findNode, findService, findTask } from '../calls/lookup.ts';
import type { NodeApiContext } from '../calls/context.ts';
import type { Handlers } from './handler.ts';
import { newService, updatedService } from './services.ts';
import { volumesAtRisk } from '../controllers/volumes/core/reports.ts';

function explainServiceOf(
  context: NodeApiContext,
  { ref }: ApiParams<'service.explain'>,
): ServiceExplanation {
  return explainService(context.view, findService(context.view, ref), context.nowMs());
}

function explainTaskOf(
  context: NodeApiContext,
  { ref }: ApiParams<'task.explain'>,
): TaskPlacementExplanation {
  return explainTask(context.view, findTask(context.view, ref), context.nowMs());
}

/** Forecasts creating a service, or updating the one that `service` names. */
function forecastService(context: NodeApiContext, params: ApiParams<'service.forecast'>): Forecast {
  const actions = [serviceChange(context, params)];
  admit(context, actions);
  return unwrapForecast(forecastChange(context.view, actions, timeOf(context)));
}

function serviceChange(context: NodeApiContext, params: ApiParams<'service.forecast'>): Action {
  if (params.service === null) {
    return { kind: 'create', table: 'service', object: newService(context, requestedSpec(params.spec)) };
  }
  const current = findService(context.view, params.service);
  const object = updatedService(context, current, requestedSpec(params.spec, current.spec));
  return { kind: 'update', table: 'service', object, expect: current.meta.version };
}

/** Forecasts losing and draining nodes. */
function forecastNodesOf(context: NodeApiContext, params: ApiParams<'node.forecast'>): Forecast {
  const lose = nodesOf(context, 'lose', params.lose);
  const drain = nodesOf(context, 'drain', params.drain);
  if (lose.length + drain.length === 0) {
    throw invalidArgument('no node is named; give nodes to lose or to drain');
  }
  const forecast = unwrapForecast(forecastNodes(context.view, { lose, drain }, timeOf(context)));
  const volumes = volumesAtRisk(context.view, lose, context.nowMs());
  return volumes.length === 0 ? forecast : { ...forecast, volumes };
}

function nodesOf(context: NodeApiContext, name: string, refs: readonly unknown[]): ClusterNode[] {
  const nodes = refs.map((ref) => {
    if (typeof ref === 'string') return findNode(context.view, ref);
    throw invalidArgument(`parameter ${name} holds a ${typeof ref}; give names or ids`);
  });
  return [...new Set(nodes)];
}

function timeOf({ random, nowMs }: NodeApiContext): Parameters<typeof forecastNodes>[2] {
  return { random, nowMs: nowMs() };
}

function unwrapForecast(outcome: ForecastOutcome): Forecast {
  if (outcome.kind === 'refused') throw rejectionError(outcome.refusal);
  return outcome.forecast;
}

export const forecastHandlers = {
  'node.forecast': { run: forecastNodesOf, visibility: 'closed' },
  'service.explain': {
    run: explainServiceOf,
    visibility: {
      params: own('service'),
      result: (scope, result) =>
        scope.messages({ serviceId: scope.view.byName('service', result.service)?.id ?? '' }, result),
    },
  },
  'service.forecast': { run: forecastService, visibility: { params: ownService, result: shownForecast } },
  'task.explain': {
    run: explainTaskOf,
    visibility: {
      params: ownTask,
      result: (scope, result) => scope.messages(scope.view.get('task', result.task.taskId) ?? {}, result),
    },
  },
} satisfies Handlers;
