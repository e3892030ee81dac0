/** The status of Jobs and CronJobs, and the runs of a CronJob as Jobs. */
import { compact } from '../../base/compact.ts';
import { utcText } from '../../model/cron.ts';
import { type Members, membersAt } from '../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../model/kubernetes/objects.ts';
import { JOB_FAILURE_MESSAGES, type JobResult, jobResults } from '../../model/status/job-status.ts';
import { labelsAt, textAt, unlessEmpty } from './fields.ts';
import { NO_PODS } from './pod-set.ts';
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

/** The leader records the results. Only those of a job of an earlier release follow from its tasks, once none is active. */
function resultsOf({ service, pods }: Workload): JobResult[] {
  if (service === undefined) return [];
  const needsTasks = service.spec.job === undefined && pods?.total.active === 0;
  return jobResults(service, needsTasks ? pods.pods.values().map(({ task }) => task) : []);
}

function resultConditions({ outcome, reason = 'BackoffLimitExceeded', endedAt = 0 }: JobResult): Members[] {
  const both = (types: readonly string[], why: string, message: string): Members[] =>
    types.map((type) => ({
      ...condition(type, true, endedAt, why, message),
      lastProbeTime: utcText(endedAt),
    }));
  if (outcome === 'failed') return both(['FailureTarget', 'Failed'], reason, JOB_FAILURE_MESSAGES[reason]);
  return outcome === 'complete'
    ? both(['SuccessCriteriaMet', 'Complete'], 'CompletionsReached', 'all of its pods have succeeded')
    : [];
}

function runStatus({ pods }: Workload, run: JobResult | undefined, more: readonly Members[] = []): Members {
  const { active, terminating, ready, succeeded, failed } = (run && pods?.tallyOf(run.iteration)) ?? NO_PODS;
  const time = (ms: number | undefined): string | undefined => (ms === undefined ? undefined : utcText(ms));
  return compact({
    conditions: unlessEmpty([...(run ? resultConditions(run) : []), ...more]),
    startTime: time(run?.startedAt),
    completionTime: run?.outcome === 'complete' ? time(run.endedAt) : undefined,
    active: active || undefined,
    succeeded: (run?.outcome === undefined ? succeeded : run.succeeded) || undefined,
    // The pod that used up the limit may have been lost with its node, or have restarted in place.
    failed: Math.max(failed, run?.failed ?? 0, Number(run?.reason === 'BackoffLimitExceeded')) || undefined,
    terminating,
    ready,
  });
}

export function jobView(workload: Workload): View {
  const { object, service } = workload;
  const job = servedDocument(object);
  const isSuspended = textAt(job, 'spec', 'suspend') === 'true';
  const status = runStatus(workload, resultsOf(workload).at(-1), [
    ...(isSuspended
      ? [condition('Suspended', true, object.meta.updatedAt, 'JobSuspended', 'Job suspended')]
      : []),
    ...pendingConditions(object),
  ]);
  return storedView(
    object,
    { spec: withSelector(membersAt(job, 'spec'), referenceTo(job)), status },
    service?.id,
  );
}

function runView(workload: Workload, run: JobResult): View {
  const { object, service } = workload;
  const cronJob = servedDocument(object);
  const template = membersAt(cronJob, 'spec', 'jobTemplate');
  const job = jobOfRun(object, run.iteration);
  const metadata = compact({
    name: job.name,
    namespace: object.namespace,
    uid: job.uid,
    generation: 1,
    creationTimestamp: utcText(run.dueAt ?? run.startedAt ?? object.meta.createdAt),
    labels: unlessEmpty(labelsAt(template, 'metadata', 'labels')) ?? {
      ...labelsAt(template, 'spec', 'template', 'metadata', 'labels'),
      ...jobLabels(job),
    },
    annotations: unlessEmpty(labelsAt(template, 'metadata', 'annotations')),
    ownerReferences: controlledBy(referenceTo(cronJob)),
  });
  const spec = withSelector({ parallelism: 1, completions: 1, ...membersAt(template, 'spec') }, job);
  const document = {
    apiVersion: job.apiVersion,
    kind: job.kind,
    metadata,
    spec,
    status: runStatus(workload, run),
  };
  return derivedView(object, document, service?.id);
}

export function cronJobViews(workload: Workload): View[] {
  const { object, service } = workload;
  const runs = resultsOf(workload);
  const last = service?.scheduleStatus?.lastRun;
  const succeededAt = runs.findLast(({ outcome }) => outcome === 'complete')?.endedAt;
  const active = runs
    .filter(({ outcome }) => outcome === undefined)
    .map(({ iteration }) => ({ ...jobOfRun(object, iteration), namespace: object.namespace }));
  const status = compact({
    active: unlessEmpty(active),
    lastScheduleTime: last && utcText(last.dueAt ?? last.startedAt),
    lastSuccessfulTime: succeededAt === undefined ? undefined : utcText(succeededAt),
  });
  return [storedView(object, { status }, service?.id), ...runs.map((run) => runView(workload, run))];
}
