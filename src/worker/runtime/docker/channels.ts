/**
 * Exec, attach, copy and stats for containers.
 *
 * An exec'd command is killed when its channel closes, unless it was detached. The engine has no API for that, so the
 * process is signalled directly, after checking that it belongs to the container.
 */
import { readFile } from 'node:fs/promises';
import { normalize } from 'node:path/posix';
import { type Duplex, PassThrough } from 'node:stream';
import type Dockerode from 'dockerode';
import { type Clock, sleep } from '../../../base/clock.ts';
import { failedPrecondition, hasCode, SwarmdError } from '../../../base/errors.ts';
import type { TaskId } from '../../../model/ids.ts';
import { INGRESS_ENGINE_PREFIX } from '../../../model/network/engine-names.ts';
import { NETWORK_LABEL } from './container-options.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import type {
  ChannelFrame,
  ChannelPurpose,
  TaskChannel,
  TaskStats,
  TerminalSize,
} from '../../../model/task-io.ts';
import type { DockerEngine } from './engine.ts';
import { engineError } from './errors.ts';
import { takeFrames } from './logs.ts';
import { FrameChannel, unexpectedFrame, writeBytes } from '../frame-channel.ts';
import { sendSignal } from '../process/shim.ts';
import { signalName } from '../signal-name.ts';
import type { TaskAddress, TaskPurpose } from '../../types.ts';
import { EarlyOutputs } from './early-output.ts';
import { STDIN_ONCE_LABEL } from '../../../model/workload/run-labels.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';
import { taskOfContainer } from './ownership.ts';
import { RUN_LABEL } from './runs.ts';

type Purpose<K extends ChannelPurpose['kind']> = Extract<ChannelPurpose, { readonly kind: K }>;

/** Poll interval for the exit of a command that has closed its output. */
const EXIT_POLL_MS = 50;
/** Older engines allocate a command's terminal shortly after they report it as running. */
const FIRST_RESIZE_TRIES = 10;
/** Engines report a command's pid shortly after its first output, and later under load. */
const PID_TRIES = 200;
/** Go's `os.ModeDir`, as used in the engine's file modes. */
const DIRECTORY_MODE = 2 ** 31;

/** Whether the container is a one-off that has not started. The client that attaches now owns it. */
export function awaitsClient({ Config, State }: Dockerode.ContainerInspectInfo): boolean {
  return State.Status === 'created' && isOneOff({ labels: Config.Labels ?? {} });
}

/** Opens channels to the containers of one engine. */
export class DockerChannels {
  readonly #engine: DockerEngine;
  readonly #clock: Clock;
  readonly #early: EarlyOutputs;

  constructor(engine: DockerEngine, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
    this.#early = new EarlyOutputs(clock);
  }

  /** Attaches to a container whose first client is to get all of its output. */
  async beforeStart(
    { Id, Config, State }: Dockerode.ContainerInspectInfo,
    signal: AbortSignal,
  ): Promise<void> {
    if (!Config.StdinOnce || !(STDIN_ONCE_LABEL in Config.Labels) || State.Status !== 'created') return;
    // Without a terminal, the engine ends the container's input with the first connection that has it.
    const socket = await this.#attachTo(Id, { stdin: Config.Tty, output: true }, signal);
    this.#early.keep(Config.Labels[TASK_LABEL] ?? '', Id, socket);
  }

  close(): void {
    this.#early.close();
  }

