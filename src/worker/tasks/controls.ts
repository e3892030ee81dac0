/** Runs each request of `worker.control` once, although a manager repeats its call after a change of leader. */
import type { ControlRequest } from '../../model/task-io.ts';
import type { Runtime } from '../types.ts';
import type { TaskId } from '../../model/ids.ts';

/** The oldest keys are forgotten first. */
const KEYS_MAX = 1_024;

type Restart = (taskId: TaskId, graceMs: number | undefined) => void;

export class TaskControls {
  readonly #outcomes = new Map<string, Promise<void>>();
  readonly #restart: Restart | undefined;

  constructor(restart?: Restart) {
    this.#restart = restart;
  }

  /** The action outlasts its call, so that a repeated call gets its outcome. */
  run(runtime: Pick<Runtime, 'control'>, { taskId, action, once }: ControlRequest): Promise<void> {
    const act = async (): Promise<void> =>
      action.kind === 'restart'
        ? this.#restart?.(taskId, action.graceMs)
        : await runtime.control?.(taskId, action, new AbortController().signal);
    if (once === undefined) return act();
    const outcome = this.#outcomes.getOrInsertComputed(`${taskId} ${once}`, act);
    const [oldest = ''] = this.#outcomes.keys();
    if (this.#outcomes.size > KEYS_MAX) this.#outcomes.delete(oldest);
    return outcome;
  }
}
