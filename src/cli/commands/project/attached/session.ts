/**
 * An attached `up`: shows output and exits until the services have ended, an exit aborts them, or Ctrl-C stops them.
 * Invariant: it only ever stops services, so their containers and data stay. It leaves those of a later deployment running.
 */
import { sleep } from '../../../../base/clock.ts';
import { errorMessage, failedPrecondition } from '../../../../base/errors.ts';
import type { ServiceView } from '../../../../model/api.ts';
import type { Task } from '../../../../model/objects.ts';
import { currentTasks, logName } from '../../../../model/stack/compose-names.ts';
import { isStoppedService } from '../../../../model/stack/stopped.ts';
import { type Exit, exitsBetween } from '../../../../model/status/exits.ts';
import { isUpdating } from '../../../../model/status/service-status.ts';
import { isUpToDate } from '../../../../model/task-currency.ts';
import { hasEnded, hasRun, isStopped } from '../../../../model/task-state.ts';
import { isJob } from '../../../../model/workload/service-mode.ts';
import { withSignal } from '../../../connection/host.ts';
import { nextPage } from '../../../connection/long-poll.ts';
import type { ApiConnection, CliEnv } from '../../../context.ts';
import { printError, printLine } from '../../../output/format.ts';
import { reportSuperseded } from '../../../wait/outcome.ts';
import { replacesProgram } from '../../../wait/own-change.ts';
import { POLL_MS } from '../../../wait/poll.ts';
import { ProgressDeadline } from '../../../wait/progress-deadline.ts';
import type { DeployOptions } from '../../stack/deploy-options.ts';
import {
  byName,
  type StackWrites,
  type SupersededCheck,
  supersededCheck,
} from '../../../wait/own-deployment.ts';
import { type DeployedProject, hasStarted, keyOf, narrowed, readDeployed } from '../deployed.ts';
import { stop as stopServices } from '../lifecycle.ts';
import { INTERRUPTED } from '../one-off.ts';
import { killServices } from '../signals.ts';
import type { Attachment } from './flags.ts';
import { AttachedOutput } from './output.ts';

/** Runs `deploy`, which must not wait, and attaches. Resolves to the exit code. */
export async function attachedUp(
  cli: CliEnv,
  api: ApiConnection,
  attachment: Attachment,
  deploy: (hooks: Pick<DeployOptions, 'onWritten'>) => Promise<number>,
): Promise<number> {
  const { stack, shown, timestamps, hasPrefix } = attachment;
  const output = new AttachedOutput(cli, api, { tail: 'all', timestamps, raw: !hasPrefix });
  const before = await readDeployed(api, stack);
  await output.skipPast(currentTasks(named(before, shown).tasks));
  let writes: StackWrites = { stack, before: byName(before.all) };
  try {
    const exitCode = await deploy({ onWritten: (own) => void (writes = own) });
    const isSuperseded = supersededCheck(api, writes, replacesProgram);
    return exitCode || (await new Session(cli, api, attachment, output, before).run(isSuperseded));
  } finally {
    await output.keepOnly([]);
  }
}

function named(project: DeployedProject, names: readonly string[]): DeployedProject {
  return narrowed(project, ({ spec }) => names.includes(spec.name) && spec.selector === undefined);
}

/** Whether nothing of the service runs, or is about to. */
function isOver(service: ServiceView, own: readonly Task[]): boolean {
  if (!own.every(isStopped) || service.spec.schedule) return false;
  if (isStoppedService(service.spec) || service.pendingDelete) return true;
  const { mode } = service.spec;
  if (mode.kind === 'replicated' && mode.replicas === 0) return true;
  const isFinal = (task: Task): boolean =>
    isJob(service.spec)
      ? task.jobIteration === service.jobIteration &&
        (task.finished === true || task.status.state === 'complete')
      : task.finished === true && (isUpToDate(service, task) || !isUpdating(service.updateStatus));
  return own.length > 0 && service.dependencyStatus?.hold === undefined && currentTasks(own).every(isFinal);
}

class Session {
  readonly #cli: CliEnv;
  readonly #api: ApiConnection;
  readonly #attachment: Attachment;
  readonly #output: AttachedOutput;
  #project: DeployedProject;
  /** The first exit code of each service. */
  readonly #codes = new Map<string, number>();
  readonly #deadlines = new Map<string, ProgressDeadline>();
  #cause: Exit | undefined;
  #hasAnnounced = false;

  constructor(
    cli: CliEnv,
    api: ApiConnection,
    attachment: Attachment,
    output: AttachedOutput,
    before: DeployedProject,
  ) {
    this.#cli = cli;
    this.#api = api;
    this.#attachment = attachment;
    this.#output = output;
    this.#project = before;
    for (const name of attachment.watched) this.#deadlines.set(name, new ProgressDeadline(before.tasks));
  }

  async run(isSuperseded: SupersededCheck): Promise<number> {
    const cli = this.#cli;
    try {
      return await this.#watch(isSuperseded);
    } catch (error) {
      if (!cli.interrupt.aborted) throw error;
    }
    const again = cli.nextInterrupt?.() ?? new AbortController().signal;
    printError(cli, 'Stopping the services; their containers and data stay. Press Ctrl-C again to kill them');
    try {
      await this.#stop(again, false);
    } catch (error) {
      if (!again.aborted) throw error;
      await this.#stop(new AbortController().signal, true);
    }
    return INTERRUPTED;
  }

