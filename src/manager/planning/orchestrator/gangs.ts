/**
 * Supervises a gang: a replicated job whose tasks start together or not at all (ADR 85).
 * Invariants:
 * - Either every unfinished slot has a task on a node, or none has. Once one needs a new task, the others are stopped and
 *   replaced too, so a gang never holds some nodes while it waits for more.
 * - Only a task's own failure counts against its restart policy. When the policy gives one up, the whole gang stops.
 * - A slot that completed is not run again.
 */
import type { Service, Task } from '../../../model/objects.ts';
import { exceedsBudget, replaceTasks, stopTask } from '../replacement/replace.ts';
import { mayRestart } from '../replacement/restart-policy.ts';
import type { StopCause } from '../replacement/rules.ts';
import { addTask } from '../replacement/task-factory.ts';
import type { StateView } from '../../state/view.ts';
import type { PlanBuilder } from './plan-builder.ts';
import { restartCause, superviseSlot } from './restart.ts';

/** The tasks of one slot or node in a job's current iteration. */
export interface Run {
  readonly completed: boolean;
  /** Completed, or failed with no attempts left; it does not run again. */
  readonly over: boolean;
  /** Tasks that are meant to complete but have not yet, oldest first. */
  readonly active: readonly Task[];
}

/** @returns whether the job is still in progress. */
export function planGang(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  runs: ReadonlyMap<string, Run>,
  size: number,
): boolean {
  const causeOf = (task: Task): StopCause | null => {
    const cause = restartCause(view, task);
    return cause === null || exceedsBudget(builder, view, task, cause) ? null : cause;
  };
  const members: Task[] = [];
  const vacant: number[] = [];
  let hasFailed = false;
  for (let slot = 0; slot < size; slot++) {
    const run = runs.get(String(slot));
    const task = run?.active.at(-1);
    if (run?.over === true) hasFailed ||= !run.completed;
    else if (task === undefined) vacant.push(slot);
    else members.push(task);
  }
  const broken = members.filter((task) => causeOf(task) !== null);
  const givenUp = broken.filter((task) => !mayRestart(task, causeOf(task) ?? 'ended', true));
  hasFailed ||= givenUp.length > 0;
  for (const task of givenUp) stopTask(builder, view, task, 'gang', { finished: true });

  // Unless the gang has failed, this stops second tasks of a slot, and removes the slots that a smaller size dropped.
  const handled = new Set(hasFailed ? givenUp : members);
  for (const { active } of runs.values())
    for (const task of active)
      if (!handled.has(task)) stopTask(builder, view, task, task.slot < size ? 'surplus' : 'removal');
  if (hasFailed) return false;

  const missing = broken[0]?.slot ?? vacant[0] ?? members.find(({ nodeId }) => nodeId === '')?.slot;
  if (missing === undefined) return members.length > 0;
  for (const task of members) {
    if (causeOf(task) !== null) superviseSlot(builder, view, service, [task]);
    else if (task.nodeId !== '')
      replaceTasks(builder, view, service, [task], {
        cause: 'gang',
        reason: { kind: 'gang', slot: missing },
      });
  }
  for (const slot of vacant) addTask(builder, view, service, { slot, nodeId: '' });
  return true;
}
