/**
 * The last log lines of the task that keeps a service from coming up.
 * Invariant: reading them never fails a command, and delays it by a bounded time.
 */
import { stripVTControlCharacters } from 'node:util';
import { timeLimit } from '../../base/abort.ts';
import { errorMessage, hasCode } from '../../base/errors.ts';
import { checkOutputIn } from '../../compat/status/sentences.ts';
import { LogMasker } from '../../model/access/log-masker.ts';
import type { ServiceView } from '../../model/api.ts';
import { secretIdsOf } from '../../model/file-references.ts';
import type { Task } from '../../model/objects.ts';
import { crashingMember } from '../../model/status/restarts.ts';
import { isUpToDate } from '../../model/task-currency.ts';
import type { LogRecord } from '../../model/task-io.ts';
import { hasEnded } from '../../model/task-state.ts';
import { shortId } from '../../presentation/format.ts';
import { specCredentials } from '../../stacks/plan/spec-credentials.ts';
import type { ApiConnection, CliEnv } from '../context.ts';

const LINES_MAX = 15;
const LINE_CHARACTERS_MAX = 400;
const READ_MS = 5_000;
const CAUTION = 'note: only recognized credentials are hidden; check this output before you share it';

/** Follows one service across the polls of a wait. */
export class FailureOutput {
  readonly #cli: CliEnv;
  readonly #api: ApiConnection;
  /** The service at the first poll, whose spec a rollback replaces, and the tasks that were history by then. */
  #first: { readonly service: ServiceView; readonly past: ReadonlySet<string> } | null = null;
  #task: Task | null = null;
  #kept: Promise<string[]> | null = null;

  constructor(cli: CliEnv, api: ApiConnection) {
    this.#cli = cli;
    this.#api = api;
  }

  observe(current: ServiceView, tasks: readonly Task[]): void {
    this.#first ??= {
      service: current,
      past: new Set(tasks.flatMap((task) => (isHistory(current, task) ? task.id : []))),
    };
    const { service, past } = this.#first;
    if (
      tasks.some(
        (task) => task.id === this.#task?.id && task.status.state === 'running' && troubleOf(task) === 0,
      )
    )
      this.#task = null;
    for (const task of tasks.toSorted((a, b) => a.meta.createdAt - b.meta.createdAt)) {
      if (past.has(task.id) || troubleOf(task) < (this.#task === null ? 1 : troubleOf(this.#task))) continue;
      if (task.jobIteration === service.jobIteration && isUpToDate(service, task)) this.#task = task;
    }
  }

  /** Reads the lines of the first task with an error now, because a rollback may remove it. */
  keep(): void {
    const task = this.#task;
    if (task !== null && task.status.error !== '') this.#kept ??= this.#read(task).catch(() => []);
  }

  /** Empty if no task is to blame, or it printed nothing. The caller must escape control characters. */
  async lines(): Promise<string[]> {
    const task = this.#task;
    if (task === null) return [];
    const kept = (await this.#kept) ?? [];
    let problem: string[] = [];
    const read = await this.#read(task).catch((error: unknown) => {
      problem = [
        `No output of ${titleOf(task)}: ${hasCode(error, 'NOT_FOUND') ? 'it was removed' : errorMessage(error)}`,
      ];
      return [];
    });
    const lines = read.length > 0 ? read : kept;
    if (lines.length > 0) return [...lines, CAUTION];
    return checkOutputIn(task.status.error) === '' ? problem : [...problem, CAUTION];
  }

  async #read(task: Task): Promise<string[]> {
    const { clock, interrupt } = this.#cli;
    using limit = timeLimit(clock, READ_MS, () => new Error('its node did not answer in time'), interrupt);
    // Nobody asked for these lines, and the output of a deployment often ends up in a public log.
    // An older manager refuses `hideSecrets`, so that nothing is shown.
    const hiding = secretIdsOf(task.spec).length > 0 && { hideSecrets: true };
    const { name } = crashingMember(task.status, 1) ?? {};
    const run = name !== undefined &&
      task.spec.pod && { previous: true, ...(name !== '' && { container: name }) };
    const params = { ref: task.id, follow: false, tail: LINES_MAX, sinceMs: null, ...hiding, ...run };
    const masker = new LogMasker([specCredentials(task.spec)], stripVTControlCharacters);
    const records: LogRecord[] = [];
    for await (const batch of this.#api.serviceLogs(params, { signal: limit.signal })) {
      if (batch.kind === 'notice') throw new Error(batch.message);
      records.push(...masker.push(batch.records));
    }
    const shown = [...records, ...masker.flush()]
      .map(({ line }) => line)
      .join('\n')
      .trimEnd();
    if (shown === '') return [];
    const lines = shown.split(/\r*\n/).slice(-LINES_MAX);
    return [
      `Last output of ${titleOf(task)}:`,
      ...lines.map(
        (line) =>
          `  | ${line.slice(0, LINE_CHARACTERS_MAX).replaceAll('\t', '  ')}${line.length > LINE_CHARACTERS_MAX ? '…' : ''}`,
      ),
    ];
  }
}

/** Whether the task has ended, and explains neither an empty slot nor a paused update. */
function isHistory({ updateStatus }: ServiceView, task: Task): boolean {
  const hasPaused = updateStatus?.state === 'paused' && task.update?.failedAt !== undefined;
  return hasEnded(task) && task.desiredState === 'shutdown' && task.finished !== true && !hasPaused;
}

/** 2: it ended when it should not have. 1: its program runs, but is not ready. */
function troubleOf({ status, finished, update, desiredState, jobIteration }: Task): number {
  if (status.state === 'failed' || crashingMember(status, 1) !== undefined) return 2;
  if (status.state !== 'complete') return status.state === 'starting' && status.container?.pid ? 1 : 0;
  const isRestarted = desiredState === 'shutdown' && finished !== true && jobIteration === undefined;
  return isRestarted || update?.failedAt !== undefined ? 2 : 0;
}

function titleOf({ id, serviceAnnotations }: Task): string {
  return `${serviceAnnotations.name} (task ${shortId(id, false)})`;
}
