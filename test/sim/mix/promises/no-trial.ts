/** Going back to the previous version is no canary trial, if all replicas were ready with it. */
import { isDeepStrictEqual } from 'node:util';
import type { Store } from '../../../../src/manager/state/store.ts';
import type { Service } from '../../../../src/model/objects.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';
import { readyRuns } from './settled.ts';

const versionOf = ({ spec }: Service): unknown => [spec.task, spec.endpoint, spec.routes, spec.identity];
const programOf = ({ spec }: Service): unknown => spec.task.container.env;

export function noTrial(ledger: Ledger): PromiseCheck {
  /** By service, if it was good. */
  const previous = new Map<string, unknown>();
  /** By service, the programs that it has had, oldest first. */
  const programs = new Map<string, unknown[]>();
  const isGood = (store: Store, { id, spec, updateStatus }: Service): boolean => {
    const ready = readyRuns(ledger, store).filter(
      ({ record: { task } }) => task.serviceId === id && isDeepStrictEqual(task.spec, spec.task),
    );
    return (
      (updateStatus?.state ?? 'completed').endsWith('completed') &&
      spec.mode.kind === 'replicated' &&
      ready.length >= Math.max(1, spec.mode.replicas)
    );
  };
  return {
    committed(store, changes) {
      for (const { table, id, before, after } of changes) {
        if (table !== 'service' || !before || !after) continue;
        if (isDeepStrictEqual(versionOf(before), versionOf(after))) continue;
        const earlier = programs.getOrInsert(id, []);
        // The service went back from that version, perhaps because it was bad.
        const leftBehindByReturn = earlier
          .slice(0, -1)
          .some((one) => isDeepStrictEqual(one, programOf(before)));
        earlier.push(programOf(before));
        if (after.spec.canary !== undefined && isDeepStrictEqual(previous.get(id), versionOf(after))) {
          ledger.count('check.return');
          if (after.canaryStatus?.state === 'starting')
            ledger.breach(`no trial: ${after.spec.name} returns to its last good version with canaries`, {
              leftBehindByReturn,
              lostEntries: ledger.hasLostEntries,
            });
        }
        previous.set(id, isGood(store, before) ? versionOf(before) : null);
      }
    },
  };
}
