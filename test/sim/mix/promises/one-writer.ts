/**
 * One writer, checked whenever a container starts:
 * - A fenced task never runs beside another task of its slot, except an unfenced one that was orphaned or
 *   whose node was removed.
 * - Nor does a task with stable identity, unless the other's node was lost and no volume binds the slot.
 * - The per-slot volume of such a task has one such writer, whatever their services are, unless one of them shares.
 * - Two tasks of the same slot never write one local volume, unless their service asks for an overlap.
 * - A task never writes a volume beside a task of a service that was renamed or removed before it was let start.
 * - A fenced task starts under a lease that any recovery outwaits: 30 of the longest period that was set.
 */
import { containersOf } from '../../../../src/model/pod.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import type { Conditions } from '../../exemptions.ts';
import { mountsOf } from '../../model/homes.ts';
import { startsFirst } from '../../model/stops.ts';
import { ANONYMOUS_PATH, namedVolumes, writes } from '../../world/runtime.ts';
import { describeRun, type Ledger, type PromiseCheck, type Run, slotOf, type TaskRecord } from '../ledger.ts';
import { Departures, otherName } from '../renames.ts';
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

/** The per-slot volumes that it writes. Local ones of the same name on two machines are two volumes. */
function slotVolumes({ container, machine }: Run): string[] {
  return namedVolumes(container)
    .filter(({ target }) => target === SLOT_PATH)
    .map(({ source }) =>
      machine.engine.volumes.get(source)?.isLocal ? `${source} of ${machine.nodeId}` : source,
    );
}

function writtenLocalVolumes({ container, machine }: Run): string[] {
  return namedVolumes(container).flatMap(({ source, readOnly }) =>
    !readOnly && machine.engine.volumes.get(source)?.isLocal ? source : [],
  );
}

/** Local volumes of the same name on two machines are two volumes. */
function writtenVolumes({ container, machine }: Run): Map<string, { readonly isLocal: boolean }> {
  return new Map(
    namedVolumes(container)
      .filter(({ readOnly }) => !readOnly)
      .map(({ source }) => {
        const isLocal = machine.engine.volumes.get(source)?.isLocal === true;
        return [isLocal ? `${source} of ${machine.name}` : source, { isLocal }];
      }),
  );
}

function isRenamed(old: TaskRecord, next: TaskRecord): boolean {
  return old.specs[0].name !== next.specs[0].name && otherName(old.specs[0].name) === next.specs[0].name;
}

function asksForOverlap(spec: ServiceSpec): boolean {
  if (spec.canary !== undefined || spec.job?.overlap === true) return true;
  return [spec.update, spec.rollback].some((update) => startsFirst({ spec: { ...spec, update } }));
}

/** The rules that forbid the two tasks to run at once, each with its own exemptions. */
function brokenRules(old: Run, next: Run): Map<string, Conditions> {
  const rules = new Map<string, Conditions>();
  const pair = [old.record, next.record];
  const isOneSlot = slotOf(old.record) === slotOf(next.record);
  // Either task may be the lost one, because a lost node may still start the task that it had been given.
  if (isOneSlot && pair.some(isFenced))
    rules.set('fence', { unfencedTaskGivenUp: pair.some((one) => !isFenced(one) && one.isGivenUp === true) });
  if (isOneSlot && pair.every(hasIdentity)) {
    const isBound = bindingVolumes(old.record).some((one) => bindingVolumes(next.record).includes(one));
    rules.set('identity', { identityOnLostNode: !isBound && pair.some(({ wasLost }) => wasLost) });
  }
  const shared = slotVolumes(old).filter((one) => pair.every(isExclusive) && slotVolumes(next).includes(one));
  for (const volume of shared)
    rules.set(`volume ${volume}`, {
      writerShares: pair.some(({ task }) => task.spec.shares !== undefined),
      // All tasks of a global service have ordinal 0.
      globalOrdinal:
        /-0( |$)/.test(volume) && pair.some(({ specs }) => specs[0].mode.kind.startsWith('global')),
    });
  if (isOneSlot && old.machine === next.machine)
    for (const volume of writtenLocalVolumes(old).filter((one) => writes(next.container, one)))
      rules.set(`ordinary volume ${volume}`, {
        overlapAsked: pair.some(({ specs }) => specs.some(asksForOverlap)),
      });
  return rules;
}

/** The rules that forbid `heir` to run beside `former`, whose service has left. */
function handoverRules(former: Run, heir: Run): [string, Conditions][] {
  const { record } = former;
  const taken = writtenVolumes(heir);
  return [...writtenVolumes(former)]
    .filter(([volume]) => taken.has(volume))
    .map(([volume, { isLocal }]) => [
      `${isRenamed(record, heir.record) ? 'renamed' : 'removed'} writer of ${volume}`,
      {
        unfencedTaskGivenUp: !isFenced(record) && record.isGivenUp === true,
        formerWriterOnLostNode: !isFenced(record) && record.wasLost && !isLocal,
      },
    ]);
}

