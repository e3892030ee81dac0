/** A stop undoes an update that has failed or is on trial, since no old task would guard the next start (ADR 143). */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { Service } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { isStoppedService, STOP_LABELS, stopped, withoutStop } from '../../../model/stack/stopped.ts';
import { automaticRefusal } from '../../admission/spec-checks.ts';
import { withCurrentPolicies } from './current-policies.ts';
import type { StateView } from '../../state/view.ts';
import { fallbackTask, isHeldByFailure } from '../replacement/trial.ts';
import { withRestorableRoutes } from './restored-routes.ts';
import { rolledBack, startUpdate } from './start.ts';
import { defaultTarget } from '../../state/volume-policy.ts';

/** The service as stopped at its good version. Null unless `spec` only stops it, or scales it to 0. */
export function stoppedAtGoodVersion(
  view: StateView,
  current: Service,
  spec: ServiceSpec,
  nowMs: number,
): Service | null {
  const { mode } = spec;
  const stops = isStoppedService(spec) || (mode.kind === 'replicated' && mode.replicas === 0);
  const isBlocked = isStoppedService(spec) && isHeldByFailure(current, view.tasksOfService(current.id));
  if (!stops || !(isBlocked || fallbackTask(view, current) !== undefined)) return null;
  if (!deepEqual({ ...withoutStop(spec), mode }, { ...withoutStop(current.spec), mode })) return null;
  const undone = rolledBack(withCurrentPolicies(view, current), { message: '' }, nowMs, defaultTarget(view));
  const good = undone && withRestorableRoutes(view, current, undone);
  if (good === null || automaticRefusal(view, current, good) !== null) return null;
  const idle = isStoppedService(spec) ? stopped(good.spec) : { ...good.spec, mode };
  const marks = Object.entries(spec.labels).filter(([key]) => STOP_LABELS.includes(key));
  return startUpdate(good, { ...idle, labels: { ...Object.fromEntries(marks), ...idle.labels } }, nowMs);
}
