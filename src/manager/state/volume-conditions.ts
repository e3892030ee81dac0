/**
 * The one rule for when data is at risk. It goes by the age of the last success, so a backup that never starts is as
 * overdue as one that fails. Viewers read the texts, so they quote no error.
 */
import { assertNever } from '../../base/assert.ts';
import { counted } from '../../base/counted.ts';
import { nextTime, parseCron } from '../../model/cron.ts';
import { roughDuration } from '../../model/history/event.ts';
import { type ClusterNode, isNodeUp, type Service, type Task } from '../../model/objects.ts';
import { abandonAdvice, fallbackAdvice, volumeName } from '../../model/placement/local-volumes.ts';
import type { VolumeCondition } from '../../model/status/conditions.ts';
import { nodeWarningsOf } from '../../model/status/node-codes.ts';
import { keptFrom } from '../../model/volumes/kept.ts';
import {
  type BackupTarget,
  hasBackupsAfterLoss,
  type ManagedVolume,
  type OperationKind,
  type StandbyCopy,
} from '../../model/volumes/objects.ts';
import { type EffectiveBackup, type CopiesPolicy } from '../../model/volumes/policy.ts';
import {
  backupsOf,
  lastGoodBackup,
  liveVolumesOn,
  managedVolume,
  managedVolumesNamed,
  openOperationOf,
  predecessorsOf,
  restoredBackup,
} from './managed-volumes.ts';
import { dataOf, isReporting, type TaskData } from './task-data.ts';
import { lostData } from './volume-locations.ts';
import type { StateView } from './view.ts';
import { volumeIndex } from './volume-index.ts';
import { doubtOf, doubtText } from './volume-doubts.ts';
import { policyOf, hasOwnProtection, captureOf, dataAt, policyStart } from './volume-policy.ts';
import { longerPause, policyAdvice } from './policy-advice.ts';
import { formatDuration } from '../../model/quantities.ts';
import { isLive } from '../../model/task-state.ts';
import { lossAdvice, lossText } from '../../model/volumes/loss-texts.ts';
import { boundData } from '../../model/volumes/written-data.ts';
import { failoverCommand, nodeFlag, restoreCommand, volumeArgument } from './volume-commands.ts';

/** A backup or copy may be late by one period, within these limits. */
const GRACE_MS_MIN = 60_000;
export const GRACE_MS_MAX = 3_600_000;
/** The default policy's first backup is overdue once it has failed this often. */
const FIRST_FAILURES_MAX = 3;

/** A condition that holds from `fromMs` on, unless the state changes. */
export interface Risk {
  readonly fromMs: number;
  readonly condition: VolumeCondition;
}

export function holding(risks: readonly Risk[], nowMs: number): VolumeCondition[] {
  return risks.filter(({ fromMs }) => fromMs <= nowMs).map(({ condition }) => condition);
}

export function volumeConditions(view: StateView, volume: ManagedVolume, nowMs: number): VolumeCondition[] {
  return holding(volumeRisks(view, volume, nowMs), nowMs);
}

export function targetConditions(target: BackupTarget, nowMs: number): VolumeCondition[] {
  return holding(targetRisks(target, nowMs), nowMs);
}

/** Those of the volumes that the service's tasks mount or wait for. */
export function serviceVolumeConditions(view: StateView, service: Service, nowMs: number): VolumeCondition[] {
  const missing = [...unmanagedLosses(view, service), ...deletedVolumes(view, service, nowMs)];
  if (view.count('managedVolume') === 0) return missing;
  const tasks = [...view.tasksOfService(service.id)];
  const records = view.derived(volumeIndex).ofService.get(service.spec.name);
  const volumes = new Set([
    ...tasks.flatMap((task) => dataOf(view, task)).flatMap((data) => managedBehind(view, data)),
    ...records.flatMap((record) => managedVolume(view, volumeName(record), record.nodeId) ?? []),
  ]);
  return [...missing, ...[...volumes].flatMap((volume) => volumeConditions(view, volume, nowMs))];
}

