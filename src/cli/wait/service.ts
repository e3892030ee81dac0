/**
 * The wait for one service's rollout. Every command waits through it, also for each service of a stack.
 * model/status/rollout-verdict.ts says whether a rollout is done; this file decides when the command stops looking.
 */
import { sleep } from '../../base/clock.ts';
import { hasCode } from '../../base/errors.ts';
import type { ServiceView } from '../../model/api.ts';
import type { Service, Task, UpdateStatus } from '../../model/objects.ts';
import { portProblem } from '../../model/status/port-wait.ts';
import { crashingMember, restartsOf } from '../../model/status/restarts.ts';
import { isUpdating } from '../../model/status/service-status.ts';
import { isUpToDate } from '../../model/task-currency.ts';
import { hasEnded, isLive } from '../../model/task-state.ts';
import { hasFailedStartHook } from '../../model/workload/hook-commands.ts';
import { isJob } from '../../model/workload/service-mode.ts';
import { survivesFailure } from '../../model/workload/unhealthy.ts';
import { policyFor, rollsBack } from '../../model/workload/update-policy.ts';
import { awaitedCheck } from '../../presentation/awaited-check.ts';
import { promotionHint } from '../../presentation/canary.ts';
import { humanDuration } from '../../presentation/format.ts';
import { hookFailureText } from '../../presentation/hook-failure.ts';
import { dueText } from '../../presentation/schedule.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { printLine } from '../output/format.ts';
import { ProgressScreen } from '../output/progress-screen.ts';
import { type Problem, progressView, type ProgressView } from '../output/progress.ts';
import { FailureOutput } from './failure-output.ts';
import { removed, superseded, type WaitOutcome } from './outcome.ts';
import { OwnChange } from './own-change.ts';
import { pollDelayMs } from './poll.ts';
import { ProgressDeadline } from './progress-deadline.ts';
import { readService, type ServiceState } from './read.ts';
import { throughOutages } from './outages.ts';

/** How long a global service without tasks is given to get some. */
const GLOBAL_SETTLE_MS = 3_000;

export interface WaitOptions {
  readonly quiet: boolean;
  /** Caps the time for which converged tasks are monitored, which is otherwise the update's monitor period. */
  readonly watchMaxMs: number;
  /** Give up after this long; null: never. */
  readonly timeoutMs: number | null;
  /**
   * For an atomic deployment: whether the managers have accepted this spec. Until then, they enforce the timeout.
   * Afterwards it fails only a service that lacks tasks.
   */
  readonly isAccepted?: (() => boolean) | undefined;
  /** The update status before the command. If that update had already ended, it is ignored. */
  readonly before?: UpdateStatus | undefined;
  /** Whether another command has replaced what this one wrote. See {@link afterChange}. */
  readonly isSuperseded?: ((now: Service) => boolean | Promise<boolean>) | undefined;
  /** The user requested the rollback: wait until its tasks run instead of reporting it as an outcome. */
  readonly isRollback?: boolean;
  /** Wait for the run that was just started. Otherwise a scheduled job has nothing to wait for. */
  readonly isRun?: boolean;
  /** Reads the service in place of three calls for it alone. Throws NOT_FOUND. */
  readonly read?: (ref: string) => Promise<ServiceState>;
  /** Collects the output of a failing task, for a caller that knows secrets or reports it itself. */
  readonly output?: FailureOutput | undefined;
  /** A service whose tasks are this old is not monitored. */
  readonly provenAfterMs?: number | undefined;
  /** The service's `specVersion` before the command. */
  readonly versionBefore?: number | undefined;
  /** Among several services: says when its tasks are up, and what the command still waits for. */
  readonly announcesStart?: boolean;
  /** Another service waits for its health, so a health check that has used up its retries ends the wait. */
  readonly isHealthAwaited?: boolean;
  /** The command has started none of its tasks, so a hook or check that has already failed does not count. */
  readonly isUntouched?: boolean;
  /** Sees each poll. */
  readonly onPoll?: (result: PollResult) => void;
  /** The services that the same command has given up on. A service that requires one is not waited for. */
  readonly givenUp?: ReadonlySet<string>;
}

/** The options that tie a wait to the command's own change of a service. `before` is undefined for a new service. */
export function afterChange(
  before: Service | undefined,
  written: Service,
): Pick<WaitOptions, 'before' | 'versionBefore'> & { readonly isSuperseded: (now: Service) => boolean } {
  const own = new OwnChange(before?.spec, written);
  return {
    before: before?.updateStatus,
    versionBefore: before?.specVersion,
    isSuperseded: (now) => own.isSuperseded(now),
  };
}

export interface PollResult {
  readonly view: ProgressView;
  readonly stored: ServiceView;
  /** Without an update status that does not concern the command. */
  readonly service: ServiceView;
  readonly tasks: readonly Task[];
}

