/** Data at risk, as metrics, `doctor` and `whatif` report it. */
import { compact } from '../../../../base/compact.ts';
import type { Check } from '../../../../model/doctor.ts';
import type { VolumeAtRisk } from '../../../../model/forecast.ts';
import type { MetricValues, Sample } from '../../../../model/metrics.ts';
import type { ClusterNode } from '../../../../model/objects.ts';
import { localVolumes, volumeName } from '../../../../model/placement/local-volumes.ts';
import { VOLUME_CONDITIONS } from '../../../../model/status/conditions.ts';
import { mayHaveStarted } from '../../../../model/task-state.ts';
import { anonymousOn } from '../../../state/anonymous-volumes.ts';
import { mayHaveCurrentCopy } from '../../../state/volume-holds.ts';
import { lastGoodBackup, managedVolumesOn } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import {
  holding,
  usableCopies,
  targetConditions,
  targetRisks,
  volumeConditions,
  volumeRisks,
} from '../../../state/volume-conditions.ts';
import { namedRecords } from '../../../state/volume-locations.ts';
import { policyOf } from '../../../state/volume-policy.ts';
import { transientWarning } from '../../../../model/volumes/hidden-paths.ts';
import { transientVolumes } from '../../../state/hidden-data.ts';
import { listData } from '../../../state/data-list.ts';
import { whyUnprotected, unlistedGaps } from '../../../state/unprotected-data.ts';

/** The most volumes that one check names. */
const NAMED_MAX = 20;

export function volumeMetrics(view: StateView, nowMs: number): MetricValues {
  const backups: Sample[] = [];
  const copies: Sample[] = [];
  const conditions: Sample[] = [];
  for (const volume of view.all('managedVolume')) {
    if (volume.removed === true) continue;
    // Nodes can share a host name.
    const labels = [volume.name, volume.hostname, volume.nodeId];
    const [backup, copy] = [lastGoodBackup(view, volume.id), usableCopies(view, volume)[0]];
    if (backup !== undefined) backups.push([backup.at / 1_000, ...labels]);
    if (copy !== undefined) copies.push([copy.at / 1_000, ...labels]);
    const types = volumeConditions(view, volume, nowMs).map(({ type }) => type);
    for (const type of VOLUME_CONDITIONS) conditions.push([Number(types.includes(type)), ...labels, type]);
  }
  const targets = [...view.all('backupTarget')].filter(({ cluster }) => cluster !== undefined);
  return {
    swarmd_volume_last_backup_timestamp_seconds: backups,
    swarmd_volume_last_copy_timestamp_seconds: copies,
    swarmd_volume_condition: conditions,
    swarmd_cluster_last_backup_timestamp_seconds: targets.flatMap(({ id, clusterBackup }): Sample[] =>
      clusterBackup === undefined ? [] : [[clusterBackup.at / 1_000, id]],
    ),
    swarmd_cluster_backup_overdue: targets.map((one) => [targetConditions(one, nowMs).length, one.id]),
  };
}

/** One warning for each remedy. */
function unprotectedChecks(view: StateView): Check[] {
  const listed = listData(view).map((data) => [data, whyUnprotected(view, data)] as const);
  const byRemedy = Map.groupBy([...listed, ...unlistedGaps(view)], ([, gap]) => gap?.remedy ?? '');
  byRemedy.delete('');
  return Array.from(byRemedy, ([remedy, items]): Check => {
    const names = [
      ...new Set(items.map(([{ name, path }]) => (path === undefined ? name : `${name} (${path})`))),
    ];
    const more =
      names.length > NAMED_MAX ? `, and ${names.length - NAMED_MAX} more in "swarmd volume ls"` : '';
    const part = items[0]?.[1]?.reason === 'Hidden' ? 'a part of ' : '';
    const message = `no backup is scheduled for ${part}${names.slice(0, NAMED_MAX).join(', ')}${more}`;
    return { id: 'cluster.data', status: 'warning', message, remedy };
  });
}

/** None if the cluster has no data, and no backup is scheduled. */
export function dataChecks(view: StateView, nowMs: number): Check[] {
  const risks = [
    ...[...view.all('backupTarget')].flatMap((target) => targetRisks(target, nowMs)),
    ...[...view.all('managedVolume')].flatMap((volume) => volumeRisks(view, volume, nowMs)),
  ];
  const id = 'cluster.data';
  const checks = holding(risks, nowMs).map(
    ({ type, message, hint }): Check => ({
      id,
      status: type === 'CopyStale' ? 'warning' : 'fault',
      message,
      remedy: hint,
    }),
  );
  checks.push(...unprotectedChecks(view));
  const transient = transientVolumes(view).filter(({ needsWarning }) => needsWarning);
  if (transient.length > 0) checks.push({ id, status: 'warning', ...transientWarning(transient, NAMED_MAX) });
  if (risks.length === 0 || checks.length > 0) return checks;
  return [{ id, status: 'ok', message: 'no scheduled backup or standby copy is overdue', remedy: '' }];
}

/** The volumes whose data would go with these nodes, and what would be left of each. */
export function volumesAtRisk(view: StateView, lost: readonly ClusterNode[], nowMs: number): VolumeAtRisk[] {
  const records = namedRecords(view).filter(({ unused, abandoned }) => unused !== true && abandoned !== true);
  const ageOf = (one?: { readonly at: number }): number | undefined => one && Math.max(0, nowMs - one.at);
  return lost.flatMap((lostNode) => {
    const {
      id,
      description: { hostname },
    } = lostNode;
    const anonymous = anonymousOn(view, lostNode).filter(({ name }) =>
      mayHaveCurrentCopy(view, lostNode, name),
    );
    const managed = managedVolumesOn(view, id).filter(({ removed }) => removed !== true);
    const mounted = [...view.tasksOfNode(id)].filter(mayHaveStarted).flatMap(localVolumes);
    const names = new Set([
      ...[...managed, ...mounted, ...anonymous].map(({ name }) => name),
      ...records.filter(({ nodeId }) => nodeId === id).map(volumeName),
    ]);
    return [...names].sort().map((name): VolumeAtRisk => {
      const volume = managed.find((one) => one.name === name);
      if (volume === undefined) return { name, hostname };
      const copy = usableCopies(view, volume).find(({ nodeId }) => !lost.some((node) => node.id === nodeId));
      const backup = lastGoodBackup(view, volume.id);
      const rule = policyOf(view, volume)?.copies?.failover;
      const isDirectory = view.get('backupTarget', backup?.target ?? '')?.url.startsWith('/');
      return compact({
        name,
        hostname,
        copyAgeMs: ageOf(copy),
        failoverAfterMs: rule && copy && nowMs - copy.at <= rule.maxLossMs ? rule.afterMs : undefined,
        backupAgeMs: ageOf(backup),
        isBackupInDirectory: isDirectory || undefined,
      });
    });
  });
}