/** The service's lost directories that have no managed volume to report them. */
function unmanagedLosses(view: StateView, { id, spec }: Service): VolumeCondition[] {
  const bound = boundData({ spec: spec.task, serviceAnnotations: spec });
  if (bound.length === 0) return [];
  // A database may exit without an error when its files vanish.
  const tasks = [...view.tasksOfService(id)].filter((task) => isLive(task) || task.finished === true);
  const nodeIds = new Set(tasks.map(({ nodeId }) => nodeId));
  return [...nodeIds].flatMap((nodeId) =>
    bound.flatMap(({ name }) =>
      nodeId === '' || liveVolumesOn(view, name, nodeId).length > 0
        ? []
        : (directoryLoss(view, { name, nodeId }) ?? []),
    ),
  );
}

/** The volumes that the service's tasks wait for, and that are no longer on their node. */
function deletedVolumes(view: StateView, { id }: Service, nowMs: number): VolumeCondition[] {
  const found = [...view.tasksOfService(id)]
    .filter((task) => isLive(task) && task.status.state !== 'running')
    .flatMap((task) => deletedData(view, task, nowMs))
    .flatMap(({ name: recorded, node: { id: nodeId, description } }): VolumeCondition[] => {
      // The commands of backups take the full name of an anonymous volume.
      const name = liveVolumesOn(view, recorded, nodeId)[0]?.name ?? recorded;
      if (directoryLoss(view, { name, nodeId }) !== undefined) return [];
      const comeback = comebackOf(view, name, nodeId);
      const kept = description.volumes?.local.filter((one) => keptFrom(one) === name).sort() ?? [];
      const ways = [
        ...kept.slice(-1).map((one) => `the node still has earlier data of it in volume ${one}`),
        ...(comeback ? [fallbackAdvice(comeback.from, comeback.command)] : []),
        abandonAdvice([recorded], nodeFlag(view, { name: recorded, nodeId })),
      ];
      const message = `volume ${name} was deleted from ${description.hostname}`;
      return [{ type: 'VolumeLost', reason: 'NotFound', message, hint: ways.join('; ') }];
    });
  return [...new Map(found.map((one) => [one.message, one])).values()];
}

/** The task's own, and that of others who require a volume which it would create again on its node. */
function deletedData(view: StateView, task: Task, nowMs: number): { name: string; node: ClusterNode }[] {
  const own = dataOf(view, task, nowMs).flatMap(({ name, place, isRequired }) =>
    isRequired && place.kind === 'lost' && place.cause === 'deleted' ? { name, node: place.node } : [],
  );
  const node = view.get('node', task.nodeId);
  if (node === undefined || !isReporting(node, task)) return own;
  return [...own, ...lostData(view, task, node, nowMs).map((name) => ({ name, node }))];
}

function directoryLoss(
  view: StateView,
  place: Pick<ManagedVolume, 'name' | 'nodeId'>,
): VolumeCondition | undefined {
  const node = view.get('node', place.nodeId);
  const lost = node?.description.volumes?.lost?.find(({ name }) => name === place.name);
  if (node === undefined || lost === undefined || !isNodeUp(node)) return undefined;
  const [volume] = liveVolumesOn(view, place.name, place.nodeId);
  // After a move of the checkout, the backups are those of the volume at the former path.
  const known = volume ?? managedVolume(view, place.name, place.nodeId);
  const [backup] = (known ? [known, ...predecessorsOf(view, known)] : []).flatMap(
    ({ id }) => lastGoodBackup(view, id) ?? [],
  );
  const restore = known && backup ? restoreCommand(view, known, backup) : null;
  return {
    type: 'VolumeLost',
    reason: volume === undefined ? 'NotFound' : 'Missing',
    // Viewers read this, and a path may have the value of a variable.
    message: lossText(lost, `of volume ${lost.name} on ${node.description.hostname}`),
    hint: lossAdvice(lost, nodeFlag(view, place), restore),
  };
}

