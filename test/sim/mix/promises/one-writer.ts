/**
 * One writer, checked whenever a container starts:
 * - A fenced task never runs beside another task of its slot.
 * - Nor does a task with stable identity, unless the other's node was lost and no volume binds the slot.
 * - The per-slot volume of such a task has one such writer, whatever their services are, unless one of them shares.
 */
import { containersOf } from '../../../../src/model/pod.ts';
import { namedVolumes } from '../../world/runtime.ts';
import { describeRun, type Ledger, type PromiseCheck, type Run, slotOf, type TaskRecord } from '../ledger.ts';
import { SLOT_PATH } from '../service-settings.ts';

const isFenced = ({ task }: TaskRecord): boolean => task.spec.whenCutOff === 'stop';
const hasIdentity = ({ specs }: TaskRecord): boolean => specs.every(({ identity }) => identity !== undefined);

function isBoundByVolume({ task, specs }: TaskRecord): boolean {
  const mounts = containersOf(task.spec).flatMap((one) => one.mounts);
  const isRequired = [task.spec, ...specs.map((one) => one.task)].every(
    ({ placement }) => placement.volumeAffinity === 'required',
  );
  return mounts.some(
    ({ target, volume }) => target === SLOT_PATH || (isRequired && volume?.scope !== 'task'),
  );
}

function isExclusive(record: TaskRecord): boolean {
  return isFenced(record) || (hasIdentity(record) && (!record.wasLost || isBoundByVolume(record)));
}

/** The per-slot volumes that it writes. Local ones of the same name on two machines are two volumes. */
function slotVolumes({ container, machine, record }: Run): string[] {
  if (record.task.spec.shares !== undefined) return [];
  // All tasks of a global service have ordinal 0.
  const isGlobal = record.specs[0].mode.kind.startsWith('global');
  return namedVolumes(container)
    .filter(({ source, target }) => target === SLOT_PATH && !(isGlobal && source.endsWith('-0')))
    .map(({ source }) =>
      machine.engine.volumes.get(source)?.isLocal ? `${source} of ${machine.nodeId}` : source,
    );
}

export function oneWriter(ledger: Ledger): PromiseCheck {
  const { violation } = ledger.world;
  /** The last task of each slot and volume. */
  const holders = new Map<string, TaskRecord>();
  const take = (key: string, record: TaskRecord, occasion: string): void => {
    const last = holders.get(key) ?? record;
    if (last !== record) ledger.count(last.wasLost ? `${occasion}AfterLoss` : occasion);
    holders.set(key, record);
  };
  return {
    started(run) {
      const { record } = run;
      const volumes = isExclusive(record) ? slotVolumes(run) : [];
      if (isExclusive(record))
        take(slotOf(record), record, isFenced(record) ? 'check.fencedSlot' : 'check.identitySlot');
      for (const volume of volumes) take(volume, record, 'check.slotVolume');
      for (const other of ledger.runs()) {
        if (other.record === record) continue;
        const { state, error } = other.record.task.status;
        const verb = record.task.movedFrom === undefined ? 'starts' : 'is rebalanced to start';
        const both = `${describeRun(run)} ${verb} beside ${describeRun(other)}, recorded as ${state} ${error}`;
        const areExclusive = isExclusive(record) && isExclusive(other.record);
        const shared = slotVolumes(other).find((volume) => volumes.includes(volume));
        if (slotOf(other.record) !== slotOf(record)) {
          if (areExclusive && shared !== undefined) violation(`one writer, volume: ${both} on ${shared}`);
        } else if (isFenced(record) || isFenced(other.record)) violation(`one writer, fence: ${both}`);
        else if (areExclusive) violation(`one writer, identity: ${both}`);
      }
    },
  };
}
