/** What a volume's policy asks for next. Every deadline derives from stored times, so a new leader has the same ones. */
import { nextTime, parseCron } from '../../../../model/cron.ts';
import { stateSince } from '../../../../model/objects.ts';
import { volumeName } from '../../../../model/placement/local-volumes.ts';
import type { ManagedVolume, OperationKind } from '../../../../model/volumes/objects.ts';
import type { CapturePolicy, CopiesPolicy, EffectiveBackup } from '../../../../model/volumes/policy.ts';
import { isDue, surelyDueAt } from '../../../state/deadline.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import { nodeNamedOn, recordsOn, volumeGroup } from '../../../planning/volumes/group.ts';
import { lastGoodBackup, openOperations } from '../../../state/managed-volumes.ts';
import type { PlanTime } from '../../../state/planner.ts';
import type { StateView } from '../../../state/view.ts';
import { usableCopies } from '../../../state/volume-conditions.ts';
import { nodesWith, presentVolume, hasVanished } from './adoption.ts';
import { checkDueAt } from './checks.ts';
import { recoveryBackup } from './lookup.ts';
import type { VolumeRequest } from './requests.ts';
import { policyOf, captureOf, policyStart, dataAt } from '../../../state/volume-policy.ts';
import { deepEqual } from '../../../../base/deep-equal.ts';
import { awaitsHeir } from '../../../planning/volumes/heirs.ts';
import { unsavedImportAt } from './restored.ts';
import { finalBackupAt } from './final-backup.ts';
import { recordsAt } from '../../../state/volume-locations.ts';

/** The delay after a failure. It doubles with each further one. */
const RETRY_MIN_MS = 10_000;
export const RETRY_MAX_MS = 30 * 60_000;
/** How far the clocks of two leaders may differ before a time in the future counts as wrong. */
const SKEW_MS = 60_000;
/** The default policy's first backup waits this long, for the task's start and its node's report of all volumes. */
const FIRST_BACKUP_MS = 20_000;
/** After this many failures, a backup whose pause was too short is tried only at its scheduled times. */
const LONG_PAUSES_MAX = 3;

export interface Due {
  readonly at: number;
  readonly request: VolumeRequest & { readonly kind: OperationKind };
}

/** From when the controller may try this kind of operation again. */
function retryAt(
  view: StateView,
  volume: ManagedVolume,
  kind: OperationKind,
  nowMs: number,
  maxMs = RETRY_MAX_MS,
): number {
  const failure = volume.failures[kind];
  if (failure === undefined) return -Infinity;
  const isOutage = (kind === 'backup' || kind === 'copy') && policyOf(view, volume)?.capture?.mode === 'stop';
  const firstMs = isOutage && !failure.isEarly ? RETRY_MAX_MS : RETRY_MIN_MS;
  const delayMs = Math.min(firstMs * 2 ** ((failure.count ?? 1) - 1), Math.max(maxMs, RETRY_MIN_MS));
  return isDue(failure.at, delayMs, nowMs) ? -Infinity : failure.at + delayMs;
}

export function nextDue(view: StateView, volume: ManagedVolume, time: PlanTime): Due | null {
  if (needsRecovery(view, volume)) return recoveryDue(view, volume, time.nowMs);
  const [due, at] = [policyDue(view, volume, time), checkDueAt(view, volume, time.nowMs)];
  if (at >= (due?.at ?? Infinity)) return due;
  return { at, request: { kind: 'verify', name: volume.name, node: volume.nodeId, cause: 'policy' } };
}

function policyDue(view: StateView, volume: ManagedVolume, time: PlanTime): Due | null {
  const { backup, copies } = policyOf(view, volume) ?? {};
  if (volume.removed === true || (backup ?? copies) === undefined) return null;
  if (
    recordsAt(view, volume).length === 0 &&
    (dataAt(view, volume) ?? volume.finalBackup?.unmounted) === undefined
  )
    return null;
  if (isLost(view.get('node', volume.nodeId)))
    return copies?.failover ? failoverDue(view, volume, copies.failover, time) : null;
  const backupAt = backup ? backupDueAt(view, volume, backup, time.nowMs) : Infinity;
  const copyAt = copies ? copyDueAt(view, volume, copies, time.nowMs) : Infinity;
  const at = Math.min(backupAt, copyAt);
  const kind = backupAt <= copyAt ? 'backup' : 'copy';
  return at === Infinity
    ? null
    : { at, request: { kind, name: volume.name, node: volume.nodeId, cause: 'policy' } };
}

/** After `init --from-backup`: until it is restored or given up, or its machine joins with the data. */
export function needsRecovery(
  view: StateView,
  { awaitsRecovery, removed, name, nodeId }: ManagedVolume,
): boolean {
  if (!awaitsRecovery || removed || view.get('node', nodeId) !== undefined) return false;
  return !recordsOn(view, nodeId).some((one) => one.abandoned === true && volumeName(one) === name);
}

/** A node that suits it may join at any time. */
function recoveryDue(view: StateView, volume: ManagedVolume, nowMs: number): Due | null {
  const { name, nodeId, failures } = volume;
  // Volumes that tasks use together take turns, so the later ones follow to the same node.
  const { names } = volumeGroup(view, [name], nodeId);
  const busy = openOperations(view).flatMap(({ fromNode, volumes }) => (fromNode === nodeId ? volumes : []));
  if (busy.some((one) => names.includes(one.name)) || awaitsHeir(view, volume)) return null;
  const hasNewNode = [...view.all('node')].some(({ meta }) => meta.updatedAt > (failures.restore?.at ?? 0));
  return {
    at: retryAt(view, volume, 'restore', nowMs, hasNewNode ? RETRY_MIN_MS : 60_000),
    request: {
      kind: 'restore',
      name,
      node: nodeId,
      cause: 'recovery',
      backupId: recoveryBackup(view, volume)?.id,
    },
  };
}

