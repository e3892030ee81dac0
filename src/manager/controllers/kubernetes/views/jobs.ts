/** The status of Jobs and CronJobs, and the runs of a CronJob as Jobs. */
import { compact } from '../../../../base/compact.ts';
import { rangesText } from '../../../../base/number-ranges.ts';
import { utcText } from '../../../../model/cron.ts';
import { type Members, membersAt } from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import { JOB_END_MESSAGES, type JobResult, jobResults } from '../../../../model/status/job-status.ts';
import { labelsAt, textAt, unlessEmpty } from './fields.ts';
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

/** The leader records the results. Only those of a job of an earlier release follow from its tasks, once none is active. */
function resultsOf({ service, pods }: Workload): JobResult[] {
  if (service === undefined) return [];
  const needsTasks = service.spec.job === undefined && pods?.total.active === 0;
  return jobResults(service, needsTasks ? pods.pods.values().map(({ task }) => task) : []);
}

function resultConditions({
  outcome,
  rule,
  reason = 'BackoffLimitExceeded',
  endedAt = 0,
}: JobResult): Members[] {
  const both = (types: readonly string[], why: string, message: string): Members[] =>
    types.map((type) => ({
      ...condition(type, true, endedAt, why, message),
      lastProbeTime: utcText(endedAt),
    }));
  if (outcome === 'failed')
    return both(['FailureTarget', 'Failed'], rule ?? reason, JOB_END_MESSAGES[rule ?? reason]);
  const message = rule === undefined ? 'all of its pods have succeeded' : JOB_END_MESSAGES[rule];
  return outcome === 'complete'
    ? both(['SuccessCriteriaMet', 'Complete'], rule ?? 'CompletionsReached', message)
    : [];
}

/** They follow from the pods, so they lack the indexes whose pods have been deleted. */
function indexesOf({ pods }: Workload, run: JobResult | undefined, spec: Members): Members {
  if (spec['completionMode'] !== 'Indexed' || pods === undefined) return {};
  const own = [...pods.pods.values().filter(({ group }) => group === run?.iteration)];
  const textOf = (matches: (pod: Pod) => boolean): string =>
    rangesText(own.filter(matches).map(({ task }) => task.slot));
  const isLastAttempt = ({ state, task }: Pod): boolean => state === 'failed' && task.finished === true;
  return compact({
    completedIndexes: textOf(({ state }) => state === 'succeeded') || undefined,
    failedIndexes: spec['backoffLimitPerIndex'] === undefined ? undefined : textOf(isLastAttempt),
  });
}

function runStatus(
  workload: Workload,
  run: JobResult | undefined,
  spec: Members,
  more: readonly Members[] = [],
): Members {
  const { pods } = workload;
  const { active, terminating, ready, succeeded, failed } = (run && pods?.tallyOf(run.iteration)) ?? NO_PODS;
  const time = (ms: number | undefined): string | undefined => (ms === undefined ? undefined : utcText(ms));
  // Whoever waits for `Complete` may rely on it that no pod still writes.
  const isStopping = run?.rule === 'SuccessPolicy' && active + terminating > 0;
  const results = (run ? resultConditions(run) : []).filter(({ type }) => !isStopping || type !== 'Complete');
  return compact({
    conditions: unlessEmpty([...results, ...more]),
    startTime: time(run?.startedAt),
    completionTime: run?.outcome === 'complete' && !isStopping ? time(run.endedAt) : undefined,
    active: active || undefined,
    succeeded: (run?.outcome === undefined ? succeeded : run.succeeded) || undefined,
    // The pod that used up the limit may have been lost with its node, or have restarted in place.
    failed: Math.max(failed, run?.failed ?? 0, Number(run?.reason === 'BackoffLimitExceeded')) || undefined,
    terminating,
    ready,
    ...indexesOf(workload, run, spec),
  });
}

export function jobView(workload: Workload): View {
  const { object, service } = workload;
  const job = servedDocument(object);
  const isSuspended = textAt(job, 'spec', 'suspend') === 'true';
  const status = runStatus(workload, resultsOf(workload).at(-1), membersAt(job, 'spec'), [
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
    status: runStatus(workload, run, spec),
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
