/** The events of volumes and backup targets. They quote no error, which may have a target's address or a file's name. */
import type { VolumeCondition } from '../../../../model/status/conditions.ts';
import {
  type BackupTarget,
  hasEnded,
  type ManagedVolume,
  REFILL_ROUTINE_DAYS,
  type VolumeBackup,
  type VolumeOperation,
} from '../../../../model/volumes/objects.ts';
import { INDEX_REBUILT_NOTE, REPAIRED_TEXT } from '../../../../model/volumes/checks.ts';
import { backupsOf } from '../../../state/managed-volumes.ts';
import { type Risk, targetRisks, volumeRisks } from '../../../state/volume-conditions.ts';
import { mixtureText } from '../../../../model/stack/backups.ts';
import { isInDoubt } from '../../../state/volume-holds.ts';
import { emit, type Entry, type Subject } from './entry.ts';
import { STACK_LABEL } from '../../../../model/meta.ts';
import { stayingBinds } from '../../../state/directories.ts';

/** The action with which a condition begins, and what is said when it ends. */
const CONDITIONS: Readonly<Record<VolumeCondition['type'], readonly [string, string]>> = {
  BackupOverdue: ['backup-overdue', 'no longer has an overdue backup'],
  CopyStale: ['copy-stale', 'no longer has a stale copy'],
  VolumeLost: ['lost', 'is no longer lost'],
  BackupHookFailed: ['hook-failed', 'no longer waits for a post_backup hook'],
};

function subjectOf({ id, name, stack, nodeId, hostname }: ManagedVolume): Subject {
  return { kind: 'volume', objectId: id, name, stack: stack || undefined, nodeId, nodeName: hostname };
}

type Alerted = Pick<ManagedVolume, 'alerted'>;

function conditionEvents(
  entry: Entry,
  subject: Subject,
  before: Alerted,
  after: Alerted,
  risks: () => readonly Risk[],
): void {
  const name = `${subject.kind} ${subject.name}`;
  for (const [type, [action, ended]] of Object.entries(CONDITIONS)) {
    const [held, holds] = [before, after].map(({ alerted = [] }) => alerted.includes(type));
    const attributes = { condition: type };
    if (held && !holds) emit(entry, subject, 'resolved', `${name} ${ended}`, { attributes });
    if (held || !holds) continue;
    // The state may have changed since the leader looked.
    const condition = risks().find((risk) => risk.condition.type === type)?.condition;
    const text = condition === undefined ? `${name}: ${type}` : `${condition.message}; ${condition.hint}`;
    emit(entry, subject, action, text, { attributes, alert: 'data' });
  }
}

function refillText(volume: string, { content }: ManagedVolume): string {
  if (content?.hasData === false) return `${volume} was found empty, and its backups go on`;
  return content?.files?.untracked?.count === 0
    ? `${volume} now has only the files that git has, so what was written there may have been deleted`
    : `every file written to ${volume} is new, so it may have been emptied`;
}

export function volumeEvents(entry: Entry, before: ManagedVolume | null, after: ManagedVolume | null): void {
  if (before === null || after === null) return;
  conditionEvents(entry, subjectOf(after), before, after, () => volumeRisks(entry.view, after, entry.at));
  const { name, hostname, refill, keptBackup } = after;
  for (const target of after.forgottenTargets?.slice(before.forgottenTargets?.length) ?? []) {
    const text = `removed volumes have too many backups, so those of ${name} are being forgotten, oldest first; they stay at ${target} below volumes/${name}/, where restic alone can restore them`;
    emit(entry, subjectOf(after), 'backups-forgotten', text, { alert: 'data' });
  }
  if (refill === undefined || refill.alertedAt === before.refill?.alertedAt) return;
  const parts = [
    refillText(`volume ${name} on ${hostname}`, after),
    ...(refill.keptAs ? [`its last copy is kept as volume ${refill.keptAs}`] : []),
    ...(keptBackup ? [`backup ${keptBackup} is kept`] : []),
    `if this recurs within ${REFILL_ROUTINE_DAYS} days, it counts as its program's normal work`,
  ];
  emit(entry, subjectOf(after), 'refilled', parts.join('; '), { alert: 'data' });
}

