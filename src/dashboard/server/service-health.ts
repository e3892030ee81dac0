/** How a service stands: in a word, and what is wrong with it in a sentence. Pure. */
import type { ServiceView } from '../../model/api.ts';
import type { Task } from '../../model/objects.ts';
import { isTerminalState, NODE_CHANGED } from '../../model/task-state.ts';
import type { ScaledView } from '../../cli/output/autoscale.ts';
import { waitingFor } from '../../cli/output/rows.ts';
import type { Finding, Severity } from '../views.ts';

/** Failures older than this say nothing about now, milliseconds. */
export const FAILURE_MEMORY_MS = 10 * 60_000;
/** How long a task may take to come up before that is worth a word, milliseconds. */
export const GRACE_PERIOD_MS = 60_000;
/** How long a completed rollback is worth a word, milliseconds. */
const ROLLBACK_MEMORY_MS = 24 * 3_600_000;
/** Failures within the memory that make a habit. */
const HABIT = 2;

/** State of a service whose tasks wait for a place. */
export const NO_PLACE = 'no place';

/** How something stands. `finding` is null where nothing is to be told. */
export interface ServiceHealth {
  readonly tone: Severity;
  /** A word or two. */
  readonly state: string;
  readonly finding: Omit<Finding, 'tone' | 'subjects'> | null;
}

/** What the tasks of a service tell. */
interface Evidence {
  readonly service: ScaledView;
  /** The reason of the last failure, whatever its version. */
  readonly lastFailure: Reason;
  /** Tasks that ended and are not started again, as their restart policy says: with a failure, and without. */
  readonly givenUp: readonly Task[];
  readonly done: readonly Task[];
  /** Tasks of the present version and run that failed lately, newest first. */
  readonly failures: readonly Task[];
  /** Tasks that wait for a place. */
  readonly placeless: readonly Task[];
  /** Running tasks that do not take part in the failures. */
  readonly steady: readonly Task[];
  /** Tasks that have been coming up for longer than usual. */
  readonly slow: readonly Task[];
  readonly unhealthy: readonly Task[];
  readonly nowMs: number;
}

const fine = (state: string): ServiceHealth => ({ tone: 'fine', state, finding: null });

/** Judges a service by its tasks, all of which are given. */
export function serviceHealth(service: ScaledView, tasks: readonly Task[], nowMs: number): ServiceHealth {
  if (service.pendingDelete) return { tone: 'notice', state: 'being removed', finding: null };
  const evidence = gather(service, tasks, nowMs);
  const { kind } = service.spec.mode;
  return kind === 'replicated-job' || kind === 'global-job' ? judgeJob(evidence) : judgeLasting(evidence);
}

function gather(service: ScaledView, tasks: readonly Task[], nowMs: number): Evidence {
  const present = tasks.filter(
    (task) => task.specVersion === service.specVersion && task.jobIteration === service.jobIteration,
  );
  const live = tasks.filter(
    ({ status, desiredState }) =>
      !isTerminalState(status.state) && desiredState !== 'shutdown' && desiredState !== 'remove',
  );
  const isOld = (task: Task): boolean => nowMs - task.status.at > GRACE_PERIOD_MS;
  const finished = present.filter((task) => task.finished === true);
  const failures = present
    .filter((task) => hasFailed(task) && nowMs - task.status.at < FAILURE_MEMORY_MS)
    .toSorted(newestFirst);
  const failing = new Set(failures.map(placeOf));
  return {
    service,
    lastFailure: failureOf(tasks.filter(hasFailed).toSorted(newestFirst)[0]),
    givenUp: finished.filter(hasFailed),
    done: finished.filter((task) => !hasFailed(task)),
    failures,
    placeless: live.filter(({ status }) => status.state === 'pending' && status.error !== ''),
    steady: live.filter(
      (task) => task.status.state === 'running' && (isOld(task) || !failing.has(placeOf(task))),
    ),
    slow: live.filter((task) => task.status.state !== 'running' && isOld(task)),
    unhealthy: live.filter((task) => task.status.healthy === false && isOld(task)),
    nowMs,
  };
}

