/**
 * A runtime in memory, with faults on demand, for tests of the worker and of whole clusters.
 *
 * A task's command says how it behaves: `['exit', CODE]` ends at once, `['print', LINE...]` prints and goes on,
 * `['ignore-term', ...]` ends only by SIGKILL; everything else runs until it is stopped.
 */
import type { Clock } from '../../../src/base/clock.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import { FanIn } from '../../../src/base/fan-in.ts';
import type { TaskId } from '../../../src/model/ids.ts';
import type { NodeDescription, Task } from '../../../src/model/objects.ts';
import type { RuntimeKind } from '../../../src/model/spec.ts';
import type { TaskWithContainer } from '../../../src/model/slots/kept-container.ts';
import { isOfProject } from '../../../src/model/stack/project.ts';
import type {
  ChannelFrame,
  LogBatch,
  LogRecord,
  LogRequest,
  TaskChannel,
  TaskStats,
} from '../../../src/model/task-io.ts';
import { PAUSE } from '../../../src/model/workload/member-id.ts';
import { FrameChannel } from '../../../src/worker/runtime/frame-channel.ts';
import type {
  RunHistory,
  Runtime,
  RuntimeTaskState,
  TaskAddress,
  TaskPurpose,
  TaskSetup,
} from '../../../src/worker/types.ts';
import { FIRST_IMAGE_LABEL } from '../../../src/model/workload/run-labels.ts';

export type FakeCall =
  'prepare' | 'create' | 'start' | 'stop' | 'remove' | 'inspect' | 'list' | 'logs' | 'open' | 'describe';

interface FakeTask {
  readonly task: Task;
  readonly setup: TaskSetup;
  readonly containerId: string;
  isOutdated?: boolean;
  readonly log: LogRecord[];
  phase: 'created' | 'running' | 'exited';
  exitCode: number;
  error: string;
  health: 'starting' | 'healthy' | 'unhealthy' | undefined;
  starts: number;
  isPaused?: boolean;
  /** Only for a container that may run more than once. */
  run?: Pick<RuntimeTaskState, 'history' | 'startedAtMs' | 'finishedAtMs'>;
}

export interface FakeRuntimeOptions {
  readonly kind?: RuntimeKind;
  readonly clock: Clock;
  /** Called with each task as it starts. */
  readonly onStart?: (taskId: TaskId) => void;
  /** Called with each running task at its stop signal. It exits when the result resolves, or at once without one. */
  readonly onStop?: (taskId: TaskId) => Promise<void> | undefined;
}

/** A runtime that keeps its tasks in memory; it outlives the agents that use it, like an engine. */
export class FakeRuntime implements Runtime {
  readonly kind: RuntimeKind;
  /** Every call with its task, in order. */
  readonly calls: { readonly call: FakeCall; readonly taskId: TaskId | null }[] = [];
  readonly #clock: Clock;
  readonly #onStart: (taskId: TaskId) => void;
  readonly #onStop: FakeRuntimeOptions['onStop'];
  readonly #tasks = new Map<TaskId, FakeTask>();
  readonly #faults: { call: FakeCall; error: SwarmdError; times: number }[] = [];
  readonly #hanging = new Set<FakeCall>();
  #listeners: ((taskId: TaskId) => void)[] = [];
  #waiters: (() => void)[] = [];
  #outage = false;

  constructor(options: FakeRuntimeOptions) {
    this.kind = options.kind ?? 'process';
    this.#clock = options.clock;
    this.#onStart = options.onStart ?? (() => {});
    this.#onStop = options.onStop;
  }

  /** The next `times` calls of this kind fail with `error`. */
  fail(call: FakeCall, error: SwarmdError, times = 1): void {
    this.#faults.push({ call, error, times });
  }

  /** Calls of this kind never answer, not even when aborted, until `unhang`. */
  hang(call: FakeCall): void {
    this.#hanging.add(call);
  }

  unhang(): void {
    this.#hanging.clear();
    this.#wake();
  }

  /** While true every call is refused as by an engine that is gone. */
  set outage(value: boolean) {
    this.#outage = value;
  }

  get outage(): boolean {
    return this.#outage;
  }

