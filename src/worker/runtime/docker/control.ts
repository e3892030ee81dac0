/** Signals and pauses a task's container, and reads its processes and its image. */
import type Dockerode from 'dockerode';
import type { Clock } from '../../../base/clock.ts';
import { failedPrecondition, hasCode } from '../../../base/errors.ts';
import type { TaskId } from '../../../model/ids.ts';
import type { ContainerAction, TaskImage, TaskProcesses } from '../../../model/task-io.ts';
import type { ContainerDetails, RuntimeTaskState } from '../../types.ts';
import type { DockerEngine } from './engine.ts';
import type { PauseOrigin, PauseOrigins } from './pause-origins.ts';
import { requestPause } from './pause-request.ts';
import { withoutDeadlock } from '../../volumes/stores/freezer.ts';
import { signalEffectMs } from '../../../model/status/exits.ts';

type Inspect = (taskId: TaskId, signal: AbortSignal) => Promise<Dockerode.ContainerInspectInfo>;

export class DockerControl implements ContainerDetails {
  readonly #engine: DockerEngine;
  readonly #clock: Clock;
  readonly #inspect: Inspect;
  readonly #pauses: PauseOrigins;
  /** The run that has last got a signal, and the time until which its exit counts as the signal's effect. */
  readonly #signalled = new Map<TaskId, { readonly startedAt: string; readonly untilMs: number }>();

  constructor(engine: DockerEngine, clock: Clock, inspect: Inspect, pauses: PauseOrigins) {
    this.#engine = engine;
    this.#clock = clock;
    this.#inspect = inspect;
    this.#pauses = pauses;
  }

  async control(taskId: TaskId, action: ContainerAction, signal: AbortSignal): Promise<void> {
    const { Id, State, Config } = await this.#inspect(taskId, signal);
    const refusal = (state: string): Error =>
      failedPrecondition(`the container of task ${taskId} is ${state}`);
    if (!State.Running) throw refusal('not running');
    if (action.kind === 'signal') {
      const { StopSignal: stopSignal = '', StopTimeout = 10 } = Config as {
        StopSignal?: string;
        StopTimeout?: number;
      };
      const effectMs = signalEffectMs(action.signal, { stopSignal, stopGraceMs: StopTimeout * 1_000 });
      this.#signalled.set(taskId, { startedAt: State.StartedAt, untilMs: this.#clock.nowMs() + effectMs });
      const path = `/containers/${Id}/kill?signal=${encodeURIComponent(action.signal)}`;
      await this.#engine.json('POST', path, signal);
      return;
    }
    const pauses = action.kind === 'pause';
    if (State.Paused === pauses) throw refusal(pauses ? 'already paused' : 'not paused');
    const change = (): Promise<unknown> => {
      // Only an inspection shows the deadlock.
      const calls = requestPause(this.#engine, Id, pauses, signal).then(() => this.#inspect(taskId, signal));
      return withoutDeadlock(Id, calls, this.#clock);
    };
    await (pauses ? this.#pauses.asking(taskId, change) : change());
  }

  /**
   * Adds a signal or a pause to the state. A backup's pause is left out: reporting it would cost two writes, and
   * reset the time for which the task has been healthy.
   */
  withActions(
    state: RuntimeTaskState,
    { State }: Dockerode.ContainerInspectInfo,
    pause: PauseOrigin | null,
  ): RuntimeTaskState {
    const sent = this.#signalled.get(state.taskId);
    const atMs = state.finishedAtMs ?? this.#clock.nowMs();
    const isEffect = sent !== undefined && sent.startedAt === State.StartedAt && atMs <= sent.untilMs;
    if (isEffect && state.phase === 'exited') return { ...state, wasSignalled: true };
    // A check fails while its container ends, and that must not have the container replaced.
    if (isEffect && state.health === 'unhealthy') return { ...state, health: 'unready' };
    if (pause === null || pause === 'backup') return state;
    const origin = pause === 'unasked' && { isPauseUnasked: true as const };
    return { ...state, container: { ...state.container, paused: true, ...origin } };
  }

  forget(taskId: TaskId): void {
    this.#signalled.delete(taskId);
  }

  async processes(taskId: TaskId, signal: AbortSignal): Promise<TaskProcesses> {
    const { Id, State } = await this.#inspect(taskId, signal);
    if (!State.Running) return { titles: [], rows: [] };
    const top = await this.#engine.json<{ Titles: string[]; Processes: string[][] | null }>(
      'GET',
      `/containers/${Id}/top`,
      signal,
    );
    return { titles: top.Titles, rows: top.Processes ?? [] };
  }

  async image(taskId: TaskId, signal: AbortSignal): Promise<TaskImage> {
    const { Image: id } = await this.#inspect(taskId, signal);
    try {
      const info = await this.#engine.json<Dockerode.ImageInspectInfo>('GET', `/images/${id}/json`, signal);
      const platform = [info.Os, info.Architecture, info.Variant].filter(Boolean).join('/');
      const createdAtMs = Date.parse(info.Created);
      return { id, platform, sizeBytes: info.Size, ...(createdAtMs > 0 && { createdAtMs }) };
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND')) return { id };
      throw error;
    }
  }
}
