/** The status of Jobs and CronJobs, and the runs of a CronJob as Jobs. */
import { compact } from '../../base/compact.ts';
import { type KubernetesObject, timestampOf } from '../../model/kubernetes/objects.ts';
import type { Service } from '../../model/objects.ts';
import { labelsAt, type Members, membersAt, textAt, unlessEmpty } from './fields.ts';
import { NO_PODS, type Pod } from './pod-set.ts';
import {
  condition,
  controlledBy,
  derivedView,
  pendingConditions,
  type Reference,
  referenceTo,
  servedDocument,
  storedView,
  uidOf,
  type View,
} from './view.ts';
import type { Workload } from './workloads.ts';

export function jobOfRun({ name, uid }: KubernetesObject, run: number): Reference {
  return { apiVersion: 'batch/v1', kind: 'Job', name: `${name}-${run}`, uid: uidOf(uid, run) };
}

/** The labels that a Job gives its pods. */
export function jobLabels({ name, uid }: Reference): Record<string, string> {
  return {
    'batch.kubernetes.io/controller-uid': uid,
    'batch.kubernetes.io/job-name': name,
    'controller-uid': uid,
    'job-name': name,
  };
}

/** The spec with the selector that Kubernetes generates, by which clients find the pods. */
function withSelector(spec: Members, job: Reference): Members {
  if (spec['manualSelector'] === true) return spec;
  return { ...spec, selector: { matchLabels: { 'batch.kubernetes.io/controller-uid': job.uid } } };
}

function podsOfRun({ pods }: Workload, run: number): Pod[] {
  return [...(pods?.pods.values() ?? [])].filter(({ group }) => group === run);
}

function runStatus(workload: Workload, service: Service, run: number, startedAt: number): Members {
  const { active, terminating, ready, succeeded, failed } = workload.pods?.tallyOf(run) ?? NO_PODS;
  const { mode } = service.spec;
  const wanted = mode.kind === 'replicated-job' ? mode.totalCompletions : 0;
  const ended = active > 0 ? [] : podsOfRun(workload, run);
  const at = ended.reduce((last, { task }) => Math.max(last, task.status.at), startedAt);
  const isComplete = active === 0 && wanted > 0 && succeeded >= wanted;
  const cause = isComplete
    ? undefined
    : ended.find(({ task, state }) => task.finished === true && state === 'failed');
  const both = (types: readonly string[], reason: string, message: string): Members[] =>
    types.map((type) => ({ ...condition(type, true, at, reason, message), lastProbeTime: timestampOf(at) }));
  const conditions = [
    ...(isComplete
      ? both(
          ['SuccessCriteriaMet', 'Complete'],
          'CompletionsReached',
          'Reached expected number of succeeded pods',
        )
      : []),
    ...(cause ? both(['FailureTarget', 'Failed'], 'BackoffLimitExceeded', cause.task.status.error) : []),
  ];
  return compact({
    conditions,
    startTime: timestampOf(startedAt),
    completionTime: isComplete ? timestampOf(at) : undefined,
    active: active || undefined,
    succeeded: succeeded || undefined,
    failed: failed || undefined,
    terminating,
    ready,
  });
}

export function jobView(workload: Workload): View {
  const { object, service } = workload;
  const job = servedDocument(object);
  const { createdAt, updatedAt } = object.meta;
  const run = service === undefined ? {} : runStatus(workload, service, service.jobIteration ?? 0, createdAt);
  const isSuspended = textAt(job, 'spec', 'suspend') === 'true';
  const conditions = unlessEmpty([
    ...((run['conditions'] ?? []) as Members[]),
    ...(isSuspended ? [condition('Suspended', true, updatedAt, 'JobSuspended', 'Job suspended')] : []),
    ...pendingConditions(object),
  ]);
  const spec = withSelector(membersAt(job, 'spec'), referenceTo(job));
  return storedView(object, { spec, status: compact({ ...run, conditions }) }, service?.id);
}

function runView(workload: Workload, service: Service, run: number): View {
  const { object } = workload;
  const cronJob = servedDocument(object);
  const template = membersAt(cronJob, 'spec', 'jobTemplate');
  const job = jobOfRun(object, run);
  const last = run === service.jobIteration ? service.scheduleStatus?.lastRun : undefined;
  const startedAt =
    last?.startedAt ??
    podsOfRun(workload, run).reduce((first, { task }) => Math.min(first, task.meta.createdAt), Infinity);
  const { conditions, ...status } = runStatus(workload, service, run, startedAt);
  const metadata = compact({
    name: job.name,
    namespace: object.namespace,
    uid: job.uid,
    generation: 1,
    creationTimestamp: timestampOf(startedAt),
    labels: unlessEmpty(labelsAt(template, 'metadata', 'labels')) ?? {
      ...labelsAt(template, 'spec', 'template', 'metadata', 'labels'),
      ...jobLabels(job),
    },
    annotations: unlessEmpty(labelsAt(template, 'metadata', 'annotations')),
    ownerReferences: controlledBy(referenceTo(cronJob)),
  });
  const spec = withSelector({ parallelism: 1, completions: 1, ...membersAt(template, 'spec') }, job);
  const shown = { ...status, ...compact({ conditions: unlessEmpty(conditions as Members[]) }) };
  return derivedView(
    object,
    { apiVersion: job.apiVersion, kind: job.kind, metadata, spec, status: shown },
    service.id,
  );
}

export function cronJobViews(workload: Workload): View[] {
  const { object, service, pods } = workload;
  if (service === undefined) return [storedView(object, { status: {} })];
  const last = service.scheduleStatus?.lastRun;
  const current = last !== undefined && last.endedAt === undefined ? [service.jobIteration ?? 0] : [];
  const runs = [...new Set([...(pods?.groups() ?? []), ...current])].sort((a, b) => a - b);
  const jobs = runs.map((run) => runView(workload, service, run));
  const active = runs
    .filter((run) => current.includes(run) || (pods?.tallyOf(run).active ?? 0) > 0)
    .map((run) => ({ ...jobOfRun(object, run), namespace: object.namespace }));
  const status = compact({
    active: unlessEmpty(active),
    lastScheduleTime: last && timestampOf(last.dueAt ?? last.startedAt),
    lastSuccessfulTime: jobs
      .map(({ document }) => textAt(document, 'status', 'completionTime'))
      .findLast(Boolean),
  });
  return [storedView(object, { status }, service.id), ...jobs];
}
