/** Jobs and CronJobs. */
import { NEVER_MATCHES, parseCron } from '../../../../model/cron.ts';
import { defaultScheduleConfig } from '../../../../model/defaults.ts';
import type { RestartPolicy, ScheduleConfig, ServiceMode } from '../../../../model/spec.ts';
import { START_DEADLINE_MIN_MS } from '../../../../model/validation/schedule.ts';
import { JOB_RUNS_MAX, type JobConfig } from '../../../../model/workload/job-config.ts';
import type { Field } from '../../field.ts';
import type { Manifest } from '../objects.ts';
import { readSeconds } from '../quantities.ts';
import { contentDigest } from './template.ts';
import { compact } from '../../../../base/compact.ts';

const OWN_CONTROLLER = 'kubernetes.io/job-controller';
const BACKOFF_LIMIT = 6;
const BACKOFF = { factor: 2, maxDelayMs: 360_000 };
/** The first and last value of each field of a schedule. */
const CRON_RANGES = [
  [0, 59],
  [0, 23],
  [1, 31],
  [1, 12],
  [0, 6],
] as const;

/** @param restart the policy of the pod, which the job's limit of retries changes. */
export function readJob(
  { labels, kind, field }: Manifest,
  spec: Field,
  restart: RestartPolicy,
): { mode: ServiceMode; restart: RestartPolicy; job: JobConfig } {
  const parallelism = spec.get('parallelism')?.integer() ?? 1;
  // Without a number of completions, the pods work on a queue until each has ended.
  const completions = spec.get('completions')?.integer() ?? Math.max(1, parallelism);
  const suspend = spec.get('suspend');
  const isQueued = Object.hasOwn(labels, 'kueue.x-k8s.io/queue-name');
  if (suspend?.boolean() === true && isQueued)
    suspend.ignore('there is no Kueue to admit the job, so it starts at once');
  const isHeld = parallelism === 0 || (suspend?.boolean() === true && !isQueued);
  const replacement = spec.get('podReplacementPolicy');
  if (replacement?.text() !== 'Failed') replacement?.withoutEffect('a pod is replaced once it has stopped');
  const manager = spec.get('managedBy');
  if (manager?.text() !== OWN_CONTROLLER)
    manager?.ignore('no other controller takes the job, so swarmd runs it');
  spec.get('manualSelector')?.accept();
  const limit = spec.get('backoffLimit')?.integer();
  const limitPerIndex = spec.get('backoffLimitPerIndex')?.integer();
  const maxAttempts = limitPerIndex ?? limit ?? BACKOFF_LIMIT;
  return {
    job: {
      ...compact({
        failureLimit: limitPerIndex === undefined ? maxAttempts : limit,
        deadlineMs: readSeconds(spec.get('activeDeadlineSeconds')),
        suspended: isHeld || undefined,
        ttlMs: readSeconds(spec.get('ttlSecondsAfterFinished')),
      }),
      ...(kind === 'CronJob'
        ? readRuns(field.required('spec'))
        : { templateDigest: contentDigest(spec.required('template')) }),
    },
    mode: {
      kind: 'replicated-job',
      maxConcurrent: Math.max(1, Math.min(parallelism, completions)),
      totalCompletions: completions,
      ...(spec.get('completionMode')?.text() === 'Indexed' && { indexed: true }),
    },
    restart:
      maxAttempts === 0
        ? { ...restart, condition: 'none' }
        : { ...restart, condition: 'on-failure', maxAttempts, backoff: BACKOFF },
  };
}

function readRuns(spec: Field): JobConfig {
  const kept = (key: string): number | undefined => {
    const field = spec.get(key);
    const count = field?.integer();
    if (count === undefined || count <= JOB_RUNS_MAX) return count;
    field?.warn(`at most ${JOB_RUNS_MAX} runs are kept`);
    return JOB_RUNS_MAX;
  };
  return compact({
    overlap: readConcurrency(spec) === 'Allow' || undefined,
    keepCompleted: kept('successfulJobsHistoryLimit'),
    keepFailed: kept('failedJobsHistoryLimit'),
  });
}

function readConcurrency(spec: Field): string {
  return spec.get('concurrencyPolicy')?.choiceIfSet(['Allow', 'Forbid', 'Replace']) ?? 'Allow';
}

export function readSchedule(spec: Field): ScheduleConfig {
  const field = spec.required('schedule');
  const [, zone, expression = ''] = /^(?:(?:CRON_)?TZ=(\S+)\s+)?(.*)$/s.exec(field.text().trim()) ?? [];
  const cron = plainCron(expression);
  const parsed = parseCron(cron);
  // February 31 is the usual way to write a CronJob that is only run by hand.
  const isNever = !parsed.ok && parsed.reason.endsWith(NEVER_MATCHES);
  if (isNever) field.note('that day does not exist, so the schedule is suspended');
  else field.parsed(parsed);
  const deadlineMs = readSeconds(spec.get('startingDeadlineSeconds'));
  return {
    cron: isNever ? '@yearly' : cron,
    timeZone: spec.get('timeZone')?.text() ?? zone ?? defaultScheduleConfig.timeZone,
    whenRunning: readConcurrency(spec) === 'Replace' ? 'replace' : 'forbid',
    suspended: spec.get('suspend')?.boolean() === true || isNever,
    ...compact({
      startDeadlineMs: deadlineMs === undefined ? undefined : Math.max(deadlineMs, START_DEADLINE_MIN_MS),
    }),
  };
}

/** Rewrites what only Kubernetes' cron accepts: `?`, a step beyond the field's range, and `@every` with an even period. */
function plainCron(expression: string): string {
  const [, count, unit] = /^@every\s+(\d+)([mh])$/.exec(expression) ?? [];
  const isEven = (unit === 'm' ? 60 : 24) % Number(count) === 0;
  const fields = isEven ? (unit === 'm' ? `*/${count} * * * *` : `0 */${count} * * *`) : expression;
  const plain = (field: string, index: number): string => {
    const [first, last] = CRON_RANGES[index] ?? [0, Infinity];
    const [, start, step] = /^([*?]|\d+)\/(\d+)$/.exec(field) ?? [];
    if (start === undefined || Number(step) <= last - first) return field.replace('?', '*');
    return /\d/.test(start) ? start : String(first);
  };
  return fields.split(/\s+/).map(plain).join(' ');
}