function managedBehind(view: StateView, { name, place, record }: TaskData): readonly ManagedVolume[] {
  switch (place.kind) {
    case 'none':
      return [];
    case 'at':
      return liveVolumesOn(view, name, record?.nodeId ?? place.node.id);
    case 'lost':
      return liveVolumesOn(view, name, record?.nodeId ?? '');
    case 'moving':
    case 'unconfirmed':
      return [place.volume];
    default:
      return assertNever(place);
  }
}

/** A lost volume has no other condition: nothing could back it up. */
export function volumeRisks(view: StateView, volume: ManagedVolume, nowMs: number): Risk[] {
  if (volume.removed === true) return [];
  const node = view.get('node', volume.nodeId);
  const doubt = doubtOf(view, volume);
  if (doubt?.reason === 'Moved' || (doubt?.reason === 'Unconfirmed' && node?.status.state === 'ready'))
    return [{ fromMs: -Infinity, condition: { ...doubt, type: 'VolumeLost', reason: doubt.reason } }];
  if (node === undefined || node.status.state === 'down')
    return (volume.awaitsRecovery && volume.recovered?.users) || isWanted(view, volume)
      ? [lossOf(view, volume, nowMs)]
      : [];
  const condition = directoryLoss(view, volume) ?? contentLoss(view, volume);
  if (condition !== undefined) return [{ fromMs: -Infinity, condition }];
  const { backup, copies } = policyOf(view, volume) ?? {};
  return [
    ...(backup === undefined ? [] : backupRisks(view, volume, backup, nowMs)),
    ...(copies === undefined ? [] : [copyRisk(view, volume, copies, nowMs)]),
    ...hookRisks(view, volume),
  ];
}

export function isHookOwed(view: StateView, { name, nodeId }: ManagedVolume): boolean {
  const warnings = nodeWarningsOf(view.get('node', nodeId)?.description ?? {});
  return warnings.some((one) => one.code === 'BackupHookOwed' && one.volumes.includes(name));
}

function hookRisks(view: StateView, volume: ManagedVolume): Risk[] {
  const { name, hostname, isHookGivenUp } = volume;
  const isOwed = isHookOwed(view, volume);
  if (!isOwed && !isHookGivenUp) return [];
  const condition: VolumeCondition = {
    type: 'BackupHookFailed',
    reason: isOwed ? 'Retrying' : 'GivenUp',
    message: `a post_backup hook for volume ${name} on ${hostname} has not passed, so its application may still be locked`,
    hint: isOwed
      ? "the node retries it while the service has a task there; the node's log has the error"
      : `the volume has left the node of that hook; "swarmd volume backup ${volumeArgument(view, volume)}" runs both hooks again`,
  };
  return [{ fromMs: -Infinity, condition }];
}

export function targetRisks(
  { id, meta, cluster, clusterBackup, clusterVerified }: BackupTarget,
  nowMs: number,
): Risk[] {
  if (cluster === undefined) return [];
  const hint = `run "swarmd backup-target save ${id}" to try now and see any error`;
  if (clusterVerified?.error) {
    const message = `the backups of the cluster at ${id} are damaged or unreadable`;
    return [
      {
        fromMs: -Infinity,
        condition: { type: 'BackupOverdue', reason: 'VerificationFailed', message, hint },
      },
    ];
  }
  return [
    {
      fromMs: overdueAt(cluster.schedule, 'UTC', clusterBackup?.at ?? meta.createdAt),
      condition: { ...overdue('the cluster', id, clusterBackup?.at, nowMs), hint },
    },
  ];
}