/** The volumes whose abandonment vouches that the task has stopped. Local ones do only if it writes no other. */
function abandonable({ task }: TaskRecord): ReturnType<typeof mountsOf> {
  const mounts = mountsOf(task);
  const hasShared = mounts.some(({ isLocal, isWritten }) => !isLocal && isWritten);
  return mounts.filter(({ isLocal }) => !(isLocal && hasShared));
}

export function oneWriter(ledger: Ledger): PromiseCheck {
  const departures = new Departures();
  const rulesOf = (old: Run, next: Run): [string, Conditions][] => [
    ...brokenRules(old, next),
    ...(departures.isSuccessor(next.record.task, old.record.task) ? handoverRules(old, next) : []),
    // A node may start a task late, after its service has left.
    ...(departures.isSuccessor(old.record.task, next.record.task) ? handoverRules(next, old) : []),
  ];
  /** The last task that has written each volume. */
  const writers = new Map<string, TaskRecord>();
  /** The last task of each slot and volume. */
  const holders = new Map<string, TaskRecord>();
  const take = (key: string, record: TaskRecord, occasion: string): void => {
    const last = holders.get(key) ?? record;
    if (last !== record) ledger.count(last.wasLost ? `${occasion}AfterLoss` : occasion);
    holders.set(key, record);
  };
  const hasAbandonedVolume = ({ record }: Run): boolean =>
    abandonable(record).some(({ name }) => ledger.abandoned.has(name));
  const exemptionsOf = (old: Run, next: Run): Conditions => {
    const { store, hasLostEntries } = ledger;
    const lost = [old, next].filter(({ record }) => record.wasLost && !isFenced(record));
    const isForgotten =
      hasLostEntries && store?.get('task', old.container.taskId)?.nodeId !== old.machine.nodeId;
    return {
      // With these commands, the operator vouches that the lost machine is off.
      writerFailedOver: lost.some(({ record }) => record.isVouchedFor === true),
      writerAbandoned: lost.some(hasAbandonedVolume),
      // A recovery lost the old task, and also the setting that made the slot exclusive.
      exclusivityForgotten: isForgotten && !isExclusive(next.record),
      // No fence ends the old task, and the recovered cluster does not have its node.
      writersNodeForgotten:
        isForgotten && !isFenced(old.record) && store?.get('node', old.machine.nodeId) === undefined,
    };
  };
  let longestSetMs = 0;
  return {
    rewound: (store) => departures.rewound(store),
    committed(store, changes) {
      departures.committed(store, changes, (index) => ledger.mayBeNewerThanPlan(index));
      for (const { spec } of store.all('cluster')) longestSetMs = Math.max(longestSetMs, spec.heartbeatMs);
    },
    started(run) {
      const { record } = run;
      const leaseMs = Math.floor(run.machine.leaseLeftMs);
      if (isFenced(record) && leaseMs > 30 * longestSetMs)
        ledger.breach(`one writer, lease: ${describeRun(run)} starts with ${leaseMs} ms`);
      if (ledger.hasLostEntries && isExclusive(record)) ledger.count('check.startAfterRecovery');
      const volumes = isExclusive(record) ? slotVolumes(run) : [];
      if (isExclusive(record))
        take(slotOf(record), record, isFenced(record) ? 'check.fencedSlot' : 'check.identitySlot');
      for (const volume of volumes) take(volume, record, 'check.slotVolume');
      for (const volume of isExclusive(record) ? [] : writtenLocalVolumes(run))
        take(`${slotOf(record)} ${volume} ${run.machine.engineId}`, record, 'check.ordinaryVolume');
      for (const volume of writtenVolumes(run).keys()) {
        if (isRenamed(writers.get(volume) ?? record, record)) ledger.count('check.renamedWriter');
        writers.set(volume, record);
      }
      for (const other of ledger.runs()) {
        // A recovered cluster could place one task a second time.
        if (other.record === record && other.machine === run.machine) continue;
        const { state, error } = other.record.task.status;
        const verb = record.task.movedFrom === undefined ? 'starts' : 'is rebalanced to start';
        const both = `${describeRun(run)} ${verb} beside ${describeRun(other)}, recorded as ${state} ${error}`;
        for (const [rule, own] of rulesOf(other, run))
          ledger.breach(`one writer, ${rule}: ${both}`, { ...own, ...exemptionsOf(other, run) });
      }
    },
  };
}
