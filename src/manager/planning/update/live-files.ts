/**
 * Gives existing tasks the secrets and configs whose change replaces no task (ADR 121).
 * Invariants:
 * - A task's spec names the files that its node writes, so they are dispatched, hidden and kept like any others.
 * - A task keeps its spec version.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { secretIdsOf } from '../../../model/file-references.ts';
import type { Service, Task } from '../../../model/objects.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { crashingMember } from '../../../model/status/restarts.ts';
import { hasEnded, isDesired, isPastScheduling } from '../../../model/task-state.ts';
import { taskSpecOf } from '../../../model/workload/identity.ts';
import {
  type FileUpdate,
  fileUpdate,
  FORMER_SECRETS_MAX,
  lastingPart,
  outlivesFiles,
  withKeptFiles,
} from '../../../model/workload/live-files.ts';
import type { TaskPatch } from '../../state/actions.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { eachService, finishPlan, newPlanBuilder } from '../orchestrator/plan-builder.ts';

export function planLiveFiles(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    if (service.pendingDelete || !outlivesFiles(service.spec.task)) continue;
    for (const task of view.tasksOfService(service.id)) {
      const spec = nextSpec(view, service, task);
      if (spec !== null)
        builder.actions.push({ kind: 'patch-task', id: task.id, patch: patchOf(task, spec), expect: null });
    }
  }
  return finishPlan(builder);
}

/** Whether the task gets new files from its service while it runs. */
export function getsNewFiles(view: StateView, service: Service, task: Task): boolean {
  return isPastScheduling(task) && nextSpec(view, service, task) !== null;
}

/** Whether the task needs new files or values that its node cannot give it, so that it must be replaced. */
export function missesNewFiles(view: StateView, latest: TaskSpec, task: Task): boolean {
  if (!outlivesFiles(latest) || latest.waitsFor !== undefined || !isPastScheduling(task) || hasEnded(task))
    return false;
  const update = fileUpdate(task.spec, latest);
  if (update !== null && !canRewrite(view, task, update)) return true;
  // A container restarts with the values that it had, which may be why it fails.
  return crashingMember(task.status)?.state === 'backoff' && withKeptFiles(task.spec, latest) !== task.spec;
}

function canRewrite(view: StateView, { nodeId }: Task, { hasExecutables }: FileUpdate): boolean {
  const able = view.get('node', nodeId)?.description.rewritesFiles;
  return able === 'all' || (able === 'not-executable' && !hasExecutables);
}

/** Null if the task keeps its spec. */
function nextSpec(view: StateView, service: Service, task: Task): TaskSpec | null {
  if (task.specVersion === service.specVersion || hasEnded(task) || !isDesired(task)) return null;
  const latest = taskSpecOf(service.spec);
  if (task.spec === latest) return null;
  if (!isPastScheduling(task) && deepEqual(lastingPart(task.spec), lastingPart(latest)))
    return deepEqual(task.spec, latest) ? null : latest;
  const update = fileUpdate(task.spec, latest);
  if (isPastScheduling(task)) return update !== null && canRewrite(view, task, update) ? update.spec : null;
  const next = withKeptFiles(update?.spec ?? task.spec, latest);
  return next === task.spec ? null : next;
}

/** The task may have logged the secrets that it loses. */
function patchOf(task: Task, spec: TaskSpec): TaskPatch {
  if (!isPastScheduling(task)) return { spec };
  const had = new Set([...(task.formerSecrets ?? []), ...secretIdsOf(task.spec)]);
  const formerSecrets = [...had.difference(new Set(secretIdsOf(spec)))].slice(-FORMER_SECRETS_MAX);
  return had.size === 0 ? { spec } : { spec, formerSecrets };
}
