/** Describes identity, update limits, disruption budgets and growing restart delays. */
import { formatDuration } from '../model/quantities.ts';
import type { ServiceSpec } from '../model/spec.ts';
import { BACKOFF_RESET_MS } from '../model/workload/rollout-limits.ts';
import type { DisruptionBudget, IdentityConfig } from '../model/workload/rollout.ts';
import { restartSettings } from '../model/settings/task.ts';
import { serviceSettings } from '../model/settings/service.ts';
import type { UpdatePolicy } from '../model/workload/update-policy.ts';
import { type Line, line } from './setting-lines.ts';

/** The pace of an update that has limits; undefined for any other. */
export function limitsText({ pacing, maxSurge, maxUnavailable }: UpdatePolicy): string | undefined {
  if (pacing !== 'availability') return undefined;
  return `at most ${maxSurge} extra and ${maxUnavailable} unavailable`;
}

export function rolloutFacts({
  identity,
  disruptionBudget,
  priority,
  preemption,
  task,
}: ServiceSpec): Line[] {
  const { backoff } = task.restart;
  const resetAfter = formatDuration(backoff?.resetAfterMs ?? BACKOFF_RESET_MS);
  return [
    line(
      restartSettings.backoff,
      backoff &&
        `factor ${backoff.factor}, up to ${formatDuration(backoff.maxDelayMs)}, reset after ${resetAfter}`,
    ),
    line(serviceSettings.identity, identity && identityText(identity)),
    line(serviceSettings.disruptionBudget, disruptionBudget && budgetText(disruptionBudget)),
    line(
      serviceSettings.priority,
      preemption === 'never' ? `${priority ?? 0}, never preempts` : priority?.toString(),
    ),
  ];
}

function identityText({ start, firstOrdinal = 0, partition = 0 }: IdentityConfig): string {
  return `${start} start, ordinals from ${firstOrdinal}${partition === 0 ? '' : `, partition ${partition}`}`;
}

function budgetText({ minAvailable, maxUnavailable = 0, group }: DisruptionBudget): string {
  const limit =
    minAvailable === undefined
      ? `at most ${maxUnavailable} unavailable`
      : `at least ${minAvailable} available`;
  return group === undefined ? limit : `${limit} in group ${group}`;
}
