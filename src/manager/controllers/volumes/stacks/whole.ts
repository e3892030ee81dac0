/** The operation of a whole stack: how it is recorded with its parts, and how it ends. */
import { failedPrecondition } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../model/ids.ts';
import { NEW_META } from '../../../../model/meta.ts';
import type { StackWork } from '../../../../model/stack/backups.ts';
import { hasEnded, type VolumeOperation } from '../../../../model/volumes/objects.ts';
import { DEFAULT_CAPTURE } from '../../../../model/volumes/policy.ts';
import type { Action } from '../../../state/actions.ts';
import { busyError, partsOf, unsettledOperations } from '../../../state/stack-operations.ts';
import type { StateView } from '../../../state/view.ts';
import { ended, planFailure, withNotes } from '../core/outcomes.ts';
import { put } from '../core/records.ts';
import type { PlannedRequest } from '../core/requests.ts';

export interface PlannedWhole extends PlannedRequest {
  readonly parts: readonly VolumeOperation[];
}

/** Only a restore may follow one that has left the stack partly restored. */
export function requireIdle(view: StateView, stack: string, kind: 'backup' | 'restore'): void {
  const other = unsettledOperations(view, stack).find((one) => kind === 'backup' || !hasEnded(one));
  if (other !== undefined) throw busyError(other);
}

export function planWhole(
  { notes, ...fields }: Pick<VolumeOperation, 'id' | 'kind' | 'stack' | 'notes' | 'phaseSince'>,
  work: Omit<StackWork, 'parts'>,
  planned: readonly PlannedRequest[],
): PlannedWhole {
  const parts = planned.map(({ operation }) => operation);
  const operation = withNotes(
    {
      ...fields,
      meta: NEW_META,
      cause: 'user',
      whole: { ...work, parts: parts.map(({ id }) => id) },
      volumes: [],
      fromNode: '' as NodeId,
      toNode: '' as NodeId,
      capture: DEFAULT_CAPTURE,
      phase: 'queued',
      error: '',
      notes: [],
    },
    [...notes, ...parts.flatMap((part) => part.notes)],
  );
  // Two parts may write the same node, or end the same scheduled backup.
  const writes = new Map(
    planned.flatMap(({ actions }) => actions).map((one) => ['object' in one ? one.object.id : one, one]),
  );
  return { operation, parts, actions: [put('volumeOperation', operation), ...writes.values()] };
}

/** Ends the hold of the stack's failed restores. */
export function releaseMixed(view: StateView, stack: string): Action[] {
  return unsettledOperations(view, stack).flatMap((one) => {
    const { isMixed, ...whole } = one.whole ?? { parts: [] };
    return isMixed
      ? put('volumeOperation', { ...one, whole, error: 'the stack was only partly restored' })
      : [];
  });
}

export function planStackCancel(view: StateView, stack: string, nowMs: number): PlannedWhole {
  const all = unsettledOperations(view, stack);
  const operation = all.find((one) => !hasEnded(one)) ?? all[0];
  if (operation === undefined)
    throw failedPrecondition(`stack ${stack} has no backup or restore in progress`);
  const parts = partsOf(view, operation);
  if (hasEnded(operation)) return { operation, parts, actions: releaseMixed(view, stack) };
  if (operation.phase === 'switching') {
    const awaited = parts.find((one) => !hasEnded(one))?.toNode;
    const advice = awaited
      ? `; bring its node back if it is down; if the machine and its data are lost, run "swarmd node rm ${awaited}"`
      : '';
    throw failedPrecondition(
      `the data of stack ${stack} is being replaced, which cannot be cancelled${advice}`,
    );
  }
  const message = 'it was cancelled';
  const actions = planFailure(view, operation, { message, isCancelled: true }, nowMs);
  return { operation: ended(operation, message, nowMs), parts, actions };
}
