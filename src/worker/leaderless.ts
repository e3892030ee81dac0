/** Decides when a worker that has just started goes on without a leader, and logs what it does then (core/resume.ts). */
import type { Timer } from '../base/clock.ts';
import { SwarmdError } from '../base/errors.ts';
import { taskName } from '../model/task-template.ts';
import type { AgentDependencies } from './agent-options.ts';
import { FIRST_CONTACT_MS } from './connection/manager-link.ts';
import type { WorkerState } from './core/local-task.ts';
import { mayBeginAnew, unstartedTasks } from './core/resume.ts';

type Dependencies = Pick<AgentDependencies, 'clock' | 'log'>;

export class Leaderless {
  readonly #dependencies: Dependencies;
  readonly #onChange: (isLeaderless: boolean) => void;
  /** What was logged last of each task: the number of its start, or why it stays down. */
  readonly #logged = new Map<string, number | string>();
  #timer: Timer | null = null;
  #isLeaderless = false;

  constructor(dependencies: Dependencies, onChange: (isLeaderless: boolean) => void) {
    this.#dependencies = dependencies;
    this.#onChange = onChange;
  }

  start(): void {
    this.#timer = this.#dependencies.clock.setTimer(FIRST_CONTACT_MS, () => {
      this.#isLeaderless = true;
      this.#onChange(true);
    });
  }

  /** No task is resumed from now on. */
  end(): void {
    this.#timer?.cancel();
    this.#logged.clear();
    if (!this.#isLeaderless) return;
    this.#isLeaderless = false;
    this.#onChange(false);
  }

  /** A node that the managers refuse was removed or has been away for months: no leader would ever stop its tasks. */
  watching(connect: AgentDependencies['connect']): AgentDependencies['connect'] {
    return (...dial) => {
      const connecting = connect(...dial);
      connecting.catch((error: unknown) => {
        if (error instanceof SwarmdError && ['PERMISSION_DENIED', 'UNAUTHENTICATED'].includes(error.code))
          this.end();
      });
      return connecting;
    };
  }

  /** Logs what is new in `state`. */
  log(state: WorkerState): void {
    const { log } = this.#dependencies;
    const reasons = new Map(unstartedTasks(state).map(({ taskId, reason }) => [taskId, reason]));
    for (const local of state.tasks.values()) {
      const { id, task, resumes = mayBeginAnew(local) ? 1 : undefined } = local;
      const reason = reasons.get(id);
      const news = reason ?? resumes;
      if (task === null || news === undefined || this.#logged.get(id) === news) continue;
      this.#logged.set(id, news);
      const fields = { task: taskName(task) };
      if (reason === undefined)
        log.info('no leader; starting the task again', { ...fields, attempt: resumes });
      else log.warn('no leader; the task is not started again', { ...fields, reason });
    }
  }
}
