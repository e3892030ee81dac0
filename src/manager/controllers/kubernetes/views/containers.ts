/** The statuses of a pod's containers. A task without `members` says the same of all of them. */
import { compact } from '../../../../base/compact.ts';
import { utcText } from '../../../../model/cron.ts';
import { listAt, type Members, valueAt } from '../../../../model/kubernetes/document.ts';
import type { Task } from '../../../../model/objects.ts';
import { type MemberRun, type MemberStatus, podContainers, containerNamed } from '../../../../model/pod.ts';
import { findCondition } from '../../../../model/status/conditions.ts';
import { lastExitOf } from '../../../../model/status/restarts.ts';
import { exitOf, failedMemberOf, hasError, isExitUnconfirmed } from '../../../../model/status/task-codes.ts';
import { compareTaskStates, hasEnded, isHeldBack } from '../../../../model/task-state.ts';
import { textAt } from './fields.ts';
import type { Pod } from './pod-set.ts';
import { actualImage } from '../../../../model/workload/run-labels.ts';

export interface Containers {
  readonly init: readonly Members[];
  readonly others: readonly Members[];
  /** The names of the init containers for which the others wait. */
  readonly incomplete: readonly string[];
  /** Whether all containers other than the init containers have started at least once. */
  readonly hasStarted: boolean;
}

/** swarmd's name for a container of the pod: '' for the main one. */
export function memberName({ spec }: Task, name: string): string {
  return podContainers(spec).some((one) => one.name === name) ? name : '';
}

/** Why the containers of a task cannot be created, or why those of the task before it could not. */
export function creationProblem(
  task: Task,
): { readonly reason: string; readonly message: string } | undefined {
  const { status, origin, spec } = task;
  if (spec.waitsFor !== undefined) return { reason: 'CreateContainerConfigError', message: spec.waitsFor };
  const isRejected = findCondition(task, 'Failed')?.reason === 'Rejected';
  if (!isRejected && compareTaskStates(status.state, 'starting') >= 0) return undefined;
  const blocked = findCondition(task, 'Blocked');
  const isOwn = (isRejected || blocked?.reason === 'Retrying') && status.error !== '';
  const failure = isOwn ? status : origin?.kind === 'ended' && origin.state === 'rejected' && origin;
  if (!failure || failure.error === '' || hasError(failure, 'NodeChanged')) return undefined;
  return {
    reason: hasError(failure, 'ImageUnavailable') ? 'ImagePullBackOff' : 'CreateContainerError',
    message: failure.error,
  };
}

function memberOfTask(task: Task, name: string, runsToEnd: boolean): MemberStatus {
  const { status, origin } = task;
  const failed = origin?.kind === 'ended' && origin.state !== 'rejected' ? origin : undefined;
  const isCulprit = failed !== undefined && (failedMemberOf(failed) ?? '') === name;
  const restarts = isCulprit ? (task.restarts?.count ?? failed.failures?.count ?? 1) : 0;
  const at = task.meta.createdAt;
  const exitCode = (failed && exitOf(failed))?.code ?? 0;
  const previous = isCulprit && { previousRun: { startedAt: at, finishedAt: at, exitCode } };
  const common = { name, restarts, isReady: false, ...previous };
  if (status.state === 'rejected' && task.eviction === undefined) return { ...common, state: 'waiting' };
  const run = { startedAt: status.at };
  // A task that is starting has a container, which has no process until the node has started it.
  const hasRun = status.state === 'running' || (status.container?.pid ?? 0) > 0;
  if (hasEnded(task) || (runsToEnd && hasRun && compareTaskStates(status.state, 'starting') >= 0)) {
    const isBlamed = hasEnded(task) && status.state !== 'complete' && (failedMemberOf(status) ?? '') === name;
    const code = isBlamed ? exitOf(status)?.code || status.container?.exitCode || 1 : 0;
    return { ...common, state: 'ended', run: { ...run, finishedAt: status.at, exitCode: code } };
  }
  if (hasRun && compareTaskStates(status.state, 'starting') >= 0)
    return {
      ...common,
      state: 'running',
      run,
      isReady: status.state === 'running' && status.healthy !== false,
    };
  return { ...common, state: isCulprit && isHeldBack(task) ? 'backoff' : 'waiting' };
}

