/** When an operation cannot go on, and the one write that ends it. */
import {
  type FormerMachine,
  hasEnded,
  holdsTasks,
  type ManagedVolume,
  type VolumeOperation,
  isRecoveryRestore,
} from '../../../../model/volumes/objects.ts';
import { parseAnonymous } from '../../../../model/stack/project.ts';
import { CHOICE_NOTE } from '../../../../model/status/texts.ts';
import { lossFields } from './content.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import { volumeGroup } from '../../../planning/volumes/group.ts';
import { switchOwner } from '../../../planning/volumes/switch-owner.ts';
import type { Action } from '../../../state/actions.ts';
import { backupsOf, liveVolumes } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { partsOf, unsettledOperations } from '../../../state/stack-operations.ts';
import { mixtureText } from '../../../../model/stack/backups.ts';
import { isHookOwed, recoveryOf } from '../../../state/volume-conditions.ts';
import { isInDoubt, isStale } from '../../../state/volume-holds.ts';
import { displacedTasks, isSuperseded, presentVolume, rejoinedOwner } from './adoption.ts';
import {
  changeVolume,
  MESSAGE_LENGTH_MAX,
  nodeRefusal,
  put,
  remove,
  volumesOf,
  withFailure,
  withNodes,
} from './records.ts';
import { nodeLoss } from '../../../state/join-order.ts';
import { confirmed, possibleRivals } from '../../../state/volume-doubts.ts';
import { compact } from '../../../../base/compact.ts';
import type { Placed } from '../../../../model/volumes/steps.ts';
import { currentHolder } from '../../../state/volume-index.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import { isHome } from '../../../../model/volumes/directories.ts';
import { imported, planSavingChoice, restoredFrom } from './restored.ts';
import { recordsAt } from '../../../state/volume-locations.ts';

const NOTES_MAX = 32;

export function withNotes(operation: VolumeOperation, notes: readonly string[]): VolumeOperation {
  const all = new Set([...operation.notes, ...notes.map((one) => one.slice(0, MESSAGE_LENGTH_MAX))]);
  return { ...operation, notes: [...all].slice(0, NOTES_MAX) };
}

/** @param error '' if it succeeded. */
export function ended(operation: VolumeOperation, error: string, nowMs: number): VolumeOperation {
  return { ...operation, phase: error === '' ? 'done' : 'failed', phaseSince: nowMs, error };
}

export const STALE_TEXT =
  'it was interrupted when the cluster was recovered; "swarmd volume ls" shows where the data is';

/** One in doubt outlasts nodes that are down. It ends only if nobody can answer, or the owner can no longer change. */
function staleObstacle(view: StateView, operation: VolumeOperation): string | null {
  const isOpen = (volume: ManagedVolume): boolean =>
    view.get('node', volume.nodeId) !== undefined || rejoinedOwner(view, volume) === undefined;
  return isInDoubt(view, operation) &&
    view.get('node', operation.toNode) &&
    volumesOf(view, operation).every(isOpen)
    ? null
    : STALE_TEXT;
}

/** Why a part of a stack's operation has failed; null if none has. */
export function partFailure(view: StateView, operation: VolumeOperation): string | null {
  const failed = partsOf(view, operation).find(({ phase }) => phase === 'failed');
  return failed ? `volume ${failed.volumes.map(({ name }) => name).join(', ')}: ${failed.error}` : null;
}

/** Ends a stack's operation and its parts. The stack stays stopped if any data may have been replaced. */
function planStackFailure(
  view: StateView,
  operation: VolumeOperation,
  fault: Fault,
  nowMs: number,
): Action[] {
  const { stack, kind, phase, whole = { parts: [] } } = operation;
  const mayHaveSwitched = phase === 'switching' || (phase === 'holding' && isStale(view, operation));
  const isMixed = mayHaveSwitched && !fault.isUntouched;
  const message = fault.message.slice(0, MESSAGE_LENGTH_MAX);
  const failed = isMixed
    ? ended({ ...operation, whole: { ...whole, isMixed } }, `${message}; ${mixtureText(stack, whole)}`, nowMs)
    : ended(operation, kind === 'restore' ? `${message}; no data was replaced` : message, nowMs);
  const open = partsOf(view, operation).filter((one) => !hasEnded(one) && !isStale(view, one));
  const ofPart = { message: `the ${kind} of its stack has ended`, isCancelled: true };
  return [put('volumeOperation', failed), ...open.flatMap((one) => planFailure(view, one, ofPart, nowMs))];
}

