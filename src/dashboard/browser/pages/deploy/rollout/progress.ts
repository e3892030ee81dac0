/** How far the services of a stack have come towards their specs. */
import type { StackView } from '../../../../../model/stack/api.ts';
import { type HealthCondition, isSettledReason } from '../../../../../model/status/conditions.ts';
import type { ServiceSummary, Severity, TaskSummary } from '../../../../../model/summary/api.ts';
import { isFailing } from '../../../../../model/summary/severity.ts';
import { isJob } from '../../../../../presentation/service-state.ts';
import { naturalCompare } from '../../../../../presentation/format.ts';
import { phaseOf } from '../../tasks/task-rows.ts';

export interface Progress {
  readonly service: ServiceSummary;
  readonly phase: 'failing' | 'working' | 'done';
  /** Tasks of the current spec that run or have completed, and how many there should be. */
  readonly ready: number;
  readonly total: number;
}

const PHASES = ['failing', 'working', 'done'] as const;
/** These fail a deployment, whatever their severity. */
const FAILED: ReadonlySet<string> = new Set<HealthCondition['reason']>([
  'RollingBack',
  'RolledBack',
  'DependencyFailing',
  'DependencyFailed',
]);

/**
 * What is wrong comes first. `tasks` are those that have not ended.
 * @param sinceMs when the deployment was made; a service that was rolled back before is not its failure.
 */
export function progressOf(
  services: readonly ServiceSummary[],
  tasks: Iterable<TaskSummary>,
  sinceMs: number,
): Progress[] {
  const byService = Map.groupBy(tasks, ({ serviceId }) => serviceId);
  const rows = services.map((service): Progress => {
    const { id, mode, reason, running, desired, completed, skipped = 0, changedAt, problems } = service;
    const isUp = (task: TaskSummary): boolean => task.isCurrent && phaseOf(task) === 'running';
    const ready = isJob(service)
      ? completed
      : mode === 'selector'
        ? running
        : (byService.get(id) ?? []).filter(isUp).length;
    const total = isJob(service) ? completed + Math.max(running, desired) : desired - skipped;
    const isAtLimit = service.state === 'at its limit' && problems.length > 0;
    // As for `up`, a global service without a node fails no deployment.
    const hasFailed = FAILED.has(reason)
      ? reason !== 'RolledBack' || changedAt >= sinceMs
      : isFailing(service) && !isAtLimit && reason !== 'ScaledToZero';
    const isDone = (isSettledReason(reason) || isAtLimit) && (reason !== 'Running' || ready >= total);
    return { service, phase: hasFailed ? 'failing' : isDone ? 'done' : 'working', ready, total };
  });
  return rows.sort(
    (a, b) =>
      PHASES.indexOf(a.phase) - PHASES.indexOf(b.phase) || naturalCompare(a.service.name, b.service.name),
  );
}

export interface Verdict {
  readonly severity: Severity;
  readonly title: string;
  readonly detail: string;
}

export function verdictOf(view: StackView, revision: number, rows: readonly Progress[]): Verdict {
  const atomic = view.atomic?.revision === revision ? view.atomic : undefined;
  if (atomic?.state === 'rolled-back')
    return {
      severity: 'broken',
      title: `Revision ${revision} failed and was rolled back`,
      detail: atomic.message,
    };
  if (atomic?.state === 'rollback-failed')
    return {
      severity: 'broken',
      title: `Revision ${revision} failed and cannot be rolled back`,
      detail: atomic.message,
    };
  if (view.revision > revision) {
    const detail = 'The services below are those of the newer revision.';
    return {
      severity: 'notice',
      title: `Revision ${view.revision} has replaced revision ${revision}`,
      detail,
    };
  }
  const count = (phase: Progress['phase']): number => rows.filter((row) => row.phase === phase).length;
  const isWatched = atomic?.state === 'watching';
  const watch = isWatched ? ' The managers roll the stack back if it does not come up.' : '';
  const detail = `Services ready: ${count('done')} of ${rows.length}.${watch}`;
  if (count('failing') > 0) {
    const title =
      count('failing') === 1 ? '1 service is failing' : `${count('failing')} services are failing`;
    return { severity: 'broken', title, detail };
  }
  // The summaries may not have all of the revision's services yet.
  const isBehind = view.revision < revision || rows.length < view.objects.services.length;
  if (count('working') > 0 || isWatched || isBehind)
    return { severity: 'notice', title: `Rolling out revision ${revision}`, detail };
  return { severity: 'fine', title: `Revision ${revision} is deployed`, detail };
}
