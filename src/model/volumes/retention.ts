/** The rules of `keep`. Periods count only if they have a backup, so time alone never removes one. */
import { utcText } from '../cron.ts';
import type { ServiceSpec } from '../spec.ts';
import {
  type BackupPolicy,
  DEFAULT_RETENTION,
  KEPT_BACKUPS_MAX,
  type Retention,
  type VolumePolicy,
  MANUAL_BACKUP_DAYS,
  MANUAL_BACKUPS_MAX,
  type DefaultTarget,
} from './policy.ts';

const DAY_MS = 86_400_000;

const periodOf: Readonly<Record<keyof Retention, (at: number, rank: number) => number | string>> = {
  last: (_at, rank) => rank,
  hourly: (at) => Math.floor(at / 3_600_000),
  daily: (at) => Math.floor(at / DAY_MS),
  // Weeks start on Monday, and 1970 on a Thursday.
  weekly: (at) => Math.floor((at / DAY_MS + 3) / 7),
  monthly: (at) => utcText(at).slice(0, 7),
  yearly: (at) => utcText(at).slice(0, 4),
};

export const retentionRules = Object.keys(periodOf) as readonly (keyof Retention)[];

/** Those that stay, which the first one always does. */
export function retained<T extends { readonly at: number }>(
  newestFirst: readonly T[],
  keep: Retention,
): Set<T> {
  const kept = new Set(newestFirst.slice(0, 1));
  for (const rule of retentionRules) {
    const periods = Map.groupBy(newestFirst, ({ at }, rank) => periodOf[rule](at, rank));
    for (const [newest] of periods.values().take(keep[rule] ?? 0)) kept.add(newest as T);
  }
  return kept;
}

/**
 * The recent manual backups, which later ones of the same day or week do not replace. Age counts back from the
 * newest backup. A `keep` with only `last` has no periods, and asks for that number of them.
 */
export function retainedManual<T extends { readonly at: number; readonly isManual?: true }>(
  newestFirst: readonly T[],
  keep: Retention,
): T[] {
  const fromMs = (newestFirst[0]?.at ?? 0) - MANUAL_BACKUP_DAYS * DAY_MS;
  const count = keep.last === keptTotal(keep) ? keep.last : MANUAL_BACKUPS_MAX;
  return newestFirst.filter(({ at, isManual }) => isManual && at >= fromMs).slice(0, count);
}

export function keptTotal(keep: Retention): number {
  return Object.values<number>({ ...keep }).reduce((sum, count) => sum + count, 0);
}

export function loweredRules(
  { keep: before = DEFAULT_RETENTION }: BackupPolicy,
  { keep: after = DEFAULT_RETENTION }: BackupPolicy,
): { rule: keyof Retention; from: number; to: number }[] {
  return (Object.keys(before) as (keyof Retention)[])
    .map((rule) => ({ rule, from: before[rule] ?? 0, to: after[rule] ?? 0 }))
    .filter(({ from, to }) => to < from);
}

/** What a lower `keep` means for a volume; null if no rule is lower. */
export function loweredText(before: BackupPolicy, after: BackupPolicy): string | null {
  const rules = loweredRules(before, after).map(({ rule, from, to }) => `${rule} from ${from} to ${to}`);
  return rules.length === 0
    ? null
    : `keeps fewer backups (${rules.join(', ')}); its next backup deletes the others`;
}

/** The policy with the target and `keep` that apply to it. */
function withDefaultKeep(policy: BackupPolicy, fallback: DefaultTarget | undefined): BackupPolicy {
  if (policy.to !== undefined || fallback === undefined) return policy;
  return { keep: fallback.default.keep, ...policy, to: fallback.id };
}

/** The first policy of `specs` for the same volume and target. Retention applies only at a policy's own target. */
export function policyAtTarget(
  specs: readonly ServiceSpec[],
  { source, backup }: VolumePolicy,
  fallback?: DefaultTarget,
): BackupPolicy | undefined {
  const to = backup?.to ?? fallback?.id;
  return specs
    .flatMap(({ volumePolicies = [] }) => volumePolicies)
    .find((one) => one.source === source && one.backup && (one.backup.to ?? fallback?.id) === to)?.backup;
}

/** `policy` itself, unless it keeps less than `last` at the same target. */
export function keepingAtLeast(
  policy: BackupPolicy,
  last: BackupPolicy,
  fallback?: DefaultTarget,
): BackupPolicy {
  const [before, after] = [withDefaultKeep(last, fallback), withDefaultKeep(policy, fallback)];
  if (before.to !== after.to || loweredRules(before, after).length === 0) return policy;
  const { keep: _lower, ...rest } = policy;
  const { keep: former = DEFAULT_RETENTION } = before;
  const raised = loweredRules(after, before).map(({ rule, from }) => [rule, from] as const);
  const both = { ...former, ...Object.fromEntries(raised) };
  if (raised.length > 0 && keptTotal(both) <= KEPT_BACKUPS_MAX) return { ...rest, keep: both };
  return last.keep === undefined && last.to === policy.to ? rest : { ...rest, keep: former };
}

/** The target of a rollback, with no rule lower than it last was: nobody has asked to delete backups. */
export function keepRetention(
  target: ServiceSpec,
  newestFirst: readonly ServiceSpec[],
  fallback?: DefaultTarget,
): ServiceSpec {
  const current = newestFirst.find(({ name }) => name === target.name)?.volumePolicies ?? [];
  const volumePolicies = target.volumePolicies?.map((policy): VolumePolicy => {
    if (policy.backup === undefined) return policy;
    const last = policyAtTarget(newestFirst, policy, fallback);
    const backup = keepingAtLeast(policy.backup, last ?? policy.backup, fallback);
    const followsDefault = fallback && !current.some((one) => one.source === policy.source && one.backup);
    return { ...policy, backup: followsDefault ? keepingAtLeast(backup, {}, fallback) : backup };
  });
  return volumePolicies === undefined ? target : { ...target, volumePolicies };
}
