/** The states to which a stack can return: its own backups, or the backups of its single volumes. */
import { failedPrecondition, SwarmdError } from '../../../../base/errors.ts';
import { utcText } from '../../../../model/cron.ts';
import {
  type StackBackupView,
  type StackRestoreChoice,
  stackRestoreCommand,
} from '../../../../model/stack/backups.ts';
import type { StoredRevision } from '../../../../model/stack/objects.ts';
import type { ManagedVolume, VolumeBackup } from '../../../../model/volumes/objects.ts';
import { revisionsOf } from '../../../records/stacks/revisions.ts';
import { policyOf } from '../../../state/volume-policy.ts';
import { listData } from '../../../state/data-list.ts';
import { backupsOf } from '../../../state/managed-volumes.ts';
import { savedRevisions } from '../../../state/stack-operations.ts';
import type { StateView } from '../../../state/view.ts';
import { endOfSecond } from '../core/lookup.ts';
import { isBorrowed } from './data.ts';
import { servedRevision } from './unrecorded.ts';
import { beforeFinal, finalNote } from '../core/final-backup.ts';

/** By default, the stack's backup is preferred to those of single volumes that are up to this much newer. */
const PREFERRED_MS = 86_400_000;

export interface Source {
  readonly volume: ManagedVolume;
  readonly backup: VolumeBackup;
}

export interface Point {
  /** '' if it consists of the backups of single volumes. */
  readonly id: string;
  /** The time of its oldest backup. */
  readonly at: number;
  readonly sources: readonly Source[];
  /** What ran on the data, if that is known. */
  readonly revision: StoredRevision | undefined;
}

const timeOf = (sources: readonly Source[]): number => Math.min(...sources.map(({ backup }) => backup.at));

/** Undefined unless all of its backups exist. */
export function savedPoint(view: StateView, revision: StoredRevision): Point | undefined {
  const { id = '', backupIds = [] } = revision.backup ?? {};
  const sources = backupIds.flatMap((backupId) => {
    const backup = view.get('volumeBackup', backupId);
    const volume = view.get('managedVolume', backup?.volumeId ?? '');
    return backup && volume ? { volume, backup } : [];
  });
  const isWhole = sources.length > 0 && sources.length === backupIds.length;
  return isWhole ? { id, at: timeOf(sources), sources, revision } : undefined;
}

/** Newest first. */
function savedPoints(view: StateView, stack: string): Point[] {
  return savedRevisions(view, stack)
    .sort((a, b) => b.meta.version - a.meta.version)
    .flatMap((one) => savedPoint(view, one) ?? []);
}

/** Each volume's newest good backup before the time. */
function singlePoint(view: StateView, stack: string, beforeMs: number): Point | undefined {
  const used = listData(view, stack).filter((one) => !isBorrowed(view, stack, one));
  const found = [...view.all('managedVolume')]
    .filter(
      (one) =>
        one.stack === stack || used.some(({ name, nodeId }) => name === one.name && nodeId === one.nodeId),
    )
    .filter((one) => !one.isHostPath || policyOf(view, one)?.backup)
    .filter((one) => used.length === 0 || used.some(({ name }) => name === one.name))
    .flatMap((volume) => {
      const backup = backupsOf(view, volume.id).find(({ at, verified }) => at < beforeMs && !verified?.error);
      return backup ? { volume, backup } : [];
    })
    .sort((a, b) => b.backup.at - a.backup.at || (a.volume.id < b.volume.id ? -1 : 1));
  const sources = [...Map.groupBy(found, ({ volume }) => volume.name).values()].flatMap((named) => {
    const live = named.filter(({ volume }) => !volume.removed);
    const isLastOfNode = (one: Source): boolean =>
      named.find(({ volume }) => volume.nodeId === one.volume.nodeId) === one;
    // A removed volume that was backed up after the newest one's creation was another replica's.
    const since = named[0]?.volume.meta.createdAt ?? 0;
    return live.length > 0
      ? live
      : named.filter((one, rank) => rank === 0 || (isLastOfNode(one) && one.backup.at >= since));
  });
  if (sources.length === 0) return undefined;
  const revisions = new Set(
    sources.map(({ backup }) => revisionsOf(view, stack).findLast(({ meta }) => meta.createdAt <= backup.at)),
  );
  const [revision] = revisions.size === 1 ? revisions : [];
  const newest = sources.map(({ backup }) => backup).reduce((a, b) => (b.at > a.at ? b : a));
  return {
    id: '',
    at: timeOf(sources),
    sources,
    revision: revision && servedRevision(view, revision, newest),
  };
}

