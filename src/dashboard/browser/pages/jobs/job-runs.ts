/** Rebuilds the runs of a job from its events, which are kept longer than its tasks. */
import type { HistoryEvent } from '../../../../model/history/event.ts';

const TASK_ENDS: ReadonlySet<string> = new Set([
  'completed',
  'failed',
  'stopped',
  'cancelled',
  'evicted',
  'orphaned',
]);

/** The actions of the events that {@link runsOf} reads. */
export const RUN_ACTIONS: readonly string[] = [
  'run-started',
  'run-completed',
  'run-failed',
  'run-skipped',
  'created',
  ...TASK_ENDS,
];

export interface RunTask {
  readonly id: string;
  readonly name: string;
  /** The event that ended it. */
  readonly end?: HistoryEvent;
}

export interface Run {
  /** The id of its first event. */
  readonly id: string;
  readonly startedAt: number;
  /** Absent while it runs, and if it was skipped. */
  readonly endedAt?: number;
  readonly result: 'running' | 'complete' | 'failed' | 'stopped' | 'skipped';
  /** What started it. */
  readonly trigger: string;
  /** Why it failed or was skipped; may be empty. */
  readonly reason: string;
  readonly tasks: readonly RunTask[];
}

interface Draft {
  readonly first: HistoryEvent;
  readonly tasks: Map<string, RunTask>;
  /** Only jobs with a schedule have such an event. */
  end?: HistoryEvent;
  replacedAt?: number;
}

/** Newest first. `events` are oldest first; a run that began before the first of them is left out. */
export function runsOf(events: readonly HistoryEvent[]): Run[] {
  const drafts: Draft[] = [];
  const ofTask = new Map<string, Draft>();
  let current: Draft | undefined;
  for (const event of events) {
    const { kind, action, objectId: id, name, cause } = event;
    const isNewTask = kind === 'task' && action === 'created';
    // The run that begins when a job is created has no event of its own.
    if (action === 'run-started' || (current === undefined && isNewTask && cause?.message === 'first run')) {
      if (current !== undefined) current.replacedAt = event.atMs;
      current = { first: event, tasks: new Map() };
      drafts.push(current);
    }
    if (action === 'run-skipped') drafts.push({ first: event, tasks: new Map() });
    else if (current === undefined) continue;
    else if (action === 'run-completed' || action === 'run-failed') current.end = event;
    else if (isNewTask) {
      ofTask.set(id, current);
      current.tasks.set(id, { id, name });
    } else if (kind === 'task' && TASK_ENDS.has(action))
      ofTask.get(id)?.tasks.set(id, { id, name, end: event });
  }
  return drafts.map(runOf).toReversed();
}

function runOf(draft: Draft): Run {
  const { id, atMs: startedAt, action, cause, by, message } = draft.first;
  const tasks = [...draft.tasks.values()];
  const other = action === 'run-started' ? (cause?.message ?? 'request or update') : 'creation';
  const common = { id, startedAt, tasks, trigger: cause?.kind === 'schedule' ? 'schedule' : (by ?? other) };
  if (action === 'run-skipped')
    return { ...common, result: 'skipped', reason: /skipped: (.*)/.exec(message)?.[1] ?? '' };
  const outcome = outcomeOf(draft, tasks);
  const failure = tasks.findLast(({ end }) => end?.action === 'failed')?.end;
  return {
    ...common,
    ...outcome,
    reason: outcome.result === 'complete' ? '' : (failure?.attributes['error'] ?? ''),
  };
}

function outcomeOf({ end, replacedAt }: Draft, tasks: readonly RunTask[]): Pick<Run, 'result' | 'endedAt'> {
  if (end !== undefined)
    return { result: end.action === 'run-failed' ? 'failed' : 'complete', endedAt: end.atMs };
  // The last attempt of each slot decides.
  const ends = [...new Map(tasks.map((task) => [task.name, task.end])).values()];
  if (ends.length === 0 || !ends.every((one) => one !== undefined))
    return replacedAt === undefined ? { result: 'running' } : { result: 'stopped', endedAt: replacedAt };
  const endedAt = ends.reduce((last, { atMs }) => Math.max(last, atMs), 0);
  if (ends.every(({ action }) => action === 'completed')) return { result: 'complete', endedAt };
  return { result: ends.some(({ action }) => action === 'failed') ? 'failed' : 'stopped', endedAt };
}
