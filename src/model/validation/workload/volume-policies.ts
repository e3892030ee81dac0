/** The schema and rules of a service's volume policies. */
import * as z from 'zod';
import {
  type BackupPolicy,
  captureModes,
  type CapturePolicy,
  COPIES_MAX,
  type CopiesPolicy,
  COPY_INTERVAL_MS_MIN,
  COPY_TIME_MS_MAX,
  DEFAULT_CAPTURE,
  KEPT_BACKUPS_MAX,
  PAUSE_MS_MAX,
  protectsData,
  type Retention,
  VOLUME_POLICIES_MAX,
  type VolumePolicy,
} from '../../volumes/policy.ts';
import { integer, nonEmptyText, object, type Problems, list } from '../schema.ts';
import { containersOf, isPod } from '../../pod.ts';
import { formatDuration } from '../../quantities.ts';
import type { ServiceSpec } from '../../spec.ts';
import {
  fenceDemand,
  mountsOfVolume,
  needsFence,
  secondWriterProblem,
  writesSource,
  isMountSource,
} from '../../volumes/policy-rules.ts';
import { keptTotal } from '../../volumes/retention.ts';
import { isFenced } from '../../workload/exclusivity.ts';
import { timeZoneProblem } from '../schedule.ts';
import { parseCron } from '../../cron.ts';
import { classifyMount, followsSlot, isLocalStorage } from '../../volumes/mounts.ts';
import { bindsDirectory } from '../../workload/volumes.ts';
import { exclusionProblem } from '../../volumes/exclusions.ts';
import { traitsOf } from '../../workload/traits.ts';

const kept = integer(0, KEPT_BACKUPS_MAX).optional();
const duration = z.number().min(0);

export const retentionSchema = object<Retention>({
  last: kept,
  hourly: kept,
  daily: kept,
  weekly: kept,
  monthly: kept,
  yearly: kept,
});

export const volumePolicySchema = object<VolumePolicy>({
  source: nonEmptyText,
  backup: object<BackupPolicy>({
    to: nonEmptyText.optional(),
    schedule: nonEmptyText.optional(),
    timeZone: nonEmptyText.optional(),
    keep: retentionSchema.optional(),
    exclude: list(nonEmptyText).optional(),
  }).optional(),
  noBackup: z.literal(true).optional(),
  copies: object<CopiesPolicy>({
    count: integer(1, COPIES_MAX),
    everyMs: duration,
    failover: object<NonNullable<CopiesPolicy['failover']>>({
      afterMs: duration,
      maxLossMs: duration,
    }).optional(),
  }).optional(),
  capture: object<CapturePolicy>({
    mode: z.enum(captureModes).default(DEFAULT_CAPTURE.mode),
    maxPauseMs: duration.default(DEFAULT_CAPTURE.maxPauseMs),
  }).optional(),
  singleWriter: z.literal(true).optional(),
});

function rangeProblem(what: string, ms: number | undefined, min: number, max: number): string | null {
  if (ms === undefined || (ms >= min && ms <= max)) return null;
  return `${what} must be from ${formatDuration(min)} to ${formatDuration(max)}, not ${formatDuration(ms)}`;
}

export function backupProblem({ schedule, timeZone, keep }: BackupPolicy): string | null {
  const total = keep && keptTotal(keep);
  if (total !== undefined && (total < 1 || total > KEPT_BACKUPS_MAX))
    return `it must keep from 1 to ${KEPT_BACKUPS_MAX} backups, not ${total}`;
  if (schedule === undefined) return timeZone === undefined ? null : 'a time zone needs a schedule';
  const cron = parseCron(schedule);
  return cron.ok ? timeZoneProblem(timeZone ?? 'UTC') : cron.reason;
}

function copiesProblem({ count, everyMs, failover }: CopiesPolicy): string | null {
  if (count > COPIES_MAX) return `a volume has at most ${COPIES_MAX} copies, not ${count}`;
  if (failover !== undefined && failover.maxLossMs <= everyMs)
    return `the accepted loss must exceed the interval of ${formatDuration(everyMs)}, or a copy may be too old to fail over to`;
  return (
    rangeProblem('the interval', everyMs, COPY_INTERVAL_MS_MIN, COPY_TIME_MS_MAX) ??
    rangeProblem('the wait before a failover', failover?.afterMs, 0, COPY_TIME_MS_MAX) ??
    rangeProblem('the accepted loss', failover?.maxLossMs, everyMs, COPY_TIME_MS_MAX)
  );
}

