/**
 * In Swarm, even an update that changes nothing makes the spec the previous one, and clears the update's status. swarmd
 * keeps the real target of a rollback, and only Docker's API shows Swarm's result (ADR 155).
 */
import type { Service } from '../../../model/objects.ts';
import { isPaused, isUpdating } from '../../../model/status/service-status.ts';

function wasRepeated({ repeatedUpdate, specVersion }: Service): boolean {
  return repeatedUpdate?.specVersion === specVersion;
}

export function shownPreviousSpec(service: Service): Service['previousSpec'] {
  return wasRepeated(service) ? service.spec : service.previousSpec;
}

/** Clients would take an earlier rollback for the result of their own update. */
export function shownUpdateStatus(service: Service): Service['updateStatus'] {
  const { updateStatus, repeatedUpdate } = service;
  const isEarlier = (updateStatus?.completedAt ?? Infinity) <= (repeatedUpdate?.at ?? 0);
  return isEarlier && hasNothingToUndo(service) ? undefined : updateStatus;
}

/** An unfinished update can be rolled back, however often it was sent. */
export function hasNothingToUndo(service: Service): boolean {
  return wasRepeated(service) && !isUpdating(service.updateStatus) && !isPaused(service.updateStatus);
}
