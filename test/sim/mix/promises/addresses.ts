/** No two tasks run with one lasting address, and the tasks of a project's slot have one host name. */
import { describeRun, type Ledger, type PromiseCheck, type Run, slotOf, type TaskRecord } from '../ledger.ts';

function dynamicAddresses({ record: { task } }: Run): string[] {
  if (task.spec.networks.some((one) => (one.ipv4Address ?? one.ipv6Address) !== undefined)) return [];
  return task.networks.map(({ address }) => address).filter((address) => address !== '');
}

export function replicaIdentities(ledger: Ledger): PromiseCheck {
  const lastOfSlot = new Map<string, TaskRecord>();
  return {
    started(run) {
      const { task } = run.record;
      if (ledger.hasLostEntries) return;
      const key = `${task.serviceId} ${slotOf(run.record)}`;
      const service = ledger.store?.get('service', task.serviceId);
      const last = lastOfSlot.get(key)?.task;
      if (task.hostname !== undefined && task.hostname !== (last?.hostname ?? task.hostname))
        ledger.breach(`names: ${describeRun(run)} has a new host name`, {
          // The slot returns to the name of the last task that is known to have run.
          startUnreported:
            last?.status.container === undefined && task.hostname === service?.formerHostnames?.[task.slot],
        });
      lastOfSlot.set(key, run.record);
      const own = dynamicAddresses(run).filter((one) =>
        service?.lastingAddresses?.some(({ address }) => address === one),
      );
      if (own.length === 0) return;
      ledger.count('check.lastingAddress');
      for (const other of ledger.runs()) {
        // The managers free the addresses of a task that they have given up.
        if (other.record === run.record || other.record.isGivenUp || run.record.isGivenUp) continue;
        if (dynamicAddresses(other).some((one) => own.includes(one)))
          ledger.breach(`names: ${describeRun(run)} starts with the address of ${describeRun(other)}`);
      }
    },
  };
}
