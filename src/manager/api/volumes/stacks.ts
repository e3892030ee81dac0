/** The API methods that back up and restore whole stacks. */
import type { VolumeOperationView } from '../../../model/volumes/views.ts';
import { inScope } from '../../access/visibility.ts';
import { delegationOf } from '../../admission/confinement.ts';
import type { StackContext } from '../../calls/context.ts';
import { commitPrepared, type Prepared } from '../../controllers/stacks/staging.ts';
import { planStackBackup } from '../../controllers/volumes/stacks/backup.ts';
import { listPoints } from '../../controllers/volumes/stacks/points.ts';
import { planStackRestore } from '../../controllers/volumes/stacks/restore.ts';
import { type PlannedWhole, planStackCancel } from '../../controllers/volumes/stacks/whole.ts';
import type { Handlers } from '../handler.ts';
import { admitPlan, requireReach } from './operations.ts';
import { operationView, redactedOperation } from './views.ts';
import { ProposedState } from '../../admission/proposed-state.ts';
import { admitDirectory } from '../../admission/volume-access.ts';

/** The caller needs the rights that each volume's own operation would need. */
function submit(
  context: StackContext,
  { stack, dryRun }: { readonly stack: string; readonly dryRun?: boolean },
  plan: () => PlannedWhole,
  signal: AbortSignal,
): Promise<VolumeOperationView> {
  const prepare = (): Prepared<VolumeOperationView> => {
    const { operation, parts, actions } = plan();
    const kind = operation.kind === 'restore' ? 'restore' : 'backup';
    for (const part of parts) admitPlan(context, { kind, name: `stack ${stack}` }, part, actions);
    return { actions: dryRun ? [] : actions, result: () => operationView(context.view, operation, parts) };
  };
  return commitPrepared(context, prepare, signal);
}

export const stackDataHandlers = {
  'stack.backup': {
    run(context, params, signal) {
      const { stack, target, upcoming = [], optedOut = [] } = params;
      for (const one of upcoming) {
        requireReach(context, one.name);
        // No admitted spec has this path yet.
        admitDirectory(new ProposedState(context.view), context.caller, stack, { ...one, stack }, false);
      }
      return submit(
        context,
        params,
        () => planStackBackup(context, stack, target, { upcoming, optedOut }),
        signal,
      );
    },
    visibility: { params: inScope, result: redactedOperation },
    repeated: 'volume.operation',
  },
  'stack.restore': {
    run: (context, params, signal) =>
      submit(
        context,
        params,
        () => planStackRestore(context, params, delegationOf(context.caller).by),
        signal,
      ),
    visibility: {
      params(scope, params) {
        for (const stack of [params.stack, params.into ?? params.stack]) scope.requireStack(stack);
        return params;
      },
      result: redactedOperation,
    },
    repeated: 'volume.operation',
  },
  'stack.cancel': {
    run: (context, params, signal) =>
      submit(context, params, () => planStackCancel(context.view, params.stack, context.nowMs()), signal),
    visibility: { params: inScope, result: redactedOperation },
    repeated: 'volume.operation',
  },
  'stack.backups': {
    run({ view }, { stack }) {
      const [last] = [...view.all('volumeOperation')]
        .filter((one) => one.whole !== undefined && one.stack === stack)
        .sort((a, b) => b.meta.createdAt - a.meta.createdAt);
      return { backups: listPoints(view, stack), ...(last && { operation: operationView(view, last) }) };
    },
    visibility: {
      params: inScope,
      result: (scope, { backups, operation }) => ({
        backups,
        ...(operation && { operation: redactedOperation(scope, operation) }),
      }),
    },
  },
} satisfies Handlers;
