/** Waits for several services at once, with one line of progress for each. */
import { formatDuration } from '../../model/quantities.ts';
import { conditionsOf, waitingFor } from '../../model/status/conditions.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { isStoppedService } from '../../model/stack/stopped.ts';
import { hasError } from '../../model/status/task-codes.ts';
import { isUpToDate } from '../../model/task-currency.ts';
import { isLive, isUnreachable, isUp } from '../../model/task-state.ts';
import { isGlobal } from '../../model/workload/service-mode.ts';
import { isKeptUnhealthy } from '../../model/workload/unhealthy.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { StackProgress } from '../output/stack-progress.ts';
import type { ServiceOutcome, WaitOutcome } from './outcome.ts';
import {
  checkAmong,
  monitorMs,
  type PollResult,
  portWait,
  waitForService,
  type WaitOptions,
} from './service.ts';

/** Waits for several services concurrently, each with its own options, and prints each outcome. */
export async function waitForServices(
  cli: CliEnv,
  api: ApiConnection,
  refs: readonly string[],
  optionsOf: (ref: string) => WaitOptions,
): Promise<readonly ServiceOutcome[]> {
  const progress = new StackProgress(cli);
  const givenUp = new Set<string>();
  return Promise.all(
    refs.map(async (ref) => {
      const options = optionsOf(ref);
      let converged = '';
      const onPoll = (result: PollResult): void => {
        const wait = longWait(result) ?? (options.announcesStart === true ? startText(result) : undefined);
        converged = convergedText(result);
        if (!options.quiet) progress.update(ref, wait ?? pendingText(result), wait !== undefined);
      };
      const outcome = await waitForService(cli, api, ref, {
        ...options,
        quiet: true,
        onPoll,
        givenUp,
      });
      if (outcome.kind !== 'converged' && outcome.kind !== 'interrupted') givenUp.add(ref);
      if (!options.quiet) progress.finish(ref, outcomeText(outcome, converged));
      const isNameless =
        outcome.kind === 'rolled-back' || outcome.kind === 'paused' || outcome.kind === 'rollback-paused';
      const named = isNameless ? { ...outcome, message: `service ${ref}: ${outcome.message}` } : outcome;
      return { ref, outcome: named };
    }),
  );
}

function outcomeText(outcome: WaitOutcome, converged: string): string {
  if (outcome.kind !== 'converged') return outcome.kind === 'rollback-paused' ? 'paused' : outcome.kind;
  if (outcome.isScheduled === true) return 'scheduled';
  if (outcome.promotionHint !== undefined) return 'canaries ready';
  return converged;
}

function convergedText({ view, service, tasks }: PollResult): string {
  if (view.desired === 0 && !tasks.some(({ finished }) => finished)) return idleText(service.spec);
  if (tasks.some(isKeptUnhealthy)) return 'running, but unhealthy';
  return tasks.some(({ status }) => status.state === 'running') ? 'running' : 'completed';
}

function idleText(spec: ServiceSpec): string {
  if (isStoppedService(spec)) return 'stopped';
  return spec.mode.kind === 'global' ? 'no eligible node' : 'no replicas';
}

/** What the service waits for, if that may take long: a dependency, a volume, a node, a port or a check. */
function longWait(result: PollResult): string | undefined {
  const { service, tasks } = result;
  const held = tasks
    .filter((task) => isLive(task) && !(isGlobal(service) && isUnreachable(task)))
    .flatMap(conditionsOf)
    .find(({ reason }) =>
      ['AwaitingVolume', 'Claimed', 'Unschedulable', 'NodeDown', 'Retrying'].includes(reason),
    );
  const rivalled = tasks.find((task) => isLive(task) && hasError(task.status, 'AwaitsServer'));
  return (
    (service.dependencyStatus?.wait ?? held)?.message ??
    rivalled?.status.error ??
    portWait(result) ??
    checkAmong(tasks)
  );
}

/** The line for a service whose tasks are all up, and only have to be monitored. */
function startText({ view, service, tasks }: PollResult): string | undefined {
  const periodMs = monitorMs(service);
  const { state } = service.updateStatus ?? {};
  const up = tasks.filter((task) => isLive(task) && isUp(task) && isUpToDate(service, task));
  if (periodMs === 0 || view.desired === 0 || Math.min(view.done, up.length) < view.desired) return undefined;
  const watch = `monitoring it for ${formatDuration(periodMs)} (--monitor)`;
  if (state === undefined) return `is up; ${watch}`;
  return state === 'updating' || state === 'completed' ? `the new version serves; ${watch}` : undefined;
}

/** One line on a service that is not done yet. */
function pendingText({ view, tasks }: PollResult): string {
  const reason = tasks.map(waitingFor).find((text) => text !== '') ?? view.errors.at(-1)?.message;
  const detail = view.state === 'converged' ? 'verifying' : reason;
  return `${view.done} out of ${view.desired} tasks${detail === undefined ? '' : `; ${detail}`}`;
}
