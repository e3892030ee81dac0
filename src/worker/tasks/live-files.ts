/**
 * Keeps the live directories of this node's tasks as their assignments say (ADR 121).
 *
 * Invariants:
 * - A task has one rewrite at a time, and the last one has its latest assignment.
 * - It stores nothing: after a restart, the first complete set of assignments checks every directory.
 */
import { type Clock, sleep } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { TaskId } from '../../model/ids.ts';
import type { Platform, Task } from '../../model/objects.ts';
import { hasEnded } from '../../model/task-state.ts';
import { taskTemplateData } from '../../model/task-template.ts';
import { hasLiveDirectories } from '../../model/workload/live-files.ts';
import type { AssignmentTables } from '../core/assignments.ts';
import { splitPod } from '../core/pod.ts';
import { expandMounts, taskFiles } from '../core/task-expansion.ts';
import type { Runtime } from '../types.ts';

export interface LiveFilesDependencies {
  readonly runtimes: readonly Runtime[];
  readonly clock: Clock;
  readonly log: Logger;
  readonly hostname: string;
  platform(): Platform;
  assignments(): AssignmentTables;
}

const RETRY_MS = 2_000;

const isFile = ({ variable }: { readonly variable?: boolean }): boolean => variable !== true;

export class LiveFiles {
  readonly #dependencies: LiveFilesDependencies;
  readonly #abort = new AbortController();
  readonly #due = new Set<TaskId>();
  readonly #running = new Map<TaskId, Promise<void>>();

  constructor(dependencies: LiveFilesDependencies) {
    this.#dependencies = dependencies;
  }

  /** Call it when the task's assignment has arrived, and when containers were created from an earlier one. */
  refresh({ id, spec }: Task): void {
    if (!hasLiveDirectories(spec) || this.#abort.signal.aborted) return;
    this.#due.add(id);
    if (!this.#running.has(id)) this.#running.set(id, this.#run(id));
  }

  async stop(): Promise<void> {
    this.#abort.abort();
    await Promise.all(this.#running.values());
  }

  async #run(id: TaskId): Promise<void> {
    const { clock, log } = this.#dependencies;
    const { signal } = this.#abort;
    let reported = '';
    while (this.#due.delete(id) && !signal.aborted) {
      try {
        await this.#rewrite(id, signal);
      } catch (error) {
        if (!signal.aborted && reported !== errorMessage(error))
          log.warn('cannot update the files of a task; retrying', { task: id, error: errorMessage(error) });
        reported = errorMessage(error);
        this.#due.add(id);
        await sleep(clock, RETRY_MS, signal).catch(() => {});
      }
    }
    this.#running.delete(id);
  }

  async #rewrite(id: TaskId, signal: AbortSignal): Promise<void> {
    const { runtimes, hostname, platform, assignments } = this.#dependencies;
    const tables = assignments();
    const task = tables.task.get(id);
    if (task === undefined || hasEnded(task)) return;
    const runtime = runtimes.find(({ kind }) => kind === task.spec.runtime);
    const data = taskTemplateData(task, { hostname, platform: platform() });
    for (const { task: member } of splitPod(task)) {
      const { liveDirectories, secrets, configs } = member.spec.container;
      // The managers send no files for a task that has ended, which its assignment does not show.
      const isSent =
        secrets.every((one) => tables.secret.has(one.id)) &&
        configs.every((one) => tables.config.has(one.id));
      if (liveDirectories === undefined || !isSent) continue;
      const container = {
        ...member.spec.container,
        mounts: expandMounts(member.spec.container.mounts, data),
        secrets: secrets.filter(isFile),
        configs: configs.filter(isFile),
      };
      const mounted = { ...member, spec: { ...member.spec, container } };
      await runtime?.rewriteFiles?.(mounted, taskFiles(member, data, tables), signal);
    }
  }
}