function terminated({
  startedAt,
  finishedAt = startedAt,
  exitCode = 0,
  isOutOfMemory,
  message,
}: MemberRun): Members {
  const reason = isOutOfMemory === true ? 'OOMKilled' : exitCode === 0 ? 'Completed' : 'Error';
  const times = { startedAt: utcText(startedAt), finishedAt: utcText(finishedAt) };
  return { terminated: { exitCode, reason, ...compact({ message }), ...times } };
}

function stateOf(task: Task, { state, run }: MemberStatus, hasInit: boolean): Members {
  const own = run ?? { startedAt: task.status.at };
  // A node that is gone, or a rejection, ends a task without a last report of its containers.
  if (state === 'ended' || (hasEnded(task) && state !== 'waiting'))
    return terminated({ exitCode: task.status.state === 'complete' ? 0 : 1, ...own });
  if (state === 'running') return { running: { startedAt: utcText(own.startedAt) } };
  if (state === 'backoff')
    return { waiting: { reason: 'CrashLoopBackOff', message: 'back-off restarting failed container' } };
  const [problem, reason] = [creationProblem(task), hasInit ? 'PodInitializing' : 'ContainerCreating'];
  // As in Kubernetes, a node that tries again to set up a network or a volume is still creating the pod.
  const isRetried =
    problem?.reason === 'CreateContainerError' && findCondition(task, 'Blocked')?.reason === 'Retrying';
  return { waiting: isRetried ? { ...problem, reason } : (problem ?? { reason }) };
}

/** A node reports the end of a start hook, but that of a startup probe only by the container's readiness. */
function isPastStartup(container: unknown, { isReady, reached }: MemberStatus): boolean {
  if (isReady || reached === 'ready') return true;
  if (valueAt(container, 'startupProbe') !== undefined) return false;
  return reached === 'probing' || valueAt(container, 'lifecycle', 'postStart') === undefined;
}

export function containersOfPod(pod: Pod): Containers {
  const { task, state, isReady, isUnknown } = pod;
  const { template } = pod.template;
  const inits = listAt(template, 'spec', 'initContainers');
  // Without its engine, a node knows that a container has exited, but `members` does not say which.
  const isCurrent = state === 'active' && !isUnknown && !isExitUnconfirmed(task.status);
  const read = (container: unknown, isInit: boolean) => {
    const name = textAt(container, 'name');
    const own = memberName(task, name);
    const runsToEnd = isInit && textAt(container, 'restartPolicy') !== 'Always';
    const member = task.status.members?.find((one) => one.name === own) ?? memberOfTask(task, own, runsToEnd);
    const isDone = member.state === 'ended' && (member.run?.exitCode ?? 0) === 0;
    const isRunning = member.state === 'running' && !hasEnded(task);
    const last = lastExitOf(member) ?? member.previousRun;
    const id = own === '' ? task.status.container?.containerId : undefined;
    const image = actualImage(containerNamed(task.spec, own) ?? task.spec.container, member);
    const hasStarted = member.state !== 'waiting' || member.restarts > 0;
    const started = isRunning && isPastStartup(container, member);
    const status = compact({
      name,
      state: stateOf(task, member, inits.length > 0),
      lastState: last === undefined ? {} : terminated(last),
      ready: runsToEnd ? isDone : isRunning && (isReady || (member.isReady && isCurrent)),
      restartCount: member.restarts,
      image: image.replace(/(?<=:[\w.-]+)@.*/, ''),
      imageID: hasStarted && image.includes('@') ? image : '',
      containerID: id && hasStarted ? `docker://${id}` : undefined,
      started,
    });
    return { name, status, hasStarted, isPassed: runsToEnd ? isDone : started };
  };
  const init = inits.map((container) => read(container, true));
  const others = listAt(template, 'spec', 'containers').map((container) => read(container, false));
  const hasStarted = others.some((one) => one.hasStarted);
  return {
    init: init.map(({ status }) => status),
    others: others.map(({ status }) => status),
    incomplete: init.flatMap(({ name, isPassed }) => (hasStarted || isPassed ? [] : name)),
    hasStarted: others.every((one) => one.hasStarted),
  };
}