  /** The task ends by itself. */
  exit(taskId: TaskId, exitCode: number, error = ''): void {
    const held = this.#held(taskId);
    held.phase = 'exited';
    held.isPaused = false;
    held.exitCode = exitCode;
    held.error = error;
    held.run &&= { ...held.run, finishedAtMs: this.#clock.nowMs() };
    this.#emit(taskId);
  }

  setHealth(taskId: TaskId, health: 'starting' | 'healthy' | 'unhealthy'): void {
    this.#held(taskId).health = health;
    this.#emit(taskId);
  }

  /** Does nothing unless the task runs. */
  setPaused(taskId: TaskId, isPaused: boolean): void {
    const held = this.#tasks.get(taskId);
    if (held?.phase !== 'running') return;
    held.isPaused = isPaused;
    this.#emit(taskId);
  }

  isPaused(taskId: TaskId): boolean {
    return this.#tasks.get(taskId)?.isPaused === true;
  }

  /** Somebody else removes it. */
  vanish(taskId: TaskId): void {
    this.#tasks.delete(taskId);
    this.#emit(taskId);
  }

  /** Appends a line to a task's output. */
  print(taskId: TaskId, line: string, stream: LogRecord['stream'] = 'stdout'): void {
    this.#held(taskId).log.push({ stream, atMs: this.#clock.nowMs(), line });
    this.#wake();
  }

  /** Ids of what is held, by phase. */
  held(phase?: RuntimeTaskState['phase']): TaskId[] {
    return [...this.#tasks].flatMap(([id, held]) =>
      phase === undefined || held.phase === phase ? [id] : [],
    );
  }

  /** How often a task was started. */
  starts(taskId: TaskId): number {
    return this.#tasks.get(taskId)?.starts ?? 0;
  }

  /** Undefined unless it has exited. */
  exitCode(taskId: TaskId): number | undefined {
    const held = this.#tasks.get(taskId);
    return held?.phase === 'exited' ? held.exitCode : undefined;
  }

  /** What the task was made with. */
  setup(taskId: TaskId): TaskSetup {
    return this.#held(taskId).setup;
  }

  async prepare(task: Task, signal: AbortSignal): Promise<void> {
    await this.#enter('prepare', task.id, signal);
  }

  async create(task: TaskWithContainer, setup: TaskSetup, signal: AbortSignal): Promise<void> {
    await this.#enter('create', task.id, signal);
    if (this.#tasks.has(task.id) && setup.pod?.history?.replaces === undefined) return;
    // Of a pod, it takes over only the member that the managers name.
    const kept =
      task.inherits &&
      this.#tasks
        .values()
        .find(
          (one) => one.containerId === task.inherits?.containerId && one.setup.pod?.name === setup.pod?.name,
        );
    if (kept?.phase === 'running') throw new SwarmdError('CONFLICT', 'the container has not stopped yet');
    if (kept !== undefined) this.#tasks.delete(kept.task.id);
    this.#tasks.set(task.id, {
      task,
      setup,
      containerId: kept?.containerId ?? `fake-${task.id}`,
      log: kept?.log ?? [],
      phase: 'created',
      exitCode: 0,
      error: '',
      health: task.spec.container.healthCheck === undefined ? undefined : 'starting',
      starts: 0,
      ...(isOfProject(task.serviceAnnotations) && { run: {} }),
      ...(setup.pod?.shape.restart && { run: { ...(setup.pod.history && { history: setup.pod.history }) } }),
    });
  }

  async renew(taskId: TaskId, history: RunHistory, signal: AbortSignal): Promise<void> {
    await this.#enter('create', taskId, signal);
    const held = this.#held(taskId);
    if (held.phase !== 'exited') return;
    Object.assign(held, { phase: 'created', error: '', health: held.health && 'starting', run: { history } });
    held.isOutdated = false;
  }

  markOutdated(taskId: TaskId): void {
    const held = this.#tasks.get(taskId);
    if (held !== undefined) held.isOutdated = true;
  }

  async revive({ id }: Task, _setup: TaskSetup, signal: AbortSignal): Promise<void> {
    await this.#enter('create', id, signal);
    const held = this.#held(id);
    if (held.phase !== 'exited') return;
    Object.assign(held, { phase: 'created', error: '', health: held.health && 'starting', run: {} });
  }

