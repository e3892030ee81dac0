/** Runs each request of `worker.control` once, although a manager repeats its call after a change of leader. */
import type { ControlRequest } from '../../model/task-io.ts';
import type { Runtime } from '../types.ts';

/** The oldest keys are forgotten first. */
const KEYS_MAX = 1_024;

export class TaskControls {
  readonly #outcomes = new Map<string, Promise<void>>();

  /** The action outlasts its call, so that a repeated call gets its outcome. */
  run(runtime: Pick<Runtime, 'control'>, { taskId, action, once }: ControlRequest): Promise<void> {
    const act = async (): Promise<void> =>
      await runtime.control?.(taskId, action, new AbortController().signal);
    if (once === undefined) return act();
    const outcome = this.#outcomes.getOrInsertComputed(`${taskId} ${once}`, act);
    const [oldest = ''] = this.#outcomes.keys();
    if (this.#outcomes.size > KEYS_MAX) this.#outcomes.delete(oldest);
    return outcome;
  }
}
