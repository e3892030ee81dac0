/** A `required` local volume that has had data starts empty only after the operator has abandoned or removed it. */
import { isDeepStrictEqual } from 'node:util';
import { managedVolumesNamed } from '../../../../src/manager/state/managed-volumes.ts';
import { volumeIndex } from '../../../../src/manager/state/volume-index.ts';
import type { Change } from '../../../../src/manager/state/actions.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import type { VolumeLocation } from '../../../../src/model/objects.ts';
import { localVolumes, volumeName } from '../../../../src/model/placement/local-volumes.ts';
import { parseAnonymous } from '../../../../src/model/stack/project.ts';
import type { VolumeOperation } from '../../../../src/model/volumes/objects.ts';
import { meetsConstraints } from '../../model/rules.ts';
import { ANONYMOUS_PATH, namedVolumes } from '../../world/runtime.ts';
import { isWanted } from '../../model/state.ts';
import { describeRun, type Ledger, type PromiseCheck, type Run, slotOf, type TaskRecord } from '../ledger.ts';
import { SLOT_PATH } from '../service-settings.ts';
import { endedOperations } from './data.ts';
import type { Conditions } from '../../exemptions.ts';
import type { Machine } from '../../world/manager-host.ts';

/** The last writer of a slot's data. */
interface Written {
  readonly source: string;
  readonly run: Run;
  /** The exemption that has applied to this data since. */
  lapse?: string;
  /** The anonymous volume from which a constraint has sent the slot here, until that change has succeeded. */
  origin?: Written | undefined;
  /** The state has shown this writer as running, or one of its direct predecessors on the same data. */
  isReported?: boolean;
  /** The slot's tasks that were running on other machines when this writer started. */
  readonly besides?: readonly string[];
  /** Of an origin: the slot need not return to it. */
  mayBeLeft?: true;
}

/** The circumstances in which a task got its node. */
interface Placement {
  readonly index: number;
  /** The engines of the nodes that its constraints excluded. */
  readonly excluded: ReadonlySet<string | undefined>;
  /** The volumes of its node on which no task was known to have run. */
  readonly unused: readonly string[];
}

/**
 * In slot 0 (a global task, a job's first) the template is the node's id, which gives no affinity. A change
 * of the affinity applies to existing tasks too.
 */
function isRequired({ task, specs }: TaskRecord, isPerSlot: boolean): boolean {
  if (isPerSlot && task.slot === 0) return false;
  return [task.spec, ...specs.map((one) => one.task)].every(({ placement: { volumeAffinity } }) =>
    volumeAffinity === undefined ? isPerSlot : volumeAffinity === 'required',
  );
}

/**
 * Whether a person's restore or failover warned that it leaves this anonymous volume behind. The warning is
 * what is promised. An unreported volume has only its service's name.
 */
function isAnnounced({ cause, notes }: VolumeOperation, source: string, { record, machine }: Run): boolean {
  const unreported = `the anonymous volumes of ${record.task.serviceAnnotations.name} on node ${machine.name} `;
  return (
    cause === 'user' &&
    parseAnonymous(source) !== null &&
    notes.some(
      (note) =>
        /starts? empty/.test(note) && (note.startsWith(`volume ${source},`) || note.startsWith(unreported)),
    )
  );
}

/** For a task that already waits on the node, `volume abandon` resets the record instead of retiring it. */
function isGivenUp(before: VolumeLocation, after: VolumeLocation | null): boolean {
  if (after === null || after.abandoned) return true;
  return after.unused === true && before.unused !== true && after.nodeId === before.nodeId;
}

function mountOf({ container, machine }: Run, source: string): string {
  return `${container.taskId} ${machine.engineId} ${source}`;
}

function hasDataOf({ machine }: Run, { source, run }: Written): boolean {
  return machine.engine.volumes.get(source)?.writers.has(run.container.taskId) === true;
}

/** Whether the change that moved the run's slot has succeeded. Near the limit, either result is right. */
function moveSuccess(store: Store, { container }: Run, atMs: number): 'no' | 'perhaps' | 'yes' {
  const task = store.get('task', container.taskId);
  if (task === undefined || !['running', 'complete'].includes(task.status.state)) return 'no';
  const { updateStatus: update, spec } = store.get('service', task.serviceId) ?? {};
  const atomic = store.get('stack', spec?.labels['com.docker.stack.namespace'] ?? '')?.atomic;
  if (atomic !== undefined && atomic.state !== 'succeeded') return 'no';
  const minutes = (atMs - task.meta.updatedAt) / 60_000;
  if (update !== undefined && !update.state.endsWith('completed') && minutes < 9) return 'no';
  const isUp =
    task.status.state === 'running' && task.status.healthy !== false && task.desiredState === 'running';
  const hasPassed = update?.state === 'completed' && update.startedAt === task.update?.startedAt;
  return isUp && (hasPassed || minutes > 11) ? 'yes' : 'perhaps';
}

