/** The events of services: changes of the spec, updates and rollbacks, and runs of jobs. */
import { isFailedAttempt, tasksOfRun } from '../../../../model/status/job-status.ts';
import { counted } from '../../../../base/counted.ts';
import { type EventCause, roughDuration } from '../../../../model/history/event.ts';
import { isRollback, type Service, type Task } from '../../../../model/objects.ts';
import { isPaused } from '../../../../model/status/service-status.ts';
import { isJob } from '../../../../model/workload/service-mode.ts';
import { isTerminalState } from '../../../../model/task-state.ts';
import { brief, deploymentCause, emit, type Entry, stackOf, type Subject } from './entry.ts';
import { specChanges } from './spec-changes.ts';
import { endCause, nodeNameOf, slotNameOf } from './task-causes.ts';
import { canariesText, canaryCount } from '../../../../model/canary/status.ts';
import { withRollbackWarnings } from '../../../../model/status/texts.ts';

/** One change of a service that exists before and after it. */
interface Step {
  readonly entry: Entry;
  readonly subject: Subject;
  readonly before: Service;
  readonly after: Service;
}

/** For users, a service is removed when its removal is requested, not when its last task ends. */
export function serviceEvents(entry: Entry, before: Service | null, after: Service | null): void {
  const service = after ?? before;
  if (service === null || before?.pendingDelete === true) return;
  const { id, spec } = service;
  const { name } = spec;
  const stack = stackOf(spec);
  const subject: Subject = { kind: 'service', objectId: id, name, stack, serviceId: id, serviceName: name };
  if (after === null || after.pendingDelete)
    emit(entry, subject, 'removed', `${name} removed`, { cause: deploymentCause(entry, stack) });
  else if (before === null)
    emit(entry, subject, 'created', `${name} created ${modeText(after)}`, {
      attributes: { mode: spec.mode.kind },
      cause: deploymentCause(entry, stack),
    });
  else {
    const step = { entry, subject, before, after };
    specEvents(step);
    dependencyEvents(step);
    updateEvents(step);
    canaryEvents(step);
    runEvents(step);
  }
}

function modeText({ spec: { mode, schedule } }: Service): string {
  if (mode.kind === 'replicated') return `with ${counted(mode.replicas, 'replica')}`;
  if (mode.kind === 'global') return 'as a global service';
  return schedule === undefined ? 'as a job' : `as a job on the schedule ${schedule.cron}`;
}

/** Whether this change begins a rollback, which swaps the spec. */
function isRolledBack({ before, after }: Step): boolean {
  const isNew = after.updateStatus?.startedAt !== before.updateStatus?.startedAt;
  return after.specVersion !== before.specVersion && isNew && isRollback(after.updateStatus);
}

function specEvents(step: Step): void {
  const { entry, subject, before, after } = step;
  const { name } = subject;
  const deployment = deploymentCause(entry, subject.stack);
  const changes = after.specVersion === before.specVersion ? [] : specChanges(before.spec, after.spec);
  const what = changes.length === 0 ? '' : `: ${brief(changes.join(', '))}`;
  const attributes = { specVersion: String(after.specVersion) };
  if (isRolledBack(step)) {
    // Only an automatic rollback leaves no previous spec.
    const failure =
      after.previousSpec === undefined ? (analysisCause(after) ?? failureCause(step)) : undefined;
    const details = {
      attributes,
      cause: failure ?? deployment,
      alert: failure && ('update-failed' as const),
    };
    const text = withRollbackWarnings(`${name} rolling back${what}`, after.updateStatus?.warnings);
    emit(entry, subject, 'rollback-started', text, details);
  } else if (changes.length > 0) {
    const isNewImage = after.autoUpdateStatus?.last?.at !== before.autoUpdateStatus?.last?.at;
    const isAutomatic = isNewImage && after.autoUpdateStatus?.last !== undefined;
    const cause: EventCause | undefined = isAutomatic
      ? { kind: 'image', message: 'new image for its tag' }
      : deployment;
    emit(entry, subject, 'updated', `${name} updated${what}`, { attributes, cause });
  }
  const [was, now] = [before.spec.mode, after.spec.mode];
  if (was.kind !== 'replicated' || now.kind !== 'replicated' || was.replicas === now.replicas) return;
  // The autoscaler alone changes the count and keeps the spec version.
  const measured = after.specVersion === before.specVersion ? after.autoscaleStatus?.reason : undefined;
  emit(entry, subject, 'scaled', `${name} scaled from ${was.replicas} to ${now.replicas}`, {
    attributes: { from: String(was.replicas), to: String(now.replicas) },
    cause: measured === undefined ? deployment : { kind: 'autoscaler', message: `autoscaler: ${measured}` },
  });
}