  async #watch(isSuperseded: SupersededCheck): Promise<number> {
    const { clock, interrupt } = this.#cli;
    for (;;) {
      await this.#poll(interrupt);
      for (const service of named(this.#project, this.#attachment.watched).services)
        if (!service.pendingDelete && !isStoppedService(service.spec) && (await isSuperseded(service)))
          return reportSuperseded(this.#cli, this.#attachment.stack, 'history');
      if (this.#cause !== undefined) {
        printError(this.#cli, 'Aborting on container exit...');
        await this.#stop(interrupt, false);
        return this.#exitCode();
      }
      const { services, tasks } = named(this.#project, this.#attachment.watched);
      const tasksOf = ({ id }: ServiceView): Task[] => tasks.filter(({ serviceId }) => serviceId === id);
      for (const service of services) this.#requireProgress(service, tasksOf(service));
      if (services.every((service) => isOver(service, tasksOf(service)))) {
        await this.#flush(interrupt);
        return this.#exitCode();
      }
      await sleep(clock, POLL_MS, interrupt);
    }
  }

  /** Throws if the service cannot start, as without its image or after the failure of a dependency. */
  #requireProgress(service: ServiceView, own: readonly Task[]): void {
    const { name } = service.spec;
    const current = own.filter((task) => isUpToDate(service, task));
    if (this.#codes.has(name) || current.some((task) => hasRun(task) && !hasEnded(task)))
      this.#deadlines.delete(name);
    const deadline = this.#deadlines.get(name);
    if (deadline === undefined) return;
    const abandoned = current.find((task) => task.finished === true && !hasRun(task));
    const problem =
      abandoned?.status.error ?? deadline.check(service, own, 0, this.#cli.clock.monotonicMs())?.message;
    if (problem !== undefined)
      throw failedPrecondition(
        `service ${name} does not start: ${problem}\nThe other services go on; "swarmd down" removes them`,
      );
  }

  #exitCode(): number {
    const { exitCodeFrom: name, stack } = this.#attachment;
    if (name === null) return this.#cause?.code ?? 0;
    const code = this.#codes.get(name);
    if (code !== undefined) return code;
    // A test that has not run has not passed.
    printError(this.#cli, `Error: ${keyOf(stack, name)} has no exit code, because it did not run to an end`);
    return this.#cause?.code || 1;
  }

  #labelOf(task: Task): string {
    return logName(task, this.#project.all.find(({ id }) => id === task.serviceId)?.spec);
  }

  /** Reads the project, and shows what has happened since the last time. */
  async #poll(signal: AbortSignal): Promise<void> {
    const { stack, shown, watched, abortsOn } = this.#attachment;
    const before = this.#project.tasks;
    this.#project = await nextPage(this.#cli, signal, () =>
      readDeployed(withSignal(this.#api, signal), stack),
    );
    const { tasks } = named(this.#project, shown);
    const exits = exitsBetween(before, this.#project.tasks);
    if (!this.#hasAnnounced && (exits.length > 0 || tasks.some((task) => hasStarted(task)))) {
      const labels = currentTasks(tasks).map((task) => this.#labelOf(task));
      this.#output.alignWith(labels);
      printLine(this.#cli, `Attaching to ${labels.sort().join(', ')}`);
      this.#hasAnnounced = true;
    }
    for (const exit of exits) {
      const { task, code, restarts, isReplaced } = exit;
      const { name } = task.serviceAnnotations;
      if (shown.includes(name)) await this.#output.flush(task, this.#labelOf(task), signal);
      if (isReplaced || !watched.includes(name)) continue;
      printLine(
        this.#cli,
        `${this.#labelOf(task)} exited with code ${code}${restarts ? ' (restarting)' : ''}`,
      );
      this.#codes.getOrInsert(name, code);
      if (abortsOn === 'exit' || (abortsOn === 'failure' && code !== 0)) this.#cause ??= exit;
    }
    await this.#output.keepOnly(tasks);
    for (const task of tasks) await this.#output.follow(task, this.#labelOf(task));
  }

  /** Shows the rest of what the containers that go on have printed. */
  async #flush(signal: AbortSignal): Promise<void> {
    for (const task of named(this.#project, this.#attachment.shown).tasks)
      if (hasRun(task) && !hasEnded(task)) await this.#output.flush(task, this.#labelOf(task), signal);
  }

  /** Stops the services, and shows their last output meanwhile. A failure does not replace a test's exit code. */
  async #stop(signal: AbortSignal, kills: boolean): Promise<void> {
    const { terminal, clock } = this.#cli;
    const { stopped, stopTimeout: timeout } = this.#attachment;
    const cli = { ...this.#cli, interrupt: signal, terminal: { ...terminal, stdout: terminal.stderr } };
    const api = withSignal(this.#api, signal);
    await this.#poll(signal);
    const project = named(this.#project, stopped);
    const stopping = (
      kills
        ? killServices(cli, api, project)
        : stopServices(cli, api, project, { ...(timeout && { timeout }) })
    )
      .catch((error: unknown) => {
        if (!signal.aborted) printError(cli, `warning: "swarmd compose stop" failed: ${errorMessage(error)}`);
      })
      .then(() => true);
    for (let hasStopped = false; !hasStopped; await this.#poll(signal))
      hasStopped = (await Promise.race([stopping, sleep(clock, POLL_MS, signal)])) === true;
    await this.#flush(signal);
  }
}
