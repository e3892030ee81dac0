/** The rules across fields for identity, update limits, disruption budgets and growing restart delays. */
import type { ServiceSpec } from '../../spec.ts';
import { hasStaticAddress, overlapObstacle } from '../../workload/exclusivity.ts';
import { isZero } from '../../workload/rollout-limits.ts';
import type { TaskCount } from '../../workload/rollout.ts';
import type { Problems } from '../schema.ts';
import { isRangesText, RANGES_RULE } from '../../../base/number-ranges.ts';

export function checkRollout(spec: ServiceSpec, problems: Problems): void {
  checkLimits(spec, 'update', problems);
  checkLimits(spec, 'rollback', problems);
  checkIdentity(spec, problems);
  checkOverlap(spec, problems);
  checkBudget(spec, problems);
  checkBackoff(spec, problems);
  checkControllers(spec, problems);
}

function checkControllers({ rollout, job, mode, canary, schedule }: ServiceSpec, problems: Problems): void {
  if (rollout !== undefined && mode.kind !== 'replicated' && mode.kind !== 'global')
    problems.push('rollout: jobs have no rolling updates; omit it');
  if (rollout !== undefined && canary !== undefined)
    problems.push('rollout: an update with canaries goes by their promotion; omit one of them');
  if (job !== undefined && (mode.kind !== 'replicated-job' || mode.gang === true))
    problems.push('job: only a replicated job that is no gang has these settings; omit it');
  if (job?.overlap === true && schedule === undefined)
    problems.push(
      'job.overlap: only scheduled runs can overlap; add a schedule. To pause a CronJob, use --suspend',
    );
  for (const key of ['failOn', 'failIndexOn', 'successIndexes'] as const) {
    const text = job?.[key];
    if (text !== undefined && !isRangesText(text)) problems.push(`job.${key}: ${RANGES_RULE}`);
  }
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
  if (spec.rollout?.strategy === 'recreate')
    problems.push(`${at}: the strategy recreate replaces all tasks at once; omit one of them`);
  checkShare(maxUnavailable, `${name}.maxUnavailable`, problems);
  if (isZero(maxSurge) && isZero(maxUnavailable))
    problems.push(`${at}: with no surge and no unavailable task, none could be replaced; raise one of them`);
}

/**
 * Refuses the settings that need two tasks in a slot that can have only one. Those that earlier releases accepted stay
 * valid: they resolve to stop-first, with a warning (model/workload/warnings.ts).
 */
function checkOverlap(spec: ServiceSpec, problems: Problems): void {
  const obstacle = overlapObstacle(spec);
  if (obstacle === null || obstacle === 'fence') return;
  const refuse = (at: string, advice: string, withAddress: string): void => {
    const why =
      obstacle === 'identity' ? `with stable identity a slot never has two tasks; ${advice}` : withAddress;
    problems.push(`${at}: ${why}`);
  };
  const index = spec.task.networks.findIndex(hasStaticAddress);
  if (spec.canary !== undefined)
    refuse(
      'canary',
      'use a partition instead',
      'a canary runs beside an old task, but only one can have the static address',
    );
  for (const name of ['update', 'rollback'] as const) {
    if (!isZero(spec[name].maxSurge))
      refuse(
        `${name}.maxSurge`,
        'limit the unavailable ones instead',
        'a surge runs two tasks at a time, but the service has a static address; omit it',
      );
    if (spec[name].order === 'start-first' && (obstacle === 'identity' || name === 'update'))
      refuse(
        `${name}.order`,
        'use stop-first',
        `start-first runs two tasks at a time, but task.networks[${index}] has a static address; use stop-first`,
      );
  }
}

function checkIdentity({ identity, mode }: ServiceSpec, problems: Problems): void {
  if (identity !== undefined && mode.kind !== 'replicated')
    problems.push('identity: only a replicated service has numbered slots; use it with mode replicated');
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