export function targetEvents(entry: Entry, before: BackupTarget | null, after: BackupTarget | null): void {
  const name = (after ?? before)?.id ?? '';
  const subject: Subject = { kind: 'backup-target', objectId: name, name };
  if (before === null) emit(entry, subject, 'created', `backup target ${name} created`);
  else if (after === null) emit(entry, subject, 'removed', `backup target ${name} removed`);
  else {
    if (after.clusterBackup !== undefined && after.clusterBackup.at !== before.clusterBackup?.at)
      emit(entry, subject, 'backup-completed', `backup of the cluster to ${name} completed`);
    if (after.clusterFailure !== undefined && before.clusterFailure === undefined)
      emit(entry, subject, 'backup-failed', `backup of the cluster to ${name} failed`);
    if (after.clusterRepairedAt !== before.clusterRepairedAt)
      emit(entry, subject, 'backup-damaged', `backup target ${name}: ${REPAIRED_TEXT}`, { alert: 'data' });
    conditionEvents(entry, subject, before, after, () => targetRisks(after, entry.at));
  }
}

export function backupEvents(entry: Entry, before: VolumeBackup | null, after: VolumeBackup | null): void {
  if (!after?.verified?.error || before?.verified?.error) return;
  const volume = entry.view.get('managedVolume', after.volumeId);
  // One damaged pack can spoil every backup of a volume.
  if (
    volume === undefined ||
    entry.events.some(({ action, objectId }) => action === 'backup-damaged' && objectId === volume.id)
  )
    return;
  const text = `volume ${volume.name} has a damaged backup at ${after.target}; see "swarmd volume backups ${volume.name}"`;
  emit(entry, subjectOf(volume), 'backup-damaged', text, { alert: 'data' });
}

export function operationEvents(
  entry: Entry,
  before: VolumeOperation | null,
  after: VolumeOperation | null,
): void {
  if (after === null || (before !== null && hasEnded(before) === hasEnded(after))) return;
  const { id, kind, cause, phase, fromNode, toNode, stack } = after;
  const step = phase === 'done' ? 'completed' : phase === 'failed' ? 'failed' : 'started';
  if (after.whole !== undefined) {
    const { isMixed } = after.whole;
    const text = isMixed ? mixtureText(stack, after.whole) : `${kind} of stack ${stack} ${step}`;
    return emit(entry, { kind: 'stack', objectId: stack, name: stack, stack }, `${kind}-${step}`, text, {
      attributes: { operation: id },
      alert: isMixed && 'data',
    });
  }
  // Copies are too frequent to tell of each.
  if (kind === 'copy' && step !== 'failed') return;
  const nodeName = entry.view.get('node', toNode)?.description.hostname;
  const place = `${fromNode === toNode ? 'on' : 'to'} ${nodeName ?? toNode}`;
  const isResolved = hasEnded(after) && isInDoubt(entry.view, after);
  const hasLoss = kind === 'failover' && step === 'completed' && after.isInPlace !== true;
  for (const { id: objectId, name, backupId } of after.volumes) {
    const isEarlier =
      cause === 'recovery' &&
      kind === 'restore' &&
      step === 'completed' &&
      backupId !== backupsOf(entry.view, objectId)[0]?.id;
    const subject: Subject = {
      kind: 'volume',
      objectId,
      name,
      stack: stack || undefined,
      nodeId: toNode,
      nodeName,
    };
    if (hasEnded(after) && after.notes.includes(INDEX_REBUILT_NOTE))
      emit(entry, subject, 'backup-damaged', `volume ${name}: ${INDEX_REBUILT_NOTE}`, { alert: 'data' });
    const hasLeft = step === 'completed' && fromNode !== toNode;
    const directory = hasLeft ? entry.view.get('managedVolume', objectId)?.directory : undefined;
    // The event is the other service's, whose stack may not know of this volume.
    for (const { id: serviceId, spec } of stayingBinds(entry.view, directory, fromNode).map(
      ({ service }) => service,
    ))
      emit(
        entry,
        { kind: 'service', objectId: serviceId, name: spec.name, stack: spec.labels[STACK_LABEL] },
        'files-outdated',
        `service ${spec.name} binds a directory whose data a ${kind} has taken ${place}; stop it, or it resumes on the outdated files when its node returns`,
        { alert: 'data' },
      );
    // One failure may be a short outage of the target.
    const isUnchecked =
      kind === 'verify' &&
      cause === 'policy' &&
      step === 'failed' &&
      entry.view.get('managedVolume', objectId)?.failures.verify?.count === 2;
    const text = `${kind === 'verify' ? 'check of the backups' : kind} of volume ${name} ${place} ${step}${isEarlier ? ' from an earlier backup, because of damage' : ''}${isResolved ? ` after a recovery of the cluster; "swarmd volume ls" shows whether another node has data of it` : ''}`;
    emit(
      entry,
      subject,
      `${kind}-${step}`,
      hasLoss ? `${text}, without the writes since its last copy` : text,
      {
        attributes: { operation: id, trigger: cause },
        alert: isResolved || isEarlier || isUnchecked || (hasLoss && cause === 'policy') ? 'data' : undefined,
      },
    );
  }
}
