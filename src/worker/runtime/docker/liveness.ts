/**
 * Detects containers that exit while their engine cannot be inspected, so that their tasks can leave routing.
 *
 * Two sources need no API call: the `die` event, which an engine that is shutting down still sends on an open stream,
 * and /proc, which is polled while the engine is disconnected.
 *
 * Invariants:
 * - An exit is reported once.
 * - A container whose process is not visible (remote engine, other PID namespace) is reported only after its `die`
 *   event.
 * - No timer runs while the engine works.
 */
import { existsSync, readFileSync, readlinkSync } from 'node:fs';
import type { Clock, Timer } from '../../../base/clock.ts';
import { systemErrorCode } from '../../../base/errors.ts';
import type { TaskId } from '../../../model/ids.ts';
import type { ContainerStatus } from '../../../model/objects.ts';
import type { RuntimeTaskState } from '../../types.ts';

/** Interval between checks of container processes while the engine is disconnected, milliseconds. */
export const LIVENESS_POLL_MS = 100;
/** The kernel gives the initial PID namespace a fixed inode number (`PROC_PID_INIT_INO`). */
const INITIAL_PID_NAMESPACE = 'pid:[4026531836]';

export interface DockerLivenessDependencies {
  readonly clock: Clock;
  isConnected(): boolean;
  /** Whether the container's main process exists on this machine; null: unknown. */
  hasProcess(container: ContainerStatus): boolean | null;
}

interface Tracked {
  readonly container: ContainerStatus;
  /** Its process can be seen from here, so its absence means an exit. */
  readonly isVisible: boolean;
  hasDied: boolean;
}

/** Reads /proc. The cgroup path contains the container's id, which rules out a reused pid. */
export function hasProcess({ pid, containerId }: ContainerStatus): boolean | null {
  if (pid <= 0 || containerId === '') return null;
  try {
    return readFileSync(`/proc/${pid}/cgroup`, 'utf8').includes(containerId);
  } catch (error) {
    return ['ENOENT', 'ESRCH'].includes(systemErrorCode(error) ?? '') ? false : null;
  }
}

/** Whether the engine is local and this daemon sees all processes of the machine (no PID namespace, no `hidepid`). */
export function seesProcessesOf(engineHost: string): boolean {
  if (!engineHost.startsWith('unix://') || !existsSync('/proc/1/cgroup')) return false;
  try {
    return readlinkSync('/proc/self/ns/pid') === INITIAL_PID_NAMESPACE;
  } catch {
    return false;
  }
}

/** The running containers of one node, by the id in their task label. */
export class DockerLiveness {
  readonly #dependencies: DockerLivenessDependencies;
  readonly #tracked = new Map<TaskId, Tracked>();
  #listener: ((taskId: TaskId) => void) | null = null;
  #timer: Timer | null = null;

  constructor(dependencies: DockerLivenessDependencies) {
    this.#dependencies = dependencies;
  }

  /** Starts reporting. `restored` containers ran when the last daemon stopped; their pids must be of this namespace. */
  watch(restored: ReadonlyMap<TaskId, ContainerStatus>, listener: (taskId: TaskId) => void): void {
    this.#listener = listener;
    for (const [taskId, container] of restored) {
      if (!this.#tracked.has(taskId))
        this.#tracked.set(taskId, { container, isVisible: true, hasDied: false });
    }
    if (!this.#dependencies.isConnected()) this.scheduleCheck();
  }

  /** Records the result of an inspection; null: the container does not exist. */
  observe(taskId: TaskId, state: Pick<RuntimeTaskState, 'phase' | 'container'> | null): void {
    if (state?.phase !== 'running') {
      this.#tracked.delete(taskId);
      return;
    }
    const { container } = state;
    const known = this.#tracked.get(taskId);
    // The response may be older than the exit, so it does not overrule the `die` event of the same process.
    const hasDied = known?.hasDied === true && known.container.pid === container.pid;
    const isVisible = this.#dependencies.hasProcess(container) === true;
    this.#tracked.set(taskId, { container, isVisible, hasDied });
  }

  /** Records a `die` event. A working engine is inspected before the next check, and then nothing is reported. */
  died(taskId: TaskId): void {
    const known = this.#tracked.get(taskId);
    if (known === undefined) return;
    known.hasDied = true;
    this.scheduleCheck();
  }

  /** Checks soon, and repeatedly until the engine is connected. */
  scheduleCheck(): void {
    if (this.#listener === null || this.#tracked.size === 0) return;
    this.#timer ??= this.#dependencies.clock.setTimer(LIVENESS_POLL_MS, () => this.#check());
  }

  close(): void {
    this.#listener = null;
    this.#timer?.cancel();
  }

  #check(): void {
    this.#timer = null;
    const isConnected = this.#dependencies.isConnected();
    for (const [taskId, { container, isVisible, hasDied }] of this.#tracked) {
      const hasExited = hasDied || (isVisible && this.#dependencies.hasProcess(container) === false);
      if (!hasExited) continue;
      this.#tracked.delete(taskId);
      this.#listener?.(taskId);
    }
    if (!isConnected) this.scheduleCheck();
  }
}
