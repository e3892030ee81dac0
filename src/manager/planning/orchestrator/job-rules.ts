/** The rules that end a job's run, or one of its indexes, early. */
import { inRanges, rangesSize } from '../../../base/number-ranges.ts';
import type { Task } from '../../../model/objects.ts';
import { isFailedAttempt, runCounts } from '../../../model/status/job-status.ts';
import { hasFailed, isDesired } from '../../../model/task-state.ts';
import type { JobConfig } from '../../../model/workload/job-config.ts';
import type { StateView } from '../../state/view.ts';
import { mayRestart } from '../replacement/restart-policy.ts';
import { restartCause } from './restart.ts';

/** The exit code of a task that swarmd has stopped says nothing about its work. */
function hasJustFailed(view: StateView, task: Task): boolean {
  return isDesired(task) && hasFailed(task) && restartCause(view, task) === 'ended';
}

function mainExitCode({ status: { members, container } }: Task): number {
  return (members ? members.find(({ name }) => name === '')?.run : container)?.exitCode ?? -1;
}

/** The tasks whose main container has just failed with one of these exit codes. */
export function failedWith(view: StateView, tasks: readonly Task[], codes: string | undefined): Task[] {
  const isListed = inRanges(codes);
  return tasks.filter((task) => hasJustFailed(view, task) && isListed(mainExitCode(task)));
}

/** It counts the indexes that this plan would give up too, so that no further index starts. */
export function exceedsFailedIndexes(view: StateView, tasks: readonly Task[], job: JobConfig): boolean {
  if (job.failedIndexLimit === undefined) return false;
  const isLastAttempt = (task: Task): boolean =>
    task.finished === true
      ? isFailedAttempt(task)
      : hasJustFailed(view, task) && !mayRestart(task, 'ended', true);
  const givenUp = [...tasks.filter(isLastAttempt), ...failedWith(view, tasks, job.failIndexOn)];
  return new Set(givenUp.map(({ slot }) => slot)).size > job.failedIndexLimit;
}

export function meetsSuccessRule(
  tasks: readonly Task[],
  { successIndexes, successCount }: JobConfig,
): boolean {
  if (successIndexes === undefined)
    return successCount !== undefined && runCounts(tasks).succeeded >= successCount;
  const isListed = inRanges(successIndexes);
  const { succeeded } = runCounts(tasks.filter(({ slot }) => isListed(slot)));
  return succeeded >= (successCount ?? rangesSize(successIndexes));
}