/** Goes back, one deployment at a time, until the same revision has written all volumes. */
function ofOneRevision(view: StateView, stack: string, beforeMs: number): Point | undefined {
  const newest = singlePoint(view, stack, beforeMs);
  if (newest === undefined || newest.revision !== undefined) return newest;
  const earlier = revisionsOf(view, stack)
    .reverse()
    .map(({ meta }) => singlePoint(view, stack, Math.min(beforeMs, meta.createdAt)));
  return earlier.find((one) => one?.revision && one.sources.length === newest.sources.length) ?? newest;
}

export function choosePoint(view: StateView, { stack, backup, until, into }: StackRestoreChoice): Point {
  const beforeMs = endOfSecond(until ?? Infinity);
  const advice = `see "swarmd stack backups ${stack}"`;
  const [saved, other] = savedPoints(view, stack).filter(
    ({ id, at }) => id.startsWith(backup ?? '') && at < beforeMs,
  );
  if (backup !== undefined && other !== undefined)
    throw new SwarmdError('AMBIGUOUS', `several backups start with ${backup}; ${advice}`);
  const single = backup
    ? undefined
    : (into === undefined ? ofOneRevision : singlePoint)(view, stack, beforeMs);
  const point = isNewer(single, saved, until === undefined ? PREFERRED_MS : 0) ? single : saved;
  if (point === undefined) {
    const what = (backup ?? until) === undefined ? 'backup' : `such backup; ${advice}`;
    throw new SwarmdError('NOT_FOUND', `stack ${stack} has no ${what}`);
  }
  if (into === undefined && point.revision === undefined && view.get('stack', stack) !== undefined)
    throw failedPrecondition(
      `no revision in the history of stack ${stack} wrote all of these backups; to restore the data under the services that run now, run "${commandOf(point, { stack, into: stack })}"`,
    );
  return point;
}

function isNewer(single: Point | undefined, saved: Point | undefined, byMs: number): boolean {
  if (single === undefined || saved === undefined) return saved === undefined;
  const isSaved = ({ backup }: Source): boolean => saved.sources.some((one) => one.backup === backup);
  return !single.sources.some(isSaved) && single.at > saved.at + byMs;
}

/** The command that restores this point, also after later backups. */
export function commandOf({ id, sources }: Point, { stack, into }: StackRestoreChoice): string {
  const newest = Math.max(...sources.map(({ backup }) => backup.at));
  const command =
    id === '' ? `swarmd stack restore ${stack} --at ${utcText(newest)}` : stackRestoreCommand(stack, id);
  return into === undefined ? command : `${command} --into ${into}`;
}

/** Names the way back from a point that has final backups. */
export function finalPointNotes(view: StateView, point: Point, choice: StackRestoreChoice): string[] {
  const finals = point.sources.filter(({ backup }) => beforeFinal(view, backup));
  const finalAt = Math.max(...finals.map(({ backup }) => backup.at));
  const sources = point.sources.flatMap(({ volume, backup: own }) => {
    const backup = own.isFinal ? beforeFinal(view, own) : own;
    return backup && backup.at < finalAt ? { volume, backup } : [];
  });
  if (sources.length === 0) return [];
  const at = Math.max(...sources.map(({ backup }) => backup.at));
  return [finalNote(at, commandOf({ ...point, sources }, choice))];
}

export function listPoints(view: StateView, stack: string): StackBackupView[] {
  const [saved, single] = [savedPoints(view, stack), ofOneRevision(view, stack, Infinity)];
  const all = single && isNewer(single, saved[0], 0) ? [single, ...saved] : saved;
  return all.map(({ id, at, revision, sources }) => ({
    id,
    at,
    revision: revision?.number ?? 0,
    volumes: sources.map(({ volume }) => volume.name),
    targets: [...new Set(sources.map(({ backup }) => backup.target))],
    sizeBytes: sources.reduce((sum, { backup }) => sum + backup.sizeBytes, 0),
    isDamaged: sources.some(({ backup }) => backup.verified?.error),
  }));
}
