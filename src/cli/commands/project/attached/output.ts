/**
 * Shows what containers print from a moment on.
 *
 * Invariants:
 * - A line is shown once, and all lines of a container are shown before its exit is reported.
 * - A kept container's earlier lines are not shown. They are told by its own node's clock.
 */
import { errorMessage, hasCode } from '../../../../base/errors.ts';
import type { TaskId } from '../../../../model/ids.ts';
import type { Task } from '../../../../model/objects.ts';
import { hasEnded, hasRun } from '../../../../model/task-state.ts';
import type { ApiConnection, CliEnv } from '../../../context.ts';
import { printError } from '../../../output/format.ts';
import { type LogFlags, printBatch } from '../../service/logs.ts';

/** The output of one task. */
interface Source {
  readonly label: string;
  /** The time of the last line that the container printed earlier. */
  readonly afterMs: number | null;
  position?: string;
  /** The task's status when the reader started; null if that has broken off. */
  stage: string | null;
  reader?: { readonly stop: AbortController; readonly ended: Promise<void> };
}

function containerOf({ id, status }: Task): string {
  return status.container?.containerId || id;
}

export class AttachedOutput {
  readonly #cli: CliEnv;
  readonly #api: ApiConnection;
  readonly #flags: LogFlags;
  readonly #sources = new Map<TaskId, Source>();
  /** The time of each container's last line. */
  readonly #lastMs = new Map<string, number>();
  #width = 0;

  constructor(cli: CliEnv, api: ApiConnection, flags: LogFlags) {
    this.#cli = cli;
    this.#api = api;
    this.#flags = flags;
  }

  /** Notes where the output of existing containers ends. */
  async skipPast(tasks: readonly Task[]): Promise<void> {
    const skip = async (task: Task): Promise<void> => {
      const params = { ref: task.id, follow: false, tail: 1, sinceMs: null };
      for await (const batch of this.#api.serviceLogs(params, { signal: this.#cli.interrupt }))
        if (batch.kind === 'lines') this.#note(task, batch.records.at(-1)?.atMs);
    };
    await Promise.allSettled(tasks.filter(hasRun).map(skip));
  }

  alignWith(labels: readonly string[]): void {
    this.#width = Math.max(this.#width, ...labels.map(({ length }) => length + 1));
  }

  /** Follows a task that may run. A node ends the stream of a container that has not started, so each change renews it. */
  async follow(task: Task, label: string): Promise<void> {
    const { state, message, container } = task.status;
    if (state !== 'starting' && state !== 'running') return;
    const source = this.#sourceOf(task, label);
    const stage = container?.pid ? String(container.pid) : message;
    if (source.stage === stage) return;
    await this.#pause(source);
    const stop = new AbortController();
    source.stage = stage;
    const ended = this.#read(task, source, true, stop.signal).catch(() => void (source.stage = null));
    source.reader = { stop, ended };
  }

  /** Shows all that the task has printed so far. A stream that follows does not tell when it has caught up. */
  async flush(task: Task, label: string, signal: AbortSignal): Promise<void> {
    const source = this.#sourceOf(task, label);
    await this.#pause(source);
    await this.#read(task, source, false, signal).catch((error: unknown) => {
      if (!signal.aborted && !hasCode(error, 'NOT_FOUND'))
        printError(this.#cli, `warning: the output of ${label} may be incomplete: ${errorMessage(error)}`);
    });
  }

  /** Stops following all tasks but these. */
  async keepOnly(tasks: readonly Task[]): Promise<void> {
    const kept = new Set(tasks.filter((task) => !hasEnded(task)).map(({ id }) => id));
    for (const [id, source] of this.#sources) {
      if (kept.has(id)) continue;
      await this.#pause(source);
      this.#sources.delete(id);
    }
  }

  #sourceOf(task: Task, label: string): Source {
    this.alignWith([label]);
    const afterMs = this.#lastMs.get(containerOf(task)) ?? null;
    return this.#sources.getOrInsert(task.id, { label, afterMs, stage: null });
  }

  async #pause(source: Source): Promise<void> {
    source.reader?.stop.abort();
    await source.reader?.ended;
    source.stage = null;
  }

  #note(task: Task, atMs = 0): void {
    this.#lastMs.set(containerOf(task), Math.max(atMs, this.#lastMs.get(containerOf(task)) ?? 0));
  }

  async #read(task: Task, source: Source, follow: boolean, signal: AbortSignal): Promise<void> {
    const { label, afterMs, position } = source;
    const after = position !== undefined && { after: { [task.id]: position } };
    const params = { ref: task.id, follow, tail: null, sinceMs: afterMs && Math.floor(afterMs), ...after };
    for await (const batch of this.#api.serviceLogs(params, { signal })) {
      if (batch.kind === 'notice') {
        // The last read repeats a notice about the task itself.
        if (!follow || batch.taskId === '') printBatch(this.#cli, batch, this.#flags);
        continue;
      }
      const records = batch.records.filter(({ atMs }) => afterMs === null || atMs > afterMs);
      printBatch(this.#cli, { ...batch, records }, this.#flags, () => label.padEnd(this.#width));
      source.position = batch.position;
      this.#note(task, records.at(-1)?.atMs);
    }
  }
}
