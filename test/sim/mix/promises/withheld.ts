/**
 * - A task that waits for an object does not start.
 * - A task is marked as removed only on request or by a taint, and as late only once its time is over.
 *   Other promises allow both stops.
 */
import type { Store } from '../../../../src/manager/state/store.ts';
import type { Task } from '../../../../src/model/objects.ts';
import { TASK_DEADLINE_ERROR } from '../../../support/released-sentences.ts';
import { taintEffects } from '../../model/rules.ts';
import { isJob, isWanted } from '../../model/state.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';

/** Whether it is a Job's pod, on a node whose `no-execute` taint it does not tolerate. */
function isExpelled(store: Store, { nodeId, spec, serviceId }: Task): boolean {
  const node = store.get('node', nodeId);
  const isOfJob = isJob(store.get('service', serviceId)) && 'swarmd.namespace' in spec.container.labels;
  return isOfJob && node !== undefined && taintEffects(spec, node).includes('no-execute');
}

export function withheld(ledger: Ledger): PromiseCheck {
  /** The true time at which each task's deadline began, since a leader's clock may go back. */
  const beganMs = new Map<string, number>();
  return {
    started({ record: { task } }) {
      if (task.spec.waitsFor !== undefined)
        ledger.breach(`withheld: task ${task.id.slice(0, 5)} starts, although it ${task.spec.waitsFor}`);
    },
    committed(store, changes) {
      for (const { table, id, before, after } of changes) {
        if (table !== 'task' || after === null) continue;
        if (after.removedAt !== undefined && before?.removedAt === undefined) {
          ledger.count('check.removedTask');
          const isAsked =
            ledger.removedTasks.has(id) || ledger.removedRuns.has(`${after.serviceId}/${after.jobIteration}`);
          if (!isAsked && !isExpelled(store, after))
            ledger.world.violation(`task rm: task ${id.slice(0, 5)} is removed unasked`);
        }
        // The managers' clocks have whole milliseconds.
        const nowMs = Math.floor(ledger.world.time.nowMs);
        const elapsedMs = after.activeSince === undefined ? 0 : nowMs - beganMs.getOrInsert(id, nowMs);
        if (after.eviction !== TASK_DEADLINE_ERROR || before?.eviction === TASK_DEADLINE_ERROR) continue;
        ledger.count('check.taskDeadline');
        const activeMs = Math.max(elapsedMs, after.meta.updatedAt - (after.activeSince ?? Infinity));
        const record = ledger.records.get(id);
        if (record === undefined) continue;
        if (record.specs.some(({ taskDeadlineMs = Infinity }) => activeMs >= taskDeadlineMs))
          record.missedDeadline = true;
        else
          ledger.world.violation(`deadline: task ${id.slice(0, 5)} is stopped as late after ${activeMs} ms`);
      }
    },
  };
}

export function keptRemovals(store: Store): string[] {
  return store
    .all('task')
    .filter((task) => task.removedAt !== undefined && isWanted(task))
    .map(({ id }) => `task rm: task ${id.slice(0, 5)} was removed, but is still wanted`);
}
