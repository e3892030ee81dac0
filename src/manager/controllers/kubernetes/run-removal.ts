/** Deletes a Job that is one run of a CronJob. */
import type { ObjectWrite } from '../../../model/kubernetes/api.ts';
import { tasksOfRun } from '../../../model/status/job-status.ts';
import type { ApiContext } from '../../calls/context.ts';
import { withRunEnded } from '../../planning/orchestrator/schedules.ts';
import type { Action } from '../../state/actions.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';

/** Undefined unless the write deletes such a Job. A run in progress counts as failed. */
export function runRemoval(
  context: ApiContext,
  { verb, kind, namespace, name }: ObjectWrite,
): Action[] | undefined {
  if (verb !== 'delete' || kind !== 'Job') return undefined;
  const { view, caller } = context;
  const [, stem = '', number] = /^(.+)-(\d+)$/.exec(name) ?? [];
  const cronJob = view.derived(kubernetesIndex).find({ kind: 'CronJob', namespace, name: stem }, caller);
  const service = view.byName('service', cronJob?.service ?? '');
  const run = service?.jobRuns?.find(({ iteration }) => String(iteration) === number);
  if (service?.jobRuns === undefined || run === undefined) return undefined;
  const removedAt = context.nowMs();
  const rest = { ...service, jobRuns: service.jobRuns.filter((one) => one !== run) };
  const isCurrent = run.endedAt === undefined && run.iteration === service.jobIteration;
  const object = isCurrent ? withRunEnded(rest, 'failed', removedAt) : rest;
  return [
    { kind: 'update', table: 'service', object, expect: service.meta.version },
    ...tasksOfRun([...view.tasksOfService(service.id)], run.iteration).map(
      ({ id }): Action => ({ kind: 'patch-task', id, patch: { removedAt }, expect: null }),
    ),
  ];
}