/** The copies that a failover can use, newest first. */
export function usableCopies(view: StateView, volume: ManagedVolume): StandbyCopy[] {
  return copiesOf(view, volume).filter(({ nodeId }) => view.get('node', nodeId)?.status.state !== 'down');
}

/** Those of its present data, also on nodes that are down. */
export function copiesOf(view: StateView, volume: ManagedVolume): StandbyCopy[] {
  return volume.copies
    .filter(
      ({ nodeId, epoch }) =>
        epoch === volume.epoch && nodeId !== volume.nodeId && view.get('node', nodeId) !== undefined,
    )
    .sort((a, b) => b.at - a.at);
}

/** False once a person has given the data up, or its service has gone on without it. */
function isWanted(view: StateView, volume: ManagedVolume): boolean {
  const { name, nodeId } = volume;
  const index = view.derived(volumeIndex);
  if (index.requiredOn(name, nodeId).length > 0) return true;
  const isOnlyTrace = index.records(name).length === 0 && managedVolumesNamed(view, name).length === 1;
  return isOnlyTrace && policyOf(view, volume) !== undefined;
}

function graceMs(periodMs: number): number {
  return Math.min(Math.max(periodMs, GRACE_MS_MIN), GRACE_MS_MAX);
}

function overdueAt(schedule: string, timeZone: string, lastMs: number): number {
  const cron = parseCron(schedule);
  if (!cron.ok) return -Infinity;
  const dueMs = nextTime(cron.value, timeZone, lastMs);
  return dueMs + graceMs(nextTime(cron.value, timeZone, dueMs) - dueMs);
}

function ageText(atMs: number, nowMs: number): string {
  return `${roughDuration(Math.max(0, nowMs - atMs))} old`;
}

function overdue(
  subject: string,
  target: string,
  lastMs: number | undefined,
  nowMs: number,
): Omit<VolumeCondition, 'hint'> {
  const type = 'BackupOverdue';
  return lastMs === undefined
    ? { type, reason: 'Missing', message: `${subject} has no good backup at ${target}` }
    : {
        type,
        reason: 'TooOld',
        message: `the last good backup of ${subject} at ${target} is ${ageText(lastMs, nowMs)}`,
      };
}

function backupRisks(view: StateView, volume: ManagedVolume, policy: EffectiveBackup, nowMs: number): Risk[] {
  const { to, schedule, timeZone = 'UTC', isDefault } = policy;
  if (schedule === undefined) return [];
  const tooBusy = pauseCondition(view, volume);
  if (tooBusy !== undefined) return [{ fromMs: -Infinity, condition: tooBusy }];
  const { id, name, hostname, failures } = volume;
  const good = backupsOf(view, id).filter(({ target, verified }) => target === to && !verified?.error);
  const lastMs = good.find(({ preBackup }) => preBackup !== 'skipped')?.at;
  const late = overdue(`volume ${name} on ${hostname}`, to, lastMs, nowMs);
  const hint = `run "swarmd volume backup ${volumeArgument(view, volume)}" to try now and see any error`;
  const startMs = policyStart(view, volume, policy);
  const sinceMs = isDefault ? Math.max(lastMs ?? 0, startMs) : (lastMs ?? startMs);
  const hasNeverWorked =
    isDefault && lastMs === undefined && (failures.backup?.count ?? 0) >= FIRST_FAILURES_MAX;
  return [
    {
      fromMs: hasNeverWorked ? -Infinity : overdueAt(schedule, timeZone, sinceMs),
      condition:
        good[0]?.preBackup === 'skipped'
          ? {
              ...late,
              reason: 'HookSkipped',
              message: `${late.message}: pre_backup did not run for the newest one`,
              hint: `start the service that has the hook, then ${hint}`,
            }
          : { ...late, hint },
    },
  ];
}

