/**
 * A safe update keeps each old task through the monitor period. Once the update has failed, its version does
 * not stay beside a task that serves.
 */
import type { Service, Task } from '../../../../src/model/objects.ts';
import { isGuarded, isStoppedEarly, sharingTraffic, triedBeside } from '../../model/safe-updates.ts';
import { isWanted, nameOf, readState } from '../../model/state.ts';
import { ANONYMOUS_PATH, namedVolumes } from '../../world/runtime.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';
import { stopCause } from '../stop-cause.ts';

const hasPaused = (service: Service | null): boolean => service?.updateStatus?.state === 'paused';

/** Whether the task's container has an anonymous volume that outlives it. Such a task stops first. */
function keepsAnonymous(ledger: Ledger, { id }: Task): boolean {
  const main = ledger.records.get(id)?.main;
  return main !== undefined && namedVolumes(main).some(({ target }) => target === ANONYMOUS_PATH);
}

export function safeUpdates(ledger: Ledger): PromiseCheck {
  return {
    committed(store, changes, atMs) {
      for (const { table, before, after } of changes) {
        if (table === 'service' && after && isGuarded(after) && hasPaused(after) && !hasPaused(before))
          for (const old of sharingTraffic(readState(store, atMs), after))
            ledger.breach(`safe update: the failed version stays beside ${nameOf(old)}`, {
              plannedBeforeStart: ledger.mayBeNewerThanPlan(old.meta.version),
            });
        if (table !== 'task' || !before || !after || !isWanted(before) || isWanted(after)) continue;
        // Its node has refused it, so nothing is stopped.
        if (after.status.state === 'rejected' && after.desiredState === before.desiredState) continue;
        const service = store.get('service', after.serviceId);
        if (service?.updateStatus?.state !== 'updating' || !isGuarded(service)) continue;
        if (stopCause(store, after, new Map()) !== 'update') continue;
        ledger.count('check.safeUpdate');
        const state = readState(store, atMs);
        if (isStoppedEarly(state, service, after))
          ledger.breach(`safe update: ${nameOf(after)} is stopped before its successor has proved itself`, {
            plannedInOutage: ledger.wasPlannedInOutage(after),
            anonymousStopsFirst:
              keepsAnonymous(ledger, after) &&
              triedBeside(state, service, after).every(
                ({ id }) => ledger.records.get(id)?.main === undefined,
              ),
          });
      }
    },
  };
}