  /** `onAbandoned` is called before a one-off is stopped for the loss of its client. */
  async open(
    info: Dockerode.ContainerInspectInfo,
    purpose: TaskPurpose,
    signal: AbortSignal,
    onAbandoned: () => void = () => {},
  ): Promise<TaskChannel> {
    switch (purpose.kind) {
      case 'exec':
        return await this.#exec(info.Id, purpose, signal).catch((error: unknown) => {
          throw hasCode(error, 'CONFLICT') ? execRefusal(info, error) : error;
        });
      case 'attach':
        return await this.#attach(info, purpose, signal, onAbandoned);
      case 'copy-out':
        rejectTmpfsPath(info, purpose.path, taskOfContainer(info.Name, info.Config.Labels));
        return await this.#copyOut(info.Id, purpose.path, signal);
      case 'copy-in':
        rejectTmpfsPath(info, purpose.path, taskOfContainer(info.Name, info.Config.Labels));
        return await this.#copyIn(info.Id, purpose.path, signal);
    }
  }

  async #exec(container: string, purpose: Purpose<'exec'>, signal: AbortSignal): Promise<TaskChannel> {
    const { tty, detach, stdin } = purpose;
    const { Id: id } = await this.#post<{ Id: string }>(`/containers/${container}/exec`, signal, {
      AttachStdin: stdin && !detach,
      AttachStdout: !detach,
      AttachStderr: !detach,
      Tty: tty,
      Cmd: purpose.command,
      Env: purpose.env,
      ...(purpose.user === undefined ? {} : { User: purpose.user }),
      ...(purpose.dir === undefined ? {} : { WorkingDir: purpose.dir }),
      ...consoleSize(purpose.size),
    });
    if (detach) {
      await this.#post(`/exec/${id}/start`, signal, { Detach: true, Tty: tty });
      return new FrameChannel(silent);
    }
    const start = { Detach: false, Tty: tty, ...consoleSize(purpose.size) };
    const socket = await this.#hijack(`/exec/${id}/start`, {}, start, signal);
    if (purpose.size !== undefined)
      await this.#resize(`/exec/${id}/resize`, purpose.size, FIRST_RESIZE_TRIES);
    const inspect = async (): Promise<ExecState> => await this.#get<ExecState>(`/exec/${id}/json`);
    const kill = async (name: string): Promise<void> =>
      signalInside(container, await this.#pidOf(inspect), name);
    return socketChannel(socket, tty, {
      exitCode: async () => {
        for (;;) {
          const { Running, ExitCode } = await inspect();
          if (!Running) return ExitCode ?? 0;
          await sleep(this.#clock, EXIT_POLL_MS, AbortSignal.timeout(EXIT_POLL_MS * 20));
        }
      },
      resize: (size) => this.#resize(`/exec/${id}/resize`, size),
      kill,
      abandon: () => void kill('SIGKILL').catch(() => {}),
    });
  }

  /** Waits until the engine reports the command's pid; 0 if the command has exited. */
  async #pidOf(inspect: () => Promise<ExecState>): Promise<number> {
    for (let left = PID_TRIES; left > 0; left--) {
      const { Pid: pid, ExitCode: exitCode } = await inspect();
      if (exitCode !== null) break;
      if (pid > 0) return pid;
      await sleep(this.#clock, EXIT_POLL_MS, new AbortController().signal);
    }
    return 0;
  }

  async #attach(
    info: Dockerode.ContainerInspectInfo,
    { stdin }: Purpose<'attach'>,
    signal: AbortSignal,
    onAbandoned: () => void,
  ): Promise<TaskChannel> {
    const { Tty: tty, OpenStdin: hasInput } = info.Config;
    if (stdin && !hasInput) {
      throw failedPrecondition(
        'the task has no input to attach to: its service does not keep it open; attach without it',
      );
    }
    const early = this.#early.take(info.Config.Labels?.[TASK_LABEL] ?? '');
    const id = early?.containerId ?? info.Id;
    const path = `/containers/${id}`;
    const socket = early?.socket ?? (await this.#attachTo(id, { stdin, output: true }, signal));
    let input = early === undefined || stdin ? socket : null;
    try {
      if (early === undefined) await this.#requireRunning(info, signal);
      else if (stdin && !tty) input = await this.#attachTo(id, { stdin, output: false }, signal);
    } catch (error) {
      socket.destroy();
      throw error;
    }
    const controls: SocketControls = {
      exitCode: async () => {
        const { State } = await this.#get<Dockerode.ContainerInspectInfo>(`${path}/json`);
        return State.Running ? null : State.ExitCode;
      },
      resize: (size) => this.#resize(`${path}/resize`, size),
      kill: async (name) => {
        await this.#post(`${path}/kill?signal=${name}`, AbortSignal.timeout(15_000), {});
      },
      abandon: () => {},
    };
    return socketChannel(
      socket,
      tty,
      awaitsClient(info) ? this.#ownerControls(path, controls, onAbandoned) : controls,
      { input, output: early?.output ?? socket },
    );
  }

  async #attachTo(
    id: string,
    { stdin, output }: { readonly stdin: boolean; readonly output: boolean },
    signal: AbortSignal,
  ): Promise<Duplex> {
    const query = { stream: true, stdout: output, stderr: output, stdin };
    // Without a body, the request would not be flushed until the first input.
    const socket = await this.#hijack(`/containers/${id}/attach`, query, { stream: true }, signal);
    return socket.on('error', () => {});
  }

  /** The engine lets a client wait for the next start of a container that has exited. A pod's has none. */
  async #requireRunning({ Id, Config }: Dockerode.ContainerInspectInfo, signal: AbortSignal): Promise<void> {
    if (Config.Labels?.[RUN_LABEL] === undefined || isOneOff({ labels: Config.Labels })) return;
    const now = await this.#get<Dockerode.ContainerInspectInfo>(`/containers/${Id}/json`, signal);
    if (now.State.Status === 'exited') throw execRefusal(now, undefined);
  }

  /** The owner of a one-off always learns how it ended, and stops it by leaving. */
  #ownerControls(path: string, controls: SocketControls, onAbandoned: () => void): SocketControls {
    const left = new AbortController();
    const state = async (): Promise<Dockerode.ContainerInspectInfo['State']> =>
      (await this.#get<Dockerode.ContainerInspectInfo>(`${path}/json`)).State;
    // A start may be under way, and the engine ignores a stop or a resize until it is done.
    const started = async (): Promise<{ readonly Running: boolean }> => {
      for (let tries = PID_TRIES; ; tries--) {
        const now = await state();
        if (tries === 0 || now.Status !== 'created') return now;
        await sleep(this.#clock, EXIT_POLL_MS, new AbortController().signal);
      }
    };
    return {
      ...controls,
      exitCode: async () => {
        for (;;) {
          const { Running, Status, ExitCode, Error: error } = await state();
          if (Status === 'created')
            throw failedPrecondition(`the command did not start: ${error || 'its task has ended'}`);
          if (!Running) return ExitCode;
          await sleep(this.#clock, EXIT_POLL_MS, left.signal);
        }
      },
      resize: (size) => started().then(() => controls.resize(size)),
      abandon: () => {
        left.abort();
        // The engine completes a stop whose request has timed out.
        started()
          .then(({ Running }) => {
            if (Running) onAbandoned();
            return this.#post(`${path}/stop`, AbortSignal.timeout(15_000), {});
          })
          .catch(() => {});
      },
    };
  }

  async #copyOut(container: string, path: string, signal: AbortSignal): Promise<TaskChannel> {
    const source = (await this.#engine.stream(`copy ${path} from the task`, signal, {
      method: 'GET',
      path: `/containers/${container}/archive`,
      query: { path },
    })) as Duplex & { readonly headers: Readonly<Record<string, string | undefined>> };
    const header = source.headers['x-docker-container-path-stat'] ?? '';
    const { name, mode } = JSON.parse(Buffer.from(header, 'base64').toString('utf8')) as {
      readonly name: string;
      readonly mode: number;
    };
    return new FrameChannel({
      frames: async function* (): AsyncGenerator<ChannelFrame> {
        yield { kind: 'file', name, isFolder: Math.floor(mode / DIRECTORY_MODE) % 2 === 1 };
        for await (const bytes of source) yield { kind: 'data', bytes: bytes as Buffer };
      },
      write: (frame) => Promise.reject(unexpectedFrame(frame, 'a copy')),
      end: () => {},
      release: () => source.destroy(),
    });
  }

  async #copyIn(container: string, path: string, signal: AbortSignal): Promise<TaskChannel> {
    const body = new PassThrough();
    body.on('error', () => {});
    const what = `copy to ${path} in the task`;
    const sent = this.#engine.upload(`/containers/${container}/archive`, { path }, body, signal);
    sent.catch(() => body.destroy());
    const { host } = this.#engine;
    return new FrameChannel({
      // Finishes when the engine has extracted the archive.
      frames: async function* (): AsyncGenerator<ChannelFrame> {
        try {
          await sent;
          yield* [];
        } catch (error) {
          throw engineError(error, host, what);
        }
      },
      write: async (frame) => {
        if (frame.kind !== 'data') throw unexpectedFrame(frame, 'a copy');
        // An upload error surfaces in `frames`.
        if (body.writable) await writeBytes(body, frame.bytes).catch(() => {});
      },
      end: () => body.end(),
      release: (finished) => {
        if (!finished) body.destroy(new Error('the copy was aborted'));
      },
    });
  }

  /** A container's current resource usage. */
  async stats(taskId: TaskId, info: Dockerode.ContainerInspectInfo, signal: AbortSignal): Promise<TaskStats> {
    const path = `/containers/${info.Id}/stats?stream=false&one-shot=true`;
    const stats = await this.#get<Dockerode.ContainerStats>(path, signal);
    return containerUsage(taskId, this.#clock.nowMs(), stats, info.HostConfig.Memory ?? 0);
  }

  async #resize(path: string, { columns, rows }: TerminalSize, tries = 1): Promise<void> {
    const signal = AbortSignal.timeout(15_000);
    for (let left = tries; left > 0; left--) {
      try {
        await this.#post(`${path}?h=${rows}&w=${columns}`, signal, {});
        return;
      } catch {
        // A command has no terminal just after it starts or exits.
        await sleep(this.#clock, EXIT_POLL_MS, signal).catch(() => {});
      }
    }
  }

  async #hijack(path: string, query: object, body: object, signal: AbortSignal): Promise<Duplex> {
    const request = { method: 'POST', path, query: { ...query }, body, hijack: true } as const;
    return (await this.#engine.stream(`open ${path}`, signal, request)) as Duplex;
  }

  #post<T>(path: string, signal: AbortSignal, body: object): Promise<T> {
    return this.#engine.json<T>('POST', path, signal, body);
  }

  #get<T>(path: string, signal = AbortSignal.timeout(15_000)): Promise<T> {
    return this.#engine.json<T>('GET', path, signal);
  }
}

