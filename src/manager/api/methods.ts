/** Runs an API method on a manager, as its contract and its handler say. */
import { SwarmdError } from '../../base/errors.ts';
import { authorize, contracts } from '../../model/access/permissions.ts';
import type { LeaderMethod } from '../../model/api.ts';
import { parseParams } from '../../model/validation/api-params.ts';
import type { PortConfig } from '../../model/spec.ts';
import { requireLevel } from '../state/feature-levels.ts';
import type { Handler, Handlers } from './handler.ts';
import { identityHandlers } from './identities.ts';
import { callersKey, runVisibly } from '../access/visibility.ts';
import { grantHandlers } from './grants.ts';
import { withAdmission } from '../admission/admission.ts';
import { withAudit } from '../records/audit/changes.ts';
import { contextAt } from '../records/history/methods.ts';
import type { Claims } from '../calls/keyed-lock.ts';
import { joinTokenHandlers } from '../cluster/membership/join-tokens.ts';
import { imageHandlers } from './images.ts';
import { recordHandlers } from './records.ts';
import { oidcHandlers } from './sign-in.ts';
import { trustHandlers } from './trust.ts';
import type { Outcome } from '../state/actions.ts';
import { atMostOnce, type IdempotencyKey, idempotencyKey } from '../calls/idempotency.ts';
import { containerHandlers } from './containers.ts';
import { deployHandlers } from '../../compat/api/deploy.ts';
import { doctorHandlers } from './doctor.ts';
import { forecastHandlers } from './forecasts.ts';
import { nodeHandlers } from './nodes.ts';
import type { MethodContext } from './context.ts';
import { objectHandlers } from './objects.ts';
import { payloadHandlers } from './payloads.ts';
import { rootRotationHandlers } from './root-rotation.ts';
import { serviceHandlers } from './services.ts';
import { taskControlHandlers } from './task-control.ts';
import { taskRemovalHandlers } from './task-removal.ts';
import { frameworkHandlers } from '../controllers/frameworks/methods.ts';
import { kubernetesHandlers } from '../controllers/kubernetes/methods.ts';
import { quotaHandlers } from './quotas.ts';
import { stackHandlers } from './stacks.ts';
import { certificateHandlers } from '../controllers/certificates/methods.ts';
import { backupTargetHandlers } from '../controllers/backup-targets/methods.ts';
import { webhookHandlers } from '../controllers/webhooks/methods.ts';
import { sampleHandlers } from '../records/samples/methods.ts';
import { hostUsageHandlers } from './host-usage.ts';
import { statsHandlers } from './stats.ts';
import { routeErrorHandlers } from './route-errors.ts';
import { routeHandlers } from './routes.ts';
import { volumeHandlers } from './volumes/handlers.ts';
import { problemHandlers } from './problems.ts';

export const handlers: Required<Handlers> = {
  ...backupTargetHandlers,
  ...certificateHandlers,
  ...containerHandlers,
  ...deployHandlers,
  ...doctorHandlers,
  ...forecastHandlers,
  ...frameworkHandlers,
  ...grantHandlers,
  ...identityHandlers,
  ...imageHandlers,
  ...joinTokenHandlers,
  ...kubernetesHandlers,
  ...nodeHandlers,
  ...objectHandlers,
  ...oidcHandlers,
  ...trustHandlers,
  ...payloadHandlers,
  ...problemHandlers,
  ...quotaHandlers,
  ...recordHandlers,
  ...rootRotationHandlers,
  ...routeHandlers,
  ...routeErrorHandlers,
  ...sampleHandlers,
  ...serviceHandlers,
  ...taskControlHandlers,
  ...taskRemovalHandlers,
  ...stackHandlers,
  ...statsHandlers,
  ...hostUsageHandlers,
  ...volumeHandlers,
  ...webhookHandlers,
};