function updateEvents(step: Step): void {
  const { entry, subject, before, after } = step;
  const { name } = subject;
  const [was, now] = [before.updateStatus, after.updateStatus];
  if (now === undefined) {
    if (was?.state === 'paused' && after.specVersion === before.specVersion)
      emit(entry, subject, 'update-resumed', `${name} update resumed`);
    return;
  }
  const kind = isRollback(now) ? 'rollback' : 'update';
  const isNew = now.startedAt !== was?.startedAt;
  const isPromoted = before.canaryStatus?.state === 'promoted' && after.specVersion === before.specVersion;
  if (isNew && !isRolledBack(step) && !isPromoted)
    emit(entry, subject, `${kind}-started`, `${name} ${kind} started`);
  if (!isNew && now.state === was.state) return;
  if (isPaused(now))
    emit(entry, subject, `${kind}-paused`, `${name} ${kind} paused`, {
      cause: failureCause(step),
      alert: 'update-failed',
    });
  else if (now.state.endsWith('completed')) {
    const took = isNew ? '' : ` in ${roughDuration(Math.max(0, entry.at - now.startedAt))}`;
    emit(entry, subject, `${kind}-completed`, `${name} ${kind} completed${took}`);
  }
}

function canaryEvents({ entry, subject, before, after }: Step): void {
  const { name } = subject;
  const state = after.canaryStatus?.state;
  if (state === before.canaryStatus?.state) return;
  if (state === 'ready')
    emit(
      entry,
      subject,
      'canaries-ready',
      `${name} has ${canariesText(canaryCount(after.spec))} ready for promotion`,
    );
  else if (state === 'promoted')
    emit(entry, subject, 'promoted', `${name} canaries promoted`, { cause: analysisCause(after) });
}

function analysisCause({ canaryStatus: status }: Service): EventCause | undefined {
  const reason = status !== undefined && 'reason' in status ? status.reason : undefined;
  return reason === undefined ? undefined : { kind: 'analysis', message: `canary analysis: ${reason}` };
}

/** The last failure of the update that was in progress. The reaper keeps an update's tasks while it runs. */
function failureCause({ entry: { view }, before }: Step): EventCause {
  let last: Task | undefined;
  for (const task of view.tasksOfService(before.id)) {
    const { startedAt, failedAt } = task.update ?? {};
    if (failedAt === undefined || startedAt !== before.updateStatus?.startedAt) continue;
    const lastAt = last?.update?.failedAt ?? -Infinity;
    if (failedAt > lastAt || (failedAt === lastAt && task.id > (last?.id ?? ''))) last = task;
  }
  if (last === undefined) return { kind: 'task-failed', message: 'a new task failed' };
  const { status, nodeId } = last;
  const name = slotNameOf(view, last);
  if (isTerminalState(status.state)) return endCause(name, nodeNameOf(view, nodeId), status);
  return {
    kind: 'task-failed',
    message: `${name} not up in time (${brief(status.error || status.message)})`,
  };
}

function runEvents(step: Step): void {
  const { entry, subject, before, after } = step;
  if (!isJob(after.spec)) return;
  const { name } = subject;
  const { lastRun, leftOut } = after.scheduleStatus ?? {};
  const former = before.scheduleStatus;
  const schedule: EventCause = { kind: 'schedule', message: `schedule ${after.spec.schedule?.cron}` };
  const isNewRun = after.jobIteration !== before.jobIteration;
  if (isNewRun) {
    const cause = lastRun?.dueAt === undefined ? restartCause(step) : schedule;
    emit(entry, subject, 'run-started', `${name} run started`, { cause });
  }
  if (lastRun?.endedAt !== undefined && (isNewRun || former?.lastRun?.endedAt === undefined)) {
    const outcome = lastRun.outcome === 'failed' ? 'failed' : 'completed';
    const took = roughDuration(Math.max(0, lastRun.endedAt - lastRun.startedAt));
    const tasks =
      outcome === 'failed' ? tasksOfRun(entry.view.tasksOfService(after.id), after.jobIteration ?? 0) : [];
    const isStopped =
      !tasks.some(isFailedAttempt) &&
      tasks.some((one) => one.finished === true && one.status.state !== 'complete');
    emit(
      entry,
      subject,
      `run-${outcome}`,
      `${name} run ${isStopped ? 'interrupted' : outcome} after ${took}`,
    );
  }
  if (leftOut !== undefined && leftOut.dueAt !== former?.leftOut?.dueAt) {
    const why = leftOut.reason === 'late' ? 'its start deadline had passed' : 'the last run is still going';
    emit(entry, subject, 'run-skipped', `${name} run skipped: ${why}`, { cause: schedule });
  }
}

/** The dependencies with `restart` whose update the service catches up with in this change. */
function restartCause({ before, after }: Step): EventCause | undefined {
  const known = new Map(before.dependencyStatus?.seen?.map(({ service, digest }) => [service, digest]));
  const updated = (after.dependencyStatus?.seen ?? [])
    .filter(({ service, digest }) => (known.get(service) ?? digest) !== digest)
    .map(({ service }) => service);
  return updated.length === 0
    ? undefined
    : { kind: 'dependency', message: `dependency ${updated.join(', ')} updated` };
}

function dependencyEvents(step: Step): void {
  const { entry, subject, before, after } = step;
  const { name } = subject;
  const { restartVersion, wait } = after.dependencyStatus ?? {};
  const former = before.dependencyStatus;
  if (restartVersion !== undefined && restartVersion !== former?.restartVersion)
    emit(entry, subject, 'restarted', `${name} restarted`, { cause: restartCause(step) });
  if (wait !== undefined && (wait.message !== former?.wait?.message || wait.state !== former.wait.state))
    emit(
      entry,
      subject,
      'waiting',
      `${name} ${wait.message}${wait.problem === '' ? '' : ` (${brief(wait.problem)})`}`,
      { attributes: { state: wait.state } },
    );
}
