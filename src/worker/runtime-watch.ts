/** Lists a runtime's tasks at startup, periodically, and as soon as it recovers from an outage. */
import { abortable, timeLimit } from '../base/abort.ts';
import { type Clock, sleep } from '../base/clock.ts';
import { errorMessage, SwarmdError } from '../base/errors.ts';
import type { TaskId } from '../model/ids.ts';
import type { AgentDependencies } from './agent-options.ts';
import type { AssignmentTables } from './core/assignments.ts';
import type { Observation, WorkerEvent, WorkerState } from './core/local-task.ts';
import { reattachNetworks } from './tasks/detached-networks.ts';
import type { Runtime, RuntimeTaskState } from './types.ts';

/** How often each runtime's tasks are listed, in case an event was lost. */
export const RESYNC_INTERVAL_MS = 15_000;
/** How often an unreachable runtime is retried. */
export const RUNTIME_RETRY_MS = 1_000;
export const LIST_TIMEOUT_MS = 30_000;

/** The parts of the agent that the watch uses. */
export interface Watcher {
  readonly dependencies: AgentDependencies;
  readonly signal: AbortSignal;
  state(): WorkerState;
  networks(): AssignmentTables['network'];
  applyProbes(taskId: TaskId, seen: Observation): Observation | null;
  dispatch(event: WorkerEvent): void;
}

export async function watchRuntime(runtime: Runtime, watcher: Watcher): Promise<void> {
  const { signal } = watcher;
  const { clock, log } = watcher.dependencies;
  let reachable: boolean | null = null;
  while (!signal.aborted) {
    const since = watcher.state().sequence;
    let wait = RESYNC_INTERVAL_MS;
    try {
      const seen = await withTimeout(clock, LIST_TIMEOUT_MS, signal, (inner) => runtime.list(inner));
      // Poll less often with many tasks: listing them is most of an idle node's CPU use.
      wait *= Math.min(4, Math.max(1, Math.ceil(seen.length / 50)));
      const tasks: Observation[] = [];
      for (const one of seen) {
        const joined = await reattach(runtime, one, watcher);
        tasks.push(watcher.applyProbes(one.taskId, joined) ?? joined);
      }
      watcher.dispatch({ kind: 'listed', runtime: runtime.kind, since, tasks });
      if (reachable === false) log.info('runtime is reachable again', { runtime: runtime.kind });
      reachable = true;
    } catch (error) {
      wait = RUNTIME_RETRY_MS;
      if (!signal.aborted && reachable !== false) {
        log.warn('runtime is unreachable; its tasks are left unchanged', {
          runtime: runtime.kind,
          error: errorMessage(error),
        });
      }
      reachable = false;
    }
    await sleep(clock, wait, signal).catch(() => {});
  }
}

/** Reconnects a running task to any network it has lost, and returns its state. */
async function reattach(runtime: Runtime, seen: RuntimeTaskState, watcher: Watcher): Promise<Observation> {
  const { task = null, assigned = false, busy = null } = watcher.state().tasks.get(seen.taskId) ?? {};
  if (task === null || !assigned || busy !== null || seen.phase !== 'running') return seen;
  return await reattachNetworks(watcher.dependencies, runtime, task, seen, watcher.networks, watcher.signal);
}

/** Runs `work` for at most `limitMs`, even when it ignores its signal. */
export async function withTimeout<T>(
  clock: Clock,
  limitMs: number,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const late = (): Error => new SwarmdError('TIMEOUT', `timed out after ${limitMs} ms`);
  using limit = timeLimit(clock, limitMs, late, signal);
  return await abortable(limit.signal, work);
}