/** The shortest pause of a group counts, so only the volumes that have that pause get the advice. */
function pauseCondition(view: StateView, volume: ManagedVolume): VolumeCondition | undefined {
  const { name, hostname, failures } = volume;
  const { mode, maxPauseMs } = captureOf(view, [volume]);
  const data = mode === 'pause' && failures.backup?.exceededPauseMs === maxPauseMs && dataAt(view, volume);
  if (!data) return undefined;
  return {
    type: 'BackupOverdue',
    reason: 'PauseTooShort',
    message: `the backup of volume ${name} on ${hostname} failed: its tasks change more than can be read within max_pause (${formatDuration(maxPauseMs)})`,
    hint: `${policyAdvice(view, data, longerPause(maxPauseMs))}; on XFS or btrfs the pause stays short`,
  };
}

function copyRisk(
  view: StateView,
  volume: ManagedVolume,
  { count, everyMs, failover }: CopiesPolicy,
  nowMs: number,
): Risk {
  const { name, hostname, meta } = volume;
  const copies = copiesOf(view, volume);
  const oldest = copies[count - 1];
  // A copy that is too old to fail over to is stale, whatever the grace.
  const ageMaxMs = Math.min(everyMs + graceMs(everyMs), failover?.maxLossMs ?? Infinity);
  const subject = `volume ${name} on ${hostname}`;
  return {
    fromMs: (oldest?.at ?? meta.createdAt) + ageMaxMs,
    condition: {
      type: 'CopyStale',
      reason: oldest === undefined ? 'Missing' : 'TooOld',
      message:
        oldest === undefined
          ? `${subject} has a standby copy on ${copies.length} of ${counted(count, 'node')}`
          : `a standby copy of ${subject} is ${ageText(oldest.at, nowMs)}`,
      hint: `each copy needs another node that could run the tasks; "swarmd volume inspect ${name}" shows the last error`,
    },
  };
}

/** Without a policy of its own, nothing is suspended. */
export function contentLoss(view: StateView, volume: ManagedVolume): VolumeCondition | undefined {
  const { id, name, hostname, content } = volume;
  if (content?.loss === undefined || !hasOwnProtection(view, volume)) return undefined;
  const what = {
    Emptied: 'found empty',
    Recreated: 'deleted and created again',
    Refilled: 'found with none of its earlier files',
  }[content.loss];
  const isRefilled = content.loss === 'Refilled';
  const isEarlier = hasBackupsAfterLoss(volume);
  const backup = isEarlier ? view.get('volumeBackup', volume.keptBackup ?? '') : lastGoodBackup(view, id);
  const ways = [
    ...(usableCopies(view, volume).length > 0 ? [fallbackAdvice('copy', failoverCommand(view, volume))] : []),
    ...(backup ? [fallbackAdvice('backup', restoreCommand(view, volume, backup))] : []),
    `to keep the volume as it is and lose the earlier files, run "swarmd volume accept ${volumeArgument(view, volume)}"`,
  ];
  return {
    type: 'VolumeLost',
    reason: content.loss,
    message: `volume ${name} on ${hostname} was ${what}, so its ${isRefilled ? 'moves' : 'backups'} and copies are suspended, also for the other volumes of its tasks`,
    hint: ways.join('; '),
  };
}

/** Why the volumes must not be backed up, copied or moved; null if they may. */
export function captureRefusal(
  view: StateView,
  volumes: readonly ManagedVolume[],
  kind: OperationKind,
): string | null {
  const loss = volumes
    .flatMap((one) => [doubtOf(view, one), contentLoss(view, one)])
    .flatMap((one) => one ?? [])
    .find(({ reason }) =>
      reason === 'Refilled' ? kind !== 'backup' : reason !== 'Pending' && reason !== 'Unconfirmed',
    );
  return loss === undefined ? null : doubtText(loss);
}

