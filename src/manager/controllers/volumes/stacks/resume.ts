/**
 * The one write that starts a restored stack.
 * Invariant: nothing stays from which a task of the replaced revision could start: no waiting task, no held
 * update, no canary, and no replaced version as a previous spec, to which a failure would roll back.
 */
import { compact } from '../../../../base/compact.ts';
import { failedPrecondition } from '../../../../base/errors.ts';
import { type Caller, OWN_CALLER } from '../../../../model/access/caller.ts';
import type { Service, Task } from '../../../../model/objects.ts';
import { isOccupied } from '../../../../model/slots/slot.ts';
import type { SavedService } from '../../../../model/stack/backups.ts';
import type { StoredRevision } from '../../../../model/stack/objects.ts';
import { isOneOff } from '../../../../model/stack/one-off.ts';
import { isLive, isStopped } from '../../../../model/task-state.ts';
import type { VolumeOperation } from '../../../../model/volumes/objects.ts';
import { isJob } from '../../../../model/workload/service-mode.ts';
import { admit } from '../../../admission/admission.ts';
import { reachActions } from '../../../admission/reach-grants.ts';
import { objectPartsOf } from '../../../records/stacks/revisions.ts';
import { holdStart } from '../../../planning/orchestrator/hold.ts';
import { newPlanBuilder, patchTask, type PlanBuilder } from '../../../planning/orchestrator/plan-builder.ts';
import { slotsOf } from '../../../planning/orchestrator/slots.ts';
import { stopTask } from '../../../planning/replacement/replace.ts';
import { addTask, newTask } from '../../../planning/replacement/task-factory.ts';
import { isSameVersion } from '../../../planning/replacement/trial.ts';
import { dirtyCheck } from '../../../planning/update/dirty.ts';
import { objectsOf } from '../../../records/stacks/snapshot.ts';
import type { Action } from '../../../state/actions.ts';
import type { StateView } from '../../../state/view.ts';
import { type Deployment, prepareDeployment } from '../../stacks/deployment.ts';
import type { DeploymentContext } from '../../stacks/request.ts';
import { put, remove } from '../core/records.ts';

/** Throws unless `by`, or an admin, could deploy the revision now. */
export function prepareReturn(context: DeploymentContext, restored: StoredRevision, by?: Caller): Deployment {
  const { stack, number: revision, backup } = restored;
  const note = backup?.backupIds.length
    ? `with the data of backup ${backup.id.slice(0, 12)}`
    : 'with its data';
  const request = { stack, definition: null, revision, prune: true, restored, note, ...compact({ by }) };
  // A stack of Kubernetes' objects loses its reach when it is removed.
  const hasWorkloads = objectPartsOf(context.view, restored).some(
    ({ object }) => object.service !== undefined,
  );
  const reach = {
    stack: { isReachGiven: true },
    rescaled: new Set<string>(),
    objectActions: () => reachActions(context.view, stack, by ?? OWN_CALLER),
  } as const;
  const deployment = prepareDeployment(context, { ...request, ...(hasWorkloads && { with: reach }) });
  admit({ view: context.view, caller: by ?? OWN_CALLER }, deployment.objectActions());
  return deployment;
}

export function planResume(context: DeploymentContext, { stack, whole }: VolumeOperation): Action[] {
  const { view, random } = context;
  const revision = view.get('revision', whole?.revisionId ?? '');
  if (whole?.revisionId !== undefined && revision === undefined)
    throw failedPrecondition('its revision was removed');
  const builder = newPlanBuilder({ nowMs: context.nowMs(), random });
  const services = new Map(objectsOf(view, stack).services.map((one) => [one.id, one]));
  for (const action of revision ? prepareReturn(context, revision, whole?.by).actions() : []) {
    if ('object' in action && action.table === 'service') services.set(action.object.id, action.object);
    else builder.actions.push(action);
  }
  for (const service of services.values()) {
    if (service.launch !== undefined || (revision === undefined && isChanging(service))) continue;
    const next = isOneOff(service.spec)
      ? { ...service, pendingDelete: true }
      : settled(view, service, revision);
    builder.actions.push(put('service', next));
    dropWaitingTasks(builder, view, next);
    const saved = revision?.backup?.services.find(({ name }) => name === next.spec.name);
    if (!next.pendingDelete) fillSlots(builder, view, next, saved);
  }
  return builder.actions;
}