/** Why the operation must fail now; null if it may go on. It is cheap enough for every change of the state. */
export function obstacle(view: StateView, operation: VolumeOperation): string | null {
  const { kind, phase, fromNode, toNode } = operation;
  if (isStale(view, operation)) return staleObstacle(view, operation);
  if (operation.whole !== undefined) return phase === 'switching' ? null : partFailure(view, operation);
  if (operation.volumes.some(({ backupId }) => backupId && !view.get('volumeBackup', backupId)))
    return 'its backup was removed';
  if (phase === 'switching' && view.get('node', toNode) !== undefined) return null;
  const whole = view.get('volumeOperation', operation.partOf ?? '');
  if (operation.partOf !== undefined && (whole === undefined || hasEnded(whole)))
    return `the ${kind} of its stack has ended`;
  const captures = kind === 'backup' || kind === 'copy' || kind === 'move';
  for (const { id, name } of operation.volumes) {
    const volume = view.get('managedVolume', id);
    if (volume?.nodeId !== fromNode || (captures && (volume.removed === true || isSuperseded(view, volume))))
      return `volume ${name} was removed or abandoned`;
    if (kind === 'failover' && rejoinedOwner(view, volume) !== undefined)
      return `node ${volume.hostname} has joined again with volume ${name}`;
  }
  if (kind === 'verify') return null;
  return (captures ? nodeRefusal(view, fromNode) : null) ?? nodeRefusal(view, toNode);
}

/** Whether the destination may have put the data in place. */
export function mayHaveActivated(view: StateView, operation: VolumeOperation): boolean {
  if (operation.epoch === undefined || !holdsTasks(operation)) return false;
  return (
    operation.phase === 'switching' ||
    volumesOf(view, operation).some((one) => one.formerNodes.includes(operation.toNode))
  );
}

export interface Fault {
  readonly message: string;
  readonly isCancelled?: boolean;
  readonly isPauseTooShort?: boolean;
  /** The name of the volume whose files the capture did not find. */
  readonly deletedVolume?: string | undefined;
  /** The destination is known to be as it was. */
  readonly isUntouched?: boolean;
  /** The owner has the data at this later epoch, which a recovered cluster has forgotten. */
  readonly ownerEpoch?: number | undefined;
}

/** For a restore that failed while it read its backup. An older one loses more, so a person chooses it. */
function otherTargetAdvice(view: StateView, { phase, volumes: [first] }: VolumeOperation): string {
  const tried = view.get('volumeBackup', first?.backupId ?? '');
  if (tried === undefined || phase !== 'working') return '';
  const other = backupsOf(view, tried.volumeId).find(
    ({ target, verified }) => target !== tried.target && !verified?.error,
  );
  return other === undefined
    ? ''
    : `; that backup is at ${tried.target}, and a restore with --from ${other.target} reads another`;
}

export function planFailure(
  view: StateView,
  operation: VolumeOperation,
  fault: Fault,
  nowMs: number,
): Action[] {
  if (operation.whole !== undefined) return planStackFailure(view, operation, fault, nowMs);
  const advice =
    fault.isCancelled || operation.partOf !== undefined ? '' : otherTargetAdvice(view, operation);
  const message = (fault.message.slice(0, MESSAGE_LENGTH_MAX - advice.length) || 'unknown error') + advice;
  const isChoice = fault.isCancelled === true && isInDoubt(view, operation);
  // The destination obeys only a later epoch. After a recovery it may have the live data, and must go on refusing.
  const isOvertaken = mayHaveActivated(view, operation) && !fault.isUntouched && !isStale(view, operation);
  const isEarly =
    operation.capture.mode === 'stop' && operation.heldSince === undefined && !fault.isCancelled;
  const isTooBusy = fault.isPauseTooShort && clusterSupports(view, 'backupChecks');
  const facts = {
    ...(isEarly && { isEarly }),
    ...(isTooBusy && { exceededPauseMs: operation.capture.maxPauseMs }),
  };
  const changes = volumesOf(view, operation).flatMap((before) => {
    // Upkeep deletes it once its node is tidy.
    if (operation.isNew === true) return changeVolume(before, { removed: true });
    const { finalBackup, ...unwanted } = before;
    const { backup: _moot, ...failures } = before.failures;
    // People delete a checkout after `down`. Its last backup could never succeed.
    if (finalBackup?.unmounted && fault.deletedVolume === before.name)
      return put('managedVolume', { ...unwanted, failures });
    let volume =
      fault.isCancelled && operation.cause === 'user'
        ? before
        : withFailure(before, operation.kind, message, nowMs, facts);
    if (isOvertaken || isChoice) volume = atEpoch(volume, (operation.epoch ?? volume.epoch) + 1);
    if (fault.isUntouched)
      volume = { ...volume, formerNodes: volume.formerNodes.filter((id) => id !== operation.toNode) };
    if ((fault.ownerEpoch ?? 0) > volume.epoch)
      volume = {
        ...volume,
        epoch: fault.ownerEpoch ?? 0,
        formerNodes: [],
        ...(volume.content && {
          content: {
            ...lossFields(volume),
            hasData: volume.content.hasData,
            createdAt: '',
          },
        }),
      };
    if (isChoice) return put('managedVolume', chosen(view, volume, nowMs, operation.toNode));
    const { recovered, ...staying } = volume;
    // A recovery does not repeat a move that a person has cancelled.
    if (recovered && fault.isCancelled && operation.kind === 'move') return put('managedVolume', staying);
    return changeVolume(before, volume);
  });
  const noted = isChoice ? withNotes(operation, [CHOICE_NOTE]) : operation;
  return [put('volumeOperation', ended(noted, message, nowMs)), ...changes];
}

