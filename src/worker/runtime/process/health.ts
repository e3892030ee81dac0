/** Runs one health check of a process task. */
import { errorMessage } from '../../../base/errors.ts';
import type { Probe } from '../../../model/spec.ts';
import { HEALTH_TIMEOUT_MS } from '../../core/health.ts';
import type { ProbeResult } from '../../core/probes.ts';
import { execCommand, exitCodeOf, startCommand, type TaskSandbox } from './command.ts';
import { sendSignal } from './shim.ts';

/** Only the exit code counts: unlike an exec probe, a check does not wait for children that keep its output open. */
export async function runHealthCheck(
  task: TaskSandbox,
  { action, timeoutMs = HEALTH_TIMEOUT_MS }: Probe,
  signal: AbortSignal,
): Promise<ProbeResult> {
  try {
    const command = await execCommand(task, action.kind === 'exec' ? action.command : []);
    const child = await startCommand(command, 'ignore');
    const killed = Promise.withResolvers<null>();
    const kill = (): void => {
      sendSignal(-(child.pid as number), 'SIGKILL');
      killed.resolve(null);
    };
    const timer = task.clock.setTimer(timeoutMs, kill);
    signal.addEventListener('abort', kill);
    if (signal.aborted) kill();
    const code = await Promise.race([exitCodeOf(child), killed.promise]);
    timer.cancel();
    signal.removeEventListener('abort', kill);
    return { passed: code === 0, output: '' };
  } catch (error) {
    return { passed: false, output: errorMessage(error) };
  }
}