/** A restore of the data alone decides no update. */
function isChanging({ dependencyStatus, canaryStatus, updateStatus }: Service): boolean {
  const isUpdating = updateStatus !== undefined && updateStatus.completedAt === undefined;
  return isUpdating || (dependencyStatus?.hold ?? canaryStatus) !== undefined;
}

/** The service as if it were new, so that it starts after its dependencies. */
function settled(view: StateView, service: Service, restored: StoredRevision | undefined): Service {
  if (service.pendingDelete) return service;
  const {
    updateStatus: _update,
    canaryStatus: _canaries,
    rolloutStatus: _rollout,
    dependencyStatus: _hold,
    previousSpec: _spec,
    previousSpecVersion: _version,
    ...plain
  } = service;
  return holdStart(restored ? { ...plain, ...keptTarget(view, service, restored) } : service);
}

/** A service keeps the target of `service rollback` unless it has had another version since the restored revision. */
function keptTarget(
  view: StateView,
  { id, spec }: Service,
  { meta }: StoredRevision,
): Pick<Service, 'previousSpec' | 'previousSpecVersion'> {
  const before = view.get('service', id);
  if (before === undefined || !isSameVersion(before.spec.task, spec.task)) return {};
  if ((before.updateStatus?.startedAt ?? 0) > meta.createdAt) return {};
  return compact({ previousSpec: before.previousSpec, previousSpecVersion: before.previousSpecVersion });
}

function dropWaitingTasks(builder: PlanBuilder, view: StateView, service: Service): void {
  const tasks = [...view.tasksOfService(service.id)];
  const waiting = tasks.filter(isLive);
  // A scheduled run takes its spec from its earlier tasks.
  const runs = new Set(service.scheduleStatus ? waiting.map(({ jobIteration }) => jobIteration) : []);
  for (const task of tasks) {
    if (runs.has(task.jobIteration) && (isLive(task) || isStopped(task)))
      builder.actions.push(remove('task', task));
    else if (isLive(task)) stopTask(builder, view, task, 'removal');
  }
}

/** Data belongs to slot numbers, and already has the work of a migration that had completed. */
function fillSlots(builder: PlanBuilder, view: StateView, service: Service, saved?: SavedService): void {
  const { spec } = service;
  const [slots, isDirty] = [slotsOf(view, service), dirtyCheck(view, service)];
  const isDone = (task: Task | null | undefined): boolean =>
    task?.status.state === 'complete' && task.jobIteration === service.jobIteration && !isDirty(task);
  const done = slots.filter(({ tasks, finished }) => isDone(isJob(spec) ? tasks.at(-1) : finished));
  for (const { finished } of isJob(spec) ? [] : slots)
    if (finished !== null && !isDone(finished)) patchTask(builder, finished, { finished: false });
  const numbers = saved?.slots ?? slots.filter(isOccupied).map(({ number }) => number);
  const replicas = spec.mode.kind === 'replicated' && spec.identity === undefined ? spec.mode.replicas : 0;
  for (const [rank, slot] of numbers.entries()) {
    if (done.some(({ number }) => number === slot)) continue;
    if (saved?.isComplete) builder.actions.push(put('task', completedTask(builder, view, service, slot)));
    else if (rank < replicas) addTask(builder, view, service, { slot, nodeId: '' });
  }
}

function completedTask({ context }: PlanBuilder, view: StateView, service: Service, slot: number): Task {
  return {
    ...newTask(view, service, { slot, nodeId: '' }, context),
    status: { state: 'complete', at: context.nowMs, message: 'completed before the backup', error: '' },
    ...(isJob(service.spec) ? { desiredState: 'complete' } : { desiredState: 'shutdown', finished: true }),
  };
}
