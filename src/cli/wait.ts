/** Waits for services to converge: polls the daemon and shows their progress. */
import { escapeValue } from '../base/control-characters.ts';
import { sleep } from '../base/clock.ts';
import { SwarmdError } from '../base/errors.ts';
import type { ServiceView } from '../model/api.ts';
import type { ClusterNode, Service, Task, UpdateStatus } from '../model/objects.ts';
import { isGlobal, isJob } from '../model/workload/service-mode.ts';
import { conditionsOf, waitingFor } from '../model/status/conditions.ts';
import type { ApiConnection, CliEnv } from './context.ts';
import { printError, printLine, printQuoted, printRaw, styled } from './output/format.ts';
import { ProgressDeadline } from './wait/progress-deadline.ts';
import { awaitedCheck } from '../presentation/awaited-check.ts';
import { hookFailureText } from '../presentation/hook-failure.ts';
import { hasFailedStartHook } from '../model/workload/hook-commands.ts';
import { isKeptUnhealthy, survivesFailure } from '../model/workload/unhealthy.ts';
import { type Problem, progressView, type ProgressView } from './output/progress.ts';
import { StackProgress } from './output/stack-progress.ts';
import { humanDuration } from '../presentation/format.ts';
import { dueText } from '../presentation/schedule.ts';
import { promotionHint } from '../presentation/canary.ts';
import { FailureOutput } from './wait/failure-output.ts';
import { crashingMember, restartsOf } from '../model/status/restarts.ts';
import { hasEnded, isLive, isUnreachable, isUp } from '../model/task-state.ts';
import { policyFor, rollsBack } from '../model/workload/update-policy.ts';
import { isUpToDate } from '../model/task-currency.ts';
import { formatDuration } from '../model/quantities.ts';
import { portProblem } from '../model/status/port-wait.ts';
import { isUpdating } from '../model/status/service-status.ts';
import { OwnChange, supersededText } from './wait/own-change.ts';

export const POLL_MS = 200;
const FAST_POLL_MS = 50;
/** After this long, a poll interval is a negligible part of the wait. */
const FAST_PERIOD_MS = 10_000;
/** Fast polls pause for this many times the duration of a read, which spares a busy or distant manager. */
const PAUSE_PER_READ = 10;

/** How long a global service without tasks is given to get some. */
const GLOBAL_SETTLE_MS = 3_000;

export interface WaitOptions {
  readonly quiet: boolean;
  /** An automatic rollback counts as failure. */
  readonly strict: boolean;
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
): { readonly before: UpdateStatus | undefined; readonly isSuperseded: (now: Service) => boolean } {
  const own = new OwnChange(before?.spec, written);
  return { before: before?.updateStatus, isSuperseded: (now) => own.isSuperseded(now) };
}

export type WaitOutcome =
  /** `isScheduled`: a job that has nothing to do before it is due. `promotionHint`: its canaries are ready. */
  | { readonly kind: 'converged'; readonly isScheduled?: true; readonly promotionHint?: string }
  /** `failing`: its tasks keep failing or cannot be scheduled. `output`: the last log lines of such a task. */
  | (Problem & {
      readonly kind: 'rolled-back' | 'paused' | 'rollback-paused' | 'timeout' | 'failing';
      readonly output?: readonly string[];
      /** A rollback that the service's settings did not ask for, which fails the command like a pause. */
      readonly isUnasked?: true;
    })
  /** It waits for a dependency whose own outcome has the cause. */
  | (Problem & { readonly kind: 'blocked' })
  /** Another command has changed or removed the service, whose tasks say nothing about this command any more. */
  | (Problem & { readonly kind: 'superseded' })
  | { readonly kind: 'interrupted' };

export function superseded(name: string): WaitOutcome {
  return { kind: 'superseded', message: supersededText(`service ${name}`) };
}

/** Exit code of an outcome. */
export function exitCodeOf(outcome: WaitOutcome, strict: boolean): number {
  switch (outcome.kind) {
    case 'converged':
    case 'interrupted':
      return 0;
    case 'rolled-back':
      return strict || outcome.isUnasked === true ? 1 : 0;
    default:
      return 1;
  }
}

export interface ServiceState {
  readonly service: ServiceView;
  readonly tasks: readonly Task[];
  readonly nodes: readonly ClusterNode[];
}

async function readService(api: ApiConnection, ref: string): Promise<ServiceState> {
  const service = await api.call('service.inspect', { ref });
  const [tasks, nodes] = await Promise.all([
    api.call('task.list', { service: service.id, node: null, stack: null }),
    api.call('node.list', {}),
  ]);
  return { service, tasks, nodes };
}

