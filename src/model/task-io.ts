/**
 * Types for interacting with running tasks: logs, exec, copy, port forwarding and stats.
 *
 * Over its connection to the leader, a worker serves:
 * - the stream `worker.logs` (LogSelection; LogWish[] in, WorkerLogs out);
 * - the call `worker.stats` (task IDs in, TaskStats[] out);
 * - the calls `worker.control` (ControlRequest in), `worker.processes` and `worker.image` (a task ID in);
 * - the call `worker.link` (LinkRequest), on which it opens a reverse connection to the given manager and calls
 *   `manager.link`.
 *
 * Over a reverse connection, which survives a change of leader, it serves the stream `worker.channel` (ChannelRequest;
 * ChannelFrame both ways), and the stream `worker.engine`, whose `data` frames are a connection to its engine.
 *
 * Invariants: output is byte-exact (`bytes` if it is not valid UTF-8), and resuming from a position neither loses nor
 * repeats a line.
 */
import type { Channel } from '../base/channel.ts';
import type { TaskId } from './ids.ts';
import { OUTAGE_GRACE_MS } from './defaults.ts';

export type LogStream = 'stdout' | 'stderr';

/** One line of a task's output, without its newline. */
export interface LogRecord {
  readonly stream: LogStream;
  /** Unix time in milliseconds, fractional if the runtime is that precise. */
  readonly atMs: number;
  /** The line as text; invalid UTF-8 becomes U+FFFD. */
  readonly line: string;
  /** The raw bytes in base64, if `line` does not represent them exactly. */
  readonly bytes?: string;
  /** No newline followed: long lines are split, and output may end in the middle of a line. */
  readonly partial?: true;
  /** A terminal ended the line with CR LF. `line` and `bytes` have neither. */
  readonly crlf?: true;
  /** With `details`, what the log driver stored beside the line: `key=value,key=value`, escaped as in a URL. */
  readonly attributes?: string;
}

/** Lines of one task, in order. */
export interface LogBatch {
  readonly records: readonly LogRecord[];
  /** An opaque cursor; pass it as `after` to resume after this batch. */
  readonly position: string;
}

/** Which log lines to return. */
export interface LogSelection {
  /** Keep streaming new lines until the task exits. */
  readonly follow: boolean;
  /** Return only the last N lines; null for all. */
  readonly tail: number | null;
  /** Wall-clock milliseconds; null: from the start. */
  readonly sinceMs: number | null;
  /** Absent: both. */
  readonly streams?: readonly LogStream[];
  /** Name of an init container or sidecar; absent: the main container. */
  readonly container?: string;
  /** The last run that has ended, of a container that restarts in place. */
  readonly previous?: boolean;
  /** Include the attributes of lines. They can have the values of variables, so a viewer gets none. */
  readonly details?: boolean;
}

/** A request to a runtime for one task's output. */
export interface LogRequest extends LogSelection {
  readonly taskId: TaskId;
  /** The position of an earlier batch; overrides `tail` and `sinceMs`. */
  readonly after?: string;
}

/** Adds a task to an open `worker.logs` stream. */
export interface LogWish {
  readonly taskId: TaskId;
  readonly after?: string;
  /** The task started while its service was being followed, so all its lines are sent regardless of `tail`. */
  readonly isNew?: boolean;
}

/** A message on `worker.logs`: lines, or the end of a task's output (with an error if it ended early). */
export type WorkerLogs =
  | ({ readonly kind: 'lines'; readonly taskId: TaskId } & LogBatch)
  | { readonly kind: 'end'; readonly taskId: TaskId; readonly error: string };

export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

/** What a channel to a task is opened for. */
export type ChannelPurpose =
  /** Runs a command in the task's sandbox. Unless detached, it stops when the channel closes. */
  | {
      readonly kind: 'exec';
      readonly command: readonly string[];
      /** `NAME=value` entries that override the task's environment. */
      readonly env: readonly string[];
      /** Absent: the task's user. */
      readonly user?: string;
      readonly dir?: string;
      readonly tty: boolean;
      /** False: the command's input is empty. */
      readonly stdin: boolean;
      readonly size?: TerminalSize;
      /** Name of an init container or sidecar; absent: the main container. */
      readonly container?: string;
      /** Start the command without waiting for it. */
      readonly detach: boolean;
    }
  /** Attaches to a container's own input and output. Only `STDIN_ONCE_LABEL` replays earlier output. */
  | { readonly kind: 'attach'; readonly stdin: boolean; readonly container?: string }
  /** Sends a file or directory as a tar archive whose top entry is its base name. */
  | { readonly kind: 'copy-out'; readonly path: string }
  /** Unpacks a tar archive into a directory of the task. */
  | { readonly kind: 'copy-in'; readonly path: string }
  /** Connects to a TCP port of the task. */
  | { readonly kind: 'dial'; readonly port: number };