async function poll(
  api: ApiConnection,
  ref: string,
  options: WaitOptions,
  { clock }: CliEnv,
): Promise<PollResult> {
  const { service: read, tasks, nodes } = await (options.read?.(ref) ?? readService(api, ref));
  const service = withoutKnownUpdate(read, options);
  return { stored: read, service, tasks, view: progressView(service, tasks, nodes, clock.nowMs()) };
}

/** Drops the status of a finished update that predates the command, or of a rollback that the user requested or resumed. */
function withoutKnownUpdate(
  service: ServiceView,
  { before, versionBefore, isRollback }: WaitOptions,
): ServiceView {
  const { updateStatus, ...rest } = service;
  if (updateStatus === undefined) return service;
  const isOver = updateStatus.completedAt !== undefined;
  const isOld = before?.startedAt === updateStatus.startedAt && before.state === updateStatus.state;
  const isResumed = before?.state === 'rollback_paused' && service.specVersion === versionBefore;
  const isRequested = (isRollback === true || isResumed) && updateStatus.state === 'rollback_completed';
  return isOver && (isOld || isRequested) ? rest : service;
}

/** Prints progress until the service converges, fails or times out. Only a name also stands for a later service. */
export async function waitForService(
  cli: CliEnv,
  connection: ApiConnection,
  service: Service | string,
  options: WaitOptions,
): Promise<WaitOutcome> {
  const api = throughOutages(cli, connection, options.timeoutMs);
  const { output = new FailureOutput(cli, api) } = options;
  const [ref, name] = typeof service === 'string' ? [service, service] : [service.id, service.spec.name];
  const outcome = await pollUntilOutcome(cli, api, ref, { ...options, output }).catch((error: unknown) => {
    if (hasCode(error, 'NOT_FOUND')) return removed(name);
    throw error;
  });
  switch (outcome.kind) {
    case 'converged':
    case 'interrupted':
    case 'blocked':
    case 'superseded':
      return outcome;
    default:
      return { ...outcome, output: await output.lines() };
  }
}

async function pollUntilOutcome(
  cli: CliEnv,
  api: ApiConnection,
  ref: string,
  options: WaitOptions,
): Promise<WaitOutcome> {
  const screen = new ProgressScreen(cli, options.quiet);
  const startedAt = cli.clock.monotonicMs();
  const stability = new StabilityWindow();
  let deadline: ProgressDeadline | null = null;
  let rollbackCause: Problem | null = null;
  let undoesFailure: boolean | undefined;
  let knownFailures: ReadonlySet<string> | null = null;
  try {
    for (;;) {
      const isAccepted = options.isAccepted?.();
      const polledAt = cli.clock.monotonicMs();
      const result = await poll(api, ref, options, cli);
      if (await options.isSuperseded?.(result.stored)) return superseded(result.service.spec.name);
      options.onPoll?.(result);
      const { view, service, tasks } = result;
      options.output?.observe(service, tasks);
      const now = cli.clock.monotonicMs();
      const { name, mode } = service.spec;
      const due = options.isRun === true ? null : dueText(service);
      if (due !== null) {
        if (!options.quiet) printLine(cli, `service ${name} ${due}`);
        return { kind: 'converged', isScheduled: true };
      }
      if (service.updateStatus?.state === 'rollback_started') rollbackCause = view.interruption;
      undoesFailure ??= policyFor(service.spec, 'update').undoesFailure;
      const earlier = options.isUntouched === true ? tasks : [];
      knownFailures ??= new Set(earlier.filter(survivesFailure).map(({ id }) => id));
      const survived = survivedFailure(result, knownFailures);
      if (survived !== null) return survived;
      const ended = endOf(view, rollbackCause);
      if (ended !== null) {
        const what = ended.kind === 'rolled-back' ? 'rolled back' : `service ${name} paused`;
        screen.show(view, `${what}: ${ended.message}`);
        const isOwn = options.before?.startedAt !== service.updateStatus?.startedAt;
        return ended.kind === 'rolled-back' && undoesFailure && isOwn ? { ...ended, isUnasked: true } : ended;
      }
      if (service.canaryStatus?.state === 'ready') {
        screen.show(view, `verify: the canaries of service ${name} are ready`);
        return { kind: 'converged', promotionHint: promotionHint(service) };
      }
      const empty = view.desired === 0 && mode.kind === 'global' && now - startedAt < GLOBAL_SETTLE_MS;
      // The managers monitor an update's tasks meanwhile; that time counts.
      const stableMs = stability.stableForMs(view.done >= view.desired && !empty, tasks, now);
      if (stableMs === null || view.state !== 'converged') screen.show(view, '');
      else {
        const left = view.desired === 0 ? 0 : Math.min(monitorMs(service), options.watchMaxMs) - stableMs;
        if (left <= 0 || isProven(tasks, options, cli.clock.nowMs())) {
          screen.show(view, `verify: service ${name} converged`);
          return { kind: 'converged' };
        }
        screen.show(view, `verify: waiting ${humanDuration(left + 999)} to see that the tasks are stable`);
      }
      const blocker = blockerAmong(service, options.givenUp);
      if (blocker !== null) return { kind: 'blocked', message: `service ${name} waits for ${blocker}` };
      deadline ??= new ProgressDeadline(tasks, options.isHealthAwaited);
      const failure = deadline.check(service, tasks, view.done, now);
      if (failure !== null) {
        const what = isJob(service.spec) ? 'does not succeed' : 'does not come up';
        return { ...failure, kind: 'failing', message: `service ${name} ${what}: ${failure.message}` };
      }
      if (options.timeoutMs !== null && now - startedAt > options.timeoutMs && isAccepted !== false) {
        if (isAccepted === true && view.done >= view.desired) return { kind: 'converged' };
        const why = view.errors.at(-1) ?? {
          message: portWait(result) ?? checkAmong(tasks) ?? `${view.done} of ${view.desired} tasks run`,
        };
        const time = humanDuration(options.timeoutMs);
        return {
          ...why,
          kind: 'timeout',
          message: `service ${name} did not settle in ${time}: ${why.message}`,
        };
      }
      await sleep(cli.clock, pollDelayMs(now - startedAt, now - polledAt), cli.interrupt);
    }
  } catch (error) {
    if (!cli.interrupt.aborted) throw error;
    screen.detach();
    return { kind: 'interrupted' };
  }
}