/** Engines copy underneath a tmpfs mount instead of into it, so the data would be silently lost. */
export function rejectTmpfsPath(
  {
    Mounts: mounts,
    HostConfig,
  }: Pick<Dockerode.ContainerInspectInfo, 'Mounts'> & { readonly HostConfig?: Dockerode.HostConfig },
  path: string,
  taskId = 'TASK',
): void {
  const absolute = normalize(`/${path}`);
  const unlisted = Object.keys(HostConfig?.Tmpfs ?? {}).map((target) => ({
    Type: 'tmpfs',
    Destination: normalize(`${target}/.`),
  }));
  const [nearest] = [...mounts, ...unlisted]
    .filter(({ Destination: target }) => `${absolute}/`.startsWith(`${target}/`))
    .sort((a, b) => b.Destination.length - a.Destination.length);
  if (nearest?.Type !== 'tmpfs') return;
  throw failedPrecondition(
    `${nearest.Destination} of the task is in memory (tmpfs), where engines cannot copy; use tar in the task: swarmd exec -i ${taskId} tar -x -C ${nearest.Destination}`,
  );
}

/** The initial terminal size, for engines that accept it with the command (25 and newer). */
function consoleSize(size: TerminalSize | undefined): object {
  return size === undefined ? {} : { ConsoleSize: [size.rows, size.columns] };
}

