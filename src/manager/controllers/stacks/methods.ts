/** The API methods that plan, apply and remove stacks. Callers of those that write hold the lock on everything. */
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import type { ApiParams } from '../../../model/api.ts';
import type { Forecast } from '../../../model/forecast.ts';
import type { StackChanges, StackTarget } from '../../../model/stack/api.ts';
import { parseStackDefinition } from '../../../model/validation/stack.ts';
import { admit } from '../../admission/admission.ts';
import { admitDelegated, admitPlanning, delegationOf } from '../../admission/confinement.ts';
import { rejectionError } from '../../calls/commit.ts';
import type { StackContext } from '../../calls/context.ts';
import { forecastChange } from '../../planning/forecast/forecast.ts';
import type { StateView } from '../../state/view.ts';
import { type Deployment, type DeploymentRequest, prepareDeployment } from './deployment.ts';
import { loadDerivation } from '../kubernetes/load.ts';
import { planRemoval } from './removal.ts';
import { commitPrepared, type Prepared } from './staging.ts';
import { findStack } from './views.ts';
import { located } from '../../../stacks/plan/resolve.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { required } from '../../calls/required.ts';

export function parseTarget<T extends StackTarget>(target: T): T {
  if ((target.definition === null) === (target.revision === null))
    throw invalidArgument('give either the parameter definition or the parameter revision');
  if (target.definition === null) return target;
  const parsed = parseStackDefinition(target.definition);
  const definition = required(parsed.ok ? parsed : { ...parsed, reason: `invalid stack: ${parsed.reason}` });
  if (definition.name !== target.stack)
    throw invalidArgument(`the definition is of stack ${definition.name}, not of ${target.stack}`);
  return { ...target, definition };
}

/** The function that prepares the request. Only Kubernetes' objects need code that is loaded on demand. */
async function preparer({ objects }: DeploymentRequest): Promise<typeof prepareDeployment> {
  if (objects === undefined) return prepareDeployment;
  const { prepareObjects } = await loadDerivation();
  return (context, request) => prepareObjects(context, request, objects);
}

export function planStack(context: StackContext, target: StackTarget): StackChanges {
  return admitted(context, target).plan;
}

export function forecastStack(context: StackContext, target: StackTarget): Forecast {
  const actions = admitted(context, target).objectActions();
  const outcome = forecastChange(context.view, actions, { random: context.random, nowMs: context.nowMs() });
  if (outcome.kind === 'refused') throw rejectionError(outcome.refusal);
  return outcome.forecast;
}

/** The deployment of a target, if the caller could apply it. */
function admitted(context: StackContext, target: StackTarget): Deployment {
  const request = parseTarget(target);
  admitPlanning(context.view, context.caller, request);
  const deployment = prepareDeployment(context, request);
  try {
    admit(context, deployment.objectActions());
  } catch (error) {
    throw withOrigin(request, error);
  }
  return deployment;
}

/** Prefixes the refusal of a route with the place where the files declare its service. */
function withOrigin({ definition }: StackTarget, error: unknown): unknown {
  if (definition === null || !(error instanceof SwarmdError) || error.details['reason'] !== 'route')
    return error;
  const { code, message, details } = error;
  return new SwarmdError(
    code,
    escapeValue(located(definition, 'service', String(details['service']), message)),
    { details },
  );
}

export async function applyStack(
  context: StackContext,
  params: ApiParams<'stack.apply'>,
  signal: AbortSignal,
): Promise<StackChanges> {
  const { atomicTimeoutMs = 1, registryAuth = {} } = params;
  if (!Number.isSafeInteger(atomicTimeoutMs) || atomicTimeoutMs < 1)
    throw invalidArgument('parameter atomicTimeoutMs of stack.apply must be a whole number of 1 or more');
  if (!Object.values(registryAuth).every((auth) => typeof auth === 'string'))
    throw invalidArgument('parameter registryAuth of stack.apply must map service names to strings');
  const request = { ...parseTarget(params), ...delegationOf(context.caller) };
  return await deploy(context, request, params.digest, signal);
}

function requireBase(view: StateView, { stack, baseRevision }: DeploymentRequest): void {
  const revision = view.get('stack', stack)?.revision ?? 0;
  if (baseRevision === undefined || baseRevision === revision) return;
  throw new SwarmdError(
    'CONFLICT',
    `stack ${stack} is at revision ${revision}, but this change is based on revision ${baseRevision}; nothing was changed`,
    { details: { reason: 'stale-revision', revision } },
  );
}

/** Applies a validated request, unless `digest` is that of another plan. */
export async function deploy(
  context: StackContext,
  request: DeploymentRequest,
  digest: string | null,
  signal: AbortSignal,
): Promise<StackChanges> {
  const prepareRequest = await preparer(request);
  const prepare = (): Prepared<StackChanges> => {
    admitPlanning(context.view, request.by ?? context.caller, request);
    requireBase(context.view, request);
    const deployment = prepareRequest(context, request);
    if (digest !== null && digest !== deployment.plan.digest) {
      throw new SwarmdError(
        'CONFLICT',
        `stack ${request.stack} or its definition has changed since the plan was made; nothing was changed, plan it again`,
        { details: { reason: 'stale-plan' } },
      );
    }
    const actions = deployment.actions();
    // The caller's own change is judged when it is proposed.
    if (request.by !== context.caller) admitDelegated(context.view, request.by, actions);
    return { actions, result: deployment.applied };
  };
  try {
    return await commitPrepared(context, prepare, signal);
  } catch (error) {
    throw withOrigin(request, error);
  }
}

export async function removeStack(
  context: StackContext,
  { stack }: ApiParams<'stack.remove'>,
  signal: AbortSignal,
): Promise<StackChanges> {
  findStack(context.view, stack);
  const prepare = (): Prepared<StackChanges> => {
    const { actions, changes } = planRemoval(context.view, stack);
    return { actions, result: () => changes };
  };
  return await commitPrepared(context, prepare, signal);
}