/** Whether `name` is a method the leader serves. */
export function isLeaderMethod(name: string): name is LeaderMethod {
  return Object.hasOwn(handlers, name);
}

/** Adds an idempotency key from `newKey` to the parameters of a mutating call that has none. */
export function withKey(name: LeaderMethod, params: unknown, newKey: () => string): unknown {
  const takesKey = contracts[name].retriedBy !== undefined && typeof params === 'object' && params !== null;
  if (!takesKey || ('once' in params && params.once !== null)) return params;
  return { ...params, once: newKey() };
}

/** Validates untrusted `params` and runs a method on this manager. */
export async function runMethod(
  context: MethodContext,
  name: LeaderMethod,
  params: unknown,
  signal: AbortSignal,
): Promise<unknown> {
  authorize(context.caller, name);
  const { once, at, ...parsed } = parseParams(name, params) as Readonly<Record<string, unknown>>;
  const timed = typeof at === 'number' ? await contextAt(context, at, signal) : context;
  const guarded = contracts[name].audit === 'own' ? context : withAdmission(withAudit(timed, name));
  const run = keyedRun(guarded, name, parsed, idempotencyKey(once), signal);
  const claims = claimsOf(name, parsed);
  if (claims === null) return await run();
  return await context.withLocks(claims, async () => {
    if (signal.aborted)
      throw new SwarmdError('CANCELLED', 'the call was cancelled before the change was made');
    return await run();
  });
}

type AnyMethod = (context: MethodContext, params: unknown, signal: AbortSignal) => unknown;

/** The method, confined to what the caller may see. */
function visibly(name: LeaderMethod): AnyMethod {
  const { run, visibility } = handlers[name] as Handler<unknown, unknown>;
  const { level } = contracts[name];
  return (context, params, signal) =>
    runVisibly(context, visibility, params, (checked) => {
      if (level !== undefined) requireLevel(context.view, ...level);
      return run(context, checked, signal);
    });
}

/** Wraps a call so that it applies at most once if it has an idempotency key. */
function keyedRun(
  context: MethodContext,
  name: LeaderMethod,
  params: Readonly<Record<string, unknown>>,
  given: IdempotencyKey | null,
  signal: AbortSignal,
): () => Promise<unknown> {
  const method = visibly(name);
  if (given === null) return async () => await method(context, params, signal);
  const call = { ...given, key: callersKey(context.caller, given.key) };
  const run = async (): Promise<unknown> => await method({ ...context, call }, params, signal);
  const { repeated = null } = handlers[name];
  const resultFor = (outcome: Outcome): unknown => {
    if (typeof repeated === 'string') return visibly(repeated)(context, { ref: outcome.objectId }, signal);
    return repeated === null ? null : repeated(context.view, outcome);
  };
  return () => atMostOnce(context.view, call, contracts[name].subject, run, resultFor);
}

/** The locks of a call; null if it needs none. */
function claimsOf(name: LeaderMethod, { spec, node }: Readonly<Record<string, unknown>>): Claims | null {
  switch (contracts[name].locks ?? 'none') {
    case 'all':
      return 'all';
    case 'shared':
      return [];
    case 'ports':
      return serviceClaims(spec);
    case 'containers':
      return [`containers of ${String(node)}`];
    case 'none':
      return null;
  }
}

/** The published port numbers of a spec that has not been validated yet. A route or a volume's policy may conflict with any service. */
function serviceClaims(spec: unknown): Claims {
  const { endpoint, routes, volumePolicies } = spec as {
    readonly endpoint?: { readonly ports?: unknown } | null;
    readonly routes?: unknown;
    readonly volumePolicies?: unknown;
  };
  if ([routes, volumePolicies].some((list) => Array.isArray(list) && list.length > 0)) return 'all';
  const ports: readonly unknown[] = Array.isArray(endpoint?.ports) ? endpoint.ports : [];
  return ports.map((port) => String((port as Partial<PortConfig> | null)?.publishedPort));
}