/** Missed times are made up for by one backup. */
function backupDueAt(view: StateView, volume: ManagedVolume, policy: EffectiveBackup, nowMs: number): number {
  const cron = policy.schedule === undefined ? undefined : parseCron(policy.schedule);
  if (cron?.ok !== true) return Infinity;
  if (hasVanished(view, volume, nowMs)) return Infinity;
  const finalAt = finalBackupAt(view, volume, nowMs);
  if (finalAt !== undefined) return Math.max(finalAt, retryAt(view, volume, 'backup', nowMs));
  const after = (at: number): number =>
    at > nowMs + SKEW_MS ? -Infinity : nextTime(cron.value, policy.timeZone ?? 'UTC', at);
  const capture = (): CapturePolicy => groupCapture(view, volume);
  const last = lastGoodBackup(view, volume.id, policy.to);
  const startAt = policyStart(view, volume, policy);
  // A capture that stops tasks waits for its scheduled time.
  const isFirst =
    policy.isDefault && (last?.at ?? -Infinity) < startAt - SKEW_MS && startAt <= nowMs + SKEW_MS;
  const scheduledAt = after(isFirst ? startAt : (last?.at ?? startAt));
  const firstAt = isFirst && capture().mode !== 'stop' ? startAt + FIRST_BACKUP_MS : Infinity;
  const dueAt = Math.min(scheduledAt, firstAt, importDueAt(view, volume, policy.to, nowMs));
  const { at = 0, count = 1, exceededPauseMs } = volume.failures.backup ?? {};
  // Each further attempt would freeze the application for the whole pause again.
  const isInVain =
    count >= LONG_PAUSES_MAX &&
    exceededPauseMs !== undefined &&
    deepEqual(capture(), { mode: 'pause', maxPauseMs: exceededPauseMs });
  return Math.max(dueAt, retryAt(view, volume, 'backup', nowMs), isInVain ? after(at) : -Infinity);
}

/** Until this backup, a recovery would bring back the data that a restore has replaced with another volume's. */
function importDueAt(view: StateView, volume: ManagedVolume, target: string, nowMs: number): number {
  const at = unsavedImportAt(view, volume, target);
  if (at === undefined) return Infinity;
  // With no backup of replaced data, it is not worth an outage.
  if (!lastGoodBackup(view, volume.id) && groupCapture(view, volume).mode === 'stop') return Infinity;
  return isDue(at, FIRST_BACKUP_MS, nowMs) ? -Infinity : at + FIRST_BACKUP_MS;
}

function groupCapture(view: StateView, { name, nodeId }: ManagedVolume): CapturePolicy {
  const { names } = volumeGroup(view, [name], nodeId, nodeNamedOn(view, nodeId));
  const group = names.map((one) => ({ name: one, nodeId }));
  return captureOf(
    view,
    group.filter((one) => policyOf(view, one)?.backup !== undefined),
  );
}

function copyDueAt(
  view: StateView,
  volume: ManagedVolume,
  { count, everyMs }: CopiesPolicy,
  nowMs: number,
): number {
  const copies = usableCopies(view, volume);
  // With too few nodes every round fails in part, and only the interval counts.
  const lastAt = copies[volume.failures.copy === undefined ? count - 1 : 0]?.at ?? -Infinity;
  const isPartial = volume.failures.copy === undefined && hasUncopiedPartner(view, volume);
  const dueAt = isPartial || lastAt > nowMs + everyMs ? -Infinity : lastAt + everyMs;
  return Math.max(dueAt, retryAt(view, volume, 'copy', nowMs, Math.min(everyMs, RETRY_MAX_MS)));
}

/** A mount may be new, and a node reports anonymous volumes only after the first copy. A failover needs them all. */
function hasUncopiedPartner(view: StateView, { name: own, nodeId }: ManagedVolume): boolean {
  return volumeGroup(view, [own], nodeId).names.some((name) => {
    const partner = presentVolume(view, { name, nodeId });
    return partner ? partner.copies.length === 0 : nodesWith(view, name).some(({ id }) => id === nodeId);
  });
}

function failoverDue(
  view: StateView,
  volume: ManagedVolume,
  rule: NonNullable<CopiesPolicy['failover']>,
  time: PlanTime,
): Due | null {
  const owner = view.get('node', volume.nodeId);
  const [cluster] = view.all('cluster');
  // A recovered cluster knows neither when the node was lost nor whether it still owned the volume.
  if (volume.isUnconfirmed) return null;
  const { recovery } = cluster ?? {};
  if (owner?.status.reason === 'Restored' || (recovery && recovery.absent?.includes(volume.nodeId) !== false))
    return null;
  const lostAt = owner ? stateSince(owner) : recordsAt(view, volume)[0]?.machine?.lostAt;
  if (lostAt === undefined) return null;
  const within = { fromMs: lostAt - rule.maxLossMs, toMs: lostAt + SKEW_MS };
  return {
    at: Math.max(
      surelyDueAt(lostAt, rule.afterMs, time),
      retryAt(view, volume, 'failover', time.nowMs, 60_000),
    ),
    request: { kind: 'failover', name: volume.name, node: volume.nodeId, cause: 'policy', within },
  };
}
