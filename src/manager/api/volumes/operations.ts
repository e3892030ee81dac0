/** The API methods that start, cancel and read operations on volumes. */
import { SwarmdError } from '../../../base/errors.ts';
import { authorize } from '../../../model/access/permissions.ts';
import type { ApiParams } from '../../../model/api.ts';
import type { VolumeChoice } from '../../../model/api/volumes.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { VolumeOperation } from '../../../model/volumes/objects.ts';
import type { VolumeOperationView } from '../../../model/volumes/views.ts';
import { CallerScope } from '../../access/caller-scope.ts';
import { proposalOf } from '../../admission/proposal.ts';
import { ProposedState } from '../../admission/proposed-state.ts';
import {
  admitVolumeContent,
  type OwnedVolume,
  reachesName,
  reachingStack,
  admitDirectory,
} from '../../admission/volume-access.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext, NodeApiContext } from '../../calls/context.ts';
import { findNode } from '../../calls/lookup.ts';
import { planRequest, type VolumeRequest } from '../../controllers/volumes/core/requests.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import type { Handler, Handlers } from '../handler.ts';
import { operationView, redactedOperation, seesOperation } from './views.ts';

/** Comes before planning, whose refusals would tell whether another stack's volume exists. */
export function requireReach({ view, caller }: Pick<ApiContext, 'view' | 'caller'>, name: string): void {
  if (reachesName(new ProposedState(view), caller, name)) return;
  const { code, message, details } = new CallerScope(caller, view).denial('volume', name);
  throw new SwarmdError(code, `${message}, and no grant volume=${name}`, { details });
}

export function admitPlan(
  { view, caller }: ApiContext,
  request: VolumeRequest,
  operation: VolumeOperation,
  actions: readonly Action[],
): void {
  if (operation.kind === 'move' || operation.kind === 'failover')
    authorize(caller, `volume.${operation.kind}`);
  const state = new ProposedState(view, proposalOf(view, caller, actions).changes);
  const volumes = operation.volumes.flatMap(({ id, name, backupId = '' }): OwnedVolume[] => {
    const source = view.get('managedVolume', view.get('volumeBackup', backupId)?.volumeId ?? '');
    return [state.get('managedVolume', id) ?? { name, stack: operation.stack }, ...(source ? [source] : [])];
  });
  for (const volume of volumes) {
    const stack = reachingStack(state, caller, volume);
    if (stack === undefined)
      throw new SwarmdError(
        'PERMISSION_DENIED',
        `the ${operation.kind} of ${request.name} includes a volume of another stack, for which ${caller.name} has no grant; ask an operator`,
      );
    // An operator looks after all data, and only a restore would show or change it.
    if (request.kind === 'restore' || caller.role !== 'operator')
      admitDirectory(state, caller, stack, volume, request.kind === 'restore' && request.as === undefined);
    if (request.kind === 'restore') admitVolumeContent(state, caller, stack, volume.name);
  }
}

async function submit(
  context: ApiContext,
  request: VolumeRequest,
  isDryRun: boolean,
  signal: AbortSignal,
): Promise<VolumeOperationView> {
  const { view } = context;
  requireReach(context, request.name);
  if (request.kind === 'restore' && request.as !== undefined) requireReach(context, request.as);
  let planned!: VolumeOperation;
  const build = (): readonly Action[] => {
    const plan = planRequest(view, request, context.nowMs(), context.random);
    if (!plan.ok) throw new SwarmdError(plan.reason.code, plan.reason.message);
    planned = plan.value.operation;
    admitPlan(context, request, planned, plan.value.actions);
    return isDryRun ? [] : plan.value.actions;
  };
  await commitLatest(context, build, signal);
  return operationView(view, planned);
}

function handlerOf<Params extends VolumeChoice>(
  requestOf: (params: Params, view: StateView) => VolumeRequest,
): Handler<Params, VolumeOperationView> {
  return {
    run: (context, params, signal) =>
      submit(context, requestOf(params, context.view), params.dryRun === true, signal),
    visibility: { result: redactedOperation },
    repeated: 'volume.operation',
  };
}

function destination(view: StateView, to: string | undefined): { to?: NodeId } {
  return to === undefined ? {} : { to: findNode(view, to).id };
}

function readOperation({ view, caller, volumeProgress }: NodeApiContext, ref: string): VolumeOperationView {
  const operation = view.get('volumeOperation', ref);
  if (operation === undefined || !seesOperation(new ProposedState(view), caller, operation))
    throw new SwarmdError('NOT_FOUND', `volume operation ${ref} not found; only recent ones are kept`);
  const progress = volumeProgress?.(ref);
  return { ...operationView(view, operation), ...(progress && { progress }) };
}

export const operationHandlers = {
  'volume.backup': handlerOf<ApiParams<'volume.backup'>>((params) => ({ ...params, kind: 'backup' })),
  'volume.accept': handlerOf((params) => ({ ...params, kind: 'accept' })),
  'volume.verify': handlerOf((params) => ({ ...params, kind: 'verify' })),
  'volume.cancel': handlerOf((params) => ({ ...params, kind: 'cancel' })),
  'volume.restore': handlerOf<ApiParams<'volume.restore'>>(({ until, backup, to, ...params }, view) => ({
    ...params,
    kind: 'restore',
    ...(until !== undefined && { at: until }),
    ...(backup !== undefined && { backupId: backup }),
    ...destination(view, to),
  })),
  'volume.move': {
    ...handlerOf<ApiParams<'volume.move'>>((params, view) => ({
      ...params,
      kind: 'move',
      to: findNode(view, params.to).id,
    })),
    visibility: 'closed',
  },
  'volume.failover': {
    ...handlerOf<ApiParams<'volume.failover'>>(({ to, ...params }, view) => ({
      ...params,
      kind: 'failover',
      ...destination(view, to),
    })),
    visibility: 'closed',
  },
  'volume.operation': {
    run: (context, { ref }) => readOperation(context, ref),
    visibility: { result: redactedOperation },
  },
} satisfies Handlers;