interface PollResult {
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

/** Drops the status of a finished update that predates the command, or of a rollback that the user requested. */
function withoutKnownUpdate(service: ServiceView, { before, isRollback }: WaitOptions): ServiceView {
  const { updateStatus, ...rest } = service;
  if (updateStatus === undefined) return service;
  const isOver = updateStatus.completedAt !== undefined;
  const isOld = before?.startedAt === updateStatus.startedAt && before.state === updateStatus.state;
  const isRequested = isRollback === true && updateStatus.state === 'rollback_completed';
  return isOver && (isOld || isRequested) ? rest : service;
}

/** Prints progress until the service `ref` converges, fails or times out. */
export async function waitForService(
  cli: CliEnv,
  api: ApiConnection,
  ref: string,
  options: WaitOptions,
): Promise<WaitOutcome> {
  const { output = new FailureOutput(cli, api) } = options;
  const outcome = await pollUntilOutcome(cli, api, ref, { ...options, output });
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

/** The pause after a poll that took `readMs`. */
export function pollDelayMs(waitedMs: number, readMs: number): number {
  if (waitedMs >= FAST_PERIOD_MS) return POLL_MS;
  // Whole steps keep the services of a stack on one shared read.
  const steps = Math.max(1, Math.ceil((readMs * PAUSE_PER_READ) / FAST_POLL_MS));
  return Math.min(POLL_MS, steps * FAST_POLL_MS);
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
function monitorMs(service: ServiceView): number {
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

const STYLES = {
  progressing: 'bold',
  converged: 'green',
  paused: 'red',
  'rolled-back': 'yellow',
  'rollback-paused': 'red',
} as const;

/** Draws progress: in place on a terminal, otherwise as lines that differ from the last. */
class ProgressScreen {
  readonly #cli: CliEnv;
  readonly #quiet: boolean;
  readonly #errors = new Set<string>();
  #drawn = 0;
  #last = '';

  constructor(cli: CliEnv, quiet: boolean) {
    this.#cli = cli;
    this.#quiet = quiet;
  }

  show(view: ProgressView, note: string): void {
    if (this.#quiet) return;
    const { terminal } = this.#cli;
    if (!terminal.isTty) {
      this.#plain(
        view,
        note === '' ? '' : note.replace(/\d+ seconds?|about a minute|\d+ minutes/, 'a moment'),
      );
      return;
    }
    const width = Math.max(20, terminal.columns);
    const cut = (line: string): string => escapeValue(line).slice(0, width - 1);
    const lines = view.lines.map(cut);
    if (note !== '') lines.push(styled(this.#cli, STYLES[view.state], cut(note)));
    const text = `${this.#up()}${lines.map((line) => `\r\u001B[2K${line}\n`).join('')}\u001B[J`;
    this.#drawn = lines.length;
    printRaw(this.#cli, text);
  }

  /** Keeps the drawn lines on screen after Ctrl-C. */
  detach(): void {
    this.#drawn = 0;
  }

  #up(): string {
    return this.#drawn === 0 ? '' : `\u001B[${this.#drawn}A`;
  }

  #plain(view: ProgressView, note: string): void {
    for (const line of [view.lines[0] ?? '', note]) {
      if (line === '' || line === this.#last) continue;
      if (line === view.lines[0] && this.#last.startsWith('verify') && note !== '') continue;
      this.#last = line;
      printLine(this.#cli, escapeValue(line));
    }
    for (const { message: error } of view.errors) {
      // Deduplicate errors that differ only in a port or a task id.
      const key = error.replaceAll(/:\d+/g, '').replace(/^task \w+ /, '');
      if (this.#errors.has(key)) continue;
      this.#errors.add(key);
      printLine(this.#cli, `  ${escapeValue(error)}`);
    }
  }
}

/** Prints the outcome of a wait for the service `name`, with hints. Returns the exit code. */
export function reportOutcome(cli: CliEnv, outcome: WaitOutcome, strict: boolean, name: string): number {
  const exitCode = exitCodeOf(outcome, strict);
  if (outcome.kind === 'interrupted') {
    printError(cli, `The operation continues in the background. To check: swarmd service ps ${name}`);
  } else if (outcome.kind === 'converged') {
    if (outcome.promotionHint !== undefined) printError(cli, outcome.promotionHint);
  } else if (outcome.kind === 'superseded') {
    printError(cli, `Error: ${escapeValue(outcome.message)}`);
  } else {
    printError(cli, `${exitCode === 0 ? 'warning' : 'Error'}: ${escapeValue(outcome.message)}`);
    if (outcome.kind !== 'blocked') for (const line of outcome.output ?? []) printQuoted(cli, line);
    if (outcome.kind === 'failing' || outcome.kind === 'timeout')
      printError(cli, `The service stays as it is. To check: swarmd service ps ${name}`);
    if (outcome.kind === 'paused')
      printError(cli, `The next update resumes from here; to go back: swarmd service rollback ${name}`);
    // A task that exited by itself has usually logged why.
    if (outcome.taskReason === 'NonZeroExit')
      printError(cli, `What its tasks printed: swarmd service logs ${name}`);
    if (outcome.taskReason === 'Unschedulable')
      printError(cli, `Why no node accepts it: swarmd service explain ${name}`);
  }
  return exitCode;
}

function outcomeText(outcome: WaitOutcome, converged: string): string {
  if (outcome.kind !== 'converged') return outcome.kind === 'rollback-paused' ? 'paused' : outcome.kind;
  if (outcome.isScheduled === true) return 'scheduled';
  if (outcome.promotionHint !== undefined) return 'canaries ready';
  return converged;
}

function convergedText({ view, service, tasks }: PollResult): string {
  if (view.desired === 0 && !tasks.some(({ finished }) => finished))
    return service.spec.mode.kind === 'global' ? 'no eligible node' : 'running';
  if (tasks.some(isKeptUnhealthy)) return 'running, but unhealthy';
  return tasks.some(({ status }) => status.state === 'running') ? 'running' : 'completed';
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
  return (service.dependencyStatus?.wait ?? held)?.message ?? portWait(result) ?? checkAmong(tasks);
}

function checkAmong(tasks: readonly Task[]): string | undefined {
  return tasks.map(awaitedCheck).find((text) => text !== '');
}

/** The port that a new task has not opened yet. */
function portWait({ service, tasks }: PollResult): string | undefined {
  return tasks
    .filter((task) => isLive(task) && isUpToDate(service, task))
    .map(({ status }) => (status.state === 'starting' ? portProblem(status) : ''))
    .find((text) => text !== '');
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

export interface ServiceOutcome {
  readonly ref: string;
  readonly outcome: WaitOutcome;
}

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
      try {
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
      } catch (error) {
        if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') throw error;
        return {
          ref,
          outcome: { kind: 'superseded', message: `service ${ref} was removed meanwhile` } as const,
        };
      }
    }),
  );
}
