/**
 * A project's container that a reboot has ended:
 * - With a volume, it starts again only after its node has heard from a leader.
 * - It does not fail for lack of attempts, because a reboot uses none.
 */
import { isOfProject } from '../../../../src/model/stack/project.ts';
import { KEEP_CONTAINER_LABEL } from '../../../../src/model/workload/traits.ts';
import { isWanted, nameOf } from '../../model/state.ts';
import { KILLED_EXIT_CODE, namedVolumes } from '../../world/runtime.ts';
import { describeRun, type Ledger, type PromiseCheck, type TaskRecord } from '../ledger.ts';

/** Whether its node starts it again after a failure, a limited number of times. */
function hasAttempts({ task: { spec }, specs }: TaskRecord): boolean {
  const keepsContainer = specs.every(
    (one) =>
      isOfProject(one) && one.labels[KEEP_CONTAINER_LABEL] !== 'false' && !one.mode.kind.endsWith('job'),
  );
  const { condition, maxAttempts } = spec.restart;
  return keepsContainer && spec.runtime === 'docker' && !spec.pod && condition !== 'none' && maxAttempts > 0;
}

export function reboots(ledger: Ledger): PromiseCheck {
  return {
    started(run) {
      const { container, machine, record } = run;
      if (container.revivedAfter !== 'reboot') return;
      if (hasAttempts(record)) ledger.count('check.reboot.attempts');
      if (namedVolumes(container).length === 0) return;
      ledger.count('check.reboot.volume');
      if (!machine.hasMetLeader)
        ledger.breach(`reboot, volume: ${describeRun(run)} starts again before its node has met a leader`);
    },
    committed(store, changes) {
      for (const { table, id, before, after } of changes) {
        if (table !== 'task' || !before || !isWanted(before) || after?.status.state !== 'failed') continue;
        const record = ledger.records.get(id);
        if (record?.main?.wasInterrupted !== true || !hasAttempts(record)) continue;
        if (after.status.container?.exitCode !== KILLED_EXIT_CODE) continue;
        const { name } = after.serviceAnnotations;
        const specs = store.all('service').map(({ spec }) => spec);
        ledger.breach(`reboot, attempts: ${nameOf(after)} has failed by a reboot: ${after.status.error}`, {
          'reboot.engineFails': ledger.world.draws.runtimeFailure > 0,
          // Any exit of a one-shot is final.
          'reboot.oneShot': specs.some(({ dependsOn }) =>
            dependsOn?.some(({ service, condition }) => service === name && condition === 'completed'),
          ),
        });
      }
    },
  };
}