/** The same data under a later epoch, so its copies stay valid. */
export function atEpoch(volume: ManagedVolume, epoch: number): ManagedVolume {
  return {
    ...volume,
    epoch,
    copies: volume.copies.map((one) => (one.epoch === volume.epoch ? { ...one, epoch } : one)),
  };
}

export function planSuccess(
  view: StateView,
  operation: VolumeOperation,
  nowMs: number,
  placed: readonly Placed[] = [],
): Action[] {
  const done = ended(operation, '', nowMs);
  if (operation.epoch === undefined) {
    const cleared = volumesOf(view, operation).flatMap((volume) => {
      const { [operation.kind]: _past, ...failures } = volume.failures;
      const { isHookGivenUp, ...rest } = volume;
      return isHookGivenUp && operation.kind === 'backup'
        ? put('managedVolume', { ...rest, failures })
        : changeVolume(volume, { failures });
    });
    return [put('volumeOperation', done), ...cleared];
  }
  const isChoice =
    operation.kind !== 'move' &&
    operation.cause === 'user' &&
    !isStale(view, operation) &&
    volumesOf(view, operation).some(({ isUnconfirmed }) => isUnconfirmed);
  const switched = switchOwner(view, operation).map((action) => {
    if (action.kind !== 'update' || action.table !== 'managedVolume') return action;
    const volume = settled(view, operation, action.object, nowMs, placed);
    return { ...action, object: isChoice ? chosen(view, volume, nowMs) : volume };
  });
  const [first] = volumesOf(view, operation);
  const isLeft = operation.fromNode !== operation.toNode && !isRecoveryRestore(operation) && !first?.removed;
  const notes = isLeft ? [...new Set(volumesOf(view, operation).map((one) => leftNote(view, one)))] : [];
  if (isChoice) notes.push(CHOICE_NOTE);
  return [
    put('volumeOperation', withNotes(done, notes)),
    ...switched,
    ...giveUpAnonymous(view, operation),
    ...planSavingChoice(view, operation),
  ];
}

/** Those that stay on a lost node, and cannot be restored, would keep their services pinned there. */
function giveUpAnonymous(view: StateView, { kind, volumes, fromNode, toNode }: VolumeOperation): Action[] {
  if (kind === 'move' || fromNode === toNode) return [];
  const restored = volumes.map(({ name }) => name);
  return volumeGroup(view, restored, fromNode)
    .names.filter((name) => parseAnonymous(name) !== null && !restored.includes(name))
    .flatMap((name) => presentVolume(view, { name, nodeId: fromNode }) ?? [])
    .flatMap((one) =>
      recoveryOf(view, one.name, fromNode).recovery === 'restore'
        ? []
        : changeVolume(one, { removed: true, failures: {} }),
    );
}

/** Ends the doubt after a recovery. The nodes that were not chosen become former owners, so no task takes their data. */
export function chosen(
  view: StateView,
  volume: ManagedVolume,
  nowMs: number,
  destination = '',
): ManagedVolume {
  const { id, name, nodeId } = volume;
  // A rival may still be chosen for another volume of the name.
  if (liveVolumes(view, name).some((one) => one.id !== id && one.isUnconfirmed)) return confirmed(volume);
  const rivals = possibleRivals(view, volume)
    .concat(view.get('node', destination) ?? [])
    .filter((node) => currentHolder(view, node, name).id !== nodeId);
  const machines = rivals.map((node): [string, FormerMachine] => [
    node.id,
    {
      hostname: node.description.hostname,
      engineId: node.description.volumes?.engineId ?? '',
      ...(isLost(node) ? nodeLoss(node) : { lostAt: nowMs, lostIndex: view.index + 1 }),
    },
  ]);
  return {
    ...confirmed(volume),
    formerNodes: withNodes(volume.formerNodes, ...rivals.map((node) => node.id)),
    formerMachines: { ...Object.fromEntries(machines), ...volume.formerMachines },
  };
}

