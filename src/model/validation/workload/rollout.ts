/** The rules across fields for identity, update limits, disruption budgets and growing restart delays. */
import type { ServiceSpec } from '../../spec.ts';
import { isZero } from '../../workload/rollout-limits.ts';
import type { TaskCount } from '../../workload/rollout.ts';
import type { Problems } from '../schema.ts';

export function checkRollout(spec: ServiceSpec, problems: Problems): void {
  checkLimits(spec, 'update', problems);
  checkLimits(spec, 'rollback', problems);
  checkIdentity(spec, problems);
  checkBudget(spec, problems);
  checkBackoff(spec, problems);
}

function checkShare(count: TaskCount | undefined, path: string, problems: Problems): void {
  if (typeof count === 'string' && Number.parseFloat(count) > 100)
    problems.push(`${path}: must be at most 100%`);
}

function checkLimits(spec: ServiceSpec, name: 'update' | 'rollback', problems: Problems): void {
  const { maxSurge, maxUnavailable } = spec[name];
  if ((maxSurge ?? maxUnavailable) === undefined) return;
  const at = `${name}.${maxSurge === undefined ? 'maxUnavailable' : 'maxSurge'}`;
  if (spec.mode.kind !== 'replicated' && spec.mode.kind !== 'global')
    problems.push(`${at}: jobs have no rolling updates; omit it`);
  checkShare(maxUnavailable, `${name}.maxUnavailable`, problems);
  if (isZero(maxSurge)) {
    if (isZero(maxUnavailable))
      problems.push(
        `${at}: with no surge and no unavailable task, none could be replaced; raise one of them`,
      );
  } else if (spec.identity !== undefined)
    problems.push(
      `${at}: with stable identity a slot never has two tasks; limit the unavailable ones instead`,
    );
  else if (spec.task.networks.some((one) => (one.ipv4Address ?? one.ipv6Address) !== undefined))
    problems.push(`${at}: a surge runs two tasks at a time, but the service has a static address; omit it`);
}

function checkIdentity(spec: ServiceSpec, problems: Problems): void {
  if (spec.identity === undefined) return;
  if (spec.mode.kind !== 'replicated')
    problems.push('identity: only a replicated service has numbered slots; use it with mode replicated');
  if (spec.canary !== undefined)
    problems.push('canary: with stable identity a slot never has two tasks; use a partition instead');
  for (const name of ['update', 'rollback'] as const) {
    if (spec[name].order === 'start-first')
      problems.push(`${name}.order: with stable identity a slot never has two tasks; use stop-first`);
  }
}

function checkBudget({ disruptionBudget: budget, mode }: ServiceSpec, problems: Problems): void {
  if (budget === undefined) return;
  if (mode.kind !== 'replicated')
    problems.push(
      'disruptionBudget: only the tasks of a replicated service move; use it with mode replicated',
    );
  if ((budget.minAvailable === undefined) === (budget.maxUnavailable === undefined))
    problems.push(
      'disruptionBudget: needs either a minimum of available tasks or a maximum of unavailable ones',
    );
  checkShare(budget.minAvailable, 'disruptionBudget.minAvailable', problems);
  checkShare(budget.maxUnavailable, 'disruptionBudget.maxUnavailable', problems);
}

function checkBackoff({ task: { restart } }: ServiceSpec, problems: Problems): void {
  if (restart.backoff === undefined) return;
  if (restart.delayMs === 0)
    problems.push('task.restart.backoff: a delay of 0 cannot grow; set a restart delay');
  if (restart.backoff.maxDelayMs < restart.delayMs)
    problems.push('task.restart.backoff: its maximum is below the restart delay; raise it');
}
