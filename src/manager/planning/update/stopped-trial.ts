/** A stop undoes an update that has failed or is on trial, since no old task would guard the next start (ADR 143). */
import { deepEqual } from '../../../base/deep-equal.ts';
import { isRollback, type Service, type Task } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { prerequisitesOf, withPrerequisites } from '../../../model/stack/dependencies.ts';
import { isStoppedService, STOP_LABELS, stopped, withoutStop } from '../../../model/stack/stopped.ts';
import { isActive, isCompleted } from '../../../model/task-state.ts';
import { automaticRefusal } from '../../admission/spec-checks.ts';
import { withCurrentPolicies } from './current-policies.ts';
import type { StateView } from '../../state/view.ts';
import { fallbackTask, isHeldByFailure, lastRun, sparedTask } from '../replacement/trial.ts';
import { withRestorableRoutes } from './restored-routes.ts';
import { rolledBack, startUpdate } from './start.ts';
import { defaultTarget } from '../../state/volume-policy.ts';

/** Whether the update is held by a failure, and no migration has succeeded since the previous version last ran. */
function mayGoBack(view: StateView, service: Service): boolean {
  const tasks = view.tasksOfService(service.id);
  const last = lastRun(tasks);
  if (last === undefined || !isHeldByFailure(service, tasks)) return false;
  if (isActive(last)) return true;
  const isLater = (task: Task): boolean => isCompleted(task) && task.status.at > last.status.at;
  const specs = [...view.all('service')].map(({ spec }) => spec);
  const hasMigrated = (name: string): boolean => {
    const one = view.byName('service', name);
    return one !== undefined && !isRollback(one.updateStatus) && view.tasksOfService(one.id).some(isLater);
  };
  return !withPrerequisites(specs, prerequisitesOf(service.spec)).some(hasMigrated);
}

/** The service as stopped at its good version. Null unless `spec` only stops it, or scales it to 0. */
export function stoppedAtGoodVersion(
  view: StateView,
  current: Service,
  spec: ServiceSpec,
  nowMs: number,
): Service | null {
  const { mode } = spec;
  const stops = isStoppedService(spec) || (mode.kind === 'replicated' && mode.replicas === 0);
  const isBlocked =
    isStoppedService(spec) && (mayGoBack(view, current) || sparedTask(view, current) !== undefined);
  if (!stops || !(isBlocked || fallbackTask(view, current) !== undefined)) return null;
  if (!deepEqual({ ...withoutStop(spec), mode }, { ...withoutStop(current.spec), mode })) return null;
  const undone = rolledBack(withCurrentPolicies(view, current), { message: '' }, nowMs, defaultTarget(view));
  const good = undone && withRestorableRoutes(view, current, undone);
  if (good === null || automaticRefusal(view, current, good) !== null) return null;
  const idle = isStoppedService(spec) ? stopped(good.spec) : { ...good.spec, mode };
  const marks = Object.entries(spec.labels).filter(([key]) => STOP_LABELS.includes(key));
  return startUpdate(good, { ...idle, labels: { ...Object.fromEntries(marks), ...idle.labels } }, nowMs);
}