/** A failed hook or health check fails the command that started its task, unless a rollback is to follow. */
function survivedFailure({ service, tasks }: PollResult, known: ReadonlySet<string>): WaitOutcome | null {
  const isUndone = isUpdating(service.updateStatus) && rollsBack(policyFor(service.spec, 'update'));
  const task = tasks.find((one) => survivesFailure(one) && isUpToDate(service, one) && !known.has(one.id));
  if (task === undefined || isUndone) return null;
  const unhealthy = `service ${service.spec.name} does not stay healthy: ${task.status.error}`;
  return { kind: 'failing', message: hasFailedStartHook(task) ? hookFailureText(task) : unhealthy };
}

/** The required dependency that the service waits for, if it is one of `names`. */
function blockerAmong({ spec, dependencyStatus }: ServiceView, names?: ReadonlySet<string>): string | null {
  const awaited = dependencyStatus?.wait?.service;
  if (awaited === undefined || names?.has(awaited) !== true) return null;
  return spec.dependsOn?.some(({ service, required }) => required && service === awaited) ? awaited : null;
}

/** Measures how long a service has had all its slots filled by the same running tasks. */
class StabilityWindow {
  #since = 0;
  #running: string | null = null;

  /** The duration so far; null while a slot is not filled. */
  stableForMs(isFilled: boolean, tasks: readonly Task[], nowMs: number): number | null {
    // Compare ids: a task may have ended and been replaced between two polls.
    const ids = tasks.flatMap(({ id, status }) =>
      status.state === 'running' ? `${id}/${restartsOf(status)}` : [],
    );
    const running = isFilled ? ids.toSorted().join() : null;
    if (running !== this.#running) this.#since = nowMs;
    this.#running = running;
    return running === null ? null : nowMs - this.#since;
  }
}

/** Whether monitoring would show nothing new: each task has ended, or has been running for a while and is no restart. */
function isProven(tasks: readonly Task[], { provenAfterMs }: WaitOptions, nowMs: number): boolean {
  return (
    provenAfterMs !== undefined &&
    tasks.every(
      (task) =>
        hasEnded(task) ||
        (task.origin?.kind !== 'ended' &&
          !crashingMember(task.status, 1) &&
          nowMs - task.meta.updatedAt >= provenAfterMs),
    )
  );
}

/** How long running tasks are monitored before they count as stable. Completed jobs need no monitoring. */
export function monitorMs(service: ServiceView): number {
  if (isJob(service.spec) || service.runsOnce === true) return 0;
  return Math.max(0, policyFor(service.spec, 'update').monitorMs);
}

/**
 * The outcome if the update has ended badly. `rollbackCause` is the rollback's cause, which its final status no longer
 * has.
 */
function endOf(view: ProgressView, rollbackCause: Problem | null): (WaitOutcome & Problem) | null {
  switch (view.state) {
    case 'paused':
    case 'rollback-paused':
      return { ...view.interruption, kind: view.state };
    case 'rolled-back':
      return { ...(rollbackCause ?? view.interruption), kind: 'rolled-back' };
    default:
      return null;
  }
}

export function checkAmong(tasks: readonly Task[]): string | undefined {
  return tasks.map(awaitedCheck).find((text) => text !== '');
}

/** The port that a new task has not opened yet. */
export function portWait({ service, tasks }: PollResult): string | undefined {
  return tasks
    .filter((task) => isLive(task) && isUpToDate(service, task))
    .map(({ status }) => (status.state === 'starting' ? portProblem(status) : ''))
    .find((text) => text !== '');
}