/** What is wrong with the policy's own values. */
export function policyProblems({ backup, copies, capture }: VolumePolicy): [part: string, problem: string][] {
  return Object.entries({
    backup: backup && (backupProblem(backup) ?? exclusionProblem(backup.exclude ?? [])),
    copies: copies && copiesProblem(copies),
    capture: rangeProblem('the longest pause', capture?.maxPauseMs, 1, PAUSE_MS_MAX),
  }).filter((entry): entry is [string, string] => typeof entry[1] === 'string');
}

/** Why the volume cannot have the policy, as a predicate of its name. */
function mountProblem(spec: ServiceSpec, policy: VolumePolicy): string | null {
  const { source } = policy;
  const mounts = mountsOfVolume(spec, source);
  if (mounts[0] === undefined) return 'is not a named volume that the service mounts';
  const volumes = mounts.map(({ volume = {} }) => volume);
  const facts = classifyMount(mounts[0]);
  if (policy.noBackup && policy.backup) return 'cannot both have backups and opt out of them';
  const { keepsAnonymousVolumes, pinFollowsData } = traitsOf(spec);
  if (isMountSource(source)) {
    const lasts =
      facts.kind === 'anonymous'
        ? facts.lifetime === 'slot' && keepsAnonymousVolumes && !isPod(spec.task)
        : facts.lifetime === 'unlimited';
    // A project's read-only path that cannot travel is listed as unprotected, and may ask for backups.
    const mayBeListed = facts.kind === 'bind' && pinFollowsData && policy.copies === undefined;
    if (!lasts || facts.locality !== 'node' || !(facts.isWritten || mayBeListed))
      return 'keeps no data that the service writes, so it cannot have a policy';
    if (policy.singleWriter) return 'needs a name to have a single writer';
  } else if (!followsSlot(facts) || (spec.mode.kind !== 'replicated' && facts.nameDependsOn === 'slot')) {
    // Without replicas, the slot may be the node's id. The default target takes what is named after its node.
    if (facts.nameDependsOn === 'task' || protectsData(policy) || policy.singleWriter)
      return 'has another name on each node or in each task, so it cannot have a policy';
  }
  if ((policy.backup ?? policy.copies ?? policy.capture) !== undefined) {
    const unbound = volumes.filter(({ driverOptions }) => !bindsDirectory(driverOptions));
    if (
      policy.copies !== undefined &&
      !pinFollowsData &&
      (facts.kind === 'bind' || unbound.length < volumes.length)
    )
      return 'binds a directory of its node, so no other node could take a copy over; use a backup';
    if (!volumes.every(isLocalStorage) || unbound.some((one) => one.driverOptions?.['device'] !== undefined))
      return 'has a driver or device of its own, and only plain local volumes are backed up or copied';
  }
  if (policy.copies !== undefined && spec.mode.kind.startsWith('global'))
    return 'exists on every node of a global service, so no node could take a copy over; use a backup';
  if (policy.capture?.mode === 'stop' && containersOf(spec.task).some(({ hooks }) => hooks?.postBackup))
    return 'is captured with its tasks stopped, so no post-backup hook can follow; remove the hook, or use the mode pause';
  const second = policy.singleWriter === true ? secondWriterProblem(spec, source) : null;
  return second && `has a single writer, but ${second}`;
}

/** Checks the policies, and drops an empty list. */
export function withCheckedVolumePolicies(spec: ServiceSpec, problems: Problems): ServiceSpec {
  if (spec.volumePolicies === undefined) return spec;
  const { volumePolicies: policies, ...rest } = spec;
  if (policies.length > VOLUME_POLICIES_MAX)
    problems.push(`volumePolicies: at most ${VOLUME_POLICIES_MAX} volumes of a service can have a policy`);
  for (const [index, policy] of policies.slice(0, VOLUME_POLICIES_MAX).entries()) {
    const [at, { source }] = [`volumePolicies[${index}]`, policy];
    for (const [part, problem] of policyProblems(policy)) problems.push(`${at}.${part}: ${problem}`);
    const isRepeated = policies.findIndex((one) => one.source === source) < index;
    const problem = isRepeated ? 'has two policies' : mountProblem(spec, policy);
    if (problem !== null) problems.push(`${at}: volume ${source} ${problem}`);
    if (protectsData(policy) && spec.task.placement.volumeAffinity !== 'required')
      problems.push(
        `task.placement.volumeAffinity: must be required, because volume ${source} has backups or copies`,
      );
    if (needsFence(policy) && writesSource(spec, source) && !isFenced(spec.task))
      problems.push(`task.whenCutOff: the service writes volume ${source}, and ${fenceDemand(policy)}`);
  }
  return policies.length === 0 ? rest : spec;
}
