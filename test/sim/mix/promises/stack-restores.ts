/** A stack stands still while its data is replaced, and no task of the replaced revision is left afterwards. */
import { STACK_LABEL, type Task } from '../../../../src/model/objects.ts';
import { hasEnded, holdsPlace } from '../../../../src/model/task-state.ts';
import { isWanted } from '../../model/state.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';

export function stackRestores(ledger: Ledger): PromiseCheck {
  return {
    committed(store, changes) {
      for (const { id, stack, phase, whole } of store.all('volumeOperation')) {
        const hasReturned = whole?.revisionId && phase === 'done' && changes.some((one) => one.id === id);
        if (whole === undefined || (phase !== 'switching' && !hasReturned)) continue;
        const isWrong = (task: Task): boolean =>
          holdsPlace(task) ||
          (phase === 'done' && task.specVersion !== store.get('service', task.serviceId)?.specVersion);
        const wrong = store
          .all('task')
          .filter((task) => task.serviceAnnotations.labels[STACK_LABEL] === stack)
          .find((task) => isWanted(task) && !hasEnded(task) && isWrong(task));
        if (wrong !== undefined)
          ledger.world.violation(`restore: task ${wrong.id} may run on the wrong data`);
        if (hasReturned) ledger.count('check.stackRestored');
      }
    },
  };
}
