/**
 * One writer, checked whenever a container starts:
 * - A fenced task never runs beside another task of its slot, except an unfenced one that was orphaned or whose node was removed.
 * - Nor does a task with stable identity, unless the other's node was lost and no volume binds the slot.
 * - The per-slot volume of such a task has one such writer, whatever their services are, unless one of them shares.
 */
import { containersOf } from '../../../../src/model/pod.ts';
import { ANONYMOUS_PATH, namedVolumes } from '../../world/runtime.ts';
import { describeRun, type Ledger, type PromiseCheck, type Run, slotOf, type TaskRecord } from '../ledger.ts';
import { SLOT_PATH } from '../service-settings.ts';

const isFenced = ({ task }: TaskRecord): boolean => task.spec.whenCutOff === 'stop';
const hasIdentity = ({ specs }: TaskRecord): boolean => specs.every(({ identity }) => identity !== undefined);

const isExclusive = (record: TaskRecord): boolean => isFenced(record) || hasIdentity(record);

/** The volumes for which a slot waits without limit. */
function bindingVolumes({ task, specs }: TaskRecord): string[] {
  const affinities = [task.spec, ...specs.map((one) => one.task)].map(
    ({ placement }) => placement.volumeAffinity,
  );
  return containersOf(task.spec)
    .flatMap(({ mounts }) => mounts)
    .filter(({ target }) => target !== ANONYMOUS_PATH)
    .filter(({ target, volume, readOnly }) =>
      target === SLOT_PATH
        ? volume !== undefined || !affinities.includes('preferred')
        : volume === undefined && !readOnly && affinities.every((one) => one === 'required'),
    )
    .map(({ source }) => `${source} ${task.firstOrdinal}`);
}

/** The setting that forbids `next` to start while `old` of the same slot runs. */
function slotRule(old: TaskRecord, next: TaskRecord): 'fence' | 'identity' | null {
  // A lost node may still start the task that it had been given.
  const pair = [old, next];
  if (pair.some(isFenced) && pair.every((one) => isFenced(one) || one.isGivenUp !== true)) return 'fence';
  const isBound = bindingVolumes(old).some((volume) => bindingVolumes(next).includes(volume));
  return pair.every((one) => hasIdentity(one) && (!one.wasLost || isBound)) ? 'identity' : null;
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
  /** The operator vouched that its machine is off. */
  const isReleased = ({ record }: Run): boolean =>
    record.wasLost &&
    !isFenced(record) &&
    (record.isVouchedFor ??
      ledger
        .runs()
        .some(
          (one) =>
            one.record === record &&
            namedVolumes(one.container).some(({ source }) => ledger.abandoned.has(source)),
        ));
  /**
   * A recovery lost `old`, and with it the reason to wait: the setting that made the slot exclusive or, where no fence
   * ends the task, its node. `node rm` then vouches that the machine is off.
   */
  const isUnknowable = (old: Run, next: TaskRecord): boolean =>
    ledger.hasLostEntries &&
    ledger.store?.get('task', old.container.taskId)?.nodeId !== old.machine.nodeId &&
    (!isExclusive(next) ||
      (!isFenced(old.record) && ledger.store?.get('node', old.machine.nodeId) === undefined));
  return {
    outlastsLoss: true,
    started(run) {
      const { record } = run;
      if (ledger.hasLostEntries && isExclusive(record)) ledger.count('check.startAfterRecovery');
      const volumes = isExclusive(record) ? slotVolumes(run) : [];
      if (isExclusive(record))
        take(slotOf(record), record, isFenced(record) ? 'check.fencedSlot' : 'check.identitySlot');
      for (const volume of volumes) take(volume, record, 'check.slotVolume');
      for (const other of ledger.runs()) {
        // A recovered cluster could place one task a second time.
        const isSame = other.record === record && other.machine === run.machine;
        if (isSame || isReleased(other) || isReleased(run) || isUnknowable(other, record)) continue;
        const { state, error } = other.record.task.status;
        const verb = record.task.movedFrom === undefined ? 'starts' : 'is rebalanced to start';
        const both = `${describeRun(run)} ${verb} beside ${describeRun(other)}, recorded as ${state} ${error}`;
        const rule = slotOf(other.record) === slotOf(record) ? slotRule(other.record, record) : null;
        const shared = slotVolumes(other).find((volume) => volumes.includes(volume));
        if (rule !== null) violation(`one writer, ${rule}: ${both}`);
        else if (shared !== undefined && isExclusive(other.record))
          violation(`one writer, volume ${shared}: ${both}`);
      }
    },
  };
}