/** One message on a channel. */
export type ChannelFrame =
  /** Sent in both directions. Output has `stream: 'stderr'` if the runtime separates it. */
  | { readonly kind: 'data'; readonly stream?: 'stderr'; readonly bytes: Uint8Array }
  /** To the task. */
  | { readonly kind: 'resize'; readonly size: TerminalSize }
  | { readonly kind: 'signal'; readonly name: string }
  /** Leave the command running when the channel ends. */
  | { readonly kind: 'detach' }
  /** From the task: first on copy-out. */
  | { readonly kind: 'file'; readonly name: string; readonly isFolder: boolean }
  /** From the task: last on exec and attach. */
  | { readonly kind: 'exit'; readonly code: number };

/** One end of a channel to a task. */
export type TaskChannel = Channel<ChannelFrame, ChannelFrame>;

export interface ChannelRequest {
  readonly taskId: TaskId;
  readonly purpose: ChannelPurpose;
}

/** What is done to the main container of a running task. */
export type ContainerAction =
  /** `signal` is a name, with or without `SIG`, or a number. */
  | { readonly kind: 'signal'; readonly signal: string }
  | { readonly kind: 'pause' }
  | { readonly kind: 'unpause' };

export type TaskAction =
  | ContainerAction
  /** Begins to restart a project's task in place. `graceMs` replaces its main container's grace period. */
  | { readonly kind: 'restart'; readonly graceMs?: number };

export interface ControlRequest {
  readonly taskId: TaskId;
  readonly action: TaskAction;
  /** The idempotency key. */
  readonly once?: string;
}

/** The processes of a container, as `ps -ef` on its node lists them. */
export interface TaskProcesses {
  readonly titles: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

/** The image of a container, as its engine has it. Of an image that was removed, only the id is known. */
export interface TaskImage {
  readonly id: string;
  readonly platform?: string;
  readonly sizeBytes?: number;
  readonly createdAtMs?: number;
}

/** A task's current resource usage. Absent fields are not available for its runtime. */
export interface TaskStats {
  readonly taskId: TaskId;
  readonly atMs: number;
  /** CPU time since the task started, in nanoseconds. */
  readonly cpuNanos: number;
  readonly memoryBytes: number;
  /** 0: no limit. */
  readonly memoryLimitBytes: number;
  readonly pids: number;
  readonly network?: { readonly receivedBytes: number; readonly sentBytes: number };
  readonly disk?: { readonly readBytes: number; readonly writtenBytes: number };
  /** Of a task with sidecars: the share of each container that runs. The main one has the name ''. */
  readonly containers?: readonly {
    readonly name: string;
    readonly cpuNanos: number;
    readonly memoryBytes: number;
  }[];
}

/** A manager's request that a worker open a reverse connection, for channels to its tasks. */
export interface LinkRequest {
  /** `host:port` of the manager. */
  readonly address: string;
  /** The manager has no such connection, even if the worker thinks that it has one. */
  readonly isNew: boolean;
}

/** Maximum number of columns or rows of a terminal. */
export const TERMINAL_SIZE_MAX = 10_000;

function isTerminalSize(value: unknown): boolean {
  const { columns, rows, ...unknown } = (value ?? {}) as Readonly<Record<string, unknown>>;
  const inRange = (n: unknown): boolean =>
    typeof n === 'number' && Number.isInteger(n) && n >= 1 && n <= TERMINAL_SIZE_MAX;
  return inRange(columns) && inRange(rows) && Object.values(unknown).every((member) => member === undefined);
}

const frameChecks: {
  readonly [K in ChannelFrame['kind']]: (frame: Readonly<Record<string, unknown>>) => boolean;
} = {
  data: ({ bytes, stream }) => bytes instanceof Uint8Array && (stream === undefined || stream === 'stderr'),
  resize: ({ size }) => isTerminalSize(size),
  signal: ({ name }) => typeof name === 'string',
  detach: () => true,
  file: ({ name, isFolder }) => typeof name === 'string' && typeof isFolder === 'boolean',
  exit: ({ code }) => typeof code === 'number',
};

/** Whether `value` is a valid channel frame. Written by hand because the API client uses it and must not load zod. */
export function isChannelFrame(value: unknown): value is ChannelFrame {
  const frame = (value ?? {}) as Readonly<Record<string, unknown>>;
  const { kind } = frame;
  return (
    typeof kind === 'string' &&
    Object.hasOwn(frameChecks, kind) &&
    frameChecks[kind as ChannelFrame['kind']](frame)
  );
}

/**
 * How long a reverse connection may be silent. Its end stops the commands on it, so it must outlast a short
 * outage, and TCP's next retransmission, which may take as long again.
 */
export const LINK_SILENCE_MS: number = 2 * OUTAGE_GRACE_MS;