/** What a task's successor has in common with it: its slot, or the node of a global service. */
function placeOf({ slot, nodeId }: Task): number | string {
  return slot > 0 ? slot : nodeId;
}

function newestFirst(a: Task, b: Task): number {
  return b.status.at - a.status.at;
}

/** Not a task that had to leave its node: that is told of the node. */
export function hasFailed({ status: { state, error } }: Task): boolean {
  return state === 'failed' || (state === 'rejected' && !error.startsWith(NODE_CHANGED));
}

/** Services whose tasks are to run for good. */
function judgeLasting(evidence: Evidence): ServiceHealth {
  const { service, failures, placeless, givenUp, done, steady, slow, unhealthy, nowMs } = evidence;
  const { running, desired } = service.taskCounts;
  const update = updateTrouble(service);
  const isShort = running + done.length < desired;
  const hasCause = [failures, placeless, givenUp, slow].some((tasks) => tasks.length > 0);
  const lastMs = nowMs - (failures[0]?.status.at ?? 0);
  // An update that is paused starts nothing again.
  const keepsFailing = failures.length >= HABIT && ((isShort && update === null) || lastMs < GRACE_PERIOD_MS);
  // Of tasks that fail again and again, some happen to run at any moment.
  const up = keepsFailing ? steady.length : running;
  const isDown = up === 0 && (keepsFailing || (isShort && hasCause));
  const parts = [
    ...(hasCause && up + done.length < desired && !(keepsFailing && isDown)
      ? [`runs ${up} of ${tasksText(desired)}`]
      : []),
    ...(keepsFailing ? ['keeps failing'] : []),
    ...(unhealthy.length > 0
      ? [`has ${tasksText(unhealthy.length)} that ${isOrAre(unhealthy)} not healthy`]
      : []),
    ...(update === null ? [] : [update.what]),
  ];
  if (parts.length > 0) {
    return {
      tone: isDown ? 'broken' : 'troubled',
      state: update?.state ?? (keepsFailing ? 'keeps failing' : stateOf(evidence)),
      finding: { what: sentence(parts), ...reasonOf(evidence), help: update?.help ?? helpOf(evidence) },
    };
  }
  return judgeUntroubled(evidence);
}

/** Services that run, or are about to: what else there is to know. */
function judgeUntroubled({ service, failures, done, lastFailure, nowMs }: Evidence): ServiceHealth {
  const { running, desired } = service.taskCounts;
  const { autoscaling } = service;
  const { autoscale } = service.spec;
  if (autoscale !== undefined && autoscaling !== undefined && autoscaling.needed > autoscale.max) {
    const what = `needs ${autoscaling.needed} tasks for its load, and may have ${autoscale.max}`;
    const help = 'let it have more, or find out what keeps it busy';
    return { tone: 'troubled', state: 'at its limit', finding: { what, why: '', help } };
  }
  if (failures.length >= HABIT) {
    const what = `runs again; it failed ${failures.length} times in the last 10 minutes`;
    return { tone: 'notice', state: 'running', finding: { what, ...lastFailure, help: '' } };
  }
  const isNewsOfRollback =
    service.updateStatus?.state === 'rollback_completed' &&
    nowMs - (service.updateStatus.completedAt ?? 0) < ROLLBACK_MEMORY_MS;
  if (isNewsOfRollback) {
    const what = 'was rolled back: it runs with the settings before its last update';
    return {
      tone: 'notice',
      state: 'rolled back',
      finding: { what, ...lastFailure, help: '' },
    };
  }
  if (service.updateStatus?.state === 'updating') return fine('updating');
  if (service.updateStatus?.state === 'rollback_started') return fine('rolling back');
  if (running + done.length < desired) return fine('starting');
  if (desired === 0) return fine('scaled to 0');
  return fine(running === 0 && done.length > 0 ? 'complete' : 'running');
}

function helpOf({ givenUp, failures }: Evidence): string {
  if (givenUp.length > 0) return 'its restart policy does not start it again; an update or a restart does';
  return failures.length > 0 ? 'its output may say more' : '';
}