  async start(taskId: TaskId, signal: AbortSignal): Promise<void> {
    await this.#enter('start', taskId, signal);
    const held = this.#tasks.get(taskId);
    if (held === undefined) throw new SwarmdError('NOT_FOUND', `nothing was made for task ${taskId}`);
    if (held.phase === 'running' || (held.phase === 'exited' && held.setup.pod?.name !== PAUSE)) return;
    held.phase = 'running';
    held.starts += 1;
    held.run &&= { ...held.run, startedAtMs: this.#clock.nowMs() };
    this.#onStart(taskId);
    const [verb, ...words] = held.task.spec.container.command ?? [];
    if (verb === 'exit') this.exit(taskId, Number(words[0] ?? 0));
    if (verb === 'print') for (const word of words) this.print(taskId, word);
    this.#emit(taskId);
  }

  async stop(taskId: TaskId, signal: AbortSignal): Promise<void> {
    await this.#enter('stop', taskId, signal);
    const held = this.#tasks.get(taskId);
    if (held === undefined || held.phase !== 'running') return;
    const stopping = this.#onStop?.(taskId);
    if (stopping !== undefined) await stopping;
    if (this.#tasks.get(taskId)?.phase !== 'running') return;
    this.exit(taskId, held.task.spec.container.command?.[0] === 'ignore-term' ? 137 : 143);
  }

  async remove(taskId: TaskId, signal: AbortSignal): Promise<void> {
    await this.#enter('remove', taskId, signal);
    this.#tasks.delete(taskId);
    this.#wake();
  }

  async inspect(taskId: TaskId, signal: AbortSignal): Promise<RuntimeTaskState | null> {
    await this.#enter('inspect', taskId, signal);
    const held = this.#tasks.get(taskId);
    return held === undefined ? null : stateOf(taskId, held);
  }

  async list(signal: AbortSignal): Promise<RuntimeTaskState[]> {
    await this.#enter('list', null, signal);
    return [...this.#tasks].map(([id, held]) => stateOf(id, held));
  }

  onEvent(listener: (taskId: TaskId) => void): void {
    this.#listeners.push(listener);
  }

  /** A position is the number of lines before it. */
  async *logs(request: LogRequest, signal: AbortSignal): AsyncIterable<LogBatch> {
    await this.#enter('logs', request.taskId, signal);
    const { log } = this.#held(request.taskId);
    const { after, tail, sinceMs } = request;
    const wanted = (record: LogRecord): boolean => sinceMs === null || record.atMs >= sinceMs;
    const first = log.findIndex(wanted);
    const begin = Math.max(first < 0 ? log.length : first, tail === null ? 0 : log.length - tail);
    let next = after === undefined ? begin : Number(after);
    for (;;) {
      const records = log.slice(next).filter(wanted);
      next = log.length;
      if (records.length > 0) yield { records, position: String(next) };
      if (!request.follow || signal.aborted) return;
      if (this.#tasks.get(request.taskId)?.phase !== 'running' && next === log.length) return;
      if (next === log.length) await this.#change(signal);
    }
  }

  /** Prints the command, echoes its input, and exits with 0 at the end of the input. */
  async open(taskId: TaskId, purpose: TaskPurpose, signal: AbortSignal): Promise<TaskChannel> {
    await this.#enter('open', taskId, signal);
    const told = new FanIn<ChannelFrame>();
    const words = purpose.kind === 'exec' ? purpose.command.join(' ') : purpose.kind;
    return new FrameChannel({
      frames: async function* (): AsyncGenerator<ChannelFrame> {
        yield { kind: 'data', bytes: Buffer.from(words) };
        for (let frame = await told.take(); frame !== undefined; frame = await told.take()) yield frame;
        yield { kind: 'exit', code: 0 };
      },
      write: (frame) => told.offer(frame),
      end: () => told.close(),
      release: () => told.abandon(),
    });
  }

  addressOf(_taskId: TaskId, port: number): Promise<TaskAddress> {
    return Promise.resolve({ host: '127.0.0.1', port });
  }

  stats(taskId: TaskId): Promise<TaskStats | null> {
    const running = this.#held(taskId).phase === 'running';
    const use = { cpuNanos: 1e9, memoryBytes: 2 ** 20, memoryLimitBytes: 0, pids: 1 };
    return Promise.resolve(running ? { taskId, atMs: this.#clock.nowMs(), ...use } : null);
  }

  async describe(signal: AbortSignal): Promise<Partial<NodeDescription> | null> {
    if (this.#outage) return null;
    await this.#enter('describe', null, signal);
    return { runtimes: [this.kind] };
  }

  /** Forgets the listeners, as a closed connection does; the tasks stay. */
  close(): Promise<void> {
    this.#listeners = [];
    return Promise.resolve();
  }

  async #enter(call: FakeCall, taskId: TaskId | null, signal: AbortSignal): Promise<void> {
    this.calls.push({ call, taskId });
    while (this.#hanging.has(call)) await new Promise<void>((resolve) => this.#waiters.push(resolve));
    signal.throwIfAborted();
    if (this.#outage) {
      throw new SwarmdError('UNAVAILABLE', 'the engine does not answer', { details: { waits: true } });
    }
    const fault = this.#faults.find((candidate) => candidate.call === call && candidate.times > 0);
    if (fault === undefined) return;
    fault.times -= 1;
    throw fault.error;
  }

  #held(taskId: TaskId): FakeTask {
    const held = this.#tasks.get(taskId);
    if (held === undefined) throw new SwarmdError('NOT_FOUND', `nothing is held for task ${taskId}`);
    return held;
  }

  #emit(taskId: TaskId): void {
    this.#wake();
    for (const listener of this.#listeners) listener(taskId);
  }

  #wake(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const waiter of waiters) waiter();
  }

  #change(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      this.#waiters.push(resolve);
      signal.addEventListener('abort', () => resolve(), { once: true });
    });
  }
}

function stateOf(taskId: TaskId, held: FakeTask): RuntimeTaskState {
  const { phase, exitCode, error, health } = held;
  const container = {
    containerId: held.containerId,
    pid: phase === 'running' ? 4_242 : 0,
    ...(held.isPaused === true && { paused: true as const }),
  };
  return {
    taskId,
    phase,
    container: phase === 'exited' ? { ...container, exitCode } : container,
    ports: [],
    error,
    ...(held.starts === 0 && held.containerId !== `fake-${taskId}` && { isInherited: true }),
    ...held.run,
    ...(held.isOutdated && { isOutdated: true }),
    ...(FIRST_IMAGE_LABEL in held.task.spec.container.labels && { image: held.task.spec.container.image }),
    ...(health === undefined || phase !== 'running' ? {} : { health }),
  };
}

/** Networks that need nothing. */
export const noTaskNetworks = {
  prepare: () => Promise.resolve({ attachments: [], dnsServers: [], publishOnNode: false }),
};