export function neverEmpty(ledger: Ledger): PromiseCheck {
  const written = new Map<string, Written>();
  const placements = new Map<string, Placement>();
  /** By slot, its last run if that had no anonymous volume, and whether such a run was reported as working. */
  const unmounted = new Map<string, { run: Run; hasWorked?: boolean | undefined }>();
  /** By volume, the last entry that gave up a record of it after the operator had asked for that. */
  const abandonedAt = new Map<string, number>();
  /** The tasks that have mounted each volume, as {@link mountOf} names them. */
  const mounted = new Set<string>();

  function lapse(machine: Machine, volume: string, exemption: string): void {
    for (const one of written.values())
      if (one.run.machine.engineId === machine.engineId && one.source === volume) one.lapse ??= exemption;
  }

  /** `volume accept --node` sets aside the namesakes of which the recovered state has no record. */
  function chooseOwner(store: Store, { volumes, fromNode }: VolumeOperation): void {
    for (const { name } of volumes) {
      const known = [...managedVolumesNamed(store, name), ...store.derived(volumeIndex).records(name)];
      const owners = [fromNode, ...known.map(({ nodeId }) => nodeId)].map(
        (id) => ledger.machineOf(id)?.engineId,
      );
      for (const machine of ledger.machines)
        if (!owners.includes(machine.engineId)) lapse(machine, name, 'otherOwnerChosen');
    }
  }

  /** A restore or failover goes back in time. From then on, its data stands for the last writer's. */
  function follow(operation: VolumeOperation): void {
    const { kind, phase, volumes, fromNode, toNode, isInPlace } = operation;
    const [from, machine] = [ledger.machineOf(fromNode), ledger.machineOf(toNode)];
    if (phase !== 'done' || !machine || !['move', 'restore', 'failover'].includes(kind)) return;
    for (const [key, one] of written) {
      const { source, run } = one;
      if (run.machine.engineId !== from?.engineId || one.lapse !== undefined) continue;
      if (volumes.some(({ name }) => name === source)) {
        written.set(key, { ...one, run: { ...run, machine } });
        if (kind !== 'move' && !isInPlace)
          machine.engine.volumes.get(source)?.writers.add(run.container.taskId);
      } else if (kind !== 'move' && isAnnounced(operation, source, run)) one.lapse = 'anonymousLeftBehind';
    }
  }

  function note(store: Store, { table, id, before, after }: Change): void {
    if (table === 'task' && after?.nodeId && before?.nodeId !== after.nodeId) {
      // A machine goes by its latest node, or by the earlier ones if that was removed.
      const nodes = store
        .all('node')
        .filter((node) => (store.get('node', ledger.machineOf(node.id)?.nodeId ?? '') ?? node) === node);
      const unsuitable = nodes.filter((node) => !meetsConstraints(after.spec, node));
      const excluded = new Set(unsuitable.map((node) => ledger.machineOf(node.id)?.engineId));
      const unused = store.all('volume').filter((one) => one.unused && one.nodeId === after.nodeId);
      placements.set(id, { index: store.index, excluded, unused: unused.map(volumeName) });
    } else if (table === 'volume' && before && isGivenUp(before, after)) {
      const name = volumeName(before);
      // One entry may give up several records of a name.
      if (abandonedAt.get(name) !== store.index && ledger.abandoned.consume(name))
        abandonedAt.set(name, store.index);
    } else if (table === 'kubernetesObject' && after?.json.includes('"whenDeleted":"Delete"')) {
      for (const ordinal of [0, 1, 2, 3]) ledger.deletedClaims.add(`${after.stack}_data-db-${ordinal}`);
    } else if (table === 'kubernetesObject' && before?.deletedAt !== undefined && after === null) {
      const name = `${before.stack}_${before.name}`;
      if (ledger.deletedClaims.has(name)) abandonedAt.set(name, store.index);
    } else if (table === 'volumeOperation' && after?.isInPlace) {
      if (after.phase === 'done' && before?.phase !== 'done') chooseOwner(store, after);
    }
  }

  /** Whether `next` mounts a named volume that `last` did not, and finds its service's data in it. */
  function returnsToNamed(last: Run, next: Run): boolean {
    const isOfService = (taskId: string): boolean =>
      ledger.records.get(taskId)?.task.serviceId === next.record.task.serviceId;
    return namedVolumes(next.container)
      .filter(({ source }) => !namedVolumes(last.container).some((one) => one.source === source))
      .map(({ source }) => next.machine.engine.volumes.get(source))
      .some((volume) => volume?.isLocal === true && [...volume.writers].some(isOfService));
  }

  function wasSentFrom(next: Run, last: Run): boolean {
    return placements.get(next.container.taskId)?.excluded.has(last.machine.engineId) === true;
  }

  /**
   * Whether `next` was told to stop while it started, and its successor `last` was quicker on another
   * machine.
   */
  function isOvertaken(next: Run, last: Run): boolean {
    const placedAt = ({ container }: Run): number => placements.get(container.taskId)?.index ?? 0;
    const isStopping = ledger.store?.get('task', next.container.taskId)?.desiredState === 'shutdown';
    return isStopping && next.machine !== last.machine && placedAt(next) < placedAt(last);
  }

  /** The `origin` of what `next` is about to write. */
  function originAfter(last: Written, next: Run): Written | undefined {
    const origin = last.origin ?? last;
    return !hasDataOf(next, origin) && (last.origin || wasSentFrom(next, last.run)) ? origin : undefined;
  }

  function settleMove(store: Store, one: Written, atMs: number): void {
    const { origin, run } = one;
    if (origin === undefined) return;
    const success = moveSuccess(store, run, atMs);
    if (success === 'yes') delete one.origin;
    const { task } = origin.run.record;
    const home = store.get('node', task.nodeId);
    const isSentByUpdate =
      home !== undefined &&
      meetsConstraints(task.spec, home) &&
      !meetsConstraints(run.record.task.spec, home);
    if (success !== 'no' || !isSentByUpdate || !origin.isReported) origin.mayBeLeft = true;
  }

  /** The data that `next` must find: the last writer's, unless the move that led there was undone. */
  function expectedBy(last: Written, next: Run): Written {
    const { origin } = last;
    if (!origin || origin.mayBeLeft || wasSentFrom(next, origin.run)) return last;
    return hasDataOf(origin.run, origin) ? origin : last;
  }

  function exemptionsOf(
    { source, run: last, lapse: earlier, origin, isReported, besides = [] }: Written,
    next: Run,
    isAnonymous: boolean,
  ): Conditions {
    // A recovered cluster may place the same task again. Its first run is from before the recovery.
    const isPlacedAgain = last.container.taskId === next.container.taskId && last.machine !== next.machine;
    const writtenAt = isPlacedAgain ? 0 : (placements.get(last.container.taskId)?.index ?? 0);
    const { index, unused = [] } = placements.get(next.container.taskId) ?? {};
    const { engineId } = next.machine;
    const without = unmounted.get(slotOf(next.record));
    // A node that has not learnt that its volume was abandoned may restart a task on it in place.
    const isUninformedRestart = mounted.has(mountOf(next, source)) && next.container.wasToldToStop !== true;
    const sinceIndex = isUninformedRestart && isOvertaken(next, last) ? (index ?? writtenAt) : writtenAt;
    return {
      ...(earlier !== undefined && { [earlier]: true }),
      volumeAbandoned: (abandonedAt.get(parseAnonymous(source)?.prefix ?? source) ?? -1) >= sinceIndex,
      volumeForgotten: ledger.hasLostTrackOf(source),
      // The managers could not tell the pruned volume from one that was never created.
      prunedBeforeReport: !isReported && unused.includes(source) && next.machine.engine.pruned.has(source),
      // Only its node tells of an anonymous volume, and a constraint or an abandoned volume overrides it.
      ...(isAnonymous && {
        anonymousNeverReported: last.record.isGivenUp === true && !isReported,
        anonymousLateOnRemovedNode: ledger.store?.get('node', next.record.task.nodeId) === undefined,
        anonymousLateAfterStop: isOvertaken(next, last),
        anonymousPruned: last.machine.engine.pruned.has(source),
        anonymousBesideAbandoned: namedVolumes(next.container).some((one) =>
          ledger.abandoned.has(one.source),
        ),
        anonymousOnExcludedNode:
          wasSentFrom(next, last) &&
          (!isReported ||
            !isDeepStrictEqual(next.record.task.spec.placement, last.record.task.spec.placement)),
        anonymousApartFromNamed: engineId !== last.machine.engineId && returnsToNamed(last, next),
        // A canary and its original each get new volumes, if both have their nodes before either has started.
        anonymousPlacedTogether:
          (index === writtenAt || ((index ?? Infinity) < writtenAt && !mounted.has(mountOf(next, source)))) &&
          next.record.specs.some(({ canary }) => canary !== undefined),
        // A canary and its original have volumes on two nodes, and the slot goes on with those of either.
        anonymousOfOtherVersion:
          next.record.specs.some(({ canary }) => canary !== undefined) &&
          besides.some((id) => next.machine.engine.volumes.get(source)?.writers.has(id)),
        anonymousMoveUnsettled:
          origin !== undefined && (hasDataOf(next, origin) || wasSentFrom(next, origin.run)),
        // No task waits for a volume that its slot had stopped mounting.
        anonymousUnmountedAndLost: last.record.isGivenUp === true && without !== undefined,
        // A spec without the volume may run anywhere. Once it works, nothing draws the slot back to the data.
        anonymousSlotHasMoved:
          engineId !== last.machine.engineId &&
          without !== undefined &&
          (engineId === without.run.machine.engineId || without.hasWorked === true),
      }),
    };
  }

  return {
    // Replicas may have volumes of one name. The recovered state may manage that name, and yet be older than
    // a slot.
    rewound(store) {
      for (const one of written.values()) {
        const own = localVolumes(one.run.record.task).find(({ name }) => name === one.source);
        const isRecorded = store
          .all('volume')
          .some(({ id }) => id === own?.id || id === `removed/${own?.id}`);
        if (
          own?.isPerSlot === false &&
          !isRecorded &&
          one.run.record.specs[0].mode.kind.startsWith('replicated')
        )
          one.lapse ??= 'slotNewerThanState';
      }
    },
    committed(store, changes, atMs) {
      for (const change of changes) note(store, change);
      endedOperations(changes).forEach(follow);
      for (const one of unmounted.values())
        one.hasWorked ||= ['running', 'complete'].includes(one.run.record.task.status.state);
      for (const one of written.values()) {
        one.isReported ||= store.get('task', one.run.container.taskId)?.status.state === 'running';
        settleMove(store, one, atMs);
      }
    },
    removed: (machine, volume) => lapse(machine, volume, 'volumeRemoved'),
    wiped: (machine, volume) => lapse(machine, volume, 'volumeWiped'),
    started(run) {
      for (const { source, target, readOnly } of namedVolumes(run.container)) {
        const volume = run.machine.engine.volumes.get(source);
        if (volume?.isLocal !== true || volume.isOutdated === true) continue;
        const key = target === SLOT_PATH ? source : `${source} of ${slotOf(run.record)}`;
        // `up -V` gives up the slot's earlier anonymous volumes.
        for (const [other, one] of target === ANONYMOUS_PATH ? written : [])
          if (one.source !== source && one.source.startsWith(`${parseAnonymous(source)?.prefix}-`))
            written.delete(other);
        const last = written.get(key);
        if (!isRequired(run.record, target === SLOT_PATH)) {
          written.delete(key);
          continue;
        }
        const isAnonymous = target === ANONYMOUS_PATH;
        const isLate = isAnonymous && last !== undefined && isOvertaken(run, last.run);
        if (!readOnly && !isLate)
          written.set(key, {
            source,
            run,
            besides: ledger
              .runs()
              .filter((one) => one.machine !== run.machine && slotOf(one.record) === slotOf(run.record))
              .filter(
                ({ record: { task } }) => isWanted(task) && task.specVersion !== run.record.task.specVersion,
              )
              .map(({ container }) => container.taskId),
            // A slot that has worked without the volume has no earlier place to return to.
            origin:
              last && !unmounted.get(slotOf(run.record))?.hasWorked ? originAfter(last, run) : undefined,
            isReported:
              last?.isReported === true && hasDataOf(run, last) && !unmounted.has(slotOf(run.record)),
          });
        if (last === undefined) continue;
        const expected = isAnonymous ? expectedBy(last, run) : last;
        if (expected !== last) ledger.count('check.anonymousReturn');
        const { machine, container } = expected.run;
        const writer = describeRun(expected.run);
        if (machine !== run.machine && machine.engineId === run.machine.engineId)
          ledger.count('check.rejoinedVolume');
        if (volume.writers.has(container.taskId))
          ledger.count(isAnonymous ? 'check.anonymousKept' : 'check.volumeKept');
        else
          ledger.breach(
            `never empty: ${describeRun(run)} starts on ${source} without what ${writer} wrote`,
            exemptionsOf(expected, run, isAnonymous),
          );
      }
      for (const { source } of namedVolumes(run.container)) mounted.add(mountOf(run, source));
      if (namedVolumes(run.container).some(({ target }) => target === ANONYMOUS_PATH))
        unmounted.delete(slotOf(run.record));
      else unmounted.set(slotOf(run.record), { ...unmounted.get(slotOf(run.record)), run });
    },
  };
}