/** The engine's own message has only the container's id. */
function execRefusal({ Name, State }: Dockerode.ContainerInspectInfo, cause: unknown): SwarmdError {
  const state = State.Paused
    ? 'is paused; unpause it only if you paused it. A backup also pauses it briefly, so try again'
    : 'is not running; it has exited or is restarting';
  return new SwarmdError('CONFLICT', `container ${Name.slice(1)} ${state}`, { cause });
}

interface ExecState {
  readonly Running: boolean;
  readonly ExitCode: number | null;
  readonly Pid: number;
}

/** A channel without output. */
const silent = {
  frames: async function* (): AsyncGenerator<ChannelFrame> {},
  write: (): Promise<void> => Promise.resolve(),
  end: (): void => {},
  release: (): void => {},
};

interface SocketControls {
  exitCode(): Promise<number | null>;
  resize(size: TerminalSize): Promise<void>;
  kill(signal: string): Promise<void>;
  /** Called when the client disconnects without detaching. */
  abandon(): void;
}

interface SocketEnds {
  readonly input: Duplex | null;
  readonly output: AsyncIterable<Buffer>;
}

/** A channel over a hijacked engine connection. */
function socketChannel(
  socket: Duplex,
  tty: boolean,
  controls: SocketControls,
  { input, output }: SocketEnds = { input: socket, output: socket },
): TaskChannel {
  let detached = false;
  socket.on('error', () => {});
  return new FrameChannel({
    frames: async function* (): AsyncGenerator<ChannelFrame> {
      yield* tty ? terminalFrames(output) : outputFrames(output);
      const code = await controls.exitCode();
      if (code !== null) yield { kind: 'exit', code };
    },
    write: async (frame) => {
      if (frame.kind === 'data') {
        if (input?.writable) await writeBytes(input, frame.bytes).catch(() => {});
      } else if (frame.kind === 'resize') await controls.resize(frame.size);
      else if (frame.kind === 'signal') await controls.kill(signalName(frame.name));
      else if (frame.kind === 'detach') detached = true;
      else throw unexpectedFrame(frame, 'a container');
    },
    end: () => input?.end(),
    release: (finished) => {
      socket.destroy();
      input?.destroy();
      if (!finished && !detached) controls.abandon();
    },
  });
}