/** Adds what the controller keeps to a volume that has its new owner. */
function settled(
  view: StateView,
  operation: VolumeOperation,
  after: ManagedVolume,
  nowMs: number,
  placed: readonly Placed[],
): ManagedVolume {
  const { createdAt = '', at = nowMs } = placed.find(({ id }) => id === after.id) ?? {};
  const before = view.get('managedVolume', after.id) ?? after;
  const {
    removed: _back,
    awaitsRecovery,
    restoredFrom: _earlier,
    imported: _former,
    recovered,
    refill,
    ...volume
  } = after;
  const { move: _move, restore: _restore, failover: _failover, copy: _copy, ...failures } = after.failures;
  const former = view.get('node', before.nodeId);
  const known = recordsAt(view, before).find(({ machine }) => machine !== undefined)?.machine;
  const machine = {
    hostname: before.hostname,
    engineId: (former?.description.volumes ?? known)?.engineId ?? '',
    ...(former !== undefined && isLost(former)
      ? nodeLoss(former)
      : { lostAt: nowMs, ...(known ?? { lostIndex: view.index + 1 }) }),
  };
  // A copy that is later than the one of a failover has writes that the volume never had.
  const used =
    operation.kind === 'failover' ? before.copies.find(({ nodeId }) => nodeId === after.nodeId) : undefined;
  const copies = after.copies.map((one) =>
    one.epoch === before.epoch && one.at <= (used?.at ?? Infinity) ? { ...one, epoch: after.epoch } : one,
  );
  const source =
    used ?? view.get('volumeBackup', operation.volumes.find(({ id }) => id === after.id)?.backupId ?? '');
  return {
    ...volume,
    ...(operation.kind !== 'restore' && compact({ refill })),
    ...compact({
      restoredFrom: restoredFrom(view, operation, before),
      imported: imported(view, operation, before, nowMs),
    }),
    ...(operation.fromNode === operation.toNode && compact({ recovered })),
    ...(recovered &&
      (operation.cause === 'recovery' || (awaitsRecovery && recovered.users)) && {
        recovered: { ...recovered, at: nowMs },
      }),
    copies,
    content: {
      ...(operation.kind === 'move' && lossFields(before)),
      createdAt,
      hasData: source ? source.sizeBytes > 0 : before.content?.hasData === true,
      files: { count: 0, newestAt: at },
    },
    failures,
    displacedTasks: displacedTasks(view, [before, after]),
    scratchNodes: withNodes(after.scratchNodes, ...before.copies.map(({ nodeId }) => nodeId)),
    ...(operation.fromNode !== operation.toNode && {
      formerMachines: { ...after.formerMachines, [before.nodeId]: machine },
      ...(isHookOwed(view, before) && { isHookGivenUp: true }),
    }),
  };
}

/** Ended operations stay this long for whoever waits for them, and then only the last few of each volume. */
const RECENT_MS = 60_000;
const OPERATIONS_KEPT = 10;

export function planPruning(view: StateView, nowMs: number): Action[] {
  const past = [...view.all('volumeOperation')].filter(
    (one) =>
      hasEnded(one) && !unsettledOperations(view, one.stack).some(({ id }) => id === (one.partOf ?? one.id)),
  );
  // Routine operations do not push out those of people.
  const groups = Map.groupBy(
    past,
    (one) => `${one.volumes[0]?.id ?? one.stack} ${one.cause === 'policy' ? one.kind : ''}`,
  );
  return [...groups.values()]
    .flatMap((group) =>
      group
        .sort((a, b) => b.meta.version - a.meta.version)
        .filter((one, rank) => {
          const kept =
            volumesOf(view, one).length + partsOf(view, one).length === 0
              ? 0
              : one.kind === 'copy'
                ? 1
                : OPERATIONS_KEPT;
          return rank >= kept && (one.cause === 'policy' || Math.abs(nowMs - one.phaseSince) >= RECENT_MS);
        }),
    )
    .slice(0, 1_000)
    .map((one) => remove('volumeOperation', one));
}

function leftNote(view: StateView, { directory, nodeId, hostname }: ManagedVolume): string {
  return isHome(directory?.home, view.get('node', nodeId))
    ? `the project's files on node ${hostname} stay as they are, and are out of date`
    : `any data that node ${hostname} has is set aside under another name, until you remove it`;
}