/** Names the newest data that a move or restore left on a node that is up. */
function keptAdvice(view: StateView, name: string): string[] {
  return [...view.all('node')]
    .filter((node) => isNodeUp(node))
    .flatMap(({ description: { hostname, volumes } }) =>
      (volumes?.local ?? [])
        .filter((one) => one.startsWith(name) && keptFrom(one) === name)
        .map((one) => `to get older files back, mount volume ${one} in a service on ${hostname}`),
    )
    .sort()
    .slice(-1);
}

function lossOf(view: StateView, volume: ManagedVolume, nowMs: number): Risk {
  const { id, name, hostname, nodeId } = volume;
  const isRemoved = view.get('node', nodeId) === undefined;
  const [copy] = usableCopies(view, volume);
  const backup = lastGoodBackup(view, id);
  const hasFailed = volume.failures.restore !== undefined;
  // A restore for which no node is found yet counts as a failure too, but has no operation.
  const wasTried =
    hasFailed &&
    [...view.all('volumeOperation')].some(
      ({ kind, phase, volumes }) =>
        kind === 'restore' && phase === 'failed' && volumes.some((one) => one.id === id),
    );
  const open = openOperationOf(view, id);
  const awaited =
    volume.awaitsRecovery &&
    `the recovery ${wasTried ? 'keeps trying' : 'restores it as soon as a node can'}`;
  // A second operation would be refused.
  const running = open?.epoch === undefined ? undefined : `its ${open.kind} is in progress`;
  const hasWayBack = running !== undefined || (!wasTried && (awaited ?? copy ?? backup) !== undefined);
  // A smaller cluster never has a node for each volume that is named after one.
  const mayAbandon =
    awaited && volume.recovered?.users
      ? running === undefined
      : !hasWayBack && view.derived(volumeIndex).requiredOn(name, nodeId).length > 0;
  const ways = [
    `to keep all the data, ${isRemoved ? 'join that machine again' : `bring ${hostname} back online`}`,
    ...(copy ? [fallbackAdvice('copy', failoverCommand(view, volume), ageText(copy.at, nowMs))] : []),
    ...(backup
      ? [fallbackAdvice('backup', restoreCommand(view, volume, backup), ageText(backup.at, nowMs))]
      : []),
    ...(copy || backup ? [] : keptAdvice(view, name)),
  ];
  return {
    fromMs: -Infinity,
    condition: {
      type: 'VolumeLost',
      reason: isRemoved ? 'NodeRemoved' : 'NodeDown',
      ...(!isRemoved && { nodeId }),
      message: `volume ${name} is on ${hostname}, which ${isRemoved ? 'was removed' : 'is down'}${hasFailed ? ', and its restore failed' : ''}`,
      hint:
        (hasFailed ? `"swarmd volume inspect ${name}" shows the error; ` : '') +
        (running ?? awaited ?? ways.join('; ')) +
        (mayAbandon ? `; ${abandonAdvice([volumeArgument(view, volume)])}` : ''),
    },
  };
}

/** The command that brings the volume's data back without its node, if any does. */
export function recoveryOf(
  view: StateView,
  name: string,
  nodeId: string,
): { recovery?: 'failover' | 'restore' } {
  const volume = managedVolume(view, name, nodeId);
  if (volume === undefined) return {};
  if (copiesOf(view, volume).length > 0) return { recovery: 'failover' };
  return lastGoodBackup(view, volume.id) === undefined ? {} : { recovery: 'restore' };
}

/** What brings the volume's data back without its node now. A copy on a node that is down does not. */
export function comebackOf(
  view: StateView,
  name: string,
  nodeId: string,
): { readonly from: 'copy' | 'backup'; readonly command: string } | undefined {
  const volume = managedVolume(view, name, nodeId);
  if (volume === undefined) return undefined;
  if (usableCopies(view, volume).length > 0) return { from: 'copy', command: failoverCommand(view, volume) };
  const backup = restoredBackup(view, volume) ?? lastGoodBackup(view, volume.id);
  return backup && { from: 'backup', command: restoreCommand(view, volume, backup) };
}
