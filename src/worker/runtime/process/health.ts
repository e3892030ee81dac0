/** Runs the health checks of one process task. Their state is kept in memory only. */
import type { ChildProcess } from 'node:child_process';
import type { Clock, Timer } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import { afterCheck, type HealthPlan, type HealthState, initialHealth } from '../../core/health.ts';
import { execCommand, exitCodeOf, startCommand, type TaskSandbox } from './command.ts';
import { sendSignal } from './shim.ts';

/** How much of a check's output is kept. */
const OUTPUT_BYTES_MAX = 4_096;

/** Runs checks until `stop`, which also kills the one in progress. */
export class HealthMonitor {
  readonly #plan: HealthPlan;
  readonly #task: TaskSandbox;
  readonly #clock: Clock;
  readonly #changed: () => void;
  #state: HealthState;
  #timer: Timer | null = null;
  #kill: (() => void) | null = null;
  #stopped = false;

  constructor(
    plan: HealthPlan,
    task: TaskSandbox,
    dependencies: { readonly clock: Clock; readonly startedAtMs: number; changed(): void },
  ) {
    this.#plan = plan;
    this.#task = task;
    this.#clock = dependencies.clock;
    this.#changed = () => dependencies.changed();
    const nowMs = dependencies.clock.nowMs();
    this.#state = initialHealth(plan, dependencies.startedAtMs, nowMs);
    this.#schedule();
  }

  get state(): HealthState {
    return this.#state;
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#kill?.();
  }

  #schedule(): void {
    if (this.#stopped) return;
    const delay = Math.max(1, this.#state.nextAtMs - this.#clock.nowMs());
    this.#timer = this.#clock.setTimer(delay, () => void this.#check());
  }

  async #check(): Promise<void> {
    const result = await this.#run();
    if (this.#stopped) return;
    const before = this.#state.health;
    this.#state = afterCheck(this.#plan, this.#state, result, this.#clock.nowMs());
    this.#schedule();
    if (this.#state.health !== before) this.#changed();
  }

  async #run(): Promise<{ passed: boolean; output: string }> {
    const { command, timeoutMs } = this.#plan;
    const argv = command.kind === 'argv' ? command.argv : ['/bin/sh', '-c', command.line];
    let child: ChildProcess;
    try {
      child = await startCommand(await execCommand(this.#task, argv), ['ignore', 'pipe', 'pipe']);
    } catch (error) {
      return { passed: false, output: errorMessage(error) };
    }
    const pid = child.pid as number;
    let output = '';
    const keep = (chunk: Buffer): void => {
      if (output.length < OUTPUT_BYTES_MAX) output += chunk.toString('utf8', 0, OUTPUT_BYTES_MAX);
    };
    child.stdout?.on('data', keep);
    child.stderr?.on('data', keep);
    return await new Promise((resolve) => {
      const finish = (passed: boolean, text: string): void => {
        timer.cancel();
        this.#kill = null;
        resolve({ passed, output: text.trim().split('\n').at(-1) ?? '' });
      };
      const kill = (why: string): void => {
        sendSignal(-pid, 'SIGKILL');
        finish(false, why);
      };
      const timer = this.#clock.setTimer(timeoutMs, () =>
        kill(`the check did not end within ${timeoutMs} ms`),
      );
      this.#kill = () => kill('the check was cut short');
      if (this.#stopped) this.#kill();
      void exitCodeOf(child).then((code) => finish(code === 0, output === '' ? `exit code ${code}` : output));
    });
  }
}
