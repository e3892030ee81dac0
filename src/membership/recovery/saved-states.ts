/** Tells apart the clusters that save to one target, such as a living one and a drill of its recovery (ADR 101). */
import { isDatedAhead } from '../../base/steady-time.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import type { BackupTarget } from '../../model/volumes/objects.ts';

/** A restic snapshot of the cluster's repository. */
export interface ClusterBackup {
  readonly id: string;
  readonly at: number;
  readonly tags: readonly string[];
}

/** Identifies the writer by when it began to use the target. A recovered cluster keeps its id, so that would not do. */
export function writerTag({ meta, recoveredAt }: BackupTarget): string {
  return `since=${recoveredAt ?? meta.createdAt}`;
}

/** Marks a snapshot that has only a list of backups. Without a writer's tag, no recovery takes it for a state. */
export function catalogueTag(target: BackupTarget): string {
  return writerTag(target).replace('since', 'catalogue');
}

export function backupTags(target: BackupTarget, clusterId: string): string[] {
  return [writerTag(target), `cluster=${clusterId}`, `target=${target.id}`];
}

export function tagOf({ tags }: ClusterBackup, name: 'since' | 'cluster' | 'target' | 'catalogue'): string {
  return tags.find((tag) => tag.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';
}

/** The newest backup, with notes on other writers. Without `untilMs`, it must not be a drill's or a stranger's. */
export function chooseBackup(
  all: readonly ClusterBackup[],
  untilMs?: number,
  nowMs = Infinity,
): Result<{ backup: ClusterBackup; notes: string[] }> {
  const sorted = all.filter((one) => tagOf(one, 'since') !== '').sort((a, b) => a.at - b.at);
  const iso = (ms: number): string => new Date(ms).toISOString();
  // One that a wrong clock dated ahead would be the newest until that date.
  const ahead = sorted.filter(({ at }) => untilMs === undefined && isDatedAhead(at, nowMs));
  const dated = ahead.length === sorted.length ? sorted : sorted.slice(0, sorted.length - ahead.length);
  // Reports show whole seconds, and a time that is pasted from there must choose the same state.
  const limitMs = untilMs ?? Infinity;
  const backup = dated.findLast(({ at }) => at <= limitMs || at - (at % 1_000) === limitMs);
  if (sorted[0] === undefined) return refuse('the target has no backup of a cluster');
  if (backup === undefined) return refuse(`the oldest backup of the cluster is from ${iso(sorted[0].at)}`);
  const since = (one: ClusterBackup): number => Number(tagOf(one, 'since'));
  const newest = [...new Map(dated.map((one) => [since(one), one])).values()];
  const others = newest.filter((one) => since(one) !== since(backup));
  const choice = (one: ClusterBackup): string =>
    `--at ${iso(one.at)} for cluster ${tagOf(one, 'cluster')} as set up or recovered at ${iso(since(one))}`;
  const isRival = (one: ClusterBackup): boolean =>
    tagOf(one, 'cluster') !== tagOf(backup, 'cluster') ||
    (since(one) < since(backup) && one.at > since(backup));
  if (untilMs === undefined && others.some(isRival))
    return refuse(`several clusters have saved to this target; choose ${newest.map(choice).join(', or ')}`);
  const earlier = others.filter((one) => !isRival(one) && since(one) < since(backup));
  const notes = others
    .filter((one) => !earlier.includes(one))
    .map(
      (one) =>
        `another cluster has saved to this target; if you meant that one, start over with ${choice(one)}`,
    );
  // The target cannot tell a successor from a drill that began after the living cluster's last save.
  if (earlier.length > 0)
    notes.push(
      `this cluster was recovered, or added the target again, at ${iso(since(backup))}. Only if that was a drill, start over with an older state, which lacks all later changes: ${earlier.map(({ at }) => `--at ${iso(at)}`).join(', or ')}`,
    );
  const skipped = sorted.at(-1);
  if (dated.length < sorted.length && skipped !== undefined)
    notes.push(
      `a state that is dated in the future was skipped; if this machine's clock is wrong, start over with ${choice(skipped)}`,
    );
  return ok({ backup, notes });
}