async function* terminalFrames(source: AsyncIterable<Buffer>): AsyncGenerator<ChannelFrame> {
  for await (const bytes of source) yield { kind: 'data', bytes };
}

async function* outputFrames(source: AsyncIterable<Buffer>): AsyncGenerator<ChannelFrame> {
  let pending: Buffer = Buffer.alloc(0);
  for await (const chunk of source) {
    const { frames, rest } = takeFrames(pending.length === 0 ? chunk : Buffer.concat([pending, chunk]));
    pending = rest;
    for (const { stream, payload } of frames) {
      yield { kind: 'data', bytes: payload, ...(stream === 'stderr' ? { stream } : {}) };
    }
  }
}

/** Signals a pid reported by the engine, if it is on this machine and in that container. */
async function signalInside(container: string, pid: number, signal: string): Promise<void> {
  const groups = pid > 0 ? await readFile(`/proc/${pid}/cgroup`, 'utf8').catch(() => '') : '';
  if (!groups.includes(container)) {
    throw failedPrecondition(
      'the command cannot be signalled: it has ended, or its engine is on another machine',
    );
  }
  sendSignal(pid, signal as NodeJS.Signals);
}

/** The address of a running container's port, as seen from the engine's host. */
export function containerAddress(info: Dockerode.ContainerInspectInfo, port: number): TaskAddress {
  if (!info.State.Running) {
    throw failedPrecondition('the task does not run (any more); it has no ports');
  }
  if (info.HostConfig.NetworkMode === 'host') return { host: '127.0.0.1', port };
  const networks = Object.entries(info.NetworkSettings.Networks).filter(([, one]) => one.IPAddress !== '');
  // A program may listen only on the address of its host name or in its variables, which is that on its first network.
  const chosen =
    networks.find(([name]) => name === info.Config.Labels?.[NETWORK_LABEL]) ??
    networks.find(([name]) => !name.startsWith(INGRESS_ENGINE_PREFIX)) ??
    networks[0];
  const host = chosen?.[1].IPAddress;
  if (host !== undefined) return { host, port };
  throw failedPrecondition('the task is on no network; its ports cannot be reached');
}

/** Converts the engine's stats. Reclaimable page cache does not count as used memory. */
export function containerUsage(
  taskId: TaskId,
  atMs: number,
  stats: Dockerode.ContainerStats,
  memoryLimitBytes: number,
): TaskStats {
  const { cpu_stats: cpu, memory_stats: memory, pids_stats: pids } = stats;
  const details = memory.stats as Readonly<Record<string, number>> | undefined;
  const cache = details?.['total_inactive_file'] ?? details?.['inactive_file'] ?? 0;
  const networks = Object.values(stats.networks ?? {});
  const blocks = (stats.blkio_stats?.io_service_bytes_recursive ?? []) as readonly {
    readonly op: string;
    readonly value: number;
  }[];
  const blockBytes = (operation: string): number =>
    blocks.reduce((sum, { op, value }) => (op.toLowerCase() === operation ? sum + value : sum), 0);
  return {
    taskId,
    atMs,
    cpuNanos: cpu.cpu_usage.total_usage,
    memoryBytes: Math.max(0, (memory.usage ?? 0) - cache),
    memoryLimitBytes,
    pids: pids?.current ?? 0,
    network: {
      receivedBytes: networks.reduce((sum, { rx_bytes }) => sum + rx_bytes, 0),
      sentBytes: networks.reduce((sum, { tx_bytes }) => sum + tx_bytes, 0),
    },
    disk: { readBytes: blockBytes('read'), writtenBytes: blockBytes('write') },
  };
}