function stateOf({ placeless, givenUp, slow, service }: Evidence): string {
  if (service.taskCounts.running >= service.taskCounts.desired) return 'unhealthy';
  if (givenUp.length > 0) return 'failed';
  return placeless.length > 0 ? NO_PLACE : slow.length > 0 ? 'slow to start' : 'restarting';
}

function judgeJob(evidence: Evidence): ServiceHealth {
  const { service, failures, placeless, givenUp, lastFailure } = evidence;
  const { spec, scheduleStatus, taskCounts } = service;
  const { lastRun, leftOut } = scheduleStatus ?? {};
  const trouble = (state: string, what: string, help = ''): ServiceHealth => ({
    tone: 'troubled',
    state,
    finding: { what, ...lastFailure, ...reasonOf(evidence), help },
  });
  if (lastRun?.outcome === 'failed') return trouble('last run failed', 'failed in its last run');
  if (scheduleStatus === undefined && givenUp.length > 0)
    return trouble('failed', 'failed, and is not started again', 'run it again when the cause is mended');
  const isOver =
    lastRun?.endedAt !== undefined ||
    (spec.mode.kind === 'replicated-job' && taskCounts.completed >= spec.mode.totalCompletions);
  if (!isOver && placeless.length > 0) return trouble(NO_PLACE, 'has tasks that wait for a place');
  if (!isOver && failures.length >= HABIT) {
    return leftOut?.reason === 'running'
      ? trouble(
          'keeps failing',
          'keeps failing, and runs are left out meanwhile',
          'a limit of restarts would end such a run: --restart-max-attempts',
        )
      : trouble('keeps failing', 'keeps failing');
  }
  if (spec.schedule?.suspended === true) return fine('suspended');
  if (spec.schedule !== undefined && (lastRun === undefined || isOver)) return fine('waits for its time');
  return fine(isOver ? 'complete' : 'running');
}

interface UpdateTrouble {
  readonly state: string;
  readonly what: string;
  readonly help: string;
}

function updateTrouble({ updateStatus }: ServiceView): UpdateTrouble | null {
  if (updateStatus?.state === 'paused')
    return {
      state: 'update paused',
      what: 'its update is paused',
      help: 'mend the cause and update it again, or roll it back',
    };
  if (updateStatus?.state === 'rollback_paused')
    return {
      state: 'rollback paused',
      what: 'its rollback is paused',
      help: 'the version before fails, too: update it to one that works',
    };
  return null;
}

type Reason = Pick<Finding, 'why' | 'failedTasks'>;

/** What became of a task, and the task where it has run and may have printed more. */
function failureOf(task: Task | undefined): Reason {
  if (task === undefined) return { why: '' };
  const { state, error } = task.status;
  return state === 'failed' ? { why: error, failedTasks: { [task.serviceId]: task.id } } : { why: error };
}

/** The nearest reason: no place, what failed last, what is waited for, what the update says. */
function reasonOf({ placeless, failures, givenUp, slow, unhealthy, service }: Evidence): Reason {
  const [waiting] = slow;
  const reasons = [
    { why: placeless[0]?.status.error },
    failureOf(failures[0]),
    failureOf(givenUp[0]),
    { why: waiting === undefined ? '' : waitingFor(waiting) || waiting.status.message },
    { why: unhealthy[0]?.status.message },
    { why: service.updateStatus?.message },
  ];
  return (reasons.find(({ why }) => why !== undefined && why !== '') ?? { why: '' }) as Reason;
}

function tasksText(count: number): string {
  return count === 1 ? '1 task' : `${count} tasks`;
}

function isOrAre(tasks: readonly Task[]): string {
  return tasks.length === 1 ? 'is' : 'are';
}

/** `a`, `a, and b`. */
function sentence(parts: readonly string[]): string {
  return parts.length < 2 ? parts.join('') : `${parts.slice(0, -1).join(', ')}, and ${parts.at(-1) ?? ''}`;
}
