/** How far the current spec of a service with `rollout.progressDeadlineMs` has come (ADR 120). */
import type { RolloutStatus, Service } from '../objects.ts';
import { formatDuration } from '../quantities.ts';
import { updatePolicy } from '../workload/update-policy.ts';

/** Null if there is none for the current spec. */
export function currentRollout({ rolloutStatus, specVersion }: Service): RolloutStatus | null {
  return rolloutStatus?.specVersion === specVersion ? rolloutStatus : null;
}

/** What to report if the rollout has exceeded its progress deadline; otherwise null. */
export function rolloutStall(service: Service): string | null {
  if (currentRollout(service)?.state !== 'stalled') return null;
  return `its rollout has made no progress for ${formatDuration(updatePolicy(service).progressDeadlineMs ?? 0)}`;
}
