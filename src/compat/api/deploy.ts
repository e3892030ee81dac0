/**
 * `service.deploy`: creates, updates and removes many services atomically.
 * Each step is validated against the state that the previous steps produce.
 */
import { failedPrecondition, invalidArgument } from '../../base/errors.ts';
import { isObject } from '../../base/is-object.ts';
import type { ApiParams, DeployedService } from '../../model/api.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { deployedServiceSchema } from '../../model/validation/rpc-schema.ts';
import { nameOf, ownId } from '../../manager/access/visibility.ts';
import type { Action } from '../../manager/state/actions.ts';
import { commitLatest, rejectionError } from '../../manager/calls/commit.ts';
import { credentialActions } from '../../manager/calls/credentials.ts';
import { requireNoCycle } from '../../manager/admission/service-conflicts.ts';
import { withUpdater } from '../../manager/admission/spec-checks.ts';
import { findService } from '../../manager/calls/lookup.ts';
import type { NodeApiContext } from '../../manager/calls/context.ts';
import type { Handlers } from '../../manager/api/handler.ts';
import { newService, updatedService } from '../../manager/api/services.ts';
import { removal, requestedSpec } from '../../manager/calls/service-specs.ts';

async function deployServices(
  context: NodeApiContext,
  { services, remove }: ApiParams<'service.deploy'>,
  signal: AbortSignal,
): Promise<null> {
  const requested = services.map(parseDeployedService);
  const leaving = remove.map((ref) => findService(context.view, ref).id);
  const build = (): Action[] =>
    context.view.tentatively(context.nowMs(), (apply) => {
      const step = (actions: readonly Action[]): void => {
        const refusal = apply(actions);
        if (refusal !== null) throw rejectionError(refusal);
      };
      for (const id of leaving) step(removal(context.view, id));
      for (const service of requested) step(change(context, service));
      requireNoCycle(
        context.view,
        requested.flatMap(({ spec }) => context.view.byName('service', spec.name)?.spec ?? []),
      );
    });
  await commitLatest(context, build, signal);
  return null;
}

/** Creates the service, or updates it if the caller knows its current spec version. */
function change(context: NodeApiContext, { spec, specVersion, registryAuth }: DeployedService): Action[] {
  const { view } = context;
  const current = specVersion === null ? undefined : view.byName('service', spec.name);
  if (specVersion !== (current?.specVersion ?? null)) {
    throw failedPrecondition(
      `update out of sequence: another client changed service ${spec.name} at the same moment; inspect it and deploy again`,
    );
  }
  const parsed = requestedSpec(
    current === undefined ? spec : withUnknownSettings(spec, current.spec),
    current?.spec,
  );
  const object =
    current === undefined
      ? newService(context, parsed)
      : withUpdater(current, updatedService(context, current, parsed, true), context.caller);
  const action: Action =
    current === undefined
      ? { kind: 'create', table: 'service', object }
      : { kind: 'update', table: 'service', object, expect: current.meta.version };
  return [action, ...credentialActions(view, object, registryAuth ?? null)];
}

/**
 * This method serves the `stack deploy` of 0.1.0, which drops the keys that it does not know. Losing `canary` would
 * promote an untried version, and losing a target would shrink the service under load.
 */
function withUnknownSettings(requested: ServiceSpec, { canary, autoscale }: ServiceSpec): ServiceSpec {
  const spec = canary === undefined ? requested : { canary, ...requested };
  if (autoscale === undefined || !isObject(spec.autoscale)) return spec;
  const { rps, concurrency, idleAfterMs } = autoscale;
  const unknown = Object.entries({ rps, concurrency, idleAfterMs }).filter(
    ([, value]) => value !== undefined,
  );
  return { ...spec, autoscale: { ...Object.fromEntries(unknown), ...spec.autoscale } };
}

function parseDeployedService(value: unknown, index: number): DeployedService {
  const problem = deployedServiceSchema.safeParse(value).error?.issues[0]?.message;
  if (problem !== undefined) throw invalidArgument(`services[${index}] ${problem}`);
  return value as DeployedService;
}

export const deployHandlers = {
  'service.deploy': {
    run: deployServices,
    visibility: {
      params(scope, params) {
        for (const service of params.services) scope.requireNotNeighbours('service', nameOf(service?.spec));
        return { ...params, remove: params.remove.map((ref) => ownId(scope, 'service', String(ref))) };
      },
    },
    repeated: null,
  },
} satisfies Handlers;
