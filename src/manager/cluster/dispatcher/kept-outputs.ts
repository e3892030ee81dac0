/**
 * Decides which outputs of failed tasks go into the log, and masks them and termination messages (ADR 106).
 * Invariants: an output that cannot be masked is dropped. The first failure after a quiet window always keeps its output.
 */
import { stripVTControlCharacters } from 'node:util';
import type { Clock } from '../../../base/clock.ts';
import { LogMasker } from '../../../model/access/log-masker.ts';
import { OUTPUT_WINDOW_MS, OUTPUTS_PER_WINDOW, outputTail } from '../../../model/history/failure-output.ts';
import type { TaskId } from '../../../model/ids.ts';
import type { Task } from '../../../model/objects.ts';
import { newlyExited } from '../../../model/status/restarts.ts';
import { hasEnded } from '../../../model/task-state.ts';
import { specCredentials } from '../../../stacks/plan/spec-credentials.ts';
import { secretsOf } from '../../access/task-secrets.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import type { TaskReport } from './requests.ts';
import { mapMessages, messagesLength } from '../../../model/status/termination-messages.ts';

export class KeptOutputs {
  readonly #view: StateView;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** The outputs of the last window, oldest first. By task, so that a report that is sent again counts once. */
  readonly #recent = new Map<TaskId, { readonly kind: string; readonly atMs: number }>();
  readonly #counts = new Map<string, number>();

  constructor(view: StateView, clock: Pick<Clock, 'monotonicMs'>) {
    this.#view = view;
    this.#clock = clock;
  }

  /** The report as it may be proposed. Never rejects. */
  async admit({ output, ...given }: TaskReport): Promise<TaskReport> {
    const task = this.#view.get('task', given.id);
    const report = messagesLength(given.status) === 0 ? given : await this.#withMaskedMessages(given, task);
    if (output === undefined || task === undefined || hasEnded(task)) return report;
    if (report.status.state !== 'failed' && newlyExited(task.status, report.status).length === 0)
      return report;
    if (!clusterSupports(this.#view, 'failureOutputs') || !this.#hasRoom(task, report)) return report;
    const lines = outputTail((await this.#maskOf(task))(output));
    return lines.length === 0 ? report : { ...report, output: lines };
  }

  async #withMaskedMessages(report: TaskReport, task: Task | undefined): Promise<TaskReport> {
    const mask = await this.#maskOf(task);
    return { ...report, status: mapMessages(report.status, (text) => mask(text.split('\n')).join('\n')) };
  }

  async #maskOf(task: Task | undefined): Promise<(lines: readonly string[]) => string[]> {
    const secrets = task && (await secretsOf(this.#view, task.id).catch(() => undefined));
    if (task === undefined || secrets === undefined) return () => [];
    const masker = new LogMasker([...secrets, specCredentials(task.spec)], stripVTControlCharacters);
    return (lines) =>
      masker.push(lines.map((line) => ({ stream: 'stdout', atMs: 0, line }))).map(({ line }) => line);
  }

  #hasRoom({ id, serviceId, specVersion }: Task, { status }: TaskReport): boolean {
    const nowMs = this.#clock.monotonicMs();
    for (const [taskId, { kind, atMs }] of this.#recent) {
      if (nowMs - atMs < OUTPUT_WINDOW_MS) break;
      this.#recent.delete(taskId);
      const left = (this.#counts.get(kind) ?? 0) - 1;
      if (left > 0) this.#counts.set(kind, left);
      else this.#counts.delete(kind);
    }
    if (this.#recent.has(id)) return true;
    const kind = `${serviceId} ${specVersion} ${status.container?.exitCode}`;
    const count = this.#counts.get(kind) ?? 0;
    if (count >= OUTPUTS_PER_WINDOW) return false;
    this.#counts.set(kind, count + 1);
    this.#recent.set(id, { kind, atMs: nowMs });
    return true;
  }
}
